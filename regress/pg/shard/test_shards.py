"""Leases and shards where time passes, and where several sessions are at them: renewals beside a
register that hangs, beside the sweep of lapsed leases, at every isolation level."""
import itertools
import random
import threading
import time

import psycopg
import pytest
from pg.leases import LEASES, Space, boot_ms, read
from scene import Background, owner, wait_until
from wire import FLUSH, SYNC, Wire, extended

pytestmark = pytest.mark.quick

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


def make_space(scene, **options):
    return Space(scene.connect("space"), **options)


def suspend(wire, sql):
    """Its client took the row and stopped, so the transaction is open, with all its locks."""
    wire.send(extended(sql, rows=1), FLUSH)
    assert [answer.split()[0] for answer in wire.answers("suspended")] == ["parse", "bind", "row", "suspended"]


def is_open(scene, pid, call):
    return scene.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s AND xact_start IS NOT NULL AND position(%s IN query) > 0",
                     pid, call) == 1


def is_napping(scene, pid):
    """Asks for a lock of Fence's again and again."""
    return scene.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s AND wait_event_type = 'Extension'", pid) == 1


# ---- renewals wait for nobody ----------------------------------------------------------

def test_renewals_overlap_beside_a_register_that_is_not_committed(scene, server):
    """Given a register that holds the space, and eight renewals open at the same time."""
    space = make_space(scene, shards=8)
    leases = [space.register()[0] for _ in range(8)]
    space.rebalance()
    held = space.assignments()
    register = Wire(server)
    suspend(register, space.register_sql(next(LEASES), "late"))
    renewals = [Wire(server) for _ in leases]
    for wire, lease in zip(renewals, leases):
        suspend(wire, space.renew_sql(lease))
    for wire in renewals:
        assert is_open(scene, wire.pid, "executor_renew")
    assert is_open(scene, register.pid, "executor_register")
    assert scene.waiting() == []
    for wire in renewals:
        wire.send(SYNC)
        assert wire.answers() == ["ready I"]
    register.send(SYNC)
    assert register.answers() == ["ready I"]
    assert space.assignments() == held
    for wire in (register, *renewals):
        wire.close()


def test_renewal_that_finds_something_due_does_not_wait_for_the_space(scene, wire):
    space = make_space(scene, shards=2, lease_ms=600_000, revoke_ms=0)
    lease, _ = space.register()
    space.set_times(600_000)  # which makes it due
    suspend(wire, space.register_sql(next(LEASES), "late"))
    assert scene.without_waiting(space.renew, lease).shards == {0: 0, 1: 0}
    assert is_open(scene, wire.pid, "executor_register")
    wire.send(SYNC)
    assert wire.answers() == ["ready I"]


def test_renewals_of_one_executor_come_one_after_another(scene, server):
    space = make_space(scene)
    lease, _ = space.register()
    first = Wire(server)
    suspend(first, space.renew_sql(lease))
    by = scene.connect()
    second = Background(space.renew, lease, by)
    wait_until(lambda: is_napping(scene, by.info.backend_pid))
    first.send(SYNC)
    assert first.answers() == ["ready I"]
    assert second.get().shards == {shard: 0 for shard in range(4)}
    first.close()


# ---- a frozen call is ended by the next ------------------------------------------------

def test_register_that_hangs_is_ended_by_the_next_after_evict_after(scene, server):
    space = make_space(scene)
    frozen = Wire(server)
    suspend(frozen, space.register_sql(next(LEASES), "frozen"))
    begin = time.monotonic()
    _, answer = space.register("next")
    assert time.monotonic() - begin > 0.9  # fence.evict_after is a second, of which some had passed
    assert answer.shards == {shard: 0 for shard in range(4)}
    scene.wait_for_exit(frozen.pid)
    assert scene.ask("SELECT count(*) FROM fence.executors WHERE space = %s AND address = 'frozen'", space.name) == 0
    frozen.close()


