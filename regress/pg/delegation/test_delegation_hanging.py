"""Calls about record locks whose clients took the answer and stopped, so that their transactions are
open, with all their locks: the next one who wants the key ends them."""
import pytest
from pg.locks import Lock, outcome
from scene import Background, owner, wait_until
from wire import FLUSH, Wire, extended


@pytest.fixture(autouse=True)
def soon(scene):
    scene.observer.execute("SET fence.evict_after = '200ms'")


@pytest.fixture(name="hung")
def hung_session(server, scene):
    wire = Wire(server)
    wire.observer = scene.observer
    yield wire
    wire.close()


@pytest.fixture(name="late")
def hung_session_at_home(home, server, scene):
    wire = Wire(server, home.server.name)
    wire.observer = scene.observer
    yield wire
    wire.close()


def suspend(wire, sql):
    wire.send(extended(sql, rows=1), FLUSH)
    assert [answer.split()[0] for answer in wire.answers("suspended")] == ["parse", "bind", "row", "suspended"]
    # The answer can be here before its session waits: one that is at work is not ended.
    waits = "SELECT 1 FROM pg_stat_activity WHERE query = %s AND state = 'active' AND wait_event = 'ClientRead'"
    wait_until(lambda: wire.observer.execute(waits, (sql,)).fetchall())


def renew_sql(lock, token):
    return f"SELECT fence.delegation_renew({lock.name}, '{owner(1)}', '{token}', 60000)"


def test_grant_that_hangs_is_ended_by_the_next(lock, hung):
    suspend(hung, lock.grant_sql(1))
    granted = lock.grant(2, wait_ms=10_000)
    assert granted.recovery is False
    assert hung.answers("error")[-1] == "error 57P01"


def test_grant_that_hangs_is_ended_by_who_asks_again_and_again(lock, hung):
    """Without ever waiting."""
    suspend(hung, lock.grant_sql(1))
    granted = wait_until(lambda: (answer := outcome(lock.grant, 2)) != "ZF016" and answer)
    assert granted.recovery is False
    assert hung.answers("error")[-1] == "error 57P01"


def test_renewal_that_hangs_is_ended_by_the_next_holder(lock, hung):
    token = lock.grant(1).token
    suspend(hung, renew_sql(lock, token))
    granted = lock.grant(2, wait_ms=10_000)
    assert granted.recovery is True
    assert hung.answers("error")[-1] == "error 57P01"


def test_renewal_that_hangs_is_ended_by_the_holder_itself(lock, hung):
    token = lock.grant(1).token
    suspend(hung, renew_sql(lock, token))
    assert lock.renew(1, token).token > token
    assert hung.answers("error")[-1] == "error 57P01"


def test_recall_that_hangs_is_ended(lock, hung):
    token = lock.grant(1).token
    suspend(hung, f"SELECT fence.delegation_recall({lock.name})")
    assert outcome(lock.write, 1, token, "own") is None
    assert lock.release(1, token) is True
    assert lock.grant(2, wait_ms=10_000).recovery is False
    assert hung.answers("error")[-1] == "error 57P01"


def test_holder_who_freezes_after_he_lost_the_key(lock, scene):
    """At work while the next one was granted it, he was left alone. He has locked the row that the next
    one writes to, and nobody ends him in a wait for that: so it is waited for him before."""
    token, gate, late = lock.grant(1).token, scene.connect(), scene.connect()
    gate.execute("SELECT pg_advisory_lock(7)")
    lock.stage(1, token, "late", late)
    work = Background(lambda: late.execute("SELECT pg_advisory_lock_shared(7)"))
    wait_until(lambda: late.info.backend_pid in [pid for pid, *_ in scene.waiting()])
    newer = lock.grant(2, wait_ms=2000).token
    own = Background(lock.write, 2, newer, "own")
    gate.execute("SELECT pg_advisory_unlock(7)")
    work.get()
    assert own.get() is None
    assert lock.value() == "own"
    assert outcome(late.execute, "COMMIT") != "COMMIT"


def test_so_is_one_whose_statement_outlasts_that_wait(lock, scene):
    scene.observer.execute("SET fence.commit_wait = '100ms'")
    token, gate, late = lock.grant(1).token, scene.connect(), scene.connect()
    gate.execute("SELECT pg_advisory_lock(7)")
    lock.stage(1, token, "late", late)
    Background(late.execute, "SELECT pg_advisory_lock_shared(7)")
    wait_until(lambda: gate.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount == 1)
    own = Background(lock.write, 2, lock.grant(2, wait_ms=2000).token, "own")
    wait_until(lambda: gate.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount == 2)
    gate.execute("SELECT pg_advisory_unlock(7)")
    assert own.get(10) is None


