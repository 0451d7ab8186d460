"""The file and the dump that each release wrote, under this library. See migrations/README.md."""
import contextlib
import json
import shutil
import sqlite3

import pytest
import release
from fenced_file import connect
from log_file import code_of
from release import A, B
from sqlite.every_call import OLDER, contents, plain

pytestmark = pytest.mark.quick

each_release = pytest.mark.parametrize("version", release.VERSIONS)


def loaded(path):
    return contextlib.closing(connect(path, isolation_level=None))


def outcome(db, sql):
    try:
        return db.execute(sql).fetchall()[0][0]
    except sqlite3.DatabaseError as error:
        return code_of(error) or str(error)


def assert_whole(db, version):
    recorded = release.recorded(release.SQLITE, version)["answers"]
    assert release.answers(db, recorded) == recorded
    assert db.execute("SELECT * FROM fence_verify WHERE severity = 'error'").fetchall() == []


@each_release
def test_the_fixture_has_a_row_in_every_table(tmp_path, version):
    _, rows, _ = contents(shutil.copy(release.SQLITE / f"{version}.db", tmp_path))
    tables = [name for name in rows if name.startswith("fence_")]
    assert tables and [name for name in tables if not rows[name]] == []


@pytest.mark.parametrize("version, installed", [
    *(pytest.param(version, True, id=f"upgraded-{version}") for version in release.VERSIONS),
    *(pytest.param(version, False, id=f"library_only-{version}") for version in release.SERVED)])
@pytest.mark.parametrize("source", ["file", "dump"])
def test_it_opens_whole_and_its_owners_go_on(tmp_path, version, source, installed):
    path = tmp_path / "old.db"
    if source == "file":
        shutil.copy(release.SQLITE / f"{version}.db", path)
    else:
        with plain(path) as db:
            db.executescript(release.unpack_dump(release.SQLITE, version, tmp_path).read_text())
    with loaded(path) as db:
        if installed:
            db.execute("SELECT fence_install()")
        assert_whole(db, version)

        append = "SELECT fenced_append('orders', 'o-1', {}, '{}', 111, 'new')"
        assert outcome(db, append.format(3, B)) == "ZF001"
        assert outcome(db, append.format(7, A)) == 111
        update = "UPDATE job SET v = 2 WHERE id = 'o-1' RETURNING v"
        assert outcome(db, update) == "ZF005"
        db.execute("BEGIN IMMEDIATE")
        db.execute("SELECT fence_assert('orders', 'o-1', 7, ?)", (A,))
        assert outcome(db, update) == 2
        db.execute("COMMIT")
        assert outcome(db, f"SELECT oplog_metadata_upsert('purged', 'old', 20, '{B}')") == "ZF001"

        lower = "0000000000000002-0000000000000001-0000000000000008"
        assert outcome(db, f"SELECT delegation_accept('docs', 'd1', '{B}', '{lower}')") == "ZF008"
        newest = outcome(db, "SELECT max(printf('%016x-%016x-%016x', epoch, incarnation, counter))"
                             " FROM fence_delegation_v1")
        grant = outcome(db, f"SELECT delegation_grant('docs', 'd2', '{B}', 1000, 30000)")
        assert json.loads(grant)["token"] > newest


@pytest.mark.parametrize("name", OLDER)
def test_the_upgrade_keeps_every_row_and_adds_every_feature(tmp_path, name):
    path = shutil.copy(release.SQLITE / f"{name}.db", tmp_path)
    before = contents(path)[1]
    del before["fence_control_v1"]
    with loaded(path) as db:
        db.execute("SELECT fence_install()")
        after = contents(path)[1]
        assert {table: after[table] for table in before} == before
        if name != "format-1":
            update = "UPDATE job SET v = 2 WHERE id = 'o-1'"
            assert outcome(db, update) == "ZF005"
            db.executescript(
                f"BEGIN; SELECT fence_assert('orders', 'o-1', 7, '{A}'); {update}; COMMIT")
        db.executescript(f"""
            SELECT shard_space_create('new', 2), executor_register('new', '{B}', '{A}', 'here');
            SELECT membership_install(99, json_array(json_extract(membership_current(), '$.home')));
            SELECT delegation_grant('new', 'k', '{A}', 1000, 30000, 'request');
            SELECT fence_campaign('new', hex(zeroblob(512)), '{A}')""")
        assert db.execute("SELECT * FROM fence_verify WHERE severity = 'error'").fetchall() == []


@pytest.mark.parametrize("name", [*OLDER, *release.SERVED])
def test_the_upgraded_schema_equals_a_fresh_one(tmp_path, name):
    path = shutil.copy(release.SQLITE / f"{name}.db", tmp_path)
    schema = "SELECT type, name, tbl_name, sql FROM sqlite_schema"
    with loaded(path) as old, loaded(":memory:") as fresh:
        # A file is compared with the frozen scripts of its own format.
        assert outcome(old, "SELECT fence_repair()") == 0
        assert outcome(old, "SELECT fence_install()") == outcome(fresh, "SELECT fence_install()")
        wanted = set(fresh.execute(schema))
        tables = {table for _, _, table, _ in wanted}
        # This view lists the file's own protected tables.
        assert {row for row in old.execute(schema + " WHERE name <> 'fence_protect_calls'")
                if row[2] in tables or row[2].startswith("fence_")} == wanted


def test_every_function_and_column_of_the_last_release_is_still_there():
    interface = release.recorded(release.SQLITE, release.LAST)["interface"]
    with loaded(":memory:") as db:
        db.execute("SELECT fence_install()")
        db.execute("CREATE TABLE job(id TEXT PRIMARY KEY)")
        db.execute("SELECT fence_protect('job', 'n', '[\"id\"]')")  # creates fence_protect_calls
        assert len(interface) > 100
        assert set(interface) - release.sqlite_interface(db) == set()
