"""A migration rebuilds a protected table without Fence, or the parent of one with it."""
import contextlib
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from fenced_file import EXTENSION, connect, steps

Open = Callable[..., sqlite3.Connection]

FAMILY = """
    CREATE TABLE parent(id INTEGER PRIMARY KEY);
    CREATE TABLE kid(id INTEGER PRIMARY KEY, parent REFERENCES parent ON DELETE {},
                     twin REFERENCES kid ON DELETE CASCADE);
    INSERT INTO parent VALUES (1); INSERT INTO kid VALUES (7, 1, NULL), (8, 1, 7);
    SELECT fence_protect('kid', 'kids', '["id"]'); PRAGMA foreign_keys = ON"""
OVERRIDE = "BEGIN; SELECT fence_override('kid')"
WARN = "SELECT fence_protect_mode('kid', 'warn')"
KIDS = "SELECT id, parent FROM kid"


def rebuild(table: str, columns: str) -> str:
    return f"""CREATE TABLE new({columns}); INSERT INTO new SELECT * FROM {table};
               /* the old one */ drop table if exists main."{table}";
               ALTER TABLE new RENAME TO {table}"""


@pytest.mark.parametrize("action", ["CASCADE", "SET NULL"])
@pytest.mark.parametrize("before", ["", OVERRIDE, WARN, f"{OVERRIDE}; UPDATE kid SET parent = 1"])
def test_a_drop_changes_no_row_of_another_table(open_file: Open, action: str, before: str) -> None:
    db = open_file()
    db.executescript(FAMILY.format(action))
    with pytest.raises(sqlite3.Error, match='^ZF005.*table "kid".*foreign_keys = OFF'):
        db.executescript(f"{before}; {rebuild('parent', 'id INTEGER PRIMARY KEY')}")
    assert db.execute(KIDS).fetchall() == [(7, 1), (8, 1)]
    db.executescript(f"""DROP TABLE new; PRAGMA foreign_keys = OFF;
                         {before}; {rebuild('parent', 'id INTEGER PRIMARY KEY')}""")
    assert db.execute(KIDS).fetchall() == [(7, 1), (8, 1)]


@pytest.mark.parametrize("script", [
    f"{OVERRIDE}; DELETE FROM parent; DROP TABLE parent",
    f"{WARN}; DELETE FROM parent",
    "BEGIN; SELECT fence_lock('kids', 7), fence_lock('kids', 8); DROP TABLE parent",
    f"{OVERRIDE}; DROP TABLE [KID]; CREATE TABLE kid(id, parent)"])
def test_rows_can_still_be_removed_on_purpose(open_file: Open, script: str) -> None:
    db = open_file()
    db.executescript(f"{FAMILY.format('CASCADE')}; {script}")
    db.commit()
    assert db.execute(KIDS).fetchall() == []


@pytest.fixture(name="tool")
def connection_without_fence(open_file: Open, path: Path) -> Iterator[sqlite3.Connection]:
    open_file().executescript("""
        CREATE TABLE spare(step); INSERT INTO work VALUES (1); INSERT INTO spare VALUES (1);
        SELECT fence_protect('work', 'n', '["step"]'), fence_protect('spare', 'n', '["step"]')""")
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as tool:
        yield tool


def is_protected(tool: sqlite3.Connection, table: str = "work") -> bool:
    trigger = "SELECT 1 FROM sqlite_schema WHERE name = ?"
    return tool.execute(trigger, (f"fence_p_{table}_insert",)).fetchall() != []


def check_guarded(db: sqlite3.Connection) -> None:
    assert not db.in_transaction
    with pytest.raises(sqlite3.Error, match="^ZF005"), db:
        db.execute("DELETE FROM work")
    db.executescript("BEGIN; SELECT fence_lock('n', 2); INSERT INTO work VALUES (2); COMMIT")
    assert steps(db) == [1, 2]
    assert db.execute("SELECT * FROM fence_doctor WHERE severity = 'error'").fetchall() == []


