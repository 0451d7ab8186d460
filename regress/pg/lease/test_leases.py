"""Leases on keys, as far as they involve several sessions or the server. One session's view of
them is in conformance/."""
import time
from pathlib import Path

import pytest
from app_scene import EVICTS_ON_BOTH_EDITIONS
from copies import by_psql
from pg.locks import Lock
from pgserver import Server
from protected import make_table
from replica import Replica
from scene import Background, Scene, crash, owner, wait_until
from wire import query

HOUR = 3_600_000


def acquire(scene, by=None, lease_ms=HOUR, wait_ms=0, call="fence_acquire"):
    return scene.ask(f"SELECT fence.{call}('n', %s, %s, %s)", scene.key, lease_ms, wait_ms, by=by)


def as_owner(scene, call, owned, *more, by=None):
    return scene.ask(f"SELECT fence.{call}('n', %s, %s, %s{', %s' * len(more)})", scene.key,
                     owned["epoch"], owned["writer"], *more, by=by)


def lease(scene, column, by=None):
    return scene.ask(f"SELECT max({column}) FROM fence.fence_leases WHERE key = %s", scene.key,
                     by=by)


def queue_up(scene, connection):
    before = lease(scene, "waiters")
    call = Background(acquire, scene, connection, HOUR, 30_000)
    wait_until(lambda: lease(scene, "waiters") > before)
    return call


@EVICTS_ON_BOTH_EDITIONS
def test_waiters_get_the_key_in_order_of_arrival(scene):
    owned = acquire(scene)
    calls = [queue_up(scene, scene.connect()) for _ in range(4)]
    for place, call in enumerate(calls):
        assert [one.done() for one in calls[place:]] == [False] * (4 - place)
        assert as_owner(scene, "fence_release", owned)
        assert acquire(scene, call="try_fence_acquire")["owned"] is False  # nobody jumps the queue
        owned = call.get(10)
        assert owned["epoch"] == str(place + 2)


@EVICTS_ON_BOTH_EDITIONS
@pytest.mark.parametrize("first", [True, False], ids=["first", "behind_another"])
def test_a_wait_that_runs_out_leaves_the_transaction_usable_and_no_lock(scene, first):
    owned = acquire(scene)
    other = None if first else queue_up(scene, scene.connect())
    waiter = scene.connect()
    with waiter.transaction():
        tried = acquire(scene, waiter, wait_ms=100, call="try_fence_acquire")
        assert (tried["owned"], tried["code"]) == (False, "ZF016")
        assert tried["stored_writer"] == lease(scene, "writer")
        assert HOUR - 60_000 < tried["remaining_ms"] <= HOUR - 100
        assert scene.ask("SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid()"
                         " AND locktype = 'advisory'", by=waiter) == 0
    waiter.execute("SET statement_timeout = 100")
    assert Background(acquire, scene, waiter, HOUR, 30_000).get() == "57014"
    as_owner(scene, "fence_release", owned)
    assert (other.get() if other else acquire(scene))["epoch"] == "2"


@pytest.mark.parametrize("first", [True, False], ids=["first", "behind_another"])
def test_a_waiter_whose_client_has_gone_does_not_get_the_key(scene, wire, first):
    owned = acquire(scene)
    other = None if first else queue_up(scene, scene.connect())
    wire.send(query(f"SELECT fence.fence_acquire('n', '{scene.key}', {HOUR}, 30000)"))
    wait_until(lambda: lease(scene, "waiters") == (1 if first else 2))
    wire.close()
    if other:
        as_owner(scene, "fence_release", owned)
        owned = other.get()
    as_owner(scene, "fence_release", owned)
    assert int(acquire(scene, wait_ms=5000)["epoch"]) == int(owned["epoch"]) + 1