@pytest.mark.parametrize("call", ["rebalance", "release", "deregister"])
def test_whatever_moves_shards_ends_a_register_that_hangs(scene, server, call):
    space = make_space(scene)
    lease, _ = space.register()
    frozen = Wire(server)
    suspend(frozen, space.register_sql(next(LEASES), "frozen"))
    run = {"rebalance": space.rebalance, "release": lambda: space.release(lease, [0, 1]),
           "deregister": lambda: space.deregister(lease)}[call]
    assert run() == {"rebalance": 0, "release": 2, "deregister": True}[call]
    scene.wait_for_exit(frozen.pid)
    frozen.close()


def test_renewal_that_hangs_keeps_no_lease_for_ever(scene, server):
    """Given a process that froze between its renewal and the end of that. Its session takes a while
    to exit, because it frees 200 MB before it releases its locks."""
    space, frozen = make_space(scene, lease_ms=600), Wire(server)
    lease, answer = space.register()
    assert answer.shards[3] == 0
    suspend(frozen, f"{space.renew_sql(lease)}, octet_length(repeat(rpad(random()::text, 1000), 200000))")
    wait_until(lambda: space.remaining(lease) == 0)
    _, answer = space.register()
    assert answer.shards == {shard: 1 for shard in range(4)}
    scene.wait_for_exit(frozen.pid)
    frozen.close()


def test_replaced_executor_that_hangs_in_a_renewal_is_ended(scene, server):
    space = make_space(scene)
    lease, _ = space.register("same")
    frozen = Wire(server)
    suspend(frozen, space.renew_sql(lease))
    _, answer = space.register("same")
    assert answer.shards == {shard: 1 for shard in range(4)}
    scene.wait_for_exit(frozen.pid)
    assert space.outcome_of_renewal(lease) == "ZF021"
    frozen.close()


# ---- a renewal and the sweep -----------------------------------------------------------

def test_lease_that_is_being_renewed_is_not_swept(scene):
    """Given a renewal at work when the lease lapses as others see it."""
    space = make_space(scene, lease_ms=500)
    lease, _ = space.register()
    at_work = scene.connect("at work")
    renewal = Background(lambda: at_work.execute(f"{space.renew_sql(lease)}, pg_sleep(60)"))
    wait_until(lambda: scene.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s AND wait_event = 'PgSleep'",
                                 at_work.info.backend_pid) == 1)
    wait_until(lambda: space.remaining(lease) == 0)
    space.set_times(600_000)
    assert space.register()[1].shards == {}
    # It comes to nothing: then the lease has lapsed after all, and the next call notices.
    at_work.cancel()
    assert renewal.get() == "57014"
    assert space.outcome_of_renewal(lease) == "ZF021"
    assert list(space.register()[1].shards.values()) == [1, 1]
    assert {epoch for epoch, _ in space.assignments().values()} == {1}


def test_lease_that_was_renewed_meanwhile_stays(scene):
    space = make_space(scene, lease_ms=500)
    lease, held = space.register()
    at_work = scene.connect("at work")
    space.set_times(600_000)
    renewal = Background(lambda: at_work.execute(f"{space.renew_sql(lease)}, pg_sleep(1)"))
    wait_until(lambda: space.remaining(lease) == 0)
    assert space.register()[1].shards == {}
    renewal.get()
    assert space.register()[1].shards == {}
    assert space.renew(lease).shards == held.shards


def test_renewal_behind_the_sweep_hears_that_the_lease_is_gone(scene):
    space = make_space(scene, lease_ms=300)
    lease, _ = space.register()
    wait_until(lambda: space.remaining(lease) == 0)
    sweeping, late = scene.connect("sweeping"), scene.connect("late")
    space.set_times(600_000)
    sweep = Background(lambda: sweeping.execute(f"{space.register_sql(next(LEASES), 'new')}, pg_sleep(1)").fetchone()[0])
    wait_until(lambda: scene.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s AND wait_event = 'PgSleep'",
                                 sweeping.info.backend_pid) == 1)
    renewal = Background(space.outcome_of_renewal, lease, late)
    assert read(sweep.get()).shards == {shard: 1 for shard in range(4)}
    assert renewal.get() == "ZF021"


