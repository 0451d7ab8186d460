"""What a protected table's triggers work out once for a statement; see sql/portable/conditions.sql.

The tests count calls of the functions that check a single row."""
import json
import re

import pytest
from copies import outcome
from portable.sample import SUPERUSER, Database
from release import A
from scene import Background
from sql_edition import APP, INSTALLER

pytestmark = pytest.mark.expects_in_log("not_asserted")

KEYS = [*map(str, range(20)), "a/b/c", "a\\/b", "a\\/b/c"]
# The rows have the keys 0 to 9.
TABLE = """
    CREATE DOMAIN required AS int NOT NULL;
    CREATE TABLE t(k text NOT NULL, part int NOT NULL, state numeric, note text,
      kept required DEFAULT 0) PARTITION BY LIST (part);
    CREATE TABLE t_0 PARTITION OF t FOR VALUES IN (0);
    CREATE TABLE t_1(LIKE t INCLUDING ALL); ALTER TABLE t_1 DROP state, ADD state numeric;
    ALTER TABLE t ATTACH PARTITION t_1 FOR VALUES IN (1);
    INSERT INTO t SELECT i / 4, i % 2, 1.0 FROM generate_series(0, 39) AS i;
    SELECT fence_protect('t', 'orders', '["k"]')"""
ROWS = "SELECT (i / 4)::text, i % 2 FROM generate_series(0, 39) AS i"
INSERT, DELETE = f"INSERT INTO t {ROWS}", "DELETE FROM t"
ONE_ROW = "INSERT INTO t VALUES ('0', 0)"
UPDATE, UPDATE_NOTE = "UPDATE t SET state = 2", "UPDATE t SET note = 'n'"
OVERRIDE = "SELECT fence_override('t')"
ANYONE = "SELECT fence_protect_columns('t', NULL, 'anyone')"
COLUMNS = """SELECT fence_protect_columns('t', '["state"]')"""
WARN = "SELECT fence_protect_mode('t', 'warn')"


def asserts(keys, namespace="orders"):
    return f"SELECT fence_assert_many('{namespace}', '{json.dumps(KEYS[:keys])}', 1, '{A}')"


@pytest.fixture(name="database", scope="module")
def claimed_keys(sql_server):
    database = Database(sql_server)
    with database.connect(APP) as db:
        for namespace in "orders", "bills":
            db.execute("SELECT oplog_metadata_upsert(%s, unnest(%s::text[]), 1, %s)",
                       [namespace, KEYS, A])
    return database


@pytest.fixture(name="db")
def session_of_the_tables_owner(database):
    database.execute(INSTALLER, TABLE)
    with database.connect(SUPERUSER) as db:
        db.execute(f"SET track_functions = pl; SET ROLE {INSTALLER}")
        yield db
    database.execute(INSTALLER, "SELECT fence_unprotect('t'); DROP TABLE t; DROP DOMAIN required;"
                                " SELECT fence_unprotect(oid) FROM pg_class WHERE relname = 'u';"
                                " DROP TABLE IF EXISTS u")


def calls(db, *names):
    return outcome(db, "SELECT coalesce(sum(calls), 0) FROM pg_stat_xact_user_functions"
                       f" WHERE funcname = ANY ('{{{','.join(names)}}}')")


def run(db, *statements):
    """The SQLSTATE of the last statement, or how often a row was checked singly during it."""
    db.execute(";".join(statements[:-1]) or "SELECT")
    before = calls(db, "check_row", "check_update")
    refusal = Background(lambda: db.execute(statements[-1]) and None).get()
    return refusal or calls(db, "check_row", "check_update") - before


def in_transaction(db, *statements):
    with db.transaction(force_rollback=True):
        return run(db, *statements)


def test_asserted_rows_are_not_checked_singly_and_one_other_is_refused(db):
    db.execute(f"SET ROLE {APP}; PREPARE prepared AS {UPDATE}")
    for statement in [
            INSERT, UPDATE, DELETE, "EXECUTE prepared", "UPDATE t_1 SET state = 2",
            "DELETE FROM t_0", f"INSERT INTO t_1(k, part) {ROWS} WHERE i % 2 = 1",
            "UPDATE t SET part = 1 WHERE part = 0",
            "MERGE INTO t USING (SELECT) AS s ON true WHEN MATCHED THEN UPDATE SET state = 2"]:
        for keys, result in (10, 0), (9, "ZF005"), (0, "ZF005"), (20, 0):
            assert in_transaction(db, asserts(keys), statement) == result, (statement, keys)


