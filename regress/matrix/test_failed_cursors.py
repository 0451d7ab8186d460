"""Every call in a cursor whose next fetch fails under a savepoint, on both PostgreSQL editions.

The server then releases the cursor's locks, but keeps what its earlier fetches wrote. Other
sessions must notice no difference. test_sqlite.py has SQLite's case."""
import re

import psycopg
import pytest
from matrix import calls
from matrix import pg_contexts
from matrix.calls import BLOCK, A, B
from matrix.pg_cell import SCHEMA, SETTINGS
from pgserver import USER, Server
from sql_edition import INSTALLER, LACKED, SqlServer

# The server's own weaker locks on tables are lost in any cursor, whatever wrote the table.
LOCKS = """SELECT coalesce(relation::regclass::text, concat_ws('/', classid, objid, objsubid)), mode
    FROM pg_locks WHERE pid = %s AND (locktype = 'advisory' OR mode IN ('ShareLock',
      'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock') AND locktype = 'relation')"""
OWNER = f"'{{ns}}', '{{key}}', 1, '{A}'"
# What another session tries. Only the first commits, and it stores nothing.
CONFLICTS = {
    "commit": f"SELECT fence_assert({OWNER}); COMMIT",
    "claim": f"SELECT oplog_metadata_upsert('{{ns}}', '{{key}}', 1000, '{B}') IS NULL",
    "put": f"SELECT fenced_put({OWNER}, 'rival', 'v')",
    "batch renewal": f"""SELECT fence_renew_many('[{{{{"namespace": "{{ns}}", "key": "{{key}}",
        "epoch": 1, "writer": "{A}"}}}}]', 3600000)->0->>'code'""",
    "holders": "SELECT count(*) FROM fence_holders WHERE namespace = '{ns}' AND state = 'current'",
}
KEYED = {**calls.LOGS, **calls.LEASES, **calls.PROTECTION}
# (row, conflict): why the editions differ, with or without a cursor.
DIFFERENCES = {
    ("delete", "holders"): "a delete on the SQL edition takes the key's lock, but no holder lock"}


def outcome(db, sql):
    try:
        db.execute("BEGIN")
        return db.execute(sql).fetchone()[0]
    except psycopg.Error as error:
        return error.sqlstate
    finally:
        db.rollback()


def check_call(name, call, number, session, rival):
    """Returns the outcome of each conflicting call."""
    def observe():
        key = f"k{number}" if re.search(r"k' \|\| \$1", call.sql) else "k"
        return (set(rival.execute(LOCKS, [session.info.backend_pid])),
                {conflict: outcome(rival, sql.format(ns=name, key=key))
                 for conflict, sql in CONFLICTS.items() if name in KEYED and "'k" in call.sql})

    for sql in filter(None, call.each.split(";")):
        session.execute(sql.replace("$1", str(number)))
    session.execute(f"""BEGIN; DECLARE c NO SCROLL CURSOR FOR
        SELECT CASE i WHEN {number} THEN ({pg_contexts.value(call)})::text ELSE (i / 0)::text END
        FROM generate_series({number}, {number + 1}) AS i""")
    result, = session.execute("FETCH c").fetchone()
    assert re.fullmatch(call.returns.replace("$1", str(number)),
                        "NULL" if result is None else result)
    locks, outcomes = observe()
    with pytest.raises(psycopg.errors.DivisionByZero):
        session.execute("SAVEPOINT s; FETCH c")
    session.execute("ROLLBACK TO s")
    locks_after, outcomes_after = observe()
    assert outcomes_after == outcomes, f"others got {outcomes}, and then {outcomes_after}"
    assert locks_after == locks, f"lost {locks - locks_after}"
    assert session.execute("COMMIT").statusmessage == "COMMIT"
    if call.stored:
        assert rival.execute(f"SELECT {call.stored}").fetchone() == (number,)
    return outcomes


def run(host, user, table):
    """Returns the outcomes by row and conflict, and a line for each row that fails."""
    outcomes, failed = {}, []
    with host.connect(user=user) as session, host.connect(user=USER) as rival:
        session.execute(SCHEMA)
        rival.execute("SET lock_timeout = 10")
        for name, call in table.items():
            # The others only read, fail, or may not run in a transaction block.
            if (name in {**calls.VIEWS, **calls.DIAGNOSIS, **calls.REFUSALS} or call.line
                    or BLOCK not in call.needs):
                continue
            for sql in filter(None, call.setup.split(";")):
                session.execute(sql)
            session.execute(pg_contexts.sql_function(call) if call.is_write else "")
            try:
                for number in 1, 2:  # the second has a predecessor, or undoes the first
                    found = check_call(name, call, number, session, rival)
                outcomes.update({(name, conflict): one for conflict, one in found.items()})
            except AssertionError as error:
                failed.append(f"{name}: {str(error).splitlines()[0]}")
                session.rollback()
    return outcomes, failed


def run_on_extension():
    with Server(conf={**SETTINGS, "fence.evict_after": 3_600_000}) as host:
        host.sql("CREATE ROLE app")
        return run(host, USER, calls.table_of(calls.EXTENSION))


@pytest.mark.needs_server("asserts")
def test_the_extension_passes_the_servers_assertions():
    """The SQL edition cannot: the server fails one of its own when any deferred trigger fires on a
    table whose lock a cursor has lost."""
    assert run_on_extension()[1] == []


@pytest.mark.sql_edition
@pytest.mark.every_build
def test_a_failed_cursor_changes_nothing_for_other_sessions():
    extension, failed = run_on_extension()
    with SqlServer(conf=SETTINGS) as host:
        host.sql_as(INSTALLER, "SELECT fence_config('evict_after', 3600000)")
        edition, more = run(host, INSTALLER, {
            name: call for name, call in calls.table_of(calls.SQL_EDITION).items()
            if not any(map(LACKED.fullmatch, calls.words(f"{call.sql} {call.setup} {call.each}")))})
    assert {"extension": failed, "SQL edition": more} == {"extension": [], "SQL edition": []}
    assert extension["takeover", "commit"] == extension["put", "put"] == "55P03"
    different = {cell: (extension[cell], edition[cell]) for cell in edition
                 if extension[cell] != edition[cell]}
    assert different.keys() == DIFFERENCES.keys(), different
