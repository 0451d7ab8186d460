"""APSW, sqlite-jdbc and Drizzle on a file with Fence, used as docs/guide/drivers.md says."""
import contextlib
import sys
from pathlib import Path

import pytest
from commands import run, succeed
from fenced_file import EXTENSION, OWNER, connect
from java_programs import jar
from node_modules import link_modules

REFUSED = f"SELECT fence_assert('jobs', 7, 1, '{OWNER}')"


@pytest.fixture(name="db")
def fenced(tmp_path):
    with contextlib.closing(connect(tmp_path / "app.db", isolation_level=None)) as db:
        db.executescript("SELECT fence_install(); CREATE TABLE note(text)")
        yield db


def test_apsw_stores_the_block_after_a_refused_one(db, tmp_path):
    """In its own process, because the APSW of PyPI has another copy of SQLite than this one."""
    output = succeed(sys.executable, Path(__file__).with_name("with_apsw.py"),
                     tmp_path / "app.db", EXTENSION, REFUSED)
    assert output.split() == ["ZF003", "ZF009"]
    assert db.execute("SELECT * FROM note").fetchall() == [("later",)] * 2


def test_jdbc_lists_columns_once_fence_is_loaded_and_needs_begin_after_zf009(db, tmp_path):
    output = succeed("java", "--enable-native-access=ALL-UNNAMED", "-cp", jar("sqlite-jdbc"),
                     Path(__file__).with_name("SqliteJdbc.java"), tmp_path / "app.db", EXTENSION,
                     REFUSED)
    assert output.splitlines() == ["false true ZF003 false", "false true ZF003 true"]
    assert db.execute("SELECT * FROM note").fetchall() == [("false",)]


SCHEMA = """const orm = require('drizzle-orm/sqlite-core');
exports.job = orm.sqliteTable('job', { id: orm.integer().primaryKey(), state: orm.%s() });"""
MIGRATE = """const db = new (require('better-sqlite3'))('app.db').loadExtension(process.argv[1]);
require('drizzle-orm/better-sqlite3/migrator').migrate(
  require('drizzle-orm/better-sqlite3').drizzle(db), { migrationsFolder: 'drizzle' });
db.exec(`SELECT fence_protect('job', 'jobs', '["id"]')`);"""


def test_drizzle_cannot_push_but_generates_and_migrates(db, tmp_path):
    link_modules(tmp_path)
    node = "env", "-C", tmp_path, "node"
    kit = *node, "node_modules/drizzle-kit/bin.cjs"
    options = "--dialect=sqlite", "--schema=schema.js"
    for column_type in "integer", "text":  # the second migration rebuilds the table
        (tmp_path / "schema.js").write_text(SCHEMA % column_type)
        succeed(*kit, "generate", *options)
        succeed(*node, "-e", MIGRATE, EXTENSION)
        db.executescript("BEGIN; SELECT fence_acquire('jobs', 7, 0);"
                         " INSERT OR IGNORE INTO job VALUES (7, 1); COMMIT")
    assert db.execute("SELECT * FROM job").fetchall() == [(7, "1")]
    assert run(*kit, "push", *options, "--url=app.db")[0] != 0
    assert db.execute("SELECT * FROM fence_doctor WHERE severity = 'error'").fetchall() == []
