"""Who waits for a record lock: it is asked back from its holder, and goes to the next in line."""
import pytest
from pg.client_process import Client
from pg.locks import Lock, outcome
from pgserver import Server
from pooler import Pooler
from scene import Background, Scene, wait_until

LONG = 30_000  # ms: the most that a call waits
PATIENT = "SET fence.recall_grace = '60s'"  # of a session that waits: nobody is revoked for it


def wait_for(scene, lock, holder, patient=True, **more):
    """A session that waits for the key, seen to do so: (its process, the call)."""
    by = scene.connect(f"holder {holder}")
    if patient:
        by.execute(PATIENT)
    call = Background(lambda: lock.grant(holder, wait_ms=LONG, by=by, **more))
    wait_until(lambda: by.info.backend_pid in lock.waiters())
    return by.info.backend_pid, call


# ---- the holder is asked, and gives it back ---------------------------------------------

def test_contender_whose_wait_runs_out_changes_nothing(scene, lock):  # R12
    token = lock.grant(1).token
    own = scene.connect()
    lock.stage(1, token, "own", own)
    by = scene.connect()
    by.execute(PATIENT)
    waiting = Background(lambda: lock.grant(2, wait_ms=1000, by=by))
    wait_until(lambda: lock.pending(1) == [token])
    assert waiting.get() == "ZF016"
    assert lock.pending(1) == [] and lock.is_held_by(1, token)
    own.execute("COMMIT")
    assert lock.value() == "own"


def test_idle_holder_gives_it_back_once(scene, lock):  # R13, pains 39, 43
    token = lock.grant(1).token
    _, waiting = wait_for(scene, lock, 2)
    asked, = wait_until(lambda: lock.pending(1))
    assert [lock.release(1, asked) for _ in range(3)] == [True, False, False]
    granted = waiting.get()
    assert granted.token > token and granted.recovery is False
    assert lock.is_held_by(2, granted.token)


def test_holder_inside_a_transaction_is_waited_for(scene, lock):  # R14, R32
    """Its release counts with its commit, whose rows the next one sees."""
    token = lock.grant(1).token
    own = scene.connect()
    lock.stage(1, token, "own", own)
    pid, waiting = wait_for(scene, lock, 2)
    assert lock.release(1, token, by=own) is True
    assert lock.waiters() == {pid} and lock.is_held_by(1, token)
    own.execute("COMMIT")
    granted = waiting.get()
    assert granted.recovery is False
    assert lock.value() == "own"
    lock.write(2, granted.token, "next")


def test_holder_that_never_releases_keeps_it_for_its_time_only(scene, lock):  # R25, R31
    lock.grant(1, lease_ms=500)
    due = lock.stored("deadline_ms") + 200  # fence.lease_skew
    _, waiting = wait_for(scene, lock, 2, lease_ms=60_000)
    assert waiting.get().recovery is True
    granted_ms = lock.stored("deadline_ms") - 60_000
    assert due <= granted_ms < due + 5000


def test_holder_that_does_not_answer_is_revoked_after_the_grace_time(scene, lock):  # pains 39, 44
    """But only for somebody who waits."""
    token = lock.grant(1).token
    assert lock.renew(1, token).token > token
    _, waiting = wait_for(scene, lock, 2, patient=False)
    granted = waiting.get()
    assert granted.recovery is True
    assert outcome(lock.write, 1, token, "late") == "ZF008"
    lock.write(2, granted.token, "next")


# ---- in line ---------------------------------------------------------------------------

def test_waiters_get_it_in_the_order_in_which_they_came(scene, lock):  # pain 40
    """And nobody passes them, not even who asks at the moment at which it is free."""
    token = lock.grant(1).token
    calls = {holder: wait_for(scene, lock, holder)[1] for holder in range(2, 7)}
    for holder, call in calls.items():
        assert outcome(lock.grant, 99) == "ZF016"
        assert lock.release(holder - 1, token) is True
        assert outcome(lock.grant, 99) == "ZF016"
        granted = call.get()
        assert granted.recovery is False and granted.token > token
        token = granted.token
        assert [other for other in calls if other > holder and calls[other].done()] == []


