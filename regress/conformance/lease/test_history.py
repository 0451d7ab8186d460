"""fence_history where time passes or several connections meet, on all three implementations."""
import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from databases import decoded, one, open_database
from log_file import new_writer
from places import AND_SQL_EDITION, NOT_ON_SQLITE
from program import wait_until

HOUR = 3_600_000


class Keys:
    """An application's connection."""

    def __init__(self, place):
        self.database, self.writers = open_database(place), {}
        self.rows = self.database.rows

    def take(self, label, lease_ms=HOUR, key="k"):
        self.writers[key] = new_writer()
        answer = self.database.call("fence_campaign", "n", key, self.writers[key], lease_ms, label)
        assert decoded(answer)["owned"]

    def release(self, key="k"):
        assert self.database.call("fence_resign", "n", key, self.writers[key])

    def depose(self, key="k"):
        assert self.database.call("fence_depose", "n", key)

    def expire(self):
        wait_until(lambda: not self.rows("SELECT 1 FROM fence_leases"))

    def history(self, columns="seq, cause, label, next_label", key="k"):
        return self.rows(f"SELECT {columns} FROM fence_history WHERE key = ?"
                         " ORDER BY seq NULLS LAST", key)


def hold_for_a_second():
    time.sleep(1.02)


@pytest.fixture(name="connect")
def connector(place):
    with contextlib.ExitStack() as opened:
        def connect():
            keys = Keys(place)
            opened.callback(keys.database.close)
            return keys

        yield connect


@pytest.fixture(name="keep")
def setter_of_history_rows(engine, database, place):
    """For connections that are opened afterwards."""
    def keep(rows):
        if engine == "postgresql":
            name = one(database, "SELECT current_database()")
            database.rows(f"ALTER DATABASE {name} SET fence.history_rows = {rows}")
        else:
            database.call("fence_config", "history_rows", rows)
    return keep


@AND_SQL_EDITION
def test_an_expired_lease_shows_before_and_after_the_takeover(connect, engine):
    keys = connect()
    keys.take("a", 100)
    keys.expire()
    (epoch, lease_ms, silent_ms, next_epoch), = keys.history(
        "epoch, lease_ms, silent_ms, next_epoch")
    assert keys.history() == [(None, "expired", "a", None)]
    assert (epoch, lease_ms, next_epoch) == (1, 100, None) and silent_ms >= 99
    at, = keys.history("at")
    wait_until(lambda: keys.history("silent_ms")[0][0] > silent_ms + 300)

    keys.take("b")
    assert keys.history() == [(1, "expired", "a", "b")] and keys.history("at")[0] > at
    assert keys.history(f"next_epoch, silent_ms > {silent_ms + 300}") == [(2, True)]
    role = None if engine == "sqlite" else one(keys.database, "SELECT current_user")
    assert keys.history("role, evicted") == [(role, 0)]


@AND_SQL_EDITION
def test_a_renewal_removes_the_unstored_row(connect):
    keys = connect()
    keys.take("a", 100)
    keys.expire()
    keys.database.call("fence_renew", "n", "k", 1, keys.writers["k"], HOUR)

    assert keys.history() == []


@AND_SQL_EDITION
def test_a_release_is_recorded_by_the_successor(connect, engine):
    keys = connect()
    for key in "k", "claimed", "same transaction", "deposed", "once":
        keys.take("a", key=key)
    hold_for_a_second()
    for key in "k", "claimed", "deposed", "once":
        keys.release(key)
    assert not keys.database.call("fence_depose", "n", "deposed")
    # SQLite's view lacks the last release, which the command reads from the table.
    last = [] if engine == "sqlite" else [(None, "released", 1, "a", True, None, None, None)]
    columns = "seq, cause, epoch, label, held_ms >= 1000 AND since < at, next_epoch, role, evicted"
    assert [keys.history(columns, key) for key in ("k", "deposed", "once")] == [last] * 3

    keys.take("b")
    keys.take("b", key="deposed")
    keys.database.call("oplog_metadata_upsert", "n", "claimed", 7, new_writer())
    keys.rows(keys.database.BEGIN)
    keys.release("same transaction")
    keys.take("b", key="same transaction")
    keys.rows("COMMIT")
    assert keys.rows("SELECT key, seq, cause, label, next_epoch, next_label FROM fence_history"
                     f" WHERE held_ms >= 1000 AND silent_ms >= 1000 AND lease_ms = {HOUR}"
                     " AND seq > 0 ORDER BY key") == [
        ("claimed", 1, "released", "a", 7, None), ("deposed", 1, "released", "a", 2, "b"),
        ("k", 1, "released", "a", 2, "b"), ("same transaction", 1, "released", "a", 2, "b")]

    assert [keys.history(columns, "once"), len(keys.history(key="claimed"))] == [last, 1]
    keys.depose()
    keys.take("c")
    assert [cause for cause, in keys.history("cause")] == ["released", "deposed"]


