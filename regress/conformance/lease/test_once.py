"""Scheduled jobs with a clock and several connections, on all three implementations."""
import contextlib
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from databases import decoded, open_database
from log_file import new_writer
from places import AND_SQL_EDITION, NOT_ON_SQLITE
from program import wait_until

HOUR = 3_600_000
DAY = 22 * HOUR  # the interval of a daily job


class Host:
    """One connection in autocommit mode, which runs the job of one key."""

    def __init__(self, place):
        self.database, self.writer, self.answer = open_database(place), new_writer(), {}
        self.rows = self.database.rows

    def once(self, tick=None, interval=None, waited=0, lease=HOUR):
        self.answer = decoded(self.database.call("fence_once", "n", "k", self.writer, tick,
                                                 interval, lease, None, waited))
        return self.answer["state"]

    def as_owner(self, function, *values, answer=None):
        epoch = int((answer or self.answer)["epoch"])
        return self.database.call(function, "n", "k", epoch, self.writer, *values)

    def step(self, steps=None):
        return self.as_owner("fence_step", steps)

    def finish(self, steps=None):
        return bool(self.as_owner("fence_finish", self.answer["run"], steps))

    def resign(self):
        self.database.call("fence_resign", "n", "k", self.writer)

    def mark(self, name):
        found = self.rows("SELECT value FROM fenced_values WHERE name = ?", f"fence.{name}")
        return int(bytes(found[0][0])) if found else None

    def hours_ago(self, name):
        return round((time.time() * 1000 - self.mark(name)) / HOUR)

    def set_marks(self, **hours_ago):
        """As a repair would."""
        answer = decoded(self.database.call("fence_campaign", "n", "k", self.writer))
        for name, hours in hours_ago.items():
            self.as_owner("fenced_put_text", f"fence.{name}",
                          str(round(time.time() * 1000 - hours * HOUR)), answer=answer)
        self.resign()


@pytest.fixture(name="connect")
def connector(place):
    with contextlib.ExitStack() as opened:
        def connect(beside=None):
            """beside: a host of which it is a second connection."""
            host = Host(place)
            opened.callback(host.database.close)
            if beside:
                host.writer, host.answer = beside.writer, beside.answer
            return host

        yield connect


@AND_SQL_EDITION
def test_the_interval_counts_back_from_the_first_poll(connect):
    host = connect()
    # Hours since the last success began, hours waited, and the answer.
    for started, waited, state in [(21, 0, "done"), (23, 0, "yours"), (23, 2, "done"),
                                   (25, 2, "yours"), (-21, 0, "done"), (-23, 0, "yours")]:
        host.set_marks(started=started)
        assert host.once(None, DAY, waited * HOUR) == state, (started, waited)
    assert host.finish() and (host.hours_ago("started"), host.hours_ago("finished")) == (2, 0)
    assert (host.mark("tick"), host.once(None, 2**63 - 1, 2**63 - 1)) == (None, "done")


@AND_SQL_EDITION
def test_a_run_is_dated_by_the_first_attempt_of_its_period(connect):
    host = connect()
    # Hours since the last attempt, hours waited, and the hours by which the run is dated back.
    for attempted, waited, date in [(4, 0, 4), (4, 6, 6), (24, 1, 1), (24, 23, 0), (3, 23, 3),
                                    (-5, 23, 0)]:
        host.set_marks(started=100, attempted=attempted)
        assert host.once(7, DAY, waited * HOUR) == "yours"
        assert host.hours_ago("attempted") == date, (attempted, waited)
    host.set_marks(attempted=4)
    assert host.once(7, DAY) == "yours" and host.finish("")
    assert (host.mark("tick"), host.hours_ago("started")) == (7, 4)


@AND_SQL_EDITION
def test_a_step_counts_if_and_only_if_it_commits(connect):
    host = connect()
    for tick, (script, stands) in enumerate([
            ("BEGIN step COMMIT", True), ("BEGIN step ROLLBACK", False), ("BEGIN step", True),
            ("BEGIN SAVEPOINT step RELEASE", True), ("BEGIN SAVEPOINT step RELEASE COMMIT", True),
            ("BEGIN SAVEPOINT step RELEASE ROLLBACK", False), ("BEGIN step SAVEPOINT UNDO", True),
            ("BEGIN step SAVEPOINT step UNDO", False), ("BEGIN SAVEPOINT step UNDO COMMIT", False),
            ("BEGIN SAVEPOINT SAVEPOINT step RELEASE UNDO COMMIT", False),
            ("BEGIN step ROLLBACK BEGIN step COMMIT", True),
            ("BEGIN step COMMIT BEGIN step ROLLBACK", False)]):
        assert host.once(tick) == "yours"
        steps = ""
        for word in script.split():
            if word == "step":
                steps = host.step(f"{steps} failed")
            else:
                host.rows({"SAVEPOINT": "SAVEPOINT s", "RELEASE": "RELEASE s",
                           "UNDO": "ROLLBACK TO s"}.get(word, word))
        assert (host.finish(f"{steps} failed"), host.finish(steps)) == (False, stands), script
        if not script.endswith(("COMMIT", "ROLLBACK")):
            host.rows("COMMIT")
        assert (host.mark("tick") == tick) == stands, script


