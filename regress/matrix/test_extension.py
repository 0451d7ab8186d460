"""Every public call in every calling context on the extension, at both levels of WAL."""
import functools

import pytest
from matrix import calls
from matrix import pg_cell
from matrix import pg_contexts
from matrix.calls import BLOCK, Call
from matrix.pg_cell import SCHEMA, SETTINGS
from matrix.pg_contexts import CONTEXTS
from pgserver import Server
from templates import renew_database

CALLS = calls.table_of(calls.EXTENSION)
LOGICAL = pytest.mark.parametrize("host", ["logical"], indirect=True)
# PostgreSQL 15 fails an assertion of its own if PL/pgSQL catches any error during a COMMIT.
TRIPS_THE_SERVER = {"deferred_to_commit": ["caught claim"], "in_held_cursor": ["caught claim"]}
WITH_ASSERTIONS = pytest.mark.needs_server("asserts")


@pytest.fixture(name="host", scope="module")
def server_at_wal_level(request):
    with Server(conf={"wal_level": request.param, **SETTINGS}) as host:
        host.sql("CREATE ROLE app")
        yield host


@pytest.fixture(name="failures")
def run_in_new_database(host):
    # With a grant that stays, the rows that grant and revoke need not rewrite the catalog.
    host.sql(f"SELECT fence_grant_writer('app', 'stays'); {SCHEMA}")
    yield functools.partial(pg_cell.failures, host)
    renew_database(host)


@LOGICAL
def test_every_call_in_a_loop(failures):
    if failed := failures(CONTEXTS["loop"], CALLS):
        pytest.fail(failed, pytrace=False)


def check_context(host, failures, name, cell):
    context = CONTEXTS[name]
    if name == "pipeline" and int(host.sql("SHOW server_version_num")) >= 180000:
        context = context._replace(scope=BLOCK)  # see docs/internals/commit-check.md
    left_out = TRIPS_THE_SERVER.get(name, []) if host.sql("SHOW debug_assertions") == "on" else []
    table = {row: CALLS[row] for row in CALLS if row not in left_out}
    if failed := failures(context, table, cell=cell):
        pytest.fail(failed, pytrace=False)


# The gate has a context that is much like each of these.
LONG = ("beside_parallel_scan", "beside_held_cursor", "in_scroll_cursor", "in_portal", "copy_to",
        "deferred_to_commit", "exception_handler")


@WITH_ASSERTIONS
@LOGICAL
@pytest.mark.parametrize("name", [
    pytest.param(name, marks=pytest.mark.long if name in LONG else ()) for name in CONTEXTS])
def test_every_call_briefly(host, failures, name):
    check_context(host, failures, name, pg_cell.BriefCell)


@pytest.mark.parametrize("host, name", [
    *(pytest.param("logical", name, marks=WITH_ASSERTIONS if name == "block" else pytest.mark.long)
      for name in CONTEXTS),
    *(pytest.param("replica", name, marks=pytest.mark.long) for name in CONTEXTS)],
    indirect=["host"], scope="module")
def test_every_call(host, failures, name):
    """The repetitions find leaks. The gate has them in a block here, and in a loop above."""
    check_context(host, failures, name, pg_cell.PgCell)


@pytest.mark.every_build
@LOGICAL
@pytest.mark.parametrize("name", [
    pytest.param(name, marks=() if name == "procedure" else pytest.mark.long)
    for name in pg_contexts.ROUTINES])
def test_every_call_in_a_new_session(failures, name):
    # That row is a PL/pgSQL function: see docs/internals/commit-check.md.
    table = {row: CALLS[row] for row in CALLS if (name, row) != ("in_query_of_loop", "copy")}
    if failed := failures(CONTEXTS[name], table, cell=pg_cell.NewSessionCell):
        pytest.fail(failed, pytrace=False)


@pytest.mark.long
@WITH_ASSERTIONS
@LOGICAL
def test_the_doctor_in_each_repetition(failures):
    assert failures(CONTEXTS["loop"], {"doctor": calls.DOCTOR}) == ""


@LOGICAL
def test_pure_functions_run_in_a_parallel_worker(host):
    """So the context `parallel` does make its plans parallel, where the call allows it."""
    for name in ("key", "shard", "fingerprint", "version"):
        # A constant would be computed by the planner.
        plan = host.sql(f"{pg_contexts.FORCE_PARALLEL.format(local='false')};"
                        f" EXPLAIN ANALYZE {pg_contexts.statement(CALLS[name], 'relpages')}"
                        " FROM pg_class")
        assert "Workers Launched: 1" in plan, name


@LOGICAL
@pytest.mark.expects_in_log("you don't own a lock")
@pytest.mark.parametrize("context, sql, symptom", [
    ("autocommit", "prepares($1)", "growth"),
    ("block", "pg_notify('c', $1::text) IS NOT NULL", "growth"),
    ("loop", "pg_advisory_lock($1) IS NOT NULL", "locks after the transaction"),
    ("loop", "NOT pg_advisory_unlock($1)", "WARNING"),
    ("loop", "$1 < 100", "repetition 100 returned"),
], ids=["session memory", "transaction memory", "lock", "warning", "result"])
def test_a_cell_notices_a_fault(host, failures, context, sql, symptom):
    host.sql("""CREATE FUNCTION prepares(int) RETURNS boolean LANGUAGE plpgsql
             AS $$ BEGIN EXECUTE format('PREPARE p%s AS SELECT', $1); RETURN true; END $$""")
    assert symptom in failures(CONTEXTS[context], {"faulty": Call(sql, calls.TRUE)})


@pytest.mark.quick
def test_the_table_has_every_public_function_and_view(server):
    public = server.sql(pg_cell.PUBLIC).split()
    assert "fenced_append" in public
    assert set(public) - calls.names_in(CALLS) == set()
