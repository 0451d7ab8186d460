"""Each way to copy a file gives a whole copy that is fenced, or one that says what to do."""
import contextlib
import re
import shutil
import sqlite3
import subprocess

import pytest
import release
from commands import succeed
from fenced_file import EPOCH, EXTENSION, OTHER, OWNER, append_by_select, claim, connect, stored

SET_UP = f"""
CREATE TABLE job(id TEXT PRIMARY KEY, state TEXT);
CREATE TABLE "odd name"(a, b);
CREATE TABLE sharded(id TEXT PRIMARY KEY);
INSERT INTO job VALUES ('k', 'new');
SELECT fence_protect('job', 'n', '["id"]');
SELECT fence_protect_columns('job', '["state"]');
SELECT fence_protect('odd name', 'locks', '[]', 'the ''one''', 'delegation');
SELECT fence_protect_columns('odd name', '["b"]', 'anyone');
SELECT fence_protect_mode('odd name', 'warn');
INSERT INTO "odd name" VALUES (1, 2);
UPDATE "odd name" SET b = 3;
SELECT shard_space_create('s', 2);
SELECT fence_namespace_set('bound', 'required', 0, 's');
SELECT fence_protect('sharded', 'bound', '["id"]', NULL, 'shard');
SELECT fenced_append('n', 'k', {EPOCH}, '{OWNER}', 1, x'00ff');
SELECT delegation_grant('locks', 'k', '{OWNER}', 60000, 0, 'request');
SELECT fence_campaign('n', 'deposed', '{OWNER}', 60000, 'é'), fence_depose('n', 'deposed');
"""


def opened(path):
    return contextlib.closing(connect(path, isolation_level=None))


def by_iterdump(source, target):
    with opened(target) as copy:
        copy.executescript("\n".join(source.iterdump()))


def by_dump(source, target):
    path = source.execute("PRAGMA database_list").fetchone()[2]
    subprocess.run(["sqlite3", target], input=succeed("sqlite3", path, ".dump"), text=True,
                   check=True)


def by_dump_with_crlf(source, target):
    """Unlike the shell, Python passes the carriage returns on, and SQLite stores them."""
    with opened(target) as copy:
        copy.executescript("\n".join(source.iterdump()).replace("\n", "\r\n"))


def by_backup(source, target):
    with contextlib.closing(sqlite3.connect(target)) as copy:
        source.backup(copy)


def by_vacuum_into(source, target):
    source.execute("VACUUM INTO ?", (str(target),))


def assert_refused(db, code, sql):
    with pytest.raises(sqlite3.Error, match=f"^{code}"):
        db.execute(sql)


def assert_protects(copy, epoch, writer):
    assert copy.execute("SELECT * FROM fence_verify").fetchall() == []
    assert_refused(copy, "ZF005", "INSERT INTO job VALUES ('other', 'new')")
    copy.executescript('INSERT INTO "odd name" VALUES (1, 2); UPDATE job SET state = state')
    copy.executescript(f"BEGIN; SELECT fence_assert('n', 'k', {epoch}, '{writer}');"
                       " REPLACE INTO job VALUES ('k', 'done'); COMMIT")


@pytest.fixture(name="source")
def filled(path):
    with opened(path) as source:
        source.executescript(SET_UP)
        source.execute("SELECT fence_acquire('n', 'leased')")
        yield source


@pytest.mark.quick
@pytest.mark.parametrize("way", [by_iterdump, by_dump, by_dump_with_crlf, by_backup,
                                 by_vacuum_into])
def test_a_copy_is_whole_and_fenced(source, tmp_path, way):
    way(source, tmp_path / "copy.db")
    with opened(tmp_path / "copy.db") as copy:
        for table, in source.execute("SELECT name FROM sqlite_schema WHERE type = 'table'"):
            everything = f'SELECT * FROM "{table}"'
            assert copy.execute(everything).fetchall() == source.execute(everything).fetchall()
        assert_refused(copy, "ZF016", "SELECT fence_acquire('n', 'leased')")
        assert claim(copy, EPOCH + 1, OTHER) == 1
        assert_refused(copy, "ZF001", f"SELECT fenced_append('n', 'k', {EPOCH}, '{OWNER}', 2, 'x')")
        with pytest.raises(sqlite3.Error):
            copy.execute("DELETE FROM fence_oplog_v1")
        assert stored(copy) == [1]
        copy.execute("SELECT fence_install()")
        assert_protects(copy, EPOCH + 1, OTHER)


def copy_schema(path, target, *options):
    schema = succeed("sqlite3", path, ".schema")
    subprocess.run(["sqlite3", *options, target], input=schema, text=True, capture_output=True)


