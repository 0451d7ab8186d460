"""Campaigns and batch renewal with several connections, on all three implementations."""
import contextlib
import json
import os
import signal
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from databases import decoded, open_database
from log_file import new_writer
from places import AND_SQL_EDITION
from program import wait_until

pytestmark = AND_SQL_EDITION

HOUR = 3_600_000


class Client:
    """One connection in autocommit mode. Its calls are about one key."""

    def __init__(self, place):
        self.database, self.key = open_database(place), "k"
        self.connection, self.rows = self.database.connection, self.database.rows

    def call(self, function, *values):
        return decoded(self.database.call(function, *values))

    def on_key(self, function, *values):
        return self.call(function, "n", self.key, *values)

    def poll(self, writer, lease_ms=HOUR):
        return self.on_key("fence_campaign", writer, lease_ms)

    def campaign(self, writer):
        """Sleeps between polls as the manual says, and returns the answer that won."""
        position, since, deadline = None, 0, time.monotonic() + 60
        while not (answer := self.poll(writer))["owned"]:
            assert time.monotonic() < deadline, answer
            if answer["position"] != position:
                position, since = answer["position"], time.monotonic()
            time.sleep(min(max((time.monotonic() - since) / 10, 0.002 * position), 0.5))
        return answer

    def waiters(self):
        return self.rows("SELECT max(waiters) FROM fence_leases WHERE key = ?", self.key)[0][0]


@pytest.fixture(name="connect")
def connector(place):
    with contextlib.ExitStack() as opened:
        def connect():
            client = Client(place)
            opened.callback(client.database.close)
            return client

        yield connect


def take_turns(connect, contenders, turns):
    """The contender of each epoch, once all of them are in line."""
    clients, gate, winners = [connect() for _ in range(contenders)], new_writer(), {}
    first = connect()
    assert first.poll(gate)["owned"]
    done = threading.Event()

    def contend(number):
        while not done.is_set():
            writer = new_writer()
            epoch = int(clients[number].campaign(writer)["epoch"])
            assert winners.setdefault(epoch, number) == number
            # Or the last owner would miss turns if it were slow to come back.
            wait_until(lambda: done.is_set() or clients[number].waiters() == contenders - 1)
            assert clients[number].on_key("fence_resign", writer)
            if epoch > turns:
                done.set()

    with ThreadPoolExecutor(contenders) as threads:
        running = [threads.submit(contend, number) for number in range(contenders)]
        wait_until(lambda: first.waiters() == contenders)
        first.on_key("fence_resign", gate)
        for one in running:
            one.result()
    return [winners[epoch] for epoch in range(2, turns + 2)]


@pytest.mark.long(but="200")
@pytest.mark.parametrize("contenders, turns, tolerance", [(8, 200, 0.1), (32, 64, 0.7)])
def test_contenders_get_equal_turns(connect, contenders, turns, tolerance):
    counts = Counter(take_turns(connect, contenders, turns))
    assert len(counts) == contenders
    assert min(counts.values()) >= (1 - tolerance) * max(counts.values()), counts


@pytest.mark.parametrize("ends", ["resigned", "expired"])
def test_a_dead_first_waiter_is_passed_two_seconds_after_the_key_is_free(connect, ends):
    client, (leader, dead, second, third) = connect(), (new_writer() for _ in range(4))
    lease_s = 2 if ends == "expired" else 0
    earliest = time.monotonic() + lease_s
    client.poll(leader, 1000 * lease_s or HOUR)
    assert [client.poll(one)["position"] for one in (dead, second, third)] == [1, 2, 3]
    if ends == "resigned":
        client.on_key("fence_resign", leader)
    wait_until(lambda: client.poll(third)["remaining_ms"] == 0)
    latest = time.monotonic()
    while True:
        asked = time.monotonic()
        if client.poll(second)["owned"]:
            break
        assert asked < latest + 2.05  # a client's next poll comes within 0.5 s
        assert not client.poll(third)["owned"]
        time.sleep(0.02)
    assert time.monotonic() > earliest + 1.99
    # The dead one is removed, and the live one behind has kept its place.
    assert (client.waiters(), client.poll(third)["position"]) == (1, 1)