@pytest.mark.parametrize("last, code", [("9", None), ("10", "ZF005"), ("", "ZF010")])
def test_copy(db, last, code):
    def copy():
        with db.cursor().copy("COPY t(k, part) FROM STDIN") as stream:
            stream.write("1\t0\n2\t1\n" * 20 + f"{last}\t0\n")

    with db.transaction(force_rollback=True):
        db.execute(asserts(10))
        before = calls(db, "check_row")
        assert Background(copy).get() == code
        assert code or calls(db, "check_row") == before


def test_every_way_to_assert_counts_until_it_is_rolled_back(db):
    one = UPDATE + " WHERE k = '0'"
    assert in_transaction(db, f"WITH a AS ({asserts(10)}) {UPDATE} FROM a") == 0
    assert in_transaction(db, f"SELECT fenced_append('orders', '0', 1, '{A}', 1, '')", one) == 0
    assert in_transaction(db, "SAVEPOINT s", asserts(10), "RELEASE s; SAVEPOINT s", UPDATE) == 0
    assert in_transaction(db, asserts(1), "SAVEPOINT s", asserts(10), UPDATE, "ROLLBACK TO s", one,
                          UPDATE) == "ZF005"
    # Each row's key is asserted just before the row is written.
    assert in_transaction(db, f"INSERT INTO t SELECT k, 0 FROM ({ROWS}) AS r(k)"
                              f" WHERE fence_assert('orders', k, 1, '{A}') IS NOT NULL") == 36


def test_an_open_cursor_keeps_no_answer_for_the_writes_of_its_loop(db):
    db.execute("CREATE FUNCTION pg_temp.add(k text) RETURNS text LANGUAGE sql"
               " AS 'INSERT INTO t VALUES (k, 0) RETURNING k'")
    rows = "DECLARE rows CURSOR FOR SELECT * FROM t ORDER BY k FOR UPDATE; FETCH rows"
    current = UPDATE + " WHERE CURRENT OF rows"
    writes = "DECLARE writes CURSOR FOR SELECT pg_temp.add('0') FROM generate_series(1, 9)"
    for opens, write in (rows, current), (writes, "FETCH writes"):
        first = opens, "SAVEPOINT s", asserts(1), write
        assert in_transaction(db, *first, write) == 0
        assert in_transaction(db, *first, "ROLLBACK TO s", write) == "ZF005"
    assert in_transaction(db, rows, asserts(1), current, "MOVE 4 rows", current) == "ZF005"


def test_the_columns_of_a_key_are_not_taken_for_other_parts(db):
    db.execute("""ALTER TABLE t ADD j varchar NOT NULL DEFAULT '';
                  SELECT fence_protect('t', 'orders', '["k", "j"]')""")
    for k, j, result in (("a/b", "c", 0), ("a", "b/c", "ZF005"), ("a\\", "b", "ZF005"),
                         ("a\\/b", "c", "ZF005")):
        insert = f"INSERT INTO t(k, j, part) VALUES ('{k}', '{j}', 0)"
        assert in_transaction(db, asserts(len(KEYS)), insert) == result, (k, j)


def test_exempt_rows_are_not_checked_singly(db):
    for setting, statement, result in [
            *((OVERRIDE, one, 0) for one in (INSERT, UPDATE, DELETE)),
            (f"{asserts(1)}; {OVERRIDE}", UPDATE, 0),
            (f"{OVERRIDE}; SET LOCAL ROLE {APP}", UPDATE, "ZF005"),
            (ANYONE, INSERT, 0), (ANYONE, UPDATE_NOTE, "ZF005"), (ANYONE, DELETE, "ZF005"),
            (ANYONE, f"{INSERT} UNION ALL SELECT '', 0", "ZF010"),
            (ANYONE, f"{INSERT} UNION ALL SELECT repeat('é', 513), 0", "ZF010"),
            (COLUMNS, UPDATE_NOTE, 0), (COLUMNS, INSERT, "ZF005"), (COLUMNS, DELETE, "ZF005"),
            *((COLUMNS, f"{UPDATE_NOTE}, state = CASE k WHEN '9' THEN {value} ELSE state END",
               "ZF005") for value in ("1.00", "NULL")),
            (COLUMNS, "UPDATE t SET k = k || 'x'", "ZF005"),
            (COLUMNS, "UPDATE t SET kept = 1 WHERE k = '0'", 8),  # a domain is never blanked
            (f"{COLUMNS}; ALTER TABLE t RENAME state TO lost", UPDATE_NOTE, "ZF005"),
            # Only the row that is reported.
            (WARN, INSERT, 1), (WARN, DELETE, 1), (WARN, UPDATE, 3),
            (f"{WARN}; {COLUMNS}", UPDATE_NOTE, 0)]:
        assert in_transaction(db, setting, statement) == result, (setting, statement)