@EVICTS_ON_BOTH_EDITIONS
def test_a_takeover_ends_the_frozen_transaction_that_holds_its_rows(scene, server):
    make_table(server)
    upsert = "INSERT INTO job VALUES (%s, 1, %s) ON CONFLICT (id, part) DO UPDATE SET v = 'again'"
    frozen, new = scene.connect(), scene.connect(options="-c fence.evict_after=800")
    owned = acquire(scene, lease_ms=100)
    frozen.execute("BEGIN")
    as_owner(scene, "fence_assert", owned, by=frozen)
    frozen.execute(upsert, (scene.key, "old"))
    with new.transaction():
        acquire(scene, new, wait_ms=30_000)
        # At once, because the watchdog would evict it later.
        assert scene.ask("SELECT count(*) FROM fence.fence_holders WHERE pid = %s",
                         frozen.info.backend_pid) == 0
        new.execute(upsert, (scene.key, "new"))
    wait_until(lambda: not scene.is_alive(frozen.info.backend_pid))


def test_a_renewal_changes_no_record_and_waits_for_no_open_transaction_of_the_owner(scene):
    version = "SELECT xmin::text || ctid FROM fence_internal.record WHERE key = %s"
    owned = acquire(scene, lease_ms=60_000)
    before = scene.ask(version, scene.key)
    busy = scene.connect()
    busy.execute("BEGIN")
    as_owner(scene, "fenced_put", owned, "name", b"value", by=busy)
    as_owner(scene, "fence_renew", owned, HOUR, by=busy)
    assert scene.without_waiting(as_owner, scene, "fence_renew", owned, 2 * HOUR,
                                 by=scene.connect()) == {"remaining_ms": 2 * HOUR}
    busy.execute("COMMIT")
    assert lease(scene, "remaining_ms") > HOUR
    assert scene.ask(version, scene.key) == before


@EVICTS_ON_BOTH_EDITIONS
def test_a_role_needs_the_namespace(scene):
    owned = acquire(scene)
    _, own = scene.writer_role("n")
    _, other = scene.writer_role("other")
    assert (lease(scene, "epoch", by=own), lease(scene, "epoch", by=other)) == (1, None)
    for call in (lambda: acquire(scene, other),
                 lambda: as_owner(scene, "fence_renew", owned, by=other),
                 lambda: as_owner(scene, "fence_release", owned, by=other)):
        assert Background(call).get() == "42501"
    assert as_owner(scene, "fence_release", owned, by=own)


@pytest.fixture(scope="module")
def own_server():
    with Server(conf={"synchronous_commit": "off", "wal_writer_delay": "10s"}) as server:
        yield server


def expired_lease(server):
    scene = Scene(server)
    owned = acquire(scene, lease_ms=1500)
    wait_until(lambda: lease(scene, "epoch") is None)
    return scene, owned


def epoch_after_full_lease(scene, connection):
    connection.execute("SET fence.failover_wait = 0")
    tried = acquire(scene, connection, call="try_fence_acquire")
    assert tried["owned"] is False and 0 < tried["remaining_ms"] <= 1500
    return int(acquire(scene, connection, wait_ms=30_000)["epoch"])


def test_a_crash_loses_no_owner_and_cuts_no_lease_short(own_server):
    scene, owned = expired_lease(own_server)
    released, longer = Scene(own_server), Scene(own_server)
    as_owner(released, "fence_release", acquire(released))
    as_owner(longer, "fence_renew", acquire(longer, lease_ms=100), HOUR)
    as_owner(scene, "fence_renew", owned, 1500)  # not flushed
    crash(own_server)
    after = scene.connect()
    assert epoch_after_full_lease(scene, after) == 2
    assert acquire(released, after)["epoch"] == "2"
    assert lease(longer, "remaining_ms", by=after) > HOUR - 60_000


def test_a_release_to_a_waiter_is_on_the_disk_when_it_returns(own_server):
    scene = Scene(own_server)
    owned, waiter = acquire(scene), scene.connect()
    waiter.execute("BEGIN")  # so its acquire flushes nothing
    call = queue_up(scene, waiter)
    assert as_owner(scene, "fence_release", owned)
    assert call.get()["epoch"] == "2"
    crash(own_server)
    assert acquire(scene, scene.connect())["epoch"] == "2"


