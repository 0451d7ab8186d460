"""Grants and renewals of record locks: who gets one, for how long, and how many there may be."""
import re

import pytest
from pg.leases import boot_ms
from pg.locks import Lock, outcome
from scene import Background, owner, wait_until

pytestmark = pytest.mark.quick


def test_cold_key_is_granted_at_once(lock):  # R7
    granted = lock.grant(1, lease_ms=30_000)
    assert re.fullmatch("[0-9a-f]{16}-[0-9a-f]{16}-[0-9a-f]{16}", granted.token)
    assert int(granted.token[:16], 16) == 1  # the epoch of the membership
    assert 29_000 < granted.remaining_ms <= 30_000
    assert (granted.recovery, granted.home) == (False, "local")
    assert lock.is_held_by(1, granted.token)


def test_renewal_gives_a_greater_token_and_refuses_no_work_in_flight(scene, lock):  # R10, R40
    first = lock.grant(1, lease_ms=30_000)
    own = scene.connect()
    lock.stage(1, first.token, "own", own)
    renewed = lock.renew(1, first.token, 60_000)
    assert renewed.token > first.token and renewed.remaining_ms > 50_000
    own.execute("COMMIT")
    lock.write(1, first.token, "by the older token")
    lock.write(1, renewed.token, "by the newer one")
    assert lock.renew(1, renewed.token, 100).remaining_ms > 50_000  # never shortened
    deadline = lock.stored("deadline_ms")
    lock.write(1, first.token, "again")
    assert lock.stored("deadline_ms") == deadline  # nor stretched by use


@pytest.mark.parametrize("lease_ms, code", [(99, "ZF010"), (300_001, "ZF010"), (0, "ZF010"), (-1, "ZF010"),
                                            ("NULL", "ZF010"), ("'NaN'", "22P02"), ("1e30", "42883")])
def test_impossible_times_are_refused(lock, lease_ms, code):  # R40
    assert outcome(lock.grant, 1, lease_ms=lease_ms) == code
    assert lock.holder() is None
    deadline = lock.grant(1) and lock.stored("deadline_ms")
    renewals = [f"delegation_renew({lock.name}, '{owner(1)}', '{lock.holder()[1]}', {lease_ms})",
                f"delegation_renew_all('{owner(1)}', {lease_ms})"]
    assert [outcome(lock.ask, f"SELECT fence.{call}") for call in renewals] == [code] * 2
    assert lock.stored("deadline_ms") == deadline


# ---- time ------------------------------------------------------------------------------

def test_deadlines_are_of_the_clock_that_nobody_sets(lock):  # R38
    """The wall clock is not looked at: what is stored lies between two readings of
    CLOCK_BOOTTIME."""
    for call in (lambda: lock.grant(1), lambda: lock.renew(1, lock.holder()[1])):
        before = boot_ms()
        remaining_ms = call().remaining_ms
        after = boot_ms()
        assert before + 60_000 <= lock.stored("deadline_ms") <= after + 60_000
        assert 60_000 - (after - before) <= remaining_ms <= 60_000


def test_lapsed_delegation_is_free_when_all_clocks_agree(scene, lock):  # R33, R37, R64, pains 40, 44
    """Until fence.lease_skew has passed nobody has it, but for the holder before, who may have it
    again at once. Nobody needs to sweep."""
    token = lock.grant(1, lease_ms=100).token
    wait_until(lambda: lock.holder() is None)
    assert outcome(lock.write, 1, token, "late") == "ZF008"
    assert outcome(lock.renew, 1, token) == "ZF008"
    careful, hasty = scene.connect(), scene.connect()
    careful.execute("SET fence.lease_skew = '10s'")
    hasty.execute("SET fence.lease_skew = 0")
    assert outcome(lock.grant, 2, by=careful) == "ZF016"
    again = lock.grant(1, lease_ms=100, by=careful)
    assert again.token > token and again.recovery is True
    wait_until(lambda: lock.holder() is None)
    assert outcome(lock.grant, 2, by=careful) == "ZF016"
    assert lock.grant(2, by=hasty).recovery is True


def test_frozen_clock_of_a_transaction_keeps_nothing_alive(scene, lock):  # P9
    token = lock.grant(1, lease_ms=1000).token
    early, late = scene.connect(), scene.connect()
    lock.stage(1, token, "early", early)
    late.execute("BEGIN")
    began = scene.ask("SELECT now()", by=late)
    wait_until(lambda: lock.holder() is None)
    assert scene.ask("SELECT now()", by=late) == began
    assert outcome(late.execute, lock.assert_sql(1, token)) == "ZF008"
    assert outcome(early.execute, "COMMIT") == "ZF008"
    assert lock.value() is None


# ---- how many --------------------------------------------------------------------------

def locks_of(scene, count, name="k"):
    return [Lock(scene.observer, f"{name}{number}") for number in range(count)]


@pytest.mark.parametrize("setting, holders", [("max_delegations_per_holder", [1, 1, 1]),
                                              ("max_delegations", [1, 2, 3])])
def test_full_house_refuses_new_ones_only(home, setting, holders):
    home.observer.execute(f"SET fence.{setting} = 3")
    *held, cold = locks_of(home, 4)
    tokens = [lock.grant(holder).token for lock, holder in zip(held, holders)]
    assert outcome(cold.grant, 1) == "ZF011"
    assert cold.holder() is None
    assert held[0].renew(1, tokens[0]).token > tokens[2]
    assert outcome(held[0].grant, 2) == "ZF016"
    assert held[2].release(holders[2], tokens[2]) is True
    assert cold.grant(1).token > tokens[2]


def test_so_many_may_wait_for_a_key(scene, lock):
    lock.grant(1)
    waiting = []
    for holder in (2, 3):
        by = scene.connect()
        by.execute("SET fence.max_waiters = 2; SET fence.recall_grace = '60s'")
        waiting.append(Background(lambda by=by, holder=holder: lock.grant(holder, wait_ms=30_000, by=by)))
        wait_until(lambda by=by: by.info.backend_pid in lock.waiters())
    lock.connection.execute("SET fence.max_waiters = 2")
    assert outcome(lock.grant, 4, wait_ms=30_000) == "ZF011"
    assert lock.release(1, lock.holder()[1]) is True
    assert lock.release(2, waiting[0].get().token) is True
    assert waiting[1].get().recovery is False


def test_lapsed_ones_make_room_and_the_long_one_stays(home):  # R34, R64, R67, pain 45
    """Who did not release is forgotten last, and then the next holder of any key is told so."""
    long = Lock(home.observer, "long")
    token = long.grant(1, lease_ms=300_000).token
    short = locks_of(home, 200)
    for lock in short:
        lock.grant(2, lease_ms=100)
    count = "SELECT count(*) FROM fence_internal.delegation"
    assert home.ask(count) == 201
    wait_until(lambda: all(lock.holder() is None for lock in short))
    home.observer.execute("SET fence.max_delegations = 50; SET fence.lease_skew = 0")
    for lock in locks_of(home, 40, "cold"):
        assert lock.release(3, lock.grant(3, lease_ms=100).token) is True
    assert home.ask(count) < 100
    assert long.is_held_by(1, token)
    assert Lock(home.observer, "never seen").grant(2).recovery is True
    assert short[0].grant(2).token > token
    assert long.recall() is True