@pytest.mark.parametrize("setting, results", [
    (ANYONE, {INSERT: 0, f"{INSERT} UNION ALL SELECT '', 0": "ZF010", DELETE: "ZF005",
              UPDATE_NOTE: "ZF005"}),
    (COLUMNS, {INSERT: "ZF005", DELETE: "ZF005"}), (WARN, {INSERT: 1, DELETE: 1})],
    ids=["anyone", "columns", "warn"])
def test_exempt_inserts_are_not_checked_singly_beside_held_keys(db, setting, results):
    db.execute(f"{setting}; SET ROLE {APP}")
    for level in "READ COMMITTED", "SERIALIZABLE":
        first = f"SET TRANSACTION ISOLATION LEVEL {level}", asserts(2)
        assert {one: in_transaction(db, *first, one) for one in results} == results, level


@pytest.mark.parametrize("keys, result", [(10, 0), (2, "40001")])
def test_settings_that_changed_after_the_snapshot_stop_only_rows_without_a_key(db, database, keys,
                                                                               result):
    db.execute(ANYONE)
    db.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {asserts(keys)}")
    database.execute(INSTALLER, "SELECT fence_protect_columns('t', NULL)")
    assert run(db, INSERT) == result
    db.rollback()


def test_a_column_that_was_renamed_after_the_snapshot_is_still_the_owners(db, database):
    db.execute(COLUMNS)
    db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    database.execute(INSTALLER, "ALTER TABLE t DROP note; ALTER TABLE t RENAME state TO note")
    assert run(db, "UPDATE t SET note = 2") == "ZF005"
    db.rollback()


@pytest.mark.parametrize("mode, then, result", [
    ("SELECT", [], "ZF005"), (WARN, [], 1), ("SELECT", [OVERRIDE], 0)],
    ids=["refuse", "warn", "override"])
def test_a_snapshot_that_shows_the_table_twice_in_pg_class(db, database, mode, then, result):
    db.execute(mode)
    db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    database.execute(INSTALLER, "ALTER TABLE t RENAME TO away; ALTER TABLE away RENAME TO t")
    assert run(db, "ALTER TABLE t ADD more int", *then, INSERT) == result
    db.rollback()


def test_a_session_gains_nothing_by_its_settings(db):
    names = "keys unasserted listed exemptions warned overrides".split()
    for setting in asserts(10), OVERRIDE, WARN, ANYONE:
        with db.transaction(force_rollback=True):
            db.execute(f"{setting}; {INSERT}")
            copied = [outcome(db, f"SELECT format('SET LOCAL fence_internal.{name} = %L',"
                                  f" concat(current_setting('fence_internal.{name}', true)))")
                      for name in names]
        assert in_transaction(db, *copied, INSERT) == "ZF005", setting


def lists_during(db, statement):
    before = calls(db, "list_keys")
    db.execute(statement)
    return calls(db, "list_keys") - before


def test_single_rows_under_many_keys_do_not_list_them_each_time(db):
    with db.transaction(force_rollback=True):
        db.execute(asserts(16))
        assert lists_during(db, f"{ONE_ROW};" * 8) == 8
        assert lists_during(db, f"{ONE_ROW};" * 30) == 10  # two rows pay for a list
        assert run(db, "INSERT INTO t VALUES ('16', 0)") == "ZF005"


@pytest.mark.parametrize("statement", [INSERT, UPDATE], ids=["insert", "update"])
def test_rows_that_were_checked_singly_pay_for_the_lists_of_later_statements(db, statement):
    with db.transaction(force_rollback=True):
        assert run(db, asserts(20), ";".join([statement] * 4)) == 0  # a list for each partition
        assert 0 < run(db, statement) <= 40
        assert run(db, ";".join([statement] * 3)) == 0


def test_a_bulk_load_buys_no_lists_for_a_procedures_next_transaction(db):
    counted = "(SELECT calls FROM pg_stat_xact_user_functions WHERE funcname = 'list_keys')"
    # Without partitions, the server counts the table's rows under its own OID.
    db.execute("""CREATE TABLE u(k text NOT NULL); SELECT fence_protect('u', 'orders', '["k"]')""")
    db.execute(f"""DO $$ DECLARE before bigint; BEGIN
        PERFORM FROM ({asserts(16)}) AS a;
        INSERT INTO u SELECT '0' FROM generate_series(1, 2000);
        COMMIT;
        PERFORM FROM ({asserts(16)}) AS a;
        before := {counted};
        FOR i IN 1..38 LOOP INSERT INTO u VALUES ('0'); END LOOP;
        PERFORM set_config('test.lists', ({counted} - before)::text, false);
      END $$""")
    assert outcome(db, "SHOW test.lists") == "18"


def test_an_append_puts_its_key_on_the_list(db):
    append = f"SELECT fenced_append('orders', '9', 1, '{A}', 1, '')"
    last = UPDATE + " WHERE k = '9'"
    assert in_transaction(db, append, last) == 0
    assert in_transaction(db, append, "SAVEPOINT s", last, "ROLLBACK TO s", last) == 0
    assert in_transaction(db, "SAVEPOINT s", append, last, "ROLLBACK TO s", last) == "ZF005"


