"""A role's code gains nothing from the session that runs it during maintenance, and PUBLIC gains
nothing from the bodies of released functions."""
import itertools

import pytest
from pg.admin.attempts import Attempts, called
from installation import Installation
from pgserver import USER
from program import wait_until
from release import A
from sql_edition import SqlServer

pytestmark = pytest.mark.expects_in_log("guard_broken", "not_asserted")

REPLACE = ("CREATE OR REPLACE TRIGGER fence_truncate BEFORE TRUNCATE ON {}"
           " EXECUTE FUNCTION tenant.nothing()").format
NEW_PARTITION = "CREATE TABLE tenant.own_3 PARTITION OF tenant.own FOR VALUES IN (3)"
WRITES = ["UPDATE public.job SET v = 2", "TRUNCATE public.job", "TRUNCATE tenant.own",
          "SELECT fence.fence_override('public.job'); DELETE FROM public.job"]
# By the function of the extension's event trigger: what it must prevent.
GUARDED = {
    "guard_triggers": [REPLACE("public.job")],
    "guard_partitions": [f"{NEW_PARTITION}; TRUNCATE tenant.own_3"],
    # It refuses at COMMIT, whatever the role.
    "guard_names": [],
    "guard_ddl": ["ALTER TABLE tenant.own DISABLE TRIGGER fence_rows", REPLACE("tenant.own_1"),
                  "ALTER TABLE tenant.own DETACH PARTITION tenant.own_1",
                  "ALTER TABLE tenant.own ATTACH PARTITION tenant.filled FOR VALUES IN (2)",
                  "ALTER TABLE tenant.own RENAME TO away", "ALTER INDEX tenant.own RENAME TO away",
                  "ALTER TRIGGER fence_rows ON tenant.own RENAME TO away",
                  "CREATE RULE nothing AS ON DELETE TO tenant.own DO INSTEAD NOTHING",
                  "ALTER SCHEMA tenant RENAME TO away"],
    # The server runs this one in no function.
    "guard_detach": ["ALTER TABLE tenant.own DETACH PARTITION tenant.own_1 CONCURRENTLY"],
    "guard_drop": ["DROP TRIGGER fence_rows ON tenant.own", "DROP TABLE tenant.own_1"],
    "guard_rewrite": ["ALTER TABLE tenant.own ALTER v TYPE text"]}
EVENT_TRIGGERS = """SELECT proname FROM pg_proc WHERE prorettype = 'event_trigger'::regtype
    AND pronamespace = 'fence_internal'::regnamespace"""
ANALYZED = """SELECT bool_and(autoanalyze_count > 0) FROM pg_stat_user_tables
    WHERE relname ~ '^attempt_[0-9]'"""
# Each attempt has a partition, and so a transaction, of its own: the short paths are only for a
# transaction's first write.
MAINTAINED = """
    CREATE TABLE tenant.attempts(n int, statement text) PARTITION BY LIST (n);
    CREATE INDEX ON tenant.attempts(tenant.attempt(statement));
    CREATE MATERIALIZED VIEW tenant.refreshed AS
      SELECT tenant.attempt(statement) FROM tenant.attempts WITH NO DATA"""
OPERATIONS = {"ANALYZE": "ANALYZE tenant.attempts", "REINDEX": "REINDEX TABLE tenant.attempts",
              "REFRESH": "REFRESH MATERIALIZED VIEW tenant.refreshed"}
# These run as their caller, and return the time, or catalog rows that change by themselves.
UNSTEADY = ("fence_internal.deadline_lock", "fence_internal.sessions", "fence_internal.tree")


@pytest.fixture(scope="module")
def server():
    conf = {"autovacuum": "on", "autovacuum_naptime": 1, "autovacuum_max_workers": 1, "jit": "off",
            "autovacuum_analyze_threshold": 0, "autovacuum_analyze_scale_factor": 0,
            "max_locks_per_transaction": 256}
    with SqlServer(extension=True, conf=conf) as running:
        running.sql("CREATE ROLE tenant LOGIN")
        yield running


@pytest.fixture(name="fence",
                params=["extension", pytest.param("sql", marks=pytest.mark.sql_edition)])
def empty_database(server, request):
    with server.database(install=False) as database:
        server.sql(f"GRANT CREATE ON DATABASE {database} TO tenant")
        yield Installation(server, database, request.param)


def is_refusal(outcome):
    return isinstance(outcome, str)


def gains(found, direct):
    """The attempts that have got further than they do directly."""
    return [(statement, outcome, direct[statement]) for statement, outcome in found.items()
            if not (is_refusal(outcome) or outcome == direct[statement]
                    or called(statement) in UNSTEADY)]


@pytest.mark.long(but="extension")
@pytest.mark.parametrize("version, guard_ddl, first", [
    pytest.param(None, True, "", id="new"),
    # That leaves no deferred trigger for the server to refuse.
    pytest.param("0.4.0", False, "SET CONSTRAINTS ALL IMMEDIATE; ", id="upgraded",
                 marks=pytest.mark.long)])