@NOT_ON_SQLITE
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_step_is_kept_while_its_transaction_is_open(connect, end):
    outer = connect()
    assert outer.once(1) == "yours"
    inner = connect(outer)
    outer.rows("BEGIN ISOLATION LEVEL REPEATABLE READ")
    steps = outer.step()
    inner.rows("BEGIN")
    steps = inner.step(steps)
    assert len(steps.split()) == 2 and not inner.finish(steps)
    inner.rows("COMMIT")
    assert not inner.finish(steps)
    outer.rows(end)

    assert inner.finish(steps) == (end == "COMMIT")


@NOT_ON_SQLITE
def test_a_winner_reads_the_marks_again(connect, database):
    first, second = connect(), connect()
    assert first.once(1, lease=100) == "yours"
    wait_until(lambda: not first.rows("SELECT key FROM fence_leases"))
    with ThreadPoolExecutor(1) as pool:
        database.rows("BEGIN; LOCK fence_internal.campaign")  # which a poll reads after the marks
        polled = pool.submit(second.once, 1)
        try:
            wait_until(lambda: first.rows("SELECT pid FROM pg_locks WHERE NOT granted"))
            assert first.finish()
        finally:
            database.rows("ROLLBACK")

        assert polled.result() == "done"
    assert first.rows("SELECT epoch, writer FROM oplog_status") == [(2, None)]
    assert first.mark("skipped") == 2, "that ownership would look like a failed attempt"


@NOT_ON_SQLITE
def test_a_loser_resigns_without_waiting_for_a_job_that_is_one_statement(connect):
    winner, loser = connect(), connect()
    loser.rows("SELECT pg_advisory_lock(1)")
    with ThreadPoolExecutor(1) as pool:
        job = pool.submit(winner.rows, f"""DO $$ BEGIN
            PERFORM fence_once('n', 'k', '{winner.writer}', 1); PERFORM pg_advisory_xact_lock(1);
            END $$""")
        try:
            wait_until(lambda: loser.rows("SELECT pid FROM pg_locks WHERE NOT granted"))
            loser.resign()
        finally:
            loser.rows("SELECT pg_advisory_unlock(1)")
        job.result()


@AND_SQL_EDITION
def test_a_poll_for_a_tick_that_is_done_changes_no_row(connect, engine):
    owner, other = connect(), connect()
    assert owner.once(1, DAY) == "yours" and owner.finish()
    if engine == "sqlite":
        owner.rows("BEGIN IMMEDIATE")  # a write would have to wait
    else:
        other.rows("BEGIN")

    assert [other.once(1), other.once(0), other.once(None, DAY)] == ["done", "overtaken", "done"]
    assert engine == "sqlite" or other.rows(
        "SELECT relname FROM pg_stat_xact_user_tables WHERE n_tup_ins + n_tup_upd + n_tup_del > 0"
    ) == []


@NOT_ON_SQLITE
def test_a_step_from_before_a_crash_does_not_count_through_its_reused_id(make_place):
    # Nothing but a commit may flush the WAL.
    place = make_place(conf={"bgwriter_delay": "10s", "autovacuum": "off",
                             "restart_after_crash": "on"})
    with contextlib.closing((host := Host(place)).database):
        assert host.once(1) == "yours"
        writer, = place.server.sql("SELECT pid FROM pg_stat_activity"
                                   " WHERE backend_type = 'walwriter'").split()
        os.kill(int(writer), signal.SIGSTOP)
        for _ in range(20):  # the restart uses up some IDs
            host.rows("BEGIN")
            step = host.step()
            (used,), = host.rows("SELECT pg_current_xact_id()::text")
            host.rows("ROLLBACK")
        pid = host.database.connection.info.backend_pid
        os.kill(int(writer), signal.SIGKILL)

        def reconnect():
            with contextlib.suppress(psycopg.OperationalError):
                return not os.path.exists(f"/proc/{pid}") and open_database(place)
        database = wait_until(reconnect)
    with contextlib.closing(database):
        host.database = database
        while int(database.rows("SELECT pg_current_xact_id()::text")[0][0]) < int(used):
            pass
        assert database.rows("SELECT pg_xact_status(?::xid8)", used) == [("committed",)]
        assert not host.finish(step)
