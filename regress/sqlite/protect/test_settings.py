"""Owned columns, open inserts, mode warn and overrides, where SQLite has ways of its own."""
import contextlib
import json
import re
import shutil
import sqlite3

import pytest
import release
from commands import succeed
from fenced_file import EXTENSION, OWNER, connect
from sqlite.job_table import COLUMNS, JOB, PROTECT, SET_UP, WARN, findings, refused, rows

SETTINGS = "SELECT columns, inserts, mode FROM fence_protected_settings"
SHARED = ('["state", "v", "parent"]', "anyone", "refuse")


@pytest.fixture(name="db")
def shared_table(open_file):
    db = open_file(isolation_level=None)
    db.executescript(SET_UP)
    return db


CHANGES = [
    *(f"UPDATE OR {clause} job SET state = 'done'"
      for clause in ("ABORT", "FAIL", "IGNORE", "REPLACE", "ROLLBACK")),
    "UPDATE job SET state = 'RUNNING'",
    "UPDATE job SET state = 'running' || char(0)",
    "UPDATE job SET state = CAST(state AS BLOB)",
    "UPDATE OR REPLACE job SET state = NULL",
    "UPDATE job SET v = 1.0",
    "UPDATE job SET v = '1'",
    "UPDATE job SET v = NULL",
    "UPDATE job SET \"V\" = 2",
    "UPDATE job SET v = 1, v = 2",
    "UPDATE job SET (note, v) = (SELECT 1, 2)",
    "UPDATE job SET v = p.id + 1 FROM parent AS p",
    "WITH two(n) AS (VALUES (2)) UPDATE job SET v = (SELECT n FROM two) RETURNING v",
    "REPLACE INTO job(id) VALUES ('k')",
    "REPLACE INTO job(id, email) VALUES ('new', 'k@')",
    "REPLACE INTO job(rowid, id) VALUES (1, 'new')",
    "INSERT INTO job(id) VALUES ('k') ON CONFLICT (id) DO UPDATE SET v = 2",
    "INSERT INTO job(id, email) VALUES ('new', 'k@') ON CONFLICT (email) DO UPDATE SET v = 2",
    "UPDATE OR REPLACE job SET email = 'k@' WHERE id = 'free'",
    "UPDATE OR REPLACE job SET rowid = 1 WHERE id = 'free'",
    "UPDATE OR REPLACE job SET _rowid_ = 1 WHERE id = 'free'",
    "UPDATE parent SET id = 2",
    "DELETE FROM parent",
    "REPLACE INTO parent VALUES (1)",
    "UPDATE job_view SET v = 2",
    "UPDATE job SET note = 'before'",
    "UPDATE job SET note = 'after'",
    "DELETE FROM job",
]


@pytest.mark.quick
def test_no_statement_changes_an_owned_column_without_an_assertion(db):
    db.executescript("""
        INSERT INTO job(id) VALUES ('free');
        CREATE VIEW job_view AS SELECT * FROM job;
        CREATE TRIGGER a INSTEAD OF UPDATE ON job_view BEGIN UPDATE job SET v = NEW.v; END;
        CREATE TRIGGER b BEFORE UPDATE OF note ON job WHEN NEW.note = 'before'
          BEGIN UPDATE job SET v = 2; SELECT RAISE(IGNORE); END;
        CREATE TEMP TRIGGER c AFTER UPDATE OF note ON job WHEN NEW.note = 'after'
          BEGIN UPDATE OR IGNORE job SET v = 2; END""")
    before = rows(db)
    for recursive in (0, 1):
        db.execute(f"PRAGMA recursive_triggers = {recursive}")
        for sql in CHANGES:
            refused(db, sql, 'ZF005.*"n/k"')
            assert repr(rows(db)) == repr(before), sql
    assert db.execute("UPDATE job SET (id, state, v, parent, email, note, rowid) ="
                      " (id, state, v, parent, email, 'seen', rowid + 10)").rowcount == 2


@pytest.mark.parametrize("encoding", ["UTF-8", "UTF-16le"])
def test_values_are_compared_by_type_and_bytes(encoding):
    values = ["NULL", "0", "0.0", "-0.0", "'0'", "'0 '", "x'30'", "''", "x''", "zeroblob(2)",
              "9007199254740993", "9007199254740992.0", "CAST(x'00d8' AS TEXT)",
              "CAST(x'01d8' AS TEXT)"]
    with contextlib.closing(connect(":memory:", isolation_level=None)) as db:
        db.executescript(f"""PRAGMA encoding = '{encoding}'; SELECT fence_install();
            CREATE TABLE job(id, v COLLATE RTRIM, real REAL DEFAULT 1); {PROTECT};
            SELECT fence_protect_columns('job', '["v", "real"]', 'anyone')""")
        for key, old in enumerate(values):
            db.execute(f"INSERT INTO job(id, v) VALUES ({key}, {old})")
            db.execute(f"UPDATE job SET v = {old}, real = '1' WHERE id = {key}")
            for new in set(values) - {old}:
                refused(db, f"UPDATE job SET v = {new} WHERE id = {key}")


