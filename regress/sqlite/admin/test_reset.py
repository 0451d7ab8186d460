"""fence_test_reset: which files it takes, and what conformance cannot show of its result."""
import contextlib
import json
import shutil
import sqlite3

import pytest
from fenced_file import EPOCH, OTHER, OWNER, append_by_select, claim, connect, stored

pytestmark = pytest.mark.quick

RESET = "SELECT fence_test_reset()"
GRANT = f"SELECT delegation_grant('files', 'k', '{OWNER}', 300000, 0, 'request')"
REGISTER = f"SELECT executor_register('s', '{OWNER}', '{OWNER}', 'host:1')"
CONFIGURE = """
PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
SELECT membership_install(2, '["far", "local"]');
SELECT shard_space_create('s', 2, 600000);
SELECT fence_namespace_set('bound', 'required', 1, 's');
SELECT delegation_scope_set('files', 'external');
SELECT fence_config('recall_grace', 777);
"""
USE = f"""
{REGISTER}; {GRANT};
SELECT delegation_accept('files', 'l', '{OWNER}',
                         '0000000000000002-0000000000000009-0000000000000009');
SELECT fenced_append('n', 'k', {EPOCH}, '{OWNER}', 1, 'x');
SELECT fenced_put('n', 'k', {EPOCH}, '{OWNER}', 'name', 'x');
SELECT fence_campaign('n', 'leader', '{OWNER}', 600000);
SELECT fence_campaign('n', 'leader', '{OTHER}', 600000);
SELECT fence_acquire('n', 'deposed'), fence_depose('n', 'deposed');
"""
CONFIGURED = ("SELECT namespace, mode, identical_repeat, shard_space FROM fence_namespace_v1",
              "SELECT space, shards, lease_ms, revoke_ms FROM fence_shard_space_v1",
              "SELECT scope, effects FROM fence_scope_v1", "SELECT * FROM fence_setting_v1",
              "SELECT membership_current()", "SELECT * FROM fence_control_v1")


def opened(path):
    return contextlib.closing(connect(path, isolation_level=None))


def answer(db, sql):
    return json.loads(db.execute(sql).fetchone()[0])


def filled_tables(db):
    names = db.execute("SELECT name FROM sqlite_schema WHERE name GLOB 'fence_*_v1'").fetchall()
    return {name for name, in names if db.execute(f"SELECT 1 FROM {name}").fetchall()}


def summary(db):
    queries = (*CONFIGURED, "SELECT * FROM fence_verify", "SELECT problem FROM fence_doctor",
               "SELECT shard, epoch, executor FROM shard_assignments")
    return filled_tables(db), [db.execute(sql).fetchall() for sql in queries]


@pytest.mark.parametrize("name, allowed", [("test.db", True), ("app_Tests.sqlite3", True),
                                           ("latest.db", False), ("tests/app.db", False)])
def test_only_the_name_of_the_file_counts(path, tmp_path, name, allowed):
    (tmp_path / "tests").mkdir()
    with opened(shutil.copy(path, tmp_path / name)) as db:
        with contextlib.nullcontext() if allowed else pytest.raises(
                sqlite3.Error, match=f'^ZF012.*"{name.split("/")[-1]}".*not named for tests'):
            db.execute(RESET)
        assert ("fence_meta_v1" in filled_tables(db)) != allowed


def test_a_temporary_database_is_one_for_tests():
    with opened("") as db:
        with pytest.raises(sqlite3.Error, match="^ZF012.*not installed"):
            db.execute(RESET)
        db.executescript(f"SELECT fence_install(); SELECT fence_acquire('n', 'k'); {RESET}")
        assert "fence_meta_v1" not in filled_tables(db)


@pytest.mark.parametrize("begin", ["", "BEGIN"])
def test_a_running_select_is_left_alone(path, tmp_path, begin):
    with opened(shutil.copy(path, tmp_path / "test.db")) as db:
        db.execute(begin)
        rows = db.execute("SELECT name FROM sqlite_schema")
        with pytest.raises(sqlite3.Error, match="^ZF012.*while a statement"):
            db.execute(RESET)
        assert ("work",) in rows.fetchall()
        db.execute(RESET)


@pytest.mark.parametrize("cloned", [False, True])
def test_only_the_configuration_stays(tmp_path, cloned):
    path = tmp_path / "test.db"
    with opened(path) as db:
        db.executescript(f"SELECT fence_install(); {CONFIGURE}")
        unused = summary(db)
        claim(db, EPOCH)
        db.executescript(USE)
        # A new table must either be configuration or be emptied by the reset.
        assert len(filled_tables(db)) == 20
    with opened(shutil.copy(path, tmp_path / "test_clone.db") if cloned else path) as db:
        db.executescript(f"PRAGMA synchronous = OFF; {RESET}")
        assert summary(db) == unused
        assert answer(db, "SELECT fence_acquire('n', 'leader')")["epoch"] == "1"
        assert answer(db, GRANT.replace(OWNER, OTHER))["recovery"] is False
        db.execute(REGISTER)
        assert db.execute("SELECT count(executor) FROM shard_assignments").fetchone() == (2,)
        with pytest.raises(sqlite3.Error, match="^ZF005|may not be modified"):
            db.execute("DELETE FROM fence_meta_v1")


def test_other_connections_go_on_from_the_empty_state(path, tmp_path):
    path = shutil.copy(path, tmp_path / "test.db")
    with opened(path) as db, opened(path) as other:
        other.executescript(CONFIGURE + USE)
        token = answer(other, GRANT)["token"]
        append_by_select(other, EPOCH, 2)
        db.execute(RESET)
        with pytest.raises(sqlite3.Error, match="^ZF003"):
            append_by_select(other, EPOCH, 3)
        claim(other, 1)
        append_by_select(other, 1, 1)
        assert stored(db) == [1]
        grant = answer(other, GRANT)
        assert grant["token"] > token and not grant["recovery"]
        assert db.execute("SELECT * FROM fence_verify").fetchall() == []
