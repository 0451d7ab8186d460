"""What record locks do not do, as docs/guide/locks.md says it: each as it is seen."""  # R74
import itertools

from pg.client_process import Client
from pg.locks import Lock, outcome
from scene import Background, owner, wait_until


def test_what_was_read_before_the_assertion_may_be_old(scene, lock):
    """Under READ COMMITTED. After it, it is new."""
    token = lock.grant(1).token
    lock.write(1, token, "1")
    late = scene.connect()
    late.execute("BEGIN")
    before = lock.value(late)
    lock.write(1, token, "2")
    assert lock.release(1, token) is True
    token = lock.grant(2).token
    late.execute(lock.assert_sql(2, token))
    assert (before, lock.value(late)) == ("1", "2")
    late.execute(lock.write_sql(int(before) + 1))
    late.execute("COMMIT")
    assert lock.value() == "2"  # where 3 would be right


def test_nobody_is_kept_from_reading(scene, lock):
    token = lock.grant(1).token
    lock.write(1, token, "old")
    lock.release(1, token)
    granted = lock.grant(2)
    own = scene.connect()
    lock.stage(2, granted.token, "new", own)
    assert lock.value() == "old"
    own.execute("COMMIT")


def test_holders_that_wait_for_each_other_wait_in_vain(scene, lock):
    """Nobody finds the circle, and neither gets an error of the server's for it."""
    other = Lock(lock.connection, f"{lock.key}-other")
    lock.grant(1)
    other.grant(2)
    waiting = []
    for wanted, holder in ((other, 1), (lock, 2)):
        by = scene.connect()
        by.execute("SET fence.recall_grace = '60s'")
        waiting.append(Background(lambda wanted=wanted, holder=holder, by=by:
                                  wanted.grant(holder, wait_ms=1500, by=by)))
    assert [call.get() for call in waiting] == ["ZF016"] * 2


def test_dead_holder_costs_the_grace_time_and_not_its_lease(server, lock):
    holder = Client(server, "dies")
    assert holder.ask(lock.grant_sql(1, lease_ms=300_000)).startswith("{")
    holder.end()
    assert outcome(lock.grant, 2) == "ZF016"
    assert lock.grant(2, wait_ms=30_000).recovery is True


def test_receipts_end_with_their_leases(home):
    def grant(request, lease_ms=100):
        return home.ask("SELECT fence.delegation_grant('s', 'k', %s, %s, 0, %s)->>'token'",
                        owner(1), lease_ms, request)

    first = grant("first")
    numbers = itertools.count()
    kept = "SELECT count(*) FROM fence_internal.request WHERE counter = %s"
    wait_until(lambda: grant(f"r{next(numbers)}") and home.ask(kept, int(first[-16:], 16)) == 0)
    assert grant("first") > first