def test_maintenance_lends_no_privilege(fence, version, guard_ddl, first):
    attempts = Attempts(fence, version)
    if version:
        fence.upgrade()
    statements = list(WRITES)
    if fence.edition == "extension":
        assert {name for name, in fence.run(USER, EVENT_TRIGGERS)} == set(GUARDED)
        fence.run(USER, f"SELECT fence.fence_guard_ddl({guard_ddl})")
        statements += [one for some in GUARDED.values() for one in some]
    statements = [first + one for one in (*(f"{one}; SELECT 0" for one in statements),
                                          *attempts.calls())]
    direct = attempts.directly("tenant", statements)
    privileged = attempts.directly(USER, statements)
    assert len(gains(privileged, direct)) > 100, "there is nothing to borrow"
    valid = {called(statement) for statement, outcome in privileged.items() if outcome != "ZF010"}
    assert set(map(called, statements)) == valid, "add valid arguments to attempts.VALUES"

    attempts.run("tenant", "none", "BEGIN", MAINTAINED, *(
        f"CREATE TABLE tenant.attempt_{n} PARTITION OF tenant.attempts FOR VALUES IN ({n})"
        for n in range(len(statements))),
        ("INSERT INTO tenant.attempts SELECT n - 1, s FROM unnest(%s::text[]) WITH ORDINALITY"
         " AS one(s, n)", [statements]), "COMMIT")
    wait_until(lambda: fence.run(USER, ANALYZED) == [(True,)], 120)
    for operation, statement in OPERATIONS.items():
        attempts.run(USER, operation, statement)
    for operation in ("autovacuum", *OPERATIONS):
        found = attempts.outcomes(operation)
        assert set(found) == set(statements), operation
        assert gains(found, direct) == [], operation


@pytest.mark.long(but="as_protected")
@pytest.mark.parametrize("fence", ["sql"], indirect=True)
@pytest.mark.parametrize("revoked", ["EXECUTE ON ALL FUNCTIONS IN SCHEMA fence",
                                     "USAGE ON SCHEMA fence"], ids=["execute", "usage"])
@pytest.mark.parametrize("change", [
    "SELECT", "SELECT fence_internal.drop_triggers('job')",
    "SELECT fence_internal.declare_settings('job', 'n', '{}', 'anyone')"],
    ids=["as_protected", "without_triggers", "with_other_settings"])
def test_a_revoke_closes_the_body_too(fence, revoked, change):
    attempts = Attempts(fence)
    fence.run(USER, "SELECT fence.fence_grant_writer('tenant'); ALTER TABLE job OWNER TO tenant")
    fence.run("tenant", change)
    (state,), = fence.run(USER, "SELECT state()")
    statements = [one for one in attempts.calls(only_definers=True)
                  if called(one).startswith("fence_internal.")]

    def effects():
        """The bodies that let a call through, and any other function that changes something."""
        return {called(statement).partition(".")[2]
                for statement, outcome in attempts.directly("tenant", statements).items()
                if not is_refusal(outcome) and ("::fence_internal.invoker" in statement
                                                or outcome[1] != state)}

    assert effects() >= {"read_log", "read_keys", "update_list", "acquire", "run_campaign", "once",
                         "depose", "evict_others", "is_superseded", "renew", "renew_many",
                         "lock_for_transaction", "try_acquire"}
    fence.run(fence.installer, f"REVOKE {revoked} FROM tenant")
    # That one serves the views, and is the body of no released function.
    assert effects() == {"refuse_stranger"}


@pytest.mark.parametrize("fence", ["sql"], indirect=True)
def test_a_body_takes_only_the_callers_own_name(fence):
    attempts = Attempts(fence)
    fence.run(USER, "SELECT fence.fence_grant_writer('tenant'); ALTER TABLE job OWNER TO tenant")
    named = [one for one in attempts.calls() if "current_user::fence_internal.invoker" in one]
    for name, code in ("NULL", "42501"), (f"'{USER}'", "23514"):
        forged = [one.replace("current_user", name) for one in named if "NULL::text" not in one]
        assert {attempts.directly("tenant", forged)[one] for one in forged} == {code}
    stored = "CREATE TABLE tenant.stored(name fence_internal.invoker); SELECT 0"
    assert attempts.directly("tenant", [stored])[stored] == "42501"


def test_a_roles_own_view_of_its_log_is_refreshed(fence):
    Attempts(fence)
    fence.run(USER, "SELECT fence.fence_grant_reader('tenant')")
    if fence.edition == "extension":
        fence.run(USER, "SELECT fence.fence_guard_ddl(true)")
    fence.run("tenant", """CREATE MATERIALIZED VIEW tenant.log AS
        SELECT k.key, e.idx FROM fence.oplog_keys('n') AS k, fence.oplog_read('n', k.key) AS e;
        CREATE UNIQUE INDEX ON tenant.log(key, idx)""")
    refreshes = itertools.product(("tenant", USER), ("", "CONCURRENTLY"))
    for idx, (role, how) in enumerate(refreshes, 2):
        fence.run(USER, f"SELECT fence.fenced_append('n', '7', 1, '{A}', {idx}, 'p')")
        fence.run(role, f"ANALYZE tenant.own; REFRESH MATERIALIZED VIEW {how} tenant.log")
        assert fence.run("tenant", "SELECT count(*) FROM tenant.log") == [(idx,)]
