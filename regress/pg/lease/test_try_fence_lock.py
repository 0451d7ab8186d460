"""try_fence_lock beside other sessions. conformance/lease/try_fence_lock.sql has one session's
cases. With an evict_after of an hour, a try that waited for a holder would not return."""
import contextlib
import threading

import pytest
from app_scene import ALSO_WITHOUT_GRANT, ON_BOTH_EDITIONS
from pg.handovers import HOUR, evicts, session, wait_until_idle_for
from pg.transaction_locks import (TRIES, begin, lock, stalled_holder, try_lock, waiting,
                                  waiting_lock, working_holder)
from pgserver import USER
from protected import assert_sql
from scene import Background, owner, repeat_until, wait_until

pytestmark = pytest.mark.every_build

ADVISORY_LOCKS = ("SELECT count(*) FROM pg_locks"
                  " WHERE pid = pg_backend_pid() AND locktype = 'advisory'")


def try_anew(scene):
    """As cron does, from a session that remembers no earlier try."""
    with session(scene) as db:
        return try_lock(scene, db)


@ON_BOTH_EDITIONS
@pytest.mark.quick
def test_exactly_one_of_twenty_wins_a_free_key(scene):
    def attempt(db):
        start.wait()
        return try_lock(scene, db)

    triers, start = [session(scene, evict_after=HOUR) for _ in range(20)], threading.Barrier(20)
    for _ in range(5):
        for db in triers:
            db.execute("BEGIN")
        results = [call.get() for call in [Background(attempt, db) for db in triers]]
        assert sorted(results) == [False] * 19 + [True]
        for db in triers:
            db.execute("COMMIT")


def within_its_lease(scene):
    lock(scene, begin(scene))


def idle_after_its_lease(scene):
    lock(scene, holder := begin(scene), 100)
    wait_until_idle_for(scene, holder, 200)


def busy_after_its_lease(scene):
    holder, finish = working_holder(scene)
    wait_until_idle_for(scene, holder, 200)
    return finish


def a_lease(scene):
    scene.ask("SELECT fence.fence_acquire('n', %s, %s)", scene.key, HOUR)


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("obstacle", [within_its_lease, idle_after_its_lease, busy_after_its_lease,
                                      a_lease])
def test_a_skip_waits_for_nobody_and_leaves_no_trace(scene, obstacle):
    finish = obstacle(scene)
    db = begin(scene, evict_after=HOUR)
    assert Background(try_lock, scene, db).get() is False
    # The first call may have pruned a page of a catalog.
    [explained] = scene.ask("EXPLAIN (ANALYZE, WAL, FORMAT JSON)"
                            f" SELECT fence.try_fence_lock('n', '{scene.key}')", by=db)
    assert explained["Plan"]["WAL Records"] == scene.ask(ADVISORY_LOCKS, by=db) == 0
    assert scene.ask("SELECT pg_current_xact_id_if_assigned()", by=db) is None
    assert try_lock(scene, db, suffix="b") and db.execute("COMMIT").statusmessage == "COMMIT"
    if finish:
        finish()


@ON_BOTH_EDITIONS
def test_a_try_that_has_waited_in_vain_keeps_no_lock(scene):
    claimant = session(scene)
    scene.observer.execute("SELECT pg_advisory_lock(7)")
    claim = waiting(scene, claimant, claimant.execute,
                    f"BEGIN; {scene.claim_sql(1)}; SELECT pg_advisory_xact_lock(7); COMMIT")
    db = begin(scene)
    assert (try_lock(scene, db), scene.ask(ADVISORY_LOCKS, by=db)) == (False, 0)
    scene.observer.execute("SELECT pg_advisory_unlock(7)")
    assert claim.get() and try_lock(scene, db)


def lasting_try(scene, call=TRIES["lock"]):
    """Starts a try on the SQL edition, and returns once its first attempt at the lock is over."""
    (db := scene.connect()).execute("BEGIN")
    pid = db.info.backend_pid
    tried = Background(lambda: scene.ask("SELECT " + call.format("%s"), scene.key, by=db))
    wait_until(lambda: tried.done() or scene.ask(
        "SELECT count(*) FROM fence_internal.hold WHERE pid = %s"
        " AND id = fence_internal.turn_lock('n', %s)", pid, scene.key, by=scene.installer))
    return tried


@pytest.mark.sql_edition
@pytest.mark.parametrize("edition", ["sql"], indirect=True)
@pytest.mark.parametrize("first", TRIES)
def test_a_try_that_will_give_up_is_no_waiter(scene, first):
    """The rival keeps the key's lock beyond its claim, so that the first try is slow to see it."""
    rival = scene.observer
    scene.ask("SELECT pg_advisory_lock(fence_internal.key_lock('n', %s))", scene.key, by=rival)
    outdated = lasting_try(scene, TRIES[first])
    rival.execute(scene.claim_sql(1))
    later = lasting_try(scene)
    rival.execute("SELECT pg_advisory_unlock_all()")
    assert (outdated.get(), later.get()) == (False, True)