# ---- isolation levels ------------------------------------------------------------------

@pytest.mark.parametrize("level", LEVELS)
def test_register_sees_what_is_committed_now(scene, server, level):
    """Given one that waits with its snapshot taken, while another register gets all shards."""
    space = make_space(scene)
    by = scene.connect("waits", options="-c default_transaction_isolation=" + level.lower().replace(" ", "\\ "))
    assert scene.ask("SHOW transaction_isolation", by=by) == level.lower()
    lease = next(LEASES)
    first = Wire(server)
    suspend(first, space.register_sql(lease, "first"))
    second = Background(space.register, "second", None, by)
    wait_until(lambda: is_napping(scene, by.info.backend_pid))
    first.send(SYNC)
    assert first.answers() == ["ready I"]
    assert second.get()[1].shards == {}
    assert space.rebalance(by) == 2  # with no time to give back they have moved
    assert space.renew(lease, by).shards == {2: 0, 3: 0}
    assert space.release(lease, [2], by) == 1
    assert space.deregister(lease, by) is True
    assert {epoch for epoch, _ in space.assignments().values()} == {1}
    first.close()


@pytest.mark.parametrize("level", LEVELS)
def test_calls_of_many_at_once_fail_with_nothing_but_refusals(scene, level):
    """Each (shard, epoch) that anybody was ever answered belongs to one executor."""
    space = make_space(scene, shards=16, lease_ms=60_000)
    options = "-c default_transaction_isolation=" + level.lower().replace(" ", "\\ ")
    owners, errors, lock = {}, [], threading.Lock()

    def note(lease, answer):
        with lock:
            for held in answer.shards.items():
                owners.setdefault(held, set()).add(lease)

    def work(seed):
        chance, by = random.Random(seed), scene.connect(f"worker {seed}", options=options)
        lease = None
        for _ in range(60):
            try:
                if lease is None:
                    lease, answer = space.register(f"host-{seed}-{chance.random()}", by=by)
                    note(lease, answer)
                    continue
                what = chance.choice(["renew"] * 6 + ["rebalance", "release", "deregister"])
                if what == "renew":
                    note(lease, space.renew(lease, by))
                elif what == "rebalance":
                    space.rebalance(by)
                elif what == "release":
                    space.release(lease, chance.sample(range(16), 3), by)
                else:
                    assert space.deregister(lease, by) is True
                    lease = None
            except (psycopg.Error, AssertionError) as error:
                errors.append(error)

    threads = [threading.Thread(target=work, args=(seed,)) for seed in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(120)
    assert errors == []
    assert len(owners) > 50
    assert [held for held, leases in owners.items() if len(leases) > 1] == []


# ---- time ------------------------------------------------------------------------------

def test_deadlines_are_of_the_clock_that_nobody_sets(scene):
    """The wall clock is not looked at: what is stored lies between two readings of
    CLOCK_BOOTTIME, and so does what is answered."""
    space = make_space(scene, lease_ms=60_000)
    before = boot_ms()
    lease, answer = space.register()
    after = boot_ms()
    assert before + 60_000 <= space.deadline(lease) <= after + 60_000
    assert 60_000 - (after - before) <= answer.remaining_ms <= 60_000
    before = boot_ms()
    answer = space.renew(lease)
    after = boot_ms()
    assert before + 60_000 <= space.deadline(lease) <= after + 60_000
    assert 60_000 - (after - before) <= answer.remaining_ms <= 60_000
    since, = space.connection.execute("SELECT DISTINCT since_ms FROM fence_internal.shard WHERE space = %s", [space.name]).fetchone()
    assert since <= after


def test_lease_lapses_and_its_executor_may_come_back(scene):
    """L50 and decision 107: with nothing left it is refused; nobody took the shards meanwhile."""
    space = make_space(scene, lease_ms=200)
    lease, _ = space.register()
    held = space.assignments()
    wait_until(lambda: space.remaining(lease) == 0)
    assert space.outcome_of_renewal(lease) == "ZF021"
    assert space.assignments() == held
    assert space.deregister(lease) is False
    assert space.assignments() != held  # which was a call that looked at the space


def test_lapsed_lease_is_registered_again_at_the_same_epochs(scene):
    space = make_space(scene, lease_ms=200)
    lease, first = space.register()
    wait_until(lambda: space.remaining(lease) == 0)
    space.set_times(600_000)
    _, again = space.register(lease=lease)
    assert again.shards == first.shards and again.remaining_ms > 500_000
    assert space.renew(lease).shards == first.shards


def test_lapsed_lease_loses_its_shards_to_a_renewal_of_another(scene):
    """No register is needed: whoever renews finds that it is due."""
    space = make_space(scene, lease_ms=300)
    lapsing, _ = space.register()
    space.set_times(600_000)
    living, answer = space.register()
    assert answer.shards == {}
    wait_until(lambda: space.remaining(lapsing) == 0)
    assert wait_until(lambda: space.renew(living).shards) == {shard: 1 for shard in range(4)}
    assert space.remaining(lapsing) is None
    assert space.outcome_of_renewal(lapsing) == "ZF021"


def test_shard_that_is_not_given_back_moves_after_revoke_ms(scene):
    space = make_space(scene, revoke_ms=300)
    holding, _ = space.register()
    wanting, _ = space.register()
    assert space.rebalance() == 2
    asked = space.renew(holding)
    assert asked.revoke == {0: 0, 1: 0} and len(asked.shards) == 4
    assert space.renew(wanting).shards == {}
    assert wait_until(lambda: space.renew(wanting).shards) == {0: 1, 1: 1}
    answer = space.renew(holding)
    assert (answer.shards, answer.revoke, answer.revision) == ({2: 0, 3: 0}, {}, asked.revision + 2)


def past_guards(space, table, change):
    with space.connection.transaction():
        space.connection.execute(f"ALTER TABLE fence_internal.{table} DISABLE TRIGGER guard_rows")
        space.connection.execute(f"UPDATE fence_internal.{table} SET {change} WHERE space = %s", [space.name])
        space.connection.execute(f"ALTER TABLE fence_internal.{table} ENABLE ALWAYS TRIGGER guard_rows")


@pytest.mark.parametrize("call", ["renew", "register"])
def test_after_a_start_of_the_machine_every_lease_begins_anew(scene, call):
    """Given times of another run of it: whatever they say, nobody has lost anything."""
    space = make_space(scene)
    one, first = space.register()
    other, _ = space.register()
    past_guards(space, "executor", "deadline_ms = 1")
    past_guards(space, "shard_space", "boot = decode(md5('another'), 'hex'), due_ms = 1")
    assert space.remaining(one) is None
    assert space.ask("SELECT max(ownerless_ms) FROM fence.shard_assignments WHERE space = %s", space.name) is None
    if call == "renew":
        assert space.renew(other).shards == {}
    else:
        assert space.register()[1].shards == {}
    assert space.remaining(one) > 500_000
    answer = space.renew(one)
    assert (answer.shards, answer.incarnation) == (first.shards, 1)


# ---- who ends up with what -------------------------------------------------------------

def test_eight_registers_at_once_share_what_there_is(scene):
    space = make_space(scene, shards=64)
    connections = [scene.connect() for _ in range(8)]
    calls = [Background(space.register, None, None, by) for by in connections]
    leases = [call.get()[0] for call in calls]
    space.rebalance()
    held = [space.renew(lease).shards for lease in leases]
    assert [len(shards) for shards in held] == [8] * 8
    assert sorted(itertools.chain.from_iterable(held)) == list(range(64))


def test_of_two_processes_with_one_lease_one_gets_it(scene):
    space = make_space(scene)
    lease = next(LEASES)
    sql = space.register_sql(lease, "host").replace(owner(lease + 1_000_000), "{}")
    calls = [Background(lambda by=scene.connect(), n=n: scene.ask(sql.format(owner(n)), by=by)) for n in (1, 2)]
    codes = sorted(str(call.get() if call.get() == "ZF012" else "lease") for call in calls)
    assert codes == ["ZF012", "lease"]
