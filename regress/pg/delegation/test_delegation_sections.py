"""A waiter lets the transactions finish that are open when the holder's grace ends."""
import time
from typing import Any

import pytest
from pg.locks import Lock, outcome
from scene import Background, Scene, wait_until

pytestmark = pytest.mark.expects_in_log("fence terminated process")

LONG = 30_000  # ms, so that the waiter has its full 5 s for the sections


def waiter(scene: Scene, lock: Lock, wait_ms: int = LONG, settings: str = "") -> Background:
    """Returns when the grace has ended."""
    by = scene.connect()
    by.execute(f"SET fence.recall_grace = 0; SET fence.evict_after = 100; {settings}")
    call = Background(lambda: lock.grant(2, wait_ms=wait_ms, by=by))
    wait_until(lambda: call.done() or scene.ask(
        "SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = %s",
        by.info.backend_pid))
    return call


def open_section(scene: Scene, lock: Lock, token: str) -> Any:
    by = scene.connect()
    by.execute("BEGIN")
    by.execute(lock.assert_sql(1, token))
    return by


def seconds_for(call: Background) -> float:
    began = time.monotonic()
    assert call.get().recovery is True
    return time.monotonic() - began


def test_two_holders_with_sections_longer_than_the_grace_commit(scene: Scene, lock: Lock) -> None:
    def work(holder: int, by: Any) -> None:
        for _ in range(2):
            token = lock.grant(holder, wait_ms=LONG, by=by).token
            lock.stage(holder, token, "done", by)
            by.execute("SELECT pg_sleep(0.8)")
            by.execute("COMMIT")
            lock.release(holder, token, by)

    calls = [Background(work, holder, scene.connect()) for holder in (1, 2)]
    assert [call.get() for call in calls] == [None, None]


def test_a_section_that_waits_for_its_client_commits_but_no_later_one(scene: Scene,
                                                                      lock: Lock) -> None:
    token = lock.grant(1).token
    first = open_section(scene, lock, token)
    call = waiter(scene, lock)
    wait_until(lambda: scene.ask("SELECT now() - state_change > '400ms' FROM pg_stat_activity"
                                 " WHERE pid = %s", first.info.backend_pid))
    later = open_section(scene, lock, token)
    first.execute(lock.write_sql("first"))
    first.execute("COMMIT")
    assert seconds_for(call) < 3
    assert lock.value() == "first"
    assert isinstance(outcome(later.execute, "COMMIT"), str)


@pytest.mark.parametrize("wait_ms, settings", [(2000, ""), (LONG, "SET statement_timeout = 2000")],
                         ids=["wait_ms", "statement_timeout"])
def test_a_frozen_section_gets_half_of_the_waiters_time(scene: Scene, lock: Lock, wait_ms: int,
                                                        settings: str) -> None:
    frozen = open_section(scene, lock, lock.grant(1).token)
    assert seconds_for(waiter(scene, lock, wait_ms, settings)) < 1.8
    wait_until(lambda: not scene.is_alive(frozen.info.backend_pid))


def test_the_wait_ends_when_the_delegation_expires(scene: Scene, lock: Lock) -> None:
    open_section(scene, lock, lock.grant(1, lease_ms=1000).token)
    assert seconds_for(waiter(scene, lock)) < 3


def test_or_is_revoked(scene: Scene, lock: Lock) -> None:
    open_section(scene, lock, lock.grant(1).token)
    call = waiter(scene, lock)
    assert lock.recall() is True
    assert seconds_for(call) < 3