@pytest.mark.quick
@pytest.mark.parametrize("options", [[], ["-cmd", f".load {EXTENSION}"]], ids=["plain", "loaded"])
def test_a_schema_only_copy_works_after_fence_install(source, path, tmp_path, options):
    copy_schema(path, tmp_path / "copy.db", *options)
    with opened(tmp_path / "copy.db") as copy:
        with pytest.raises(sqlite3.Error, match=r"fence_install\(\) if this is a schema-only copy"):
            claim(copy, 1)
        copy.execute("SELECT fence_install()")
        listed = "SELECT * FROM fence_protected ORDER BY 1"
        assert copy.execute(listed).fetchall() == source.execute(listed).fetchall()
        assert copy.execute("SELECT * FROM fence_protected_settings ORDER BY 1").fetchall() == [
            ("job", '["state"]', "owner", "refuse", None),
            ("odd name", '["b"]', "anyone", "refuse", None),
            ("sharded", None, "owner", "refuse", None)]
        assert claim(copy, 1) is None
        append_by_select(copy, 1, 1)
        assert_protects(copy, 1, OWNER)


@pytest.mark.quick
def test_so_does_one_of_0_1_0_whose_tables_are_protected_again(tmp_path):
    copy_schema(shutil.copy(release.SQLITE / "0.1.0.db", tmp_path), tmp_path / "copy.db")
    with opened(tmp_path / "copy.db") as copy:
        assert copy.execute("SELECT fence_install()").fetchone() == (7,)
        assert claim(copy, 1) is None
        left = "SELECT count(*) FROM fence_doctor WHERE problem LIKE '%no protected table%'"
        assert copy.execute(left).fetchone()[0] > 0


@pytest.mark.parametrize("version", release.VERSIONS[1:])
def test_a_copy_of_a_later_release_gets_its_protection_back(tmp_path, version):
    original = shutil.copy(release.SQLITE / f"{version}.db", tmp_path)
    copy_schema(original, tmp_path / "copy.db")
    with opened(original) as source, opened(tmp_path / "copy.db") as copy:
        for db in (source, copy):
            assert db.execute("SELECT fence_install()").fetchone() == (7,)
        for view in ("fence_protected", "fence_protect_calls"):
            listed = f"SELECT * FROM {view} ORDER BY 1"
            assert copy.execute(listed).fetchall() == source.execute(listed).fetchall() != []
        assert_refused(copy, "ZF005", "INSERT INTO job VALUES ('k', 1)")
        assert copy.execute("SELECT * FROM fence_verify WHERE severity = 'error'").fetchall() == []


def test_a_test_reset_completes_a_schema_only_copy(source, path, tmp_path):
    copy_schema(path, tmp_path / "test.db")
    with opened(tmp_path / "test.db") as copy:
        copy.execute("SELECT fence_test_reset()")
        assert claim(copy, 1) is None
        assert_protects(copy, 1, OWNER)


@pytest.mark.quick
def test_a_file_that_lost_only_its_control_row_is_not_taken_for_a_copy(source, path, tmp_path):
    damaged = shutil.copy(path, tmp_path / "damaged.db")
    succeed("sqlite3", damaged, "DROP TRIGGER fence_control_delete; DELETE FROM fence_control_v1")
    with opened(damaged) as db:
        assert_refused(db, "ZF020", "SELECT fence_install()")


@pytest.mark.quick
@pytest.mark.parametrize("trigger", ["fence_oplog_delete", "fence_p_job_delete"])
@pytest.mark.parametrize("pattern, replacement, is_damage", [
    (r"\sBEGIN\s", "\r\n\t BEGIN -- it's the same\r\n", False),
    (r"\sBEGIN\s", " BEGIN SELECT RAISE(IGNORE); ", True),
    (r"\sBEGIN\s", " BEGIN SELECT 1; END --\r", True),  # only a line feed ends a comment
    (r"('ZF\d+) ", r"\1  ", True)])
def test_only_the_layout_of_a_trigger_may_differ(source, tmp_path, trigger, pattern, replacement,
                                                 is_damage):
    by_dump_with_crlf(source, tmp_path / "copy.db")
    with contextlib.closing(sqlite3.connect(tmp_path / "copy.db")) as plain:
        (sql,), = plain.execute("SELECT sql FROM sqlite_schema WHERE name = ?", [trigger])
        changed = re.sub(pattern, replacement, sql.replace("\r\n", " "))
        assert changed != sql.replace("\r\n", " ")
        plain.execute("PRAGMA writable_schema = on")
        plain.execute("UPDATE sqlite_schema SET sql = ? WHERE name = ?", [changed, trigger])
        plain.commit()
    with opened(tmp_path / "copy.db") as copy:
        errors = copy.execute("SELECT object FROM fence_doctor WHERE severity = 'error'").fetchall()
        assert [name.split()[1] for name, in errors] == [trigger] * is_damage
