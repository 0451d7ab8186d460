"""Who is evicted, and who is spared."""
import psycopg
import pytest
from app_scene import ALSO_WITHOUT_GRANT
from pg.handovers import (HOUR, TAKE, call, candidates, evicts, expire_lease, renew_many, session,
                          wait_until_idle_for)
from protected import assert_sql, make_table, rows, update_sql, write
from scene import Background, wait_until

pytestmark = ALSO_WITHOUT_GRANT


@pytest.fixture(name="purge")
def purge_and_lower_the_floor(scene):
    """A purge raises the floor above the epochs of the other tests."""
    installer = getattr(scene, "installer", None)
    yield lambda: scene.ask("SELECT fence.fence_purge('n', 0)", by=installer)
    scene.server.sql("DELETE FROM fence_internal.namespace" if installer
                     else "DROP EXTENSION fence CASCADE; CREATE EXTENSION fence")


@pytest.mark.parametrize("first", [
    *TAKE.values(), "fence_depose('n', {key})",
    "fenced_append('n', {key}, (won->>'epoch')::bigint, {writer}, 1, 'p')"
    f" FROM fence.{TAKE['campaign']} AS won"], ids=[*TAKE, "depose", "append"])
def test_fence_evict_spares_an_uncommitted_takeover(scene, first):
    expire_lease(scene)
    successor, old = scene.connect(), session(scene, evict_after=100)
    successor.execute("BEGIN")
    call(scene, successor, first)
    wait_until_idle_for(scene, successor, 110)
    # Its COMMIT would have to wait for the successor.
    with old.transaction(force_rollback=True):
        assert call(scene, old, "fence_evict('n', {key}, 1, {writer})", number=1) == 0
    assert successor.execute("COMMIT").statusmessage == "COMMIT"


def test_fence_evict_stops_when_its_caller_is_superseded(scene):
    scene.claim(1)
    holder, old = scene.connect(), session(scene, evict_after=1500)
    holder.execute(f"BEGIN; SAVEPOINT s; {assert_sql(scene, 1)}")
    pid = old.info.backend_pid
    evicting = Background(call, scene, old, "fence_evict('n', {key}, 1, {writer})", 0, 1)
    wait_until(lambda: evicting.done() or scene.ask(
        "SELECT wait_event IN ('PgSleep', 'Extension') FROM pg_stat_activity WHERE pid = %s", pid))
    scene.claim(2)
    holder.execute(f"ROLLBACK TO s; {assert_sql(scene, 2)}")
    assert evicting.get() == 0
    assert holder.execute("COMMIT").statusmessage == "COMMIT"


@pytest.mark.parametrize("take", TAKE)
def test_nobody_is_evicted_for_a_takeover_that_a_late_renewal_prevents(scene, take):
    expire_lease(scene)
    idle, renewer, rival = scene.connect(), scene.connect(), session(scene, evict_after=300)
    idle.execute(f"BEGIN; {assert_sql(scene, 1)}")
    wait_until_idle_for(scene, idle, 310)
    renewer.execute("BEGIN; SELECT")
    assert renew_many(scene, renewer, scene.key) == {}
    # The renewer is busy until the rival has met its row, and so is not evicted either.
    scene.observer.execute("SELECT pg_advisory_lock(40)")
    renewed = Background(renewer.execute, "SELECT pg_advisory_xact_lock(40); COMMIT")
    wait_until(scene.waiting)
    taken = Background(call, scene, rival, TAKE[take])
    wait_until(lambda: taken.done() or len(scene.waiting()) == 2)
    scene.observer.execute("SELECT pg_advisory_unlock(40)")
    renewed.get()
    assert taken.get()["owned"] is False
    assert idle.execute("COMMIT").statusmessage == "COMMIT"


@pytest.mark.parametrize("leased", [True, False], ids=["updated", "inserted"])
def test_a_purge_skips_a_key_whose_lease_is_being_renewed(scene, purge, leased):
    expire_lease(scene, leased)
    renewer = session(scene, evict_after=100)
    renewer.execute("BEGIN; SELECT")
    assert renew_many(scene, renewer, scene.key) == {}
    scene.observer.execute("SELECT pg_advisory_lock(43)")
    busy = Background(renewer.execute, "SELECT pg_advisory_xact_lock(43)")
    wait_until(scene.waiting)
    assert call(scene, scene.observer, "fence_resign('n', {key}, {writer})", number=1)
    scene.observer.execute("SELECT pg_advisory_unlock(43)")
    busy.get()
    wait_until_idle_for(scene, renewer, 110)

    def is_left_by_purge():
        purge()
        return scene.ask("SELECT count(*) FROM fence.oplog_status WHERE key = %s", scene.key)

    assert is_left_by_purge()
    assert renewer.execute("COMMIT").statusmessage == "COMMIT"
    assert not is_left_by_purge()


@evicts
@pytest.mark.parametrize("others, beside", [
    (0, "renewed"), (0, "refused"), (40, "renewed"), (40, "refused"), (0, "fence_renew"),
    (0, "campaign")])