def test_sessions_agree_on_the_clock_of_a_new_installation(home):
    earlier = home.connect()
    for _ in range(2):
        acquire(home, earlier, lease_ms=100, wait_ms=30_000)
    home.install_anew(1)
    acquire(home)
    home.key += "-2"
    acquire(home, earlier)
    assert home.ask("SELECT count(DISTINCT run) FROM fence_internal.lease") == 1


def test_leases_and_locks_depend_on_no_inode_number_and_work_without_statx():
    with Server() as server:
        library = server.folder / "odd_statx.so"
        source = Path(__file__).parent / "odd_statx.c"
        server.output(["cc", "-shared", "-fPIC", "-o", library, source])
        server.own_variables = {"LD_PRELOAD": str(library)}
        server.restart()
        for change in "renumber", "refuse":
            scene = Scene(server)
            acquire(scene, lease_ms=1000)
            token = Lock(scene.observer, scene.key).grant(1).token
            wait_until(lambda: lease(scene, "epoch") is None)
            (server.data / change).touch()
            later = scene.connect()
            if change == "renumber":
                assert Lock(later, scene.key).renew(1, token).token > token
            acquire(scene, later, wait_ms=5000, lease_ms=1000)
            assert lease(scene, "epoch") == 2, "the earlier session sees the lease run"
            scene.close()


def test_a_promoted_standby_waits_the_lease_out(own_server):
    scene, _ = expired_lease(own_server)
    led, candidates = Scene(own_server), "SELECT array_agg(label) FROM fence.fence_candidates"
    campaign = f"SELECT fence.fence_campaign('n', '{led.key}', %s, {HOUR}, %s)"
    candidates += f" WHERE key = '{led.key}'"
    for number in 1, 2:
        led.ask(campaign, owner(number), f"host{number}")
    standby = Replica(own_server, "standby", 5433)
    try:
        standby.start()
        assert lease(scene, "remaining_ms", by=standby.connect()) == 1500
        assert led.ask(candidates, by=standby.connect()) == ["host1"]
        assert lease(led, "waiters", by=standby.connect()) == 0
        standby.promote()
        assert epoch_after_full_lease(scene, standby.connect()) > 2
        # The repeat is a new campaign, which waits for the writer's own lease.
        assert led.ask(campaign, owner(1), "again", by=standby.connect())["position"] == 1
        assert led.ask("SELECT fence.fence_resign('n', %s, %s)", led.key, owner(1),
                       by=standby.connect())
        assert led.ask(candidates, by=standby.connect()) is None
    finally:
        standby.stop()


def test_a_restored_database_waits_the_lease_out(own_server):
    scene, _ = expired_lease(own_server)
    led = Scene(own_server)
    acquire(led, led.connect("host:1"))
    own_server.sql("CREATE DATABASE restored")
    by_psql(own_server, "fence", "restored")
    with own_server.connect(dbname="restored") as restored:
        assert Background(acquire, scene, restored).get() == "ZF007"
        restored.execute("SELECT fence.fence_adopt()")
        assert epoch_after_full_lease(scene, restored) > 2
        assert acquire(led, restored, call="try_fence_acquire")["label"] == "host:1"


@pytest.mark.parametrize("restart", ["crash", "adoption"])
def test_a_read_only_monitor_sees_a_restarted_lease_run_out(own_server, restart):
    dead, live = Scene(own_server), Scene(own_server)
    acquire(dead, lease_ms=100)
    acquire(live)
    wait_until(lambda: lease(dead, "epoch") is None)
    began = time.monotonic()
    if restart == "crash":
        crash(own_server)
    else:
        own_server.sql("SELECT fence.fence_declare_restore()")
    monitor = dead.connect(options="-c default_transaction_read_only=on")
    wait_until(lambda: lease(dead, "epoch", by=monitor) is None)
    counted_ms = HOUR - lease(live, "remaining_ms", by=monitor)
    assert 100 <= counted_ms <= (time.monotonic() - began) * 1000 + 1