def test_a_poll_of_a_held_key_writes_nothing(connect):
    client, standby = connect(), new_writer()
    client.poll(new_writer())
    client.poll(standby)
    on_postgresql = isinstance(client.connection, psycopg.Connection)
    written = f"SELECT {'pg_current_xact_id_if_assigned' if on_postgresql else 'total_changes'}()"
    client.connection.execute("BEGIN")
    before = client.rows(written)
    assert {client.poll(standby)["position"] for _ in range(20)} == {1}
    assert client.rows(written) == before


@contextlib.contextmanager
def held_up(acquirer, observer):
    """Stops a waiting backend that has noticed that it is next, or it would simply be faster than
    a poll. It is stopped while it sleeps, because then it holds no lightweight lock."""
    if not isinstance(acquirer.connection, psycopg.Connection):
        yield
        return
    pid = acquirer.connection.info.backend_pid
    locks = "SELECT count(*) FROM pg_locks WHERE pid = ? AND locktype = 'advisory'"
    wait_until(lambda: observer.rows(locks, pid) == [(3,)])

    def stops_asleep():
        os.kill(pid, signal.SIGCONT)
        wait_until(lambda: Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "S")
        os.kill(pid, signal.SIGSTOP)
        wait_until(lambda: Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] == "T")
        event = observer.rows("SELECT wait_event FROM pg_stat_activity WHERE pid = ?", pid)
        return event[0][0] in ("Extension", "PgSleep")

    try:
        wait_until(stops_asleep)
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def test_campaigns_and_acquirers_take_turns_in_order_of_arrival(connect):
    client, acquirer, (leader, before, after) = connect(), connect(), (new_writer() for _ in "abc")
    client.poll(leader)
    client.poll(before)
    with ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(acquirer.on_key, "fence_acquire", HOUR, 30_000)
        wait_until(lambda: client.waiters() == 2)
        assert client.poll(after)["position"] == 2
        client.on_key("fence_resign", leader)
        assert not client.poll(after)["owned"]
        assert client.poll(before)["epoch"] == "2"
        with held_up(acquirer, client):
            client.on_key("fence_resign", before)
            assert not client.poll(after)["owned"]
        assert waiting.result(30)["epoch"] == "3"


@pytest.mark.long(but="postgresql")
@pytest.mark.parametrize("count", [10_000, pytest.param(100_000, marks=pytest.mark.long)])
def test_a_batch_is_not_limited_by_the_lock_table(connect, count):
    client, writer, namespace = connect(), new_writer(), "batch"
    for start in range(0, count, 1000):
        claims = [{"key": key, "epoch": 1} for key in range(start, start + 1000)]
        client.call("oplog_metadata_upsert_many", namespace, json.dumps(claims), writer)
    owners = [{"namespace": namespace, "key": key, "epoch": 1, "writer": writer}
              for key in range(count)]
    owners[7]["epoch"] = 0
    leased = "SELECT count(*) FROM fence_leases WHERE namespace = ? AND remaining_ms > ?"
    for lease_ms in HOUR, 2 * HOUR:  # the first starts the leases
        assert client.call("fence_renew_many", json.dumps(owners), lease_ms) == [
            {"index": 7, "code": "ZF001"}]
        assert client.rows(leased, namespace, lease_ms - HOUR // 2) == [(count - 1,)]
    for bad in owners[:-1] + [{}], (owners * 11)[:100_001]:
        with pytest.raises(Exception, match="out_of_range"):
            client.call("fence_renew_many", json.dumps(bad), 4 * HOUR)
    assert client.rows(leased, namespace, 3 * HOUR) == [(0,)]
