"""Many callers of fence_lock at once, and waiters during an upgrade."""
import contextlib
import os
import subprocess
import sys

import pytest
import release
from lock_queues import installed
from program import wait_until
from sql_edition import SqlServer

# The SQL edition showed the faults.
EDITIONS = pytest.mark.parametrize(
    "edition", ["sql", pytest.param("extension", marks=pytest.mark.long)])
# A ticket, or the extension's lock of a waiter.
WAITERS = ("SELECT count(DISTINCT pid) FROM pg_locks"
           " WHERE locktype = 'advisory' AND objsubid IN (2, 20454) AND granted")
HOLD = "BEGIN; SELECT fence_lock('n', 'k', 3600000)"
WRITE = "INSERT INTO noted VALUES (pg_backend_pid())"


@pytest.fixture(name="large", scope="module")
def large_server():
    with SqlServer(extension=True, conf={"max_connections": 220}) as server:
        yield server


@contextlib.contextmanager
def busy_processors():
    spinners = [subprocess.Popen([sys.executable, "-c", "while True: pass"])
                for _ in os.sched_getaffinity(0)]
    try:
        yield
    finally:
        for one in spinners:
            one.kill()
            one.wait()


def send(session, sql):
    session.pgconn.send_query(sql.encode())


def errors(session):
    """Those of the statements that were sent."""
    results = iter(session.pgconn.get_result, None)
    return [one.error_message for one in results if one.error_message]


def rush(db, holder, callers, sql):
    """The errors of callers that arrive together behind the holder, which then commits."""
    holder.execute(HOLD)
    for one in callers:
        send(one, sql)
    wait_until(lambda: db.ask(WAITERS) == len(callers), seconds=60)
    holder.execute("COMMIT")
    return [error for one in callers for error in errors(one)]


@EDITIONS
def test_every_caller_of_a_burst_gets_the_free_key(large, edition):
    with installed(large, edition) as db, busy_processors():
        holder, callers = db.connect(), [db.connect() for _ in range(30)]
        for _ in range(20):
            assert rush(db, holder, callers,
                        "BEGIN; SELECT fence_lock('n', 'k', wait_ms => 15000); COMMIT") == []
        assert db.ask("SELECT epoch FROM oplog_metadata") == 20 * 31


@EDITIONS
def test_200_waiters_that_have_written_all_commit(large, edition):
    with installed(large, edition) as db, busy_processors():
        db.observer.execute("CREATE TABLE noted(pid int); CREATE TABLE counter AS SELECT 0 AS n")
        # A wait for the row does not evaluate the subquery again, so only the lock prevents a loss.
        assert rush(db, db.connect(), [db.connect() for _ in range(200)],
                    f"BEGIN; {WRITE}; SELECT fence_lock('n', 'k', wait_ms => 600000);"
                    " UPDATE counter SET n = (SELECT n + 1 FROM counter); COMMIT") == []
        assert db.ask("SELECT n FROM counter") == 200


def test_waiters_from_before_an_upgrade_of_the_sql_edition_are_served_in_order(large):
    def queue_up(*calls):
        for before, call in calls:
            waiters.append(one := db.connect())
            send(one, f"BEGIN; {before}; SELECT {call};"
                      f" INSERT INTO served(place) VALUES ({len(waiters)}); COMMIT")
            wait_until(lambda: db.ask(WAITERS) == len(waiters))

    acquires = [(before, "fence_acquire('n', 'k', 0, 60000)") for before in ("", "", WRITE)]
    locks = [(before, "fence_lock('n', 'k')") for before in ("", WRITE)]
    with installed(large, "sql", release.LAST) as db:
        db.observer.execute("CREATE TABLE noted(pid int); CREATE TABLE served(n serial, place int)")
        first, waiters = db.ask("SELECT fence_acquire('n', 'k', 3600000)"), []
        queue_up(*acquires, *locks)
        db.upgrade()
        queue_up(*locks, *acquires)
        assert db.ask(f"SELECT fence_release('n', 'k', 1, '{first['writer']}')")
        assert [errors(one) for one in waiters] == [[]] * len(waiters)
        assert db.ask("SELECT array_agg(place ORDER BY n) FROM served") == [
            *range(1, len(waiters) + 1)]
