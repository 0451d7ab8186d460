"""A long line of waiters, and a line behind a long write transaction."""
import contextlib
import json
import sqlite3
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fenced_file import EPOCH, OTHER, OWNER, connect
from program import wait_until
from sqlite.fenced_process import BOUND
from sqlite.line import ACQUIRE, FAR, HOUR, Line, epoch_of

THIRD = "33333333-3333-4333-8333-333333333333"
READS_LINE = "FROM main.fence_waiter_v1 WHERE scope"


@pytest.fixture(name="line")
def held_line(open_file):
    db = open_file(isolation_level=None, timeout=BOUND)
    db.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF")
    return Line(db)


class Waiter:
    """A thread that runs the statements, of which the last one waits."""

    def __init__(self, path, line, stack, statements):
        self.db = stack.enter_context(contextlib.closing(
            connect(path, isolation_level=None, timeout=BOUND, check_same_thread=False)))
        self.traced = []
        self.db.set_trace_callback(self.traced.append)
        thread = stack.enter_context(ThreadPoolExecutor(1))
        stack.callback(self.db.interrupt)

        def begin_to_wait():
            self.call = thread.submit(
                lambda: [self.db.execute(sql).fetchone() for sql in statements])
        self.seq = line.join(begin_to_wait)

    def epoch(self):
        return epoch_of(self.call.result(BOUND)[-1][0])


@pytest.fixture(name="wait")
def waiters(path, line):
    with contextlib.ExitStack() as stack:
        yield lambda *statements: Waiter(path, line, stack, statements or [ACQUIRE])


def test_a_far_waiter_does_not_write_and_seldom_reads_the_line(line, wait):
    near, ahead = wait(), 100
    line.add_campaigns(ahead - 1)
    far = wait()
    began, place = time.monotonic(), line.places()[far.seq]
    far.traced.clear()
    signs = set()
    while len(signs) < 4:
        assert time.monotonic() < began + BOUND
        signs.add(line.places()[near.seq])
        line.db.execute("INSERT INTO work VALUES (1)")
        time.sleep(0.005)
    wait_until(lambda: any(READS_LINE in sql for sql in far.traced))
    assert line.places()[far.seq] == place
    # It sleeps for at least 1 ms for each waiter ahead, so a slow machine only lowers the count.
    reads = sum(READS_LINE in sql for sql in far.traced)
    assert reads <= 2 + 1000 * (time.monotonic() - began) / ahead


def test_far_waiters_are_served_in_order_and_drop_a_killed_one(line, wait, start):
    line.add_campaigns(FAR)
    first, killed = wait(), start(OWNER)
    seq = line.join(lambda: killed.order(f"sql {ACQUIRE}"))
    behind = [wait() for _ in range(3)]
    killed.kill()
    expires_ms = line.places()[seq]
    line.end_campaigns()
    line.release()
    assert [one.epoch() - EPOCH for one in (first, *behind)] == [1, 2, 3, 4]
    assert 1000 * time.clock_gettime(time.CLOCK_BOOTTIME) < expires_ms
    assert line.places() == {}


def test_the_killed_waiters_of_a_line_expire_together(line, wait, start, open_file):
    """Otherwise the free key would wait 2 s for each one that follows a live waiter."""
    near, far = start(OWNER), start(OWNER)
    line.join(lambda: near.order(f"sql {ACQUIRE}"))
    holder = wait(f"SELECT fence_acquire('n', 'k', {HOUR}, {HOUR})")
    line.add_campaigns(FAR)
    line.join(lambda: far.order(f"sql {ACQUIRE}"))
    near.kill()
    far.kill()
    line.end_campaigns()
    line.release()
    assert holder.epoch() == EPOCH + 1
    silent_until = time.monotonic() + 2.01  # A live waiter would have written by then.
    wait_until(lambda: time.monotonic() > silent_until)
    line.db.execute("SELECT fence_depose('n', 'k')").fetchone()
    newcomer = open_file(isolation_level=None)
    (tried,), = newcomer.execute("SELECT try_fence_acquire('n', 'k')")
    assert json.loads(tried)["owned"]