def test_a_renewal_evicts_an_owner_that_froze_after_the_takeover(scene, others, beside):
    make_table(scene.server)
    scene.claim(0)
    write(scene, 0, "before")
    keys = [f"{scene.key} {number}" for number in range(others + 1)]
    for key in keys if beside == "renewed" else keys[1:]:
        scene.claim(1, key)
    refused = {} if beside == "renewed" else {keys[0]: "ZF003"}
    old, own, new = scene.connect(), scene.connect(), session(scene, evict_after=100)
    scene.observer.execute("SELECT pg_advisory_lock(41)")
    busy = Background(old.execute, f"BEGIN; {assert_sql(scene, 0)}; {update_sql(scene, 'late')};"
                                   " SELECT pg_advisory_xact_lock(41)")
    wait_until(scene.waiting)
    with session(scene, evict_after=100) as taker:  # its watch ends with it
        assert call(scene, taker, TAKE["campaign"], number=1)["epoch"] == "1"
        taker_pid = taker.info.backend_pid
    scene.wait_for_exit(taker_pid)
    own.execute("BEGIN;" + scene.append_sql(1, 1))
    scene.observer.execute("SELECT pg_advisory_unlock(41)")
    busy.get()
    wait_until_idle_for(scene, old, 110)
    pid = old.info.backend_pid
    assert renew_many(scene, new, scene.key, ms=0) == {} and scene.is_alive(pid)

    if beside == "fence_renew":
        call(scene, new, "fence_renew('n', {key}, 1, {writer})", number=1)
    elif beside == "campaign":
        assert call(scene, new, TAKE["campaign"], number=1)["epoch"] == "1"
    else:
        assert renew_many(scene, new, *keys, scene.key) == refused
    scene.wait_for_exit(pid)
    assert own.execute("COMMIT").statusmessage == "COMMIT"


@pytest.mark.parametrize("others", [0, 40], ids=["small", "large"])
@pytest.mark.parametrize("successor", ["committed", "uncommitted"])
def test_a_batch_renewal_evicts_no_successor(scene, others, successor):
    expire_lease(scene)
    new, old = scene.connect(), session(scene, evict_after=100)
    new.execute("BEGIN" if successor == "uncommitted" else "SELECT")
    call(scene, new, TAKE["campaign"], number=2)
    new.execute(("" if successor == "uncommitted" else "BEGIN;") + scene.append_sql(2, 1))
    wait_until_idle_for(scene, new, 110)
    codes = renew_many(scene, old, scene.key, *(f"{scene.key} {n}" for n in range(others)))
    assert codes[scene.key] == ("ZF016" if successor == "uncommitted" else "ZF001")
    assert new.execute("COMMIT").statusmessage == "COMMIT"


@evicts
def test_a_winner_leaves_a_place_that_an_evicted_session_had_locked(scene):
    assert call(scene, scene.observer, TAKE["campaign"], number=1)["owned"]
    assert not call(scene, scene.observer, TAKE["campaign"], number=2)["owned"]
    old, new = scene.connect(), session(scene, evict_after=100)
    old.execute(f"BEGIN; {assert_sql(scene, 1)}")
    assert call(scene, old, "fence_resign('n', {key}, {writer})", number=2)
    assert call(scene, scene.observer, "fence_release('n', {key}, 1, {writer})", number=1)

    assert call(scene, new, TAKE["campaign"], number=2)["owned"]
    assert [position for position, _ in candidates(scene)] == [0]


def test_a_renewal_before_a_release_evicts_no_batch_renewal(scene):
    scene.claim(1)
    single, batch = session(scene, evict_after=100), scene.connect()
    batch.execute("BEGIN; SELECT")
    assert renew_many(scene, batch, scene.key) == {}
    with single.transaction():
        for function in "fence_renew", "fence_release":
            call(scene, single, function + "('n', {key}, 1, {writer})", number=1)

    assert batch.execute("COMMIT").statusmessage == "COMMIT"


def test_a_renewal_that_deadlocks_with_a_batch_renewal_fails_at_once(scene):
    make_table(scene.server)
    scene.claim(1)
    write(scene, 1, "before")
    single, batch = (session(scene, evict_after=HOUR) for _ in range(2))
    single.execute(f"BEGIN; {assert_sql(scene, 1)}; {update_sql(scene, 'single')}")
    call(scene, single, "fence_renew('n', {key}, 1, {writer})", number=1)
    batch.execute(f"BEGIN; {assert_sql(scene, 1)}")
    assert renew_many(scene, batch, scene.key) == {}
    updated = Background(batch.execute, f"{update_sql(scene, 'batch')}; COMMIT")
    wait_until(scene.waiting)

    with pytest.raises(psycopg.errors.DeadlockDetected):
        single.execute("COMMIT")
    updated.get()
    assert rows(scene) == [(1, "batch")]