@pytest.mark.parametrize("shape, key, replaces", [
    ("(id INTEGER PRIMARY KEY, v, w)", "'[\"id\"]'", "REPLACE INTO job(id) VALUES (1)"),
    ("(id INTEGER PRIMARY KEY, v, w)", "'[\"id\"]'", "UPDATE job SET oid = 3 WHERE id = 1"),
    ("(id INTEGER PRIMARY KEY, v, w)", "'[]', 'k'", "UPDATE OR REPLACE job SET id = 1"),
    ("(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, v, w)", "'[]', 'k'",
     "INSERT INTO job(id) VALUES (1)"),
    ("(id, v, w, PRIMARY KEY (v, w)) WITHOUT ROWID", "'[\"v\"]'",
     "UPDATE OR REPLACE job SET w = 1"),
    ("(id, v, w, UNIQUE (v, w))", "'[\"v\"]'", "REPLACE INTO job VALUES (3, 'k', 1)"),
])
def test_a_row_of_the_same_key_is_not_replaced(open_file, shape, key, replaces):
    db = open_file(isolation_level=None)
    db.executescript(f"""BEGIN; CREATE TABLE job{shape}; SELECT fence_protect('job', 'n', {key});
                         SELECT fence_protect_columns('job', '["v"]', 'anyone');
                         INSERT INTO job VALUES (1, 'k', 1), (2, 'k', 2);
                         INSERT INTO job(v, w) VALUES ('k', 9);
                         UPDATE job SET id = id, v = v, w = w + 0""")
    refused(db, replaces)
    assert rows(db, "SELECT count(*) FROM job") == [(3,)]


@pytest.mark.parametrize("index", ["(id, note) WHERE note", "(id, lower(note))"])
def test_an_index_that_hides_what_replace_deletes_is_refused(db, index):
    db.executescript(f"""SELECT fence_protect_columns('job', NULL);
                         CREATE UNIQUE INDEX blind ON job{index}""")
    refused(db, COLUMNS, "ZF012.*blind")
    refused(db, "SELECT fence_protect_columns('job', NULL, 'anyone')", "ZF012.*blind")
    assert rows(db, SETTINGS) == [(None, "owner", "refuse")]


@pytest.mark.parametrize("ddl, code", [
    ("CREATE UNIQUE INDEX later ON job(note)", "ZF020"),
    ("DROP TRIGGER fence_p_job_displace", "ZF020"),
    ("DROP TRIGGER fence_p_job_columns", "ZF005"),
    ("ALTER TABLE job RENAME v TO old; ALTER TABLE job ADD v", "ZF005"),
    ("PRAGMA legacy_alter_table = ON; ALTER TABLE job DROP v", "ZF005"),
])
def test_ddl_in_the_middle_of_a_transaction_opens_nothing(db, ddl, code):
    db.executescript(f"BEGIN; UPDATE job SET note = 1; {ddl}")
    refused(db, "UPDATE OR REPLACE job SET note = 2", code)


@pytest.mark.parametrize("columns", [COLUMNS, "SELECT fence_protect_columns('job', NULL)"],
                         ids=["listed", "all"])
@pytest.mark.parametrize("replaces", ["REPLACE INTO job(id, note) VALUES ('mine', 1)",
                                      "UPDATE OR REPLACE job SET note = 1 WHERE id = 'mine'"])
def test_an_index_that_an_owner_adds_after_a_write_opens_no_other_row(db, columns, replaces):
    db.executescript(f"""UPDATE job SET note = 1; {columns}; BEGIN IMMEDIATE;
        SELECT fence_acquire('n', 'mine'); INSERT INTO job(id) VALUES ('mine');
        CREATE UNIQUE INDEX later ON job(note)""")
    refused(db, replaces, "ZF020")