@pytest.mark.parametrize("first, result", [
    ([asserts(10), asserts(10, "bills")], 0),
    (["SAVEPOINT s", asserts(10), "RELEASE s; SAVEPOINT s", asserts(10, "bills")], 0),
    ([asserts(10, "bills"), "INSERT INTO u VALUES ('0')", "SAVEPOINT s", asserts(10)], 0),
    ([asserts(10), ANYONE.replace("'t'", "'u'")], 0), ([ANYONE, asserts(10, "bills")], 0),
    ([ANYONE, ANYONE.replace("'t'", "'u'")], 0), ([OVERRIDE, "SELECT fence_override('u')"], 0),
    ([asserts(10)], "ZF005"), ([asserts(10, "bills")], "ZF005"), ([OVERRIDE], "ZF005"),
    ([asserts(10), asserts(9, "bills")], "ZF005"), ([ANYONE], "ZF005")])
def test_a_statement_that_writes_two_namespaces_by_turns(db, first, result):
    db.execute("""CREATE TABLE u(k text NOT NULL); SELECT fence_protect('u', 'bills', '["k"]')""")
    both = f"WITH one AS ({INSERT} RETURNING k) INSERT INTO u TABLE one"
    assert in_transaction(db, *first, both) == result


def test_an_upsert_keeps_the_exemptions_of_both_its_triggers(db):
    db.execute("""CREATE TABLE u(k text PRIMARY KEY, state int, note text);
                  INSERT INTO u SELECT generate_series(0, 18, 2);
                  SELECT fence_protect('u', 'bills', '["k"]'),
                    fence_protect_columns('u', '["state"]', 'anyone')""")
    upsert = "INSERT INTO u SELECT generate_series(0, 19) ON CONFLICT (k) DO UPDATE SET "
    assert in_transaction(db, upsert + "note = 'n'") == 0
    assert in_transaction(db, upsert + "state = 1") == "ZF005"


def keep_answers(db, *first):
    """Returns a statement that gives the triggers the answers of this moment for ever, as a server
    would that kept the results of IMMUTABLE functions."""
    def answer(call):
        return outcome(db, f"SELECT format('%L::jsonb', {call[0]})")

    db.execute(";".join(first))
    statements = []
    for name, definition in db.execute(
            "SELECT tgname, pg_get_triggerdef(oid) FROM pg_trigger"
            " WHERE tgrelid = 't'::regclass AND tgconstraint <> 0").fetchall():
        kept, count = re.subn(r"fence_internal.(asserted_keys|exemptions)\([^()]*\)", answer,
                              definition)
        assert count == 2
        statements += [f"DROP TRIGGER {name} ON t", kept]
    return ";".join(statements)


@pytest.mark.parametrize("allows, statement, ends", [
    (asserts(10), INSERT, []), (asserts(10), UPDATE, []), (asserts(10), DELETE, []),
    (OVERRIDE, UPDATE, [f"SET ROLE {APP}"]),
    (ANYONE, INSERT, ["SELECT fence_protect_columns('t', NULL)"]),
    (COLUMNS, UPDATE_NOTE, ["""SELECT fence_protect_columns('t', '["note"]')"""]),
    (WARN, DELETE, ["SELECT fence_protect_mode('t', 'refuse')"])],
    ids="insert update delete override anyone columns warn".split())
def test_an_answer_that_the_server_kept_would_admit_no_row(db, allows, statement, ends):
    """`allows` ends with its savepoint, its transaction, and each of `ends`."""
    # The row of mode warn that is reported.
    once = "DELETE FROM t WHERE ctid = '(0,1)'" if allows == WARN else "SELECT"
    # This makes a stamp, which must not be that of the kept answer.
    other = asserts(1) if allows == asserts(10) else "SELECT"
    other += "; SELECT fence_internal.asserted_keys('t', 'orders')"

    def kept(undo="SELECT", end="SELECT"):
        with db.transaction(force_rollback=True):
            triggers = keep_answers(db, other, "SAVEPOINT s", allows, once)
            return run(db, undo, triggers, end, statement)

    assert kept() == 0
    assert kept(undo="ROLLBACK TO s") == "ZF005"
    assert kept(undo="ROLLBACK TO s", end=f"SAVEPOINT s; {other}") == "ZF005"
    for end in ends:
        assert kept(end=end) == "ZF005"
    with db.transaction(force_rollback=True):
        triggers = keep_answers(db, allows)
    db.execute(triggers)
    assert in_transaction(db, statement) == "ZF005"
    assert in_transaction(db, other, statement) == "ZF005"
