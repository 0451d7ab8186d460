"""Who may lock what, who sees it, and what a hot standby says of record locks."""
import pytest
from copies import outcome as answer
from pg.locks import SCOPE, Database, Lock, make_table, outcome
from replica import Replica
from scene import Background, owner, wait_until

PORT = 5490
WRITES = {"delegation_grant", "delegation_renew", "delegation_renew_all", "delegation_release", "delegation_release_all", "delegation_recall",
          "delegation_assert", "delegation_accept", "delegation_pending"}
READS = {"membership_current", "home_of"}
ADMINISTERS = {"membership_install", "membership_stage", "membership_activate", "membership_drain_status", "home_set_name", "delegation_scope_set"}
VIEWS = ("delegations", "delegation_waiters")


@pytest.fixture(name="database", scope="module")
def make_database(own):
    """Given a writer of the scope locks, a writer of another, a reader, and somebody else."""
    database = Database(own)
    make_table(database)
    database.sql("CREATE ROLE lock_writer LOGIN; CREATE ROLE lock_other LOGIN; CREATE ROLE lock_reader LOGIN; CREATE ROLE lock_nobody LOGIN;"
                 f"SELECT fence.fence_grant_writer('lock_writer', '{SCOPE}'), fence.fence_grant_writer('lock_other', 'others'),"
                 "fence.fence_grant_reader('lock_reader'); GRANT ALL ON account TO PUBLIC")
    return database


@pytest.fixture(name="session")
def make_sessions(database):
    """One by each role: session(role)."""
    made = []

    def session(role):
        made.append(database.connect(user=f"lock_{role}"))
        return made[-1]
    yield session
    for one in made:
        one.close()


@pytest.mark.parametrize("role, calls", [("writer", WRITES | READS), ("reader", READS), ("nobody", set())])
def test_calls_that_a_role_was_given(database, role, calls):
    may = f"""SELECT p.proname, has_schema_privilege('lock_{role}', 'fence', 'USAGE') AND has_function_privilege('lock_{role}', p.oid, 'EXECUTE')
        FROM pg_proc AS p WHERE p.pronamespace = 'fence'::regnamespace AND p.proname ~ '^(delegation|membership|home)_'"""
    with database.connect(autocommit=False) as connection:
        found = dict(connection.execute(may).fetchall())
    assert set(found) == WRITES | READS | ADMINISTERS
    assert {name for name, given in found.items() if given} == calls


def test_writer_locks_in_his_own_scope_only(session):
    own, other = session("writer"), session("other")
    key, elsewhere = Lock(own, "k"), Lock(own, "k", "others")
    token = key.grant(1).token
    key.write(1, token, "mine")
    foreign = Lock(other, "k", "others").grant(1).token
    for call in (lambda: elsewhere.grant(1), lambda: elsewhere.renew(1, foreign), lambda: elsewhere.release(1, foreign), elsewhere.recall,
                 lambda: elsewhere.accept(1, foreign), lambda: elsewhere.write(1, foreign, "x")):
        assert outcome(call) == "42501"
    # By the holder alone, whom both scopes know: each call does what its caller may.
    renewed = answer(own, f"SELECT fence.delegation_renew_all('{owner(1)}', 60000)")
    assert [(one["scope"], one["key"]) for one in renewed] == [(SCOPE, "k")]
    assert answer(own, f"SELECT fence.delegation_release_all('{owner(1)}')") == 1
    assert Lock(other, "k", "others").is_held_by(1, foreign)
    assert Lock(other, "k", "others").release(1, foreign) is True


def test_who_sees_a_delegation_and_who_waits_for_it(database, session):
    by = {role: session(role) for role in ("writer", "other", "reader", "nobody")}
    key = Lock(by["writer"], "seen")
    token = key.grant(1).token
    waiting = session("writer")
    waiting.execute("SELECT 1")
    database.server.conf(fence__recall_grace="60s")
    call = Background(lambda: key.grant(2, wait_ms=30_000, by=waiting))
    wait_until(lambda: key.pending(1) == [token])
    seen = {"writer": 1, "reader": 1, "other": 0, "nobody": "42501"}
    for view in VIEWS:
        assert {role: answer(one, f"SELECT count(*) FROM fence.{view} WHERE key = 'seen'") for role, one in by.items()} == seen, view
    assert Lock(by["reader"], "seen").waiters() == {waiting.info.backend_pid}
    assert answer(by["other"], f"SELECT count(*) FROM fence.delegation_pending('{owner(1)}')") == 0
    assert key.release(1, token) is True
    assert call.get().token > token
    database.server.conf(fence__recall_grace=None)


# ---- a standby ------------------------------------------------------------------------------

@pytest.fixture(name="standby", scope="module")
def make_standby(own, database):
    """Given two homes, and a delegation that is held on the primary."""
    database.sql("SELECT fence.home_set_name('a')")
    database.sql("""SELECT fence.membership_install(2, '["a", "b"]', '["n1"]')""")
    replica = Replica(own, "standby", PORT).start()
    replica.catch_up()
    yield replica
    replica.stop()


def test_standby_shows_who_arbitrates_and_grants_nothing(database, standby):
    there = database.connect(port=PORT)
    here = database.connect()
    for question in ("fence.membership_current()", "fence.home_of('n', 'k1')", "fence.home_of('n', 'k2')", "fence.home_of('n', 'k3')"):
        assert answer(there, f"SELECT {question}") == answer(here, f"SELECT {question}") is not None
    assert answer(there, "SELECT fence.membership_current()")["homes"] == ["a", "b"]
    for view in (*VIEWS, f"delegation_pending('{owner(1)}')"):
        assert there.execute(f"SELECT * FROM fence.{view}").fetchall() == []
    for check in ("fence_doctor() WHERE object NOT IN ('setting synchronous_standby_names', 'policy')", "fence_verify()"):
        assert there.execute(f"SELECT * FROM fence.{check}").fetchall() == here.execute(f"SELECT * FROM fence.{check}").fetchall()
    lock = Lock(there, "k")
    token = "0000000000000001-0000000000000001-0000000000000001"
    calls = [lock.grant_sql(1), lock.release_sql(1, token), f"SELECT fence.delegation_recall({lock.name})", lock.assert_sql(1, token),
             "SELECT fence.membership_stage(9, '[]')", "SELECT fence.membership_drain_status()", "SELECT fence.home_set_name('c')",
             "SELECT fence.delegation_scope_set('n', 'external')", f"SELECT fence.delegation_renew_all('{owner(1)}', 1000)",
             f"SELECT fence.delegation_release_all('{owner(1)}')"]
    assert {call: answer(there, call) for call in calls} == dict.fromkeys(calls, "25006")
    database.sql("""SELECT fence.membership_stage(3, '["a"]')""")
    standby.catch_up()
    assert answer(there, "SELECT fence.membership_current()")["state"] == "staged"
    assert answer(there, "SELECT fence.home_of('n', 'k1')") is None