def test_other_ways_to_write_stay_closed(db, path, tmp_path):
    refused(db, "ALTER TABLE job DROP v", "error in trigger fence_p_job_columns")
    with pytest.raises(sqlite3.Error, match="cannot open indexed column"):
        db.blobopen("job", "state", 1)
    with contextlib.closing(sqlite3.connect(path)) as plain:
        refused(plain, "UPDATE job SET note = 1", "no such function")
    db.execute(WARN)
    db.execute("ATTACH ? AS copy", (str(shutil.copy(path, tmp_path / "copy.db")),))
    for begin in ("BEGIN", "BEGIN IMMEDIATE"):
        db.executescript(f"{begin}; SELECT fence_override('job')")
        for sql in ("UPDATE copy.job SET v = 2", "INSERT INTO copy.job(id) VALUES ('new')"):
            refused(db, sql, "ZF005|ZF012")
        db.rollback()


@pytest.mark.parametrize("function", ["fence_same_v1", "fence_columns_v1"])
def test_a_function_that_an_authorizer_ignores_opens_nothing(db, function):
    db.set_authorizer(lambda _action, _table, name, *_:
                      sqlite3.SQLITE_IGNORE if name == function else sqlite3.SQLITE_OK)
    refused(db, "UPDATE job SET v = 2")


def test_a_wide_table_can_list_every_column(db):
    names = [f"c{number}" for number in range(1200)]
    db.executescript(f"""BEGIN; CREATE TABLE wide(id, note, {', '.join(names)});
        INSERT INTO wide(id) VALUES ('k'); SELECT fence_protect('wide', 'n', '["id"]');
        SELECT fence_protect_columns('wide', '{json.dumps(names)}');
        UPDATE wide SET note = 1, c0 = NULL""")
    refused(db, "UPDATE wide SET c1199 = 1")


@pytest.mark.parametrize("opens", ["SELECT fence_override('pair')",
                                   "SELECT fence_protect_mode('pair', 'warn')"])
def test_an_invalid_key_of_several_columns_can_be_repaired(db, opens):
    db.executescript("""BEGIN; CREATE TABLE pair(a, b); INSERT INTO pair VALUES (1, NULL);
                        SELECT fence_protect('pair', 'n', '["a", "b"]')""")
    refused(db, "UPDATE pair SET b = 2", "ZF010.*column 2.*is NULL")
    db.execute(opens)
    assert db.execute("UPDATE pair SET b = 2").rowcount == 1


def test_an_upgrade_keeps_the_triggers_of_a_release(tmp_path):
    path = shutil.copy(release.SQLITE / "0.2.0.db", tmp_path)
    triggers = "SELECT sql FROM sqlite_schema WHERE name GLOB 'fence_p_*'"
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        before = rows(db, triggers)
        assert "fence_key(" in repr(before) and "fence_row_key" not in repr(before)
        db.executescript("""SELECT fence_install(); SELECT fence_protect_mode('part', 'warn');
                            INSERT INTO part VALUES (1, 'y', 2)""")
        assert rows(db, triggers) == before


def test_an_override_does_not_follow_a_cascade_or_another_connection(db, open_file):
    db.executescript("""SELECT fence_protect('parent', 'n', '["id"]');
                        BEGIN; SELECT fence_override('main."PARENT"')""")
    refused(db, "DELETE FROM parent", 'ZF005.*"job"')
    db.rollback()
    db.executescript("BEGIN; SELECT fence_override('job')")
    other = open_file(isolation_level=None, timeout=0)
    other.execute("BEGIN IMMEDIATE")
    refused(other, "DELETE FROM job")
    other.rollback()


def test_other_connections_notice_a_new_mode_at_once(db, open_file):
    other = open_file(isolation_level=None)
    for _ in range(2):
        db.execute(WARN)
        other.execute("UPDATE job SET v = v + 1")
        db.execute("SELECT fence_protect_mode('job', 'refuse')")
        refused(other, "UPDATE job SET v = v + 1")


def test_a_report_changes_nothing_that_the_application_sees(db):
    db.executescript(f"SELECT fence_protect_columns('job', NULL); {WARN}; BEGIN")
    warned = "SELECT warned_at FROM fence_protected_settings"
    refused(db, "INSERT INTO job(id) VALUES ('a'), ('b'), (NULL)", "NOT NULL")
    assert rows(db, warned) == [(None,)]
    cursor = db.execute("INSERT INTO job(id) VALUES ('a'), ('b')")
    assert (cursor.rowcount, cursor.lastrowid) == (2, 3)
    db.commit()
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", rows(db, warned)[0][0])
    assert rows(db, "SELECT * FROM fence_refusals") == []


def test_warned_at_moves_once_a_second(db):
    db.execute(WARN)
    seen = []
    while len(seen) < 2:
        db.execute("UPDATE job SET v = v + 1")
        seen = sorted({*seen, *rows(db, "SELECT warned_ms FROM fence_protected_setting_v1")[0]})
    assert seen[1] - seen[0] >= 1000