@pytest.mark.sql_edition
@pytest.mark.parametrize("edition", ["sql"], indirect=True)
def test_a_sweep_does_not_refuse_a_free_key(scene):
    lock(scene, scene.observer)
    (sweeper := scene.installer).execute("BEGIN")
    assert scene.ask("SELECT fence.fence_sweep('n', 0, NULL)", by=sweeper)["removed"]
    call = lasting_try(scene)
    sweeper.execute("ROLLBACK")
    assert call.get() is True


@ALSO_WITHOUT_GRANT
@evicts
def test_tries_evict_a_holder_only_once_it_is_idle_and_past_its_lease(scene):
    leased = begin(scene)
    assert try_lock(scene, leased)
    wait_until_idle_for(scene, leased, 300)
    assert not try_anew(scene) and leased.execute("COMMIT").statusmessage == "COMMIT"

    holder, finish = working_holder(scene)
    wait_until_idle_for(scene, holder, 300)
    assert not try_anew(scene)
    finish()
    wait_until_idle_for(scene, holder, 210)
    assert try_anew(scene)
    scene.wait_for_exit(holder.info.backend_pid)


@ON_BOTH_EDITIONS
@evicts
def test_one_try_evicts_a_holder_that_has_stalled_in_a_pipeline(scene):
    holder = stalled_holder(scene)
    # The extension spares a holder for at least its own evict_after, here the default of 1 s.
    spared_until = scene.ask("SELECT clock_timestamp() + interval '1.1 s'")
    wait_until(lambda: scene.ask("SELECT clock_timestamp() > %s", spared_until))
    assert try_anew(scene)
    scene.wait_for_exit(holder.pid)


@ON_BOTH_EDITIONS
def test_a_rush_of_tries_passes_no_waiter(scene):
    """The key is free between the release and the waiter's next look at it."""
    holder, waiter, stop, results = begin(scene), begin(scene), threading.Event(), []
    scene.ask("SELECT fence.fence_campaign('n', %s, %s, %s)", scene.key, owner(1), HOUR)
    call = waiting_lock(scene, waiter)
    rush = [Background(repeat_until, stop, lambda db=session(scene): results.append(
        try_lock(scene, db))) for _ in range(4)]
    with contextlib.ExitStack() as exits:
        exits.callback(stop.set)
        wait_until(lambda: len(results) > 20)
        scene.ask("SELECT fence.fence_resign('n', %s, %s)", scene.key, owner(1), by=holder)
        holder.execute("COMMIT")
        assert call.get() == "2"
    assert [one.get() for one in rush] == [None] * 4 and not any(results)


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("before", ["SET TRANSACTION ISOLATION LEVEL REPEATABLE READ",
                                    "SET TRANSACTION READ ONLY", "assert"])
def test_an_error_does_not_depend_on_whether_the_key_is_free(scene, before):
    def code():
        db = begin(scene, evict_after=HOUR)
        db.execute(assert_sql(scene, 1) if before == "assert" else before)
        return Background(try_lock, scene, db).get()

    scene.claim(1)
    expected = "25006" if "READ ONLY" in before else "ZF012"
    assert code() == expected
    scene.ask("SELECT fence.fence_renew('n', %s, 1, %s, %s)", scene.key, owner(1), HOUR)
    assert code() == expected


@ON_BOTH_EDITIONS
def test_a_query_acquires_only_the_rows_that_pass_its_other_conditions(scene):
    assert scene.ask("SELECT count(*) FROM generate_series(1, 20) AS id"
                     " WHERE fence.try_fence_acquire('n', %s || id) -> 'owned' = 'true'"
                     " AND ((id + 1) * 3 %% 4 + 1) * 2 - 1 = 1", f"{scene.key}/") == 5
    assert scene.ask("SELECT count(*) FROM fence.fence_leases WHERE starts_with(key, %s)",
                     f"{scene.key}/") == 5


@ON_BOTH_EDITIONS
def test_a_query_locks_only_the_rows_that_pass_its_other_conditions_and_in_no_subtransaction(scene):
    (db := scene.connect(user=USER)).execute("BEGIN")
    assert scene.ask("SELECT count(*) FROM generate_series(1, 20) AS id"
                     " WHERE fence.try_fence_lock(%s, id) AND (id + 1) * 3 %% 4 + 1 = 1",
                     scene.key, by=db) == 5
    assert db.execute("SELECT count(*), count(DISTINCT xmin::text) FROM fence_internal.record"
                      " WHERE namespace = %s", [scene.key]).fetchone() == (5, 1)
