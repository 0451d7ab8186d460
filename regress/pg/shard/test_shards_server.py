"""Leases and shards when the server restarts, crashes or fails over, and how many statements of
the server a call is. Each on a server of its own."""
import itertools

import pytest
from copies import outcome
from pg.leases import Space
from pgserver import Server
from replica import Replica
from scene import owner

PORTS = itertools.count(5480)
RESET = "SELECT fence.fence_version(), pg_stat_statements_reset()"


@pytest.fixture(name="own", scope="module")
def start_own():
    conf = {"fsync": "on", "shared_preload_libraries": "pg_stat_statements", "pg_stat_statements.track": "all"}
    with Server(conf=conf) as server:
        server.sql("CREATE EXTENSION pg_stat_statements")
        yield server


def test_restart_keeps_leases_and_shards(own):
    space = Space(own.connect())
    lease, first = space.register()
    other, _ = space.register()
    held, deadline = space.assignments(), space.deadline(lease)
    own.restart()
    space.connection = own.connect()
    assert (space.assignments(), space.deadline(lease)) == (held, deadline)
    answer = space.renew(lease)
    assert (answer.shards, answer.incarnation) == (first.shards, first.incarnation)
    assert space.deadline(lease) > deadline
    assert space.renew(other).shards == {}


def test_what_was_answered_outlives_kill9_whatever_the_settings_say(own):
    """A renewal may be forgotten, an owner may not."""
    space = Space(own.connect(options="-c synchronous_commit=off"), shards=8)
    lease, _ = space.register()
    other, _ = space.register()
    space.rebalance()
    answers = space.renew(lease).shards, space.renew(other).shards
    assert [sorted(shards.values()) for shards in answers] in ([[0] * 4, [1] * 4], [[1] * 4, [0] * 4])
    own.kill9()
    own.start()
    space.connection = own.connect()
    assert (space.renew(lease).shards, space.renew(other).shards) == answers
    assert space.deregister(other) is True
    own.kill9()
    own.start()
    space.connection = own.connect()
    assert space.outcome_of_renewal(other) == "ZF021"
    assert len(space.renew(lease).shards) == 8


def statements(connection):
    """[(query, calls)] of what ran since RESET, that included which functions have run."""
    rows = connection.execute("SELECT query, calls FROM pg_stat_statements WHERE query !~ 'pg_stat_statements'").fetchall()
    return [(query, calls) for query, calls in rows if "fence" in query]


def test_call_is_one_statement_however_many_shards_and_executors(own):
    space = Space(own.connect(), shards=1024)
    leases = [space.register()[0] for _ in range(50)]
    assert space.rebalance() == 1024 - 1024 // 50 - 1
    assert {len(space.renew(lease).shards) for lease in leases} == {20, 21}
    watch = own.connect()
    for call in (lambda: space.register(), lambda: space.renew(leases[7]), lambda: space.rebalance(),
                 lambda: space.release(leases[7], range(1024)), lambda: space.deregister(leases[8])):
        watch.execute(RESET)
        call()
        (query, calls), = statements(watch)
        assert calls == 1 and query.startswith("SELECT fence.")


# ---- another timeline ------------------------------------------------------------------

@pytest.fixture(name="primary", scope="module")
def start_primary():
    with Server() as server:
        yield server


@pytest.fixture(name="standby")
def make_standby(primary):
    port = next(PORTS)
    standby = Replica(primary, f"standby{port}", port)
    yield standby.start()
    standby.stop()


def test_standby_shows_and_changes_nothing(primary, standby):
    space = Space(primary.connect())
    lease, _ = space.register()
    standby.catch_up()
    there = Space.__new__(Space)
    there.connection, there.name = standby.connect(), space.name
    assert there.assignments() == space.assignments()
    assert there.remaining(lease) > 500_000
    assert outcome(there.connection, f"SELECT fence.shard_of('{space.name}', 'a')") in range(4)
    for sql in (space.register_sql(lease, "host"), space.renew_sql(lease), f"SELECT fence.shard_rebalance('{space.name}')",
                f"SELECT fence.executor_deregister('{space.name}', '{owner(lease)}')",
                f"SELECT fence.shard_space_create('{space.name}', 4)"):
        assert outcome(there.connection, sql) == "25006"


def test_promotion_mints_everything_anew(primary, standby):
    """ZF007 (b): by the first call that changes the space, whichever it is. Each has a space of its own,
    which a namespace of the same name is bound to."""
    calls = {"renew": lambda space, lease: space.renew(lease), "register": lambda space, _: space.register(),
             "rebalance": lambda space, _: space.rebalance(), "release": lambda space, lease: space.release(lease, []),
             "deregister": lambda space, lease: space.deregister(lease)}
    made = {}
    for call in calls:
        space = made[call] = Space(primary.connect(), revoke_ms=600_000)
        space.ask("SELECT fence.fence_namespace_set(%s, 'required', false, %s)", space.name, space.name)
        space.first, before = space.register()
        space.second, _ = space.register()
        assert before.shards == {shard: 0 for shard in range(4)}
    standby.catch_up()
    standby.promote()
    for call, act in calls.items():
        space = made[call]
        space.connection = standby.connect()
        claim = f"SELECT fence.oplog_metadata_upsert('{space.name}', 'k', {{}}, '{owner(space.first + 1_000_000)}')"
        assert outcome(space.connection, claim.format(0)) == "ZF007", call
        act(space, space.second)
        first = space.renew(space.first)
        epoch = first.shards[0]
        for answer in (first, space.renew(space.first)):
            assert (answer.incarnation, answer.shards) == (epoch, {shard: epoch for shard in range(4)}), call
        assert outcome(space.connection, claim.format(0)) == "ZF001", call
        assert outcome(space.connection, claim.format(epoch)) is None, call


def test_switchover_that_is_accepted_mints_nothing(primary, standby):
    space = Space(primary.connect())
    lease, before = space.register()
    standby.catch_up()
    standby.promote()
    space.connection = standby.connect()
    assert outcome(space.connection, "SELECT fence.fence_lineage_accept()") == 1
    assert space.renew(lease)._replace(remaining_ms=0) == before._replace(remaining_ms=0)


def test_primary_that_was_left_behind_goes_on(primary, standby):
    space = Space(primary.connect())
    lease, _ = space.register()
    standby.catch_up()
    standby.promote()
    assert space.renew(lease).incarnation == 1