def test_the_log_has_one_report_for_each_table_and_transaction(db, path):
    db.execute(WARN)
    printed = succeed("sqlite3", "-cmd", ".log stdout", "-cmd", f".load {EXTENSION}", path, """
        UPDATE job SET note = 1; INSERT INTO job(id) VALUES ('a');
        BEGIN; SAVEPOINT s; UPDATE job SET v = 2; ROLLBACK TO s; DELETE FROM job WHERE id = 'a';
        COMMIT; INSERT INTO job(id) VALUES ('');
        BEGIN; SELECT fence_override('job'); DELETE FROM job; COMMIT""")
    first, second, third = re.findall(r"^\(2[78]\) (.*)", printed, re.M)
    assert re.match('ZF005 .*table "job" was written .* key "n/k"', first)
    assert re.match('ZF005 .*table "job" .* invalid key', second)
    assert re.match('fence_override: .* table "job"', third)


def test_unasserted_writes_do_not_push_other_refusals_out_of_the_log(db):
    stale = f"SELECT oplog_metadata_upsert('n', 'k', 1, '{OWNER}')"
    refused(db, stale, "ZF001")
    for _ in range(600):
        refused(db, "DELETE FROM job")
    refused(db, stale, "ZF001")
    assert rows(db, "SELECT code, namespace, key FROM fence_refusals") == [
        ("ZF001", "n", "k"), *[("ZF005", "n", "k")] * 128, ("ZF001", "n", "k")]


@pytest.mark.parametrize("change", [WARN, "DROP TRIGGER fence_p_job_update",
                                    "ALTER TABLE job RENAME TO new_job"])
def test_the_repairs_of_the_doctor_keep_the_settings(db, change):
    db.execute(change)
    (_, repair), = findings(db)
    db.execute(repair)
    assert (findings(db), rows(db, SETTINGS)) == ([], [SHARED])


def test_the_settings_cannot_be_written_directly(db, path):
    table = "fence_protected_setting_v1"
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as plain:
        with pytest.raises(sqlite3.Error, match="cannot open indexed column"):
            plain.blobopen(table, "mode", 1)
        db.execute("SELECT fence_config('defensive', 0)")
        for sql in (f"UPDATE {table} SET mode = 'warn'", f"DELETE FROM {table}",
                    f"REPLACE INTO {table} SELECT * FROM {table}"):
            refused(plain, sql, "no such function")
            refused(db, sql)


@pytest.mark.parametrize("edit", ["mode = 'warn'", "columns = '[]'", "inserts = 'all'"])
def test_edited_settings_are_noticed_and_the_repair_discards_them(db, path, open_file, edit):
    succeed("sqlite3", path, ".dbconfig enable_trigger off",
            f"UPDATE fence_protected_setting_v1 SET {edit}")
    db = open_file(isolation_level=None)
    for sql in ("UPDATE job SET v = 2", WARN, COLUMNS):
        refused(db, sql, "ZF020|ZF005")
    assert rows(db, "SELECT object FROM fence_verify") == [("protected table",)]
    (_, repair), = findings(db)
    db.execute(repair)
    assert rows(db, SETTINGS) == [(None, "owner", "refuse")]


def test_a_django_migration_in_a_shared_memory_database_keeps_the_settings():
    with contextlib.ExitStack() as opened:
        db, other = (opened.enter_context(contextlib.closing(connect(
            "file:memorydb_default?mode=memory&cache=shared", uri=True, isolation_level=None)))
            for _ in range(2))
        db.executescript(f"SELECT fence_install(); {SET_UP}; {WARN}")
        other.execute("UPDATE job SET v = 2")
        db.executescript(f"""
            PRAGMA foreign_keys = OFF; BEGIN; SELECT fence_override('job');
            CREATE TABLE new__job{JOB.replace(' v,', ' v TEXT,')};
            INSERT INTO new__job SELECT * FROM job; DROP TABLE job;
            ALTER TABLE new__job RENAME TO job; {PROTECT}; UPDATE job SET v = 3; COMMIT""")
        assert rows(other, SETTINGS + " WHERE warned_at NOTNULL") == [(*SHARED[:2], "warn")]
        db.execute("SELECT fence_protect_mode('job', 'refuse')")
        other.execute("UPDATE job SET v = 3, note = 'same value'")
        refused(other, "UPDATE job SET v = 4")
        for one in (other, db, other):
            db.execute("SELECT fence_test_reset()")
            one.execute("BEGIN")
            assert '"epoch":"1"' in rows(one, "SELECT fence_acquire('n', 'k')")[0][0]
            one.execute("UPDATE job SET v = v + 1")
            one.commit()
        assert findings(db) == rows(db, "SELECT * FROM fence_verify") == []