def test_holder_that_waits_for_its_own_key_renews_the_others(scene, lock):
    """Given a recall that comes in between when it asks for the key again."""
    other = Lock(scene.observer, f"{lock.key}-other")
    tokens = lock.grant(1).token, other.grant(1).token
    recalling, again, by = scene.connect(), scene.connect(), scene.connect()
    for session in (recalling, again, by):
        session.execute(PATIENT)
    scene.observer.execute("SELECT pg_advisory_lock(2)")
    recall = Background(recalling.execute, f"SELECT fence.delegation_recall({lock.name}), pg_advisory_xact_lock_shared(2)")
    wait_until(lambda: recalling.info.backend_pid in [pid for pid, _, _ in scene.waiting()])
    asking = Background(lambda: lock.grant(1, wait_ms=LONG, by=again))
    wait_until(lambda: scene.ask("SELECT wait_event_type IN ('Extension', 'Lock') FROM pg_stat_activity WHERE pid = %s",
                                 again.info.backend_pid))
    scene.observer.execute("SELECT pg_advisory_unlock(2)")
    recall.get()
    wait_until(lambda: again.info.backend_pid in lock.waiters())
    by.execute("SET fence.commit_wait = '100ms'")
    assert other.renew(1, tokens[1], by=by).token > tokens[1]
    assert lock.release(1, tokens[0]) is True
    assert asking.get().recovery is False


def test_waiter_that_died_is_passed_over(scene, server, lock):
    """Given that its server process sleeps, and cannot know."""
    token = lock.grant(1).token
    dead = Client(server, "dead")
    dead.ask(PATIENT)
    dead.order(lock.grant_sql(2, wait_ms=LONG))
    wait_until(lambda: lock.waiters() == {dead.pid})
    _, waiting = wait_for(scene, lock, 3)
    dead.end()
    assert lock.release(1, token) is True
    assert lock.is_held_by(3, waiting.get().token)


def test_pool_full_of_waiters_does_not_hang(server, lock):  # M15
    """Given that the holder's release has to wait for one of the connections that wait for it."""
    with Pooler(server, connections=4) as pooler:
        clients = [Scene(pooler).connect(prepare_threshold=None) for _ in range(9)]
        token = lock.grant(1, by=clients[0]).token
        waiting = [Background(lambda by=by, holder=holder: lock.grant(holder, wait_ms=2000, by=by))
                   for holder, by in enumerate(clients[1:], 2)]
        wait_until(lambda: len(lock.waiters()) == 4)
        release = Background(lock.release, 1, token, clients[0])
        answers = [call.get() for call in waiting]
        granted = [one.token for one in answers if one != "ZF016"]
        assert granted != []
        assert min(granted) > token and len(set(granted)) == len(granted)
        assert release.get() is False


# ---- the end of all waits --------------------------------------------------------------

def start_waiters(scene, lock, count=5):
    lock.grant(1)
    return [wait_for(scene, lock, holder)[1] for holder in range(2, 2 + count)]


@pytest.mark.parametrize("change", ["membership_stage(2, '[\"local\"]')", "membership_install(2, '[\"local\"]')",
                                    "home_set_name('other')"])
def test_change_of_the_membership_ends_every_wait(home, change):  # M16, R17
    """Nobody hears that the key is held: that was so under another membership."""
    waiting = start_waiters(home, Lock(home.observer, "k"))
    home.ask(f"SELECT fence.{change}")
    assert [call.get() for call in waiting] == ["ZF015"] * 5


def test_purge_ends_every_wait_in_its_scope(home):  # M16
    lock = Lock(home.observer, "k")
    waiting = start_waiters(home, lock)
    assert home.ask("SELECT fence.fence_purge('another', 0)") == 0
    assert len(lock.waiters()) == 5
    assert home.ask("SELECT fence.fence_purge(%s, 0)", lock.scope) == 0
    for call in waiting:
        assert call.get() == "ZF016"
        assert "fence_purge" in str(call.error)
    assert lock.release(1, lock.holder()[1]) is True
    lock.grant(2)


def test_shutdown_ends_every_wait():  # M16
    with Server() as server:
        scene = Scene(server)
        waiting = start_waiters(scene, Lock(scene.observer, "k"))
        server.stop("fast")
        for call in waiting:
            call.get()
            assert "administrator command" in str(call.error)
