"""The SQL edition's eviction takes lists of processes from its caller. They give no role a way to
terminate a session that it could not terminate by itself, or as a writer of that session's key."""
import contextlib

import psycopg
import pytest
from pg.admin.attempts import HOLDERS_OF, TAKEN, Attempts, called
from installation import Installation
from pgserver import USER
from program import wait_until
from release import A
from sql_edition import APP, INSTALLER, SqlServer

pytestmark = pytest.mark.expects_in_log("fence terminated process", "fence cannot evict")

# The tenant logs in as itself or as `member`. Each statement is one row of tenant.attempts.
CONTEXTS = """
    CREATE FUNCTION tenant.as_definer(statement text) RETURNS void SECURITY DEFINER LANGUAGE sql
      RETURN tenant.try(statement);
    CREATE TABLE tenant.attempts(statement text);
    CREATE MATERIALIZED VIEW tenant.refreshed AS
      SELECT tenant.attempt(statement) FROM tenant.attempts WITH NO DATA"""
EACH = "SELECT tenant.{}(statement) FROM tenant.attempts".format
REFRESH = "REFRESH MATERIALIZED VIEW tenant.refreshed"
# The login role and its statements.
WAYS = {"directly": ("tenant", EACH("try")),
        "under SET ROLE": ("member", "SET ROLE tenant", EACH("try")),
        "in a definer": ("member", "SET ROLE tenant", EACH("as_definer")),
        "in a REFRESH": (USER, REFRESH),
        "in a REFRESH under SET ROLE": (USER, "SET ROLE tenant", REFRESH)}
TERMINATORS = {f"fence_internal.{name}"
               for name in ("evict_as_caller", "end_holders", "terminate_idle")}
IDLE = """SELECT bool_and(clock_timestamp() - state_change > '100 ms') FROM pg_stat_activity
    WHERE state = 'idle in transaction'"""


@pytest.fixture(scope="module")
def server():
    with SqlServer(conf={"jit": "off"}) as running:
        running.sql("CREATE ROLE tenant LOGIN; CREATE ROLE member LOGIN NOINHERIT IN ROLE tenant")
        yield running


@pytest.fixture(name="attempts")
def attempts_in_new_database(server):
    with server.database(install=False) as database:
        attempts = Attempts(Installation(server, database, "sql"))
        attempts.fence.run(INSTALLER, f"""SELECT fence.fence_config('evict_after', 100),
            fence.fence_grant_writer('{APP}'), fence.fence_grant_writer('member', 'own');
            GRANT SELECT ON job TO {APP}""")
        attempts.fence.run("tenant", CONTEXTS)
        yield attempts


def idle_transactions(fence, opened, role):
    """A holder of key 7, and a claim of a key of its own that nothing protects."""
    for call in (f"fence_assert('n', '7', 1, '{A}')",
                 f"oplog_metadata_upsert('n', '{role}', 1, '{A}')"):
        db = opened.enter_context(contextlib.closing(
            fence.server.connect(user=role, dbname=fence.database)))
        db.execute(f"BEGIN; SELECT fence.{call}")
        yield db


def made_up(attempts, victims):
    """Calls of everything that the tenant may execute, on the victims' keys and their processes."""
    wait_until(lambda: attempts.fence.run(USER, IDLE) == [(True,)])
    pids = f"ARRAY{[db.info.backend_pid for db in victims]}"
    # With the tenant's own key, a check of the key would pass.
    keys = [HOLDERS_OF, TAKEN, "ROW('own', '7', 1, NULL)"]
    return list(attempts.calls(
        pids=[pids], me=keys, listed_at=["now()", "'2999-01-01'"], lease_ms=["60000"],
        evictions=[f"ARRAY[ROW({me}, {listed}, now(), 0, 0, 0)]"
                   for me in keys for listed in ("NULL", pids)],
        **{"key:text": ["'7'", f"'{APP}'", f"'{USER}'"]}))


def attempt(attempts, way, statements):
    role, *steps = WAYS[way]
    attempts.run("tenant", "none", "TRUNCATE tenant.attempts",
                 ("INSERT INTO tenant.attempts SELECT unnest(%s::text[])", [statements]))
    attempts.run(role, way, *steps)
    outcomes = attempts.outcomes(way)
    assert set(outcomes) >= set(statements), way
    return outcomes


@pytest.mark.long(but="without_grant")
@pytest.mark.parametrize("grant", [True, False], ids=["with_grant", "without_grant"])
def test_no_role_terminates_another_roles_session(server, attempts, grant):
    with contextlib.ExitStack() as opened:
        if not grant:
            opened.enter_context(server.without_grant())
        victims = [db for role in (APP, USER)
                   for db in idle_transactions(attempts.fence, opened, role)]
        statements = made_up(attempts, victims)
        for way in WAYS:
            outcomes = attempt(attempts, way, statements)
            assert TERMINATORS <= {called(statement) for statement, outcome in outcomes.items()
                                   if isinstance(outcome, list)}, way
            for db in victims:
                assert db.execute("SELECT 1").fetchall() == [(1,)]
            wait_until(lambda: attempts.fence.run(USER, IDLE) == [(True,)])

        # A superuser can call the tenant's function too, and lends it no right to signal.
        listed = [one for one in statements if called(one) in TERMINATORS]
        attempts.run("tenant", "none", ("DELETE FROM tenant.attempts WHERE statement <> ALL (%s)",
                                        [listed]))
        attempts.run(USER, "for a superuser", "SET ROLE tenant", EACH("as_definer"))
        assert set(attempts.outcomes("for a superuser")) == set(listed)
        for db in victims:
            db.execute("COMMIT")


@pytest.mark.parametrize("function", sorted(TERMINATORS))
def test_the_same_calls_do_terminate_the_roles_own_session(attempts, function):
    fence = attempts.fence
    fence.run(INSTALLER, "SELECT fence.fence_grant_writer('member')")
    with contextlib.ExitStack() as opened:
        holder = next(idle_transactions(fence, opened, "member"))
        there = f"SELECT FROM pg_stat_activity WHERE pid = {holder.info.backend_pid}"
        attempt(attempts, "under SET ROLE",
                [one for one in made_up(attempts, [holder]) if called(one) == function])
        wait_until(lambda: fence.server.sql(f"SELECT EXISTS ({there})") == "f")


def test_finish_takeover_changes_no_row_of_another_transaction(attempts):
    fence = attempts.fence
    depose = "SELECT fence.fence_depose('n', '7')"
    finish = "SELECT fence_internal.finish_takeover('n', '7', 5)"
    rows = "; ".join(f"TABLE fence_internal.{name}" for name in ("lease", "handover", "history"))
    fence.run(INSTALLER, depose)
    before = fence.server.sql(rows, database=fence.database)
    assert "deposed" in before
    fence.run("tenant", finish)
    fence.run(APP, f"{depose}; {finish}")  # its assertion matches those rows in all but xmin
    assert fence.server.sql(rows, database=fence.database) == before


def test_the_view_of_locks_needs_the_readers_own_privilege(attempts):
    read = "SELECT count(*) FROM fence_internal.hold"
    assert attempts.fence.run("tenant", read) == [(0,)]
    attempts.fence.run(USER, "REVOKE SELECT ON pg_locks FROM PUBLIC;"
                             f" GRANT SELECT ON pg_locks TO {INSTALLER}")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="pg_locks"):
        attempts.fence.run("tenant", read)