@AND_SQL_EDITION
def test_a_late_release_is_an_expiry(connect, engine):
    keys = connect()
    keys.take("a", 100)
    keys.expire()
    keys.release()
    assert keys.history() == [(None, "expired", "a", None)] * (engine != "sqlite")

    keys.take("b")
    assert keys.history() == [(1, "expired", "a", "b")]


@AND_SQL_EDITION
@pytest.mark.parametrize("count", [
    # On SQLite, these are 400,000 commits that wait for the disk.
    300, pytest.param(100_000, marks=[pytest.mark.long, pytest.mark.timeout(3600)])])
def test_one_shot_keys_and_short_locks_leave_no_row(connect, count):
    keys, stalled = connect(), 0
    for number in range(count):
        keys.take("job", key=f"job{number}")
        keys.release(f"job{number}")
        began = time.monotonic()
        keys.take("lock")
        keys.release()
        stalled += time.monotonic() - began > 0.99

    assert one(keys.database, "SELECT count(seq) FROM fence_history") <= stalled


@AND_SQL_EDITION
def test_releases_and_other_causes_each_have_their_bound(connect, keep):
    keep(2)
    keys = connect()
    for _ in range(20):
        keys.take("flaps")
        keys.depose()
    for _ in range(3):
        keys.take("stays")
        hold_for_a_second()
        keys.release()
    keys.take("last")
    assert keys.history("seq, cause") == [
        (19, "deposed"), (20, "deposed"), (22, "released"), (23, "released")]

    keep(1)
    keys = connect()
    keys.depose()
    assert keys.history("seq") == [(22,), (23,), (24,)]

    keep(0)
    keys = connect()
    keys.take("unrecorded", key="other")
    keys.depose("other")
    assert keys.history(key="other") == []


@NOT_ON_SQLITE
def test_an_open_takeover_delays_none_of_another_key(connect):
    first, second = connect(), connect()
    for key in "k", "j":
        first.take("a", 100, key)
    first.expire()
    first.rows("BEGIN")
    first.take("b")

    second.rows("SET lock_timeout = 1")
    second.take("c", key="j")
    first.rows("COMMIT")
    assert second.history() + second.history(key="j") == [
        (1, "expired", "a", "b"), (1, "expired", "a", "c")]


@NOT_ON_SQLITE
@pytest.mark.parametrize("count", [400, pytest.param(10_000, marks=pytest.mark.long)])
def test_four_clients_take_over_expired_keys_without_waiting(connect, count):
    keys = connect()
    for number in range(count):
        keys.take("dead", 100, f"k{number}")
    keys.expire()

    def take_over(start):
        mine = connect()
        for number in range(start, count, 4):
            mine.take(f"c{start}", key=f"k{number}")

    waits = "SELECT locktype FROM pg_locks WHERE NOT granted AND locktype <> 'extend' AND pid IN" \
        " (SELECT pid FROM pg_stat_activity WHERE datname = current_database())"
    with ThreadPoolExecutor(4) as clients:
        takers = [clients.submit(take_over, start) for start in range(4)]
        while not all(taker.done() for taker in takers):
            assert keys.rows(waits) == []
            time.sleep(0.005)
    assert [taker.result() for taker in takers] == [None] * 4
    assert keys.rows("SELECT cause, seq, count(*) FROM fence_history GROUP BY 1, 2") == [
        ("expired", 1, count)]


@NOT_ON_SQLITE
@pytest.mark.expects_in_log("fence terminated process")
def test_an_eviction_is_counted(connect):
    paused, keys = connect(), connect()
    paused.take("a")
    paused.rows("BEGIN")
    paused.database.call("fence_assert", "n", "k", 1, paused.writers["k"])

    keys.depose()
    assert keys.history("cause, evicted") == [("deposed", 1)]