def test_the_old_owner_loses_a_deadlock_that_runs_through_a_third_session(scene):
    make_table(scene.server)
    scene.claim(1)
    write(scene, 1, "before")
    old, web, deposer = (session(scene, evict_after=HOUR) for _ in range(3))
    # It is busy until the depose has the key, and so is not evicted.
    scene.observer.execute("SELECT pg_advisory_lock(42)")
    late = Background(old.execute, f"BEGIN; {assert_sql(scene, 1)}; {update_sql(scene, 'late')};"
                                   " SELECT pg_advisory_xact_lock(42); COMMIT")
    wait_until(scene.waiting)
    first = Background(web.execute, "SELECT FROM job WHERE id = %s FOR UPDATE", [scene.key])
    wait_until(lambda: scene.ask("SELECT count(*) FROM pg_locks WHERE locktype = 'transactionid'"
                                 " AND waitstart < clock_timestamp() - interval '1.2 s'"))
    cancel = Background(deposer.execute, f"BEGIN; SELECT fence.fence_depose('n', '{scene.key}');"
                                         f" {update_sql(scene, 'cancelled')}; COMMIT")
    pid = deposer.info.backend_pid
    wait_until(lambda: scene.ask("SELECT wait_event IN ('PgSleep', 'tuple')"
                                 " FROM pg_stat_activity WHERE pid = %s", pid))
    scene.observer.execute("SELECT pg_advisory_unlock(42)")
    assert late.get() == "40P01"
    first.get(), cancel.get()
    assert (first.error, cancel.error, rows(scene)) == (None, None, [(1, "cancelled")])


@evicts
@pytest.mark.parametrize("take", [*TAKE.values(), "fence_depose('n', {key})"],
                         ids=[*TAKE, "depose"])
def test_a_paused_owner_is_evicted_after_its_key_was_purged(scene, purge, take):
    scene.claim(1)
    old, new = scene.connect(), session(scene, evict_after=100)
    old.execute(f"BEGIN; {assert_sql(scene, 1)}")
    assert call(scene, scene.observer, "fence_release('n', {key}, 1, {writer})", number=1)
    assert purge() > 0
    call(scene, new, take)
    scene.wait_for_exit(old.info.backend_pid)


@pytest.mark.parametrize("end, result", [("COMMIT", False), ("ROLLBACK", True)])
@pytest.mark.parametrize("text", ["fence_resign('n', {key}, {writer})",
                                  "fence_release('n', {key}, 1, {writer})"],
                         ids=["resign", "release"])
def test_a_release_behind_an_open_depose_evicts_nobody_and_says_who_won(scene, text, end, result):
    scene.claim(1)
    operator = scene.connect()
    operator.execute("BEGIN")
    assert call(scene, operator, "fence_depose('n', {key})")
    released = Background(call, scene, session(scene, evict_after=100), text, 0, 1)
    wait_until(scene.waiting)
    wait_until_idle_for(scene, operator, 200)
    assert operator.execute(end).statusmessage == end
    assert released.get() is result


@pytest.mark.parametrize("take", TAKE)
def test_a_takeover_by_a_transaction_that_has_lost_the_key_evicts_nobody(scene, take):
    scene.claim(1)
    idle, stale = scene.connect(), session(scene, evict_after=100)
    for one in idle, stale:
        one.execute(f"BEGIN; {assert_sql(scene, 1)}")
    assert call(scene, scene.observer, "fence_release('n', {key}, 1, {writer})", number=1)
    wait_until_idle_for(scene, idle, 110)
    assert Background(call, scene, stale, TAKE[take]).get() == "ZF003"
    assert idle.execute("ROLLBACK").statusmessage == "ROLLBACK"


@evicts
def test_a_campaign_wins_in_the_call_that_evicts_a_paused_renewer(scene):
    expire_lease(scene)
    renewer, rival = scene.connect(), session(scene, evict_after=100)
    renewer.execute("BEGIN; SELECT")
    assert renew_many(scene, renewer, scene.key) == {}
    wait_until_idle_for(scene, renewer, 110)
    assert call(scene, rival, TAKE["campaign"])["owned"]


def test_a_resignation_cannot_undo_an_uncommitted_win(scene):
    scene.claim(1)
    assert renew_many(scene, scene.observer, scene.key) == {}
    assert not call(scene, scene.observer, TAKE["campaign"], number=2)["owned"]
    winner = scene.connect()
    winner.execute("BEGIN")
    call(scene, winner, "fence_depose('n', {key})")
    assert call(scene, winner, TAKE["campaign"], number=2)["owned"]
    assert call(scene, scene.observer, "fence_resign('n', {key}, {writer})", number=2) is False


def test_a_refused_second_writer_leaves_no_assertion_behind(scene):
    scene.claim(1)
    one = scene.connect()
    one.execute(f"BEGIN; SAVEPOINT s; {assert_sql(scene, 1)}")
    assert Background(call, scene, one, "fence_assert('n', {key}, 1, {writer})").get() == "ZF002"
    one.execute("ROLLBACK TO s")
    assert scene.ask("SELECT count(*) FROM fence.fence_holders WHERE key = %s", scene.key) == 0