@pytest.mark.parametrize("mode", ["wal", "delete"])
def test_loading_protects_a_rebuilt_table(tool: sqlite3.Connection, open_file: Open,
                                          mode: str) -> None:
    tool.executescript(f"PRAGMA journal_mode = {mode}; {rebuild('work', 'step TEXT')}")
    tool.executescript(rebuild("work", "step INTEGER"))
    db = open_file(timeout=7)
    assert db.execute("PRAGMA busy_timeout").fetchall() == [(7000,)]
    check_guarded(db)


ALEMBIC = """
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import create_engine
with create_engine("sqlite:///log.db").begin() as connection:
    with Operations(MigrationContext.configure(connection)).batch_alter_table("work") as table:
        table.alter_column("step", nullable=False)
"""
DJANGO = """
import django
from django.conf import settings
from django.db import connection, models
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3",
                                          "NAME": "log.db"}})
django.setup()
class Work(models.Model):
    step = models.IntegerField(primary_key=True)
    class Meta:
        app_label, db_table = "shop", "work"
wider = models.BigIntegerField(primary_key=True)
wider.set_attributes_from_name("step")
wider.model = Work
with connection.schema_editor() as editor:
    editor.alter_field(Work, Work._meta.get_field("step"), wider)
"""


@pytest.mark.long
@pytest.mark.parametrize("module, script", [("alembic", ALEMBIC), ("django", DJANGO)],
                         ids=["alembic", "django"])
def test_loading_protects_a_table_that_a_real_tool_has_rebuilt(
        tool: sqlite3.Connection, open_file: Open, path: Path, module: str, script: str) -> None:
    pytest.importorskip(module)
    subprocess.run([sys.executable, "-c", script], cwd=path.parent, check=True)
    assert not is_protected(tool)
    check_guarded(open_file())


def test_loading_skips_an_empty_table_beside_one_that_it_protects(tool: sqlite3.Connection,
                                                                  open_file: Open) -> None:
    tool.executescript(f"""{rebuild('spare', 'step')}; CREATE TEMP TABLE kept AS SELECT * FROM work;
                           DROP TABLE work; CREATE TABLE work(step INTEGER)""")
    open_file()
    assert is_protected(tool, "spare")
    tool.execute("INSERT INTO work SELECT * FROM kept")
    check_guarded(open_file())


def test_loading_leaves_other_damage_to_the_doctor(tool: sqlite3.Connection,
                                                   open_file: Open) -> None:
    tool.executescript(f"""DROP TRIGGER fence_p_spare_insert; DROP VIEW oplog_status;
                           {rebuild('work', 'step INTEGER')}""")
    db = open_file()
    assert is_protected(tool) and not is_protected(tool, "spare")
    assert db.execute("SELECT fence_repair()").fetchall() == [(2,)]


@pytest.mark.parametrize("mode, lock", [("wal", "BEGIN IMMEDIATE"), ("delete", "BEGIN IMMEDIATE"),
                                        ("delete", "BEGIN; SELECT * FROM work")])
def test_loading_waits_for_no_lock(tool: sqlite3.Connection, open_file: Open, mode: str,
                                   lock: str) -> None:
    tool.executescript(f"PRAGMA journal_mode = {mode}; {rebuild('work', 'step INTEGER')}; {lock}")
    assert not open_file(timeout=86400).in_transaction
    tool.rollback()
    assert not is_protected(tool)
    check_guarded(open_file())


def test_loading_writes_nothing_read_only_or_in_a_transaction(tool: sqlite3.Connection,
                                                              path: Path) -> None:
    tool.executescript(f"{rebuild('work', 'step INTEGER')}; BEGIN")
    with contextlib.closing(connect(f"file:{path}?mode=ro", uri=True)) as reader:
        assert steps(reader) == [1]
    tool.enable_load_extension(True)
    tool.load_extension(EXTENSION)
    assert tool.in_transaction and not is_protected(tool)
    tool.rollback()