def test_a_far_waiter_stays_quiet_while_nobody_dies(line, wait):
    holder = wait(f"SELECT fence_acquire('n', 'k', {HOUR}, {HOUR})")
    for _ in range(FAR):
        wait()
    line.release()
    assert holder.epoch() == EPOCH + 1
    _, after_leaving = "\n".join(holder.traced).split("DELETE FROM main.fence_waiter_v1", 1)
    assert "UPDATE main.fence_waiter_v1" not in after_leaving


def test_a_far_waiter_shows_that_it_is_alive_before_it_passes_the_silent(line, wait):
    """Otherwise a later waiter could take it for one of them."""
    line.add_campaigns(FAR)  # None of them polls again.
    far = wait()
    far.traced.clear()
    refresh_ms = line.places()[far.seq] - 15_000  # It would write then in any case.
    line.release()
    assert far.epoch() == EPOCH + 1
    assert 1000 * time.clock_gettime(time.CLOCK_BOOTTIME) < refresh_ms
    before_removal, _ = "\n".join(far.traced).split("DELETE FROM main.fence_waiter_v1", 1)
    assert "COMMIT" in before_removal.split("UPDATE main.fence_waiter_v1", 1)[1]


def test_a_far_waiter_gives_up_after_wait_ms(line, open_file):
    line.add_campaigns(100)
    places, db = line.places(), open_file(isolation_level=None)
    db.execute("BEGIN")
    began = time.monotonic()
    with pytest.raises(sqlite3.Error, match="^ZF016.* is leased to"):
        db.execute("SELECT fence_lock('n', 'k', 30000, 300)")
    assert time.monotonic() - began > 0.29
    assert line.places() == places


def test_a_far_waiter_can_be_interrupted(line, wait):
    line.add_campaigns(100)
    far = wait("BEGIN", f"SELECT fence_lock('n', 'k', 30000, {HOUR})")
    far.db.interrupt()
    with pytest.raises(sqlite3.OperationalError, match="interrupted"):
        far.epoch()
    assert far.seq not in line.places()


def poll(db, writer):
    return json.loads(db.execute("SELECT fence_campaign('n', 'k', ?)", [writer]).fetchone()[0])


def test_a_campaign_that_could_not_write_its_place_is_passed_by_nobody(line, wait, open_file):
    holder = line.db
    first, second = (open_file(isolation_level=None, timeout=0) for _ in range(2))
    assert [poll(first, OTHER)["position"], poll(second, THIRD)["position"]] == [1, 2]
    line.release()
    holder.executescript("BEGIN; SELECT fence_lock('n', 'another key')")
    passed_at = time.monotonic() + 2
    while time.monotonic() < passed_at + 0.5:
        for db, writer in (first, OTHER), (second, THIRD):
            with contextlib.suppress(sqlite3.OperationalError):  # The file is locked.
                poll(db, writer)
        time.sleep(0.1)

    holder.commit()
    holder.execute("BEGIN")
    assert holder.execute("SELECT try_fence_lock('n', 'k')").fetchone() == (0,)
    holder.commit()
    assert poll(second, THIRD).get("position") == 2
    for db in first, second:
        db.execute(f"PRAGMA busy_timeout = {1000 * BOUND}")
    later = wait("BEGIN", "SELECT fence_lock('n', 'k')")
    assert poll(first, OTHER).get("epoch") == str(EPOCH + 1)
    assert not later.call.done()


@pytest.mark.long
def test_waiters_keep_their_order_behind_a_transaction_of_twelve_seconds(line, wait):
    holder = wait("BEGIN", "SELECT fence_lock('n', 'k')")
    behind = [wait() for _ in range(5)]
    line.release()
    assert holder.epoch() == EPOCH + 1
    time.sleep(12)
    holder.db.execute("COMMIT")
    assert [one.epoch() - EPOCH for one in behind] == [2, 3, 4, 5, 6]