def test_transaction_of_his_own_earlier_tenure_is_ended(lock, scene):
    """Its connection was cut, and the server has not noticed. One of the present tenure stays."""
    token, cut_off, sibling = lock.grant(1).token, scene.connect(), scene.connect()
    lock.stage(1, token, "late", cut_off)
    assert lock.release(1, token) is True
    newer = lock.grant(1).token
    assert lock.ask("SELECT state FROM fence.fence_holders WHERE key = %s", lock.key) == "superseded"
    sibling.execute("BEGIN")
    sibling.execute(lock.assert_sql(1, newer))
    assert Background(lock.write, 1, lock.renew(1, newer).token, "own").get() is None
    sibling.execute("COMMIT")
    assert lock.value() == "own"


def test_who_loses_the_key_while_he_waits_for_earlier_writers_stops_waiting(lock, scene):
    """Else he and his successor would wait for each other."""
    token, frozen, second = lock.grant(1).token, scene.connect(), scene.connect()
    lock.stage(1, token, "late", frozen)
    assert lock.release(1, token) is True
    token = lock.grant(2).token
    second.execute("SET fence.evict_after = '1h'; SET statement_timeout = '20s'")
    waiting = Background(outcome, lock.stage, 2, token, "second", second)
    wait_until(lambda: lock.ask("SELECT count(*) FROM fence.fence_holders WHERE key = %s", lock.key) == 2)
    assert lock.release(2, token) is True
    assert waiting.get() == "ZF008"


def test_write_under_a_lost_key_takes_no_row_along(lock, scene):
    """It fails by itself, and not only its COMMIT."""
    token, late = lock.grant(1).token, scene.connect()
    late.execute("BEGIN")
    late.execute(lock.assert_sql(1, token))
    assert lock.release(1, token) is True
    newer = lock.grant(2).token
    assert outcome(late.execute, lock.write_sql("late")) == "ZF008"
    lock.write(2, newer, "own")
    assert lock.value() == "own"


def test_first_grant_of_a_home_that_hangs_is_ended_by_that_of_any_key(home, late):
    """It holds what every home has once."""
    home.observer.execute("SET fence.evict_after = '200ms'")
    suspend(late, Lock(home.observer, "k").grant_sql(1))
    assert Lock(home.observer, "other").grant(2).recovery is False
    assert late.answers("error")[-1] == "error 57P01"


@pytest.fixture(name="keys", params=[1, 65])
def keys_of_one_holder(home, request):
    """Of few each has a lock of its own."""
    home.observer.execute("SET fence.evict_after = '200ms'")
    keys = [Lock(home.observer, f"k{number:02}") for number in range(request.param)]
    for lock in keys:
        lock.grant(1)
    return keys


def renew_all_sql(holder):
    return f"SELECT fence.delegation_renew_all('{owner(holder)}', 60000)"


def test_renewal_of_all_that_hangs_holds_up_no_other_key(home, keys, late):
    """Of few keys it is not in the way at all."""
    suspend(late, renew_all_sql(1))
    assert Lock(home.observer, "other").grant(2).recovery is False
    assert home.is_alive(late.pid) is (len(keys) == 1)
    assert keys[0].grant(1).recovery is False
    assert late.answers("error")[-1] == "error 57P01"


def test_grant_that_hangs_holds_up_no_renewal_of_all(home, keys, late):
    suspend(late, Lock(home.observer, "other").grant_sql(2))
    assert [one["key"] for one in home.ask(renew_all_sql(1))] == [lock.key for lock in keys]
    assert home.is_alive(late.pid) is (len(keys) == 1)


def test_key_that_changes_hands_is_not_waited_for_by_a_renewal_of_all(home):
    """Given a statement that goes on after it has got the key from somebody who lost it."""
    lost, other = (Lock(home.observer, key) for key in ("lost", "other"))
    lost.grant(1, lease_ms=100)
    other.grant(1)
    wait_until(lambda: lost.holder() is None)
    at_work = home.connect()
    at_work.execute("SET fence.lease_skew = 0")
    home.observer.execute("SELECT pg_advisory_lock(1)")
    grant = Background(at_work.execute, f"{lost.grant_sql(2)}, pg_advisory_xact_lock_shared(1)")
    wait_until(lambda: home.waiting())
    renewed = home.without_waiting(home.ask, renew_all_sql(1), besides=[at_work.info.backend_pid])
    assert [one["key"] for one in renewed] == ["other"]
    home.observer.execute("SELECT pg_advisory_unlock(1)")
    grant.get()
    assert lost.holder()[0] == lost.fingerprint(2)
