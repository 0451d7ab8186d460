"""Jobs in `fence status`, and the repair of a tick in docs/operations/monitoring.md."""
import re
import time
from datetime import datetime, timezone

import manual
import pytest
import release
import variant
from client.command import answer, fence, fence_run
from databases import decoded
from log_file import new_writer
from places import AND_SQL_EDITION, NOT_ON_SQLITE

DAY = 86_400


class Jobs:
    """The jobs of the namespace cron."""

    def __init__(self, database):
        self.database = database
        _overdue, *self.repair = [sql for _, sql, _ in manual.statements(
            variant.TOP / "docs/operations/monitoring.md",
            "SQLite" if database.is_sqlite else "PostgreSQL")
            if not re.search("prometheus|fence_watched", sql)]

    def begin(self, key, tick, label="host"):
        """Returns the function that ends the run."""
        writer, call = new_writer(), self.database.call
        job = decoded(call("fence_once", "cron", key, writer, tick, None, 3_600_000, label))
        owner = "cron", key, int(job["epoch"]), writer

        def end(succeeds, **values):
            if succeeds:
                call("fence_finish", *owner, job["run"])
            for name, value in values.items():
                call("fenced_put", *owner, f"fence.{name}", value)
            call("fence_resign", "cron", key, writer)
        return end

    def shown(self, *columns):
        """Also holds each job's last success to the stored value."""
        jobs = answer("status")["jobs"]
        stored = self.database.connection.execute(
            "SELECT key, value FROM fenced_values WHERE name = 'fence.finished'")
        assert {key: int(bytes(value)) for key, value in stored} == {
            job["key"]: job["success_ms"] for job in jobs if job["success_ms"] is not None}
        return [tuple(job[column] for column in columns) for job in jobs]


@pytest.fixture(name="jobs")
def jobs_of_cron(database, url, monkeypatch):
    monkeypatch.setenv("FENCE_URL", url)
    return Jobs(database)


@AND_SQL_EDITION
def test_failed_and_running_jobs_come_first(jobs, database):
    database.call("fence_acquire", "cron", "no job")
    assert answer("status")["jobs"] == [] and "jobs" not in fence("status")
    for key in "a fine", "b running", "c failed", "d retried", "e recovered":
        jobs.begin(key, 1)(True)
    for key in "c failed", "d retried", "e recovered", "f never":
        jobs.begin(key, 2)(False)
    jobs.begin("e recovered", 2)(True)
    for key in "b running", "d retried", "g first":
        jobs.begin(key, 2, "web\x1b:1")

    assert jobs.shown("key", "tick", "label", "failed", "warning") == [
        ("d retried", "1", "web\x1b:1", True, None), ("c failed", "1", None, True, None),
        ("f never", None, None, True, None), ("b running", "1", "web\x1b:1", False, None),
        ("g first", None, "web\x1b:1", False, None), ("a fine", "1", None, False, None),
        ("e recovered", "2", None, False, None)]
    date = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"
    assert re.search(rf"""
jobs \(more rows not shown\):
  namespace +key +last_success +tick +label +running_since +failed +warning
  cron +d retried +{date} +1 +web\\x1b:1 +{date} +yes +-

keys """, fence("status cron --limit 1"))
    assert [job["key"] for job in answer("status 'cron/a fine'")["jobs"]] == ["a fine"]


@NOT_ON_SQLITE
@pytest.mark.parametrize("installed", [release.LAST])
def test_against_the_last_release(jobs):
    jobs.begin("fine", 1)(True)
    jobs.begin("broken", 1)(True)
    jobs.begin("broken", 2)(False)
    assert jobs.shown("key", "failed") == [("broken", True), ("fine", False)]
    assert fence("history cron --timeline --since 1h") and "1" in fence("history cron fine")


def check_first_attempts(jobs, tick):
    ends = {key: jobs.begin(key, tick) for key in ("bad", "good")}
    assert jobs.shown("key", "failed")[:2] == [("bad", False), ("good", False)]
    ends["bad"](False)
    ends["good"](True)
    assert {("bad", True), ("good", False)} <= set(jobs.shown("key", "failed"))
    jobs.begin("bad", tick)
    assert ("bad", True) in jobs.shown("key", "failed"), "also during the retry"


@AND_SQL_EDITION
def test_a_floor_is_no_failure(jobs, database):
    database.call("oplog_metadata_upsert", "cron", "old", 50, writer := new_writer())
    database.call("fenced_delete", "cron", "old", 50, writer)
    assert database.call("fence_purge", "cron", 0) == 1
    check_first_attempts(jobs, 1)


@NOT_ON_SQLITE
def test_a_failover_is_no_failure_and_hides_none(jobs, database):
    for key in "bad", "good", "worse":
        jobs.begin(key, 1)(True)
    jobs.begin("worse", 2)(False)
    database.call("fence_declare_restore")
    database.call("fence_lineage_accept")  # which ends failover_wait
    assert jobs.shown("key", "failed") == [("worse", True), ("bad", False), ("good", False)]
    end = jobs.begin("worse", 2)
    assert jobs.shown("key", "failed")[0] == ("worse", True)
    end(True)
    check_first_attempts(jobs, 2)


@AND_SQL_EDITION
def test_warnings(jobs):
    now = int(time.time())
    hour = int(datetime.now(timezone.utc).strftime("%Y%m%d%H"))
    for key, tick in {"tomorrow": now + DAY, "year": now + 365 * DAY + 1800, "ms": now * 1000,
                      "hour": hour, "most": 2**63 - 1, "least": -2**63}.items():
        jobs.begin(key, tick)(True)
    jobs.begin("clock", 1)(True, finished=b"%d" % ((now + 30 * DAY + 1800) * 1000))
    assert dict(jobs.shown("key", "warning")) == {
        "tomorrow": None, "hour": None, "least": None, "year": "tick 365d ahead",
        "clock": "success 30d ahead"} | dict.fromkeys(("ms", "most"),
                                                      "tick far ahead (milliseconds?)")

    for number, value in enumerate([b"", b"\xff", b"7\0", b"1e3", b"9" * 19, b"0" * 5000]):
        key = f"malformed{number}"
        jobs.begin(key, 1)(False, tick=value, finished=value, skipped=value)
        job, = answer(f"status cron {key}")["jobs"]
        assert (job["tick"], job["success_ms"], job["warning"]) == (
            None, None, "malformed tick, malformed success")
    for number in 2**63 - 1, -2**63:
        jobs.begin(str(number), 1)(True, finished=b"%d" % number, tick=b"%d" % number)
    assert "malformed tick" in fence("status") and len(answer("status")["jobs"]) == 15


@AND_SQL_EDITION
def test_the_repair_of_a_tick(jobs, database):
    now = int(time.time())
    fence_run(f"run cron digest --tick {now * 1000} -- true")
    assert "ZF012" in fence_run(f"run cron digest --tick {now} -- true", status=2)
    for statement in jobs.repair:
        database.rows(statement)
    assert jobs.shown("tick", "label", "failed", "warning") == [("1767225600", None, True, None)]
    assert fence_run(f"run cron digest --tick {now} --no-wait -- echo ran") == "ran\n"
    assert jobs.shown("tick", "failed") == [(str(now), False)]
