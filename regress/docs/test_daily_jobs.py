"""A daily job runs when the README, scheduled.md and monitoring.md say that it does."""
import contextlib
import datetime
import itertools
import os
import subprocess
import sys
import tempfile
import time
import zoneinfo
from pathlib import Path

import pytest
import readme_leader
import transcript
import variant
from pgserver import Server
from program import LONGEST, wait_until

BERLIN = zoneinfo.ZoneInfo("Europe/Berlin")
DAYS = [datetime.date(2031, 10, 10) + datetime.timedelta(days) for days in range(30)]
LAST_LINE = 'print(bill() or "skipped")\n'
START_AT_EACH_ORDER = """
import sqlalchemy, sys
for _ in sys.stdin:
    try:
        print(bill() or "skipped", flush=True)
    except sqlalchemy.exc.IntegrityError:
        print("failed", flush=True)
"""


def readme_job(folder: Path, ending: str) -> Path:
    """The README's program, with other code in place of its one call."""
    program = readme_leader.save("billing.py", folder, readme_leader.README)
    definitions, _ = program.read_text().split(LAST_LINE)
    program.write_text(definitions + ending)
    return program


class Clock(contextlib.ExitStack):
    """Sets the time of day of every process that has `variables` in its environment."""

    def __init__(self) -> None:
        super().__init__()
        # The server runs as another user, who cannot enter pytest's folders.
        self.file = Path(self.enter_context(tempfile.TemporaryDirectory()), "offset")
        self.file.parent.chmod(0o755)
        library, = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        self.variables = {
            "LD_PRELOAD": str(library), "FAKETIME_TIMESTAMP_FILE": str(self.file),
            "FAKETIME_NO_CACHE": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1"}
        self.set(time.time())

    def set(self, unix_seconds: float) -> None:
        new = self.file.with_suffix(".new")
        new.write_text(f"{unix_seconds - time.time():+.0f}\n")
        new.chmod(0o644)
        new.replace(self.file)


def midnight(day: datetime.date) -> int:
    return int(datetime.datetime.combine(day, datetime.time(), BERLIN).timestamp())


@pytest.mark.plain_build
def test_the_readmes_job_succeeds_once_on_each_date_after_a_first_day_that_fails(start, tmp_path):
    hours = range(midnight(DAYS[0]), midnight(DAYS[-1]) + 24 * 3600, 3600)
    assert len(hours) == 30 * 24 + 1, "summer time must end on one of the days"
    program = readme_job(tmp_path, START_AT_EACH_ORDER)
    with Clock() as clock, Server(variables=clock.variables) as server, server.connect() as db:
        db.execute("CREATE TABLE invoice(cents bigint, at timestamptz DEFAULT now()"
                   f" CHECK (at >= to_timestamp({midnight(DAYS[1])})))")
        variables = {**server.variables(), **transcript.packages(), **clock.variables}
        replicas = [start(sys.executable, program, takes_orders=True,
                          environment={**variables, "TZ": zone})
                    for zone in ("Pacific/Auckland", "America/Los_Angeles")]
        answers = set()
        for hour, replica in zip(hours, itertools.cycle(replicas)):
            clock.set(hour + 60)
            answers.add(replica.ask("start"))
        for replica in replicas:  # libfaketime cleans up only at a normal exit
            replica.process.stdin.close()
            assert replica.process.wait(LONGEST) == 0
        billed = [at.astimezone(BERLIN) for at, in db.execute("SELECT at FROM invoice ORDER BY 1")]

    assert [at.date() for at in billed] == DAYS[1:]
    assert {at.hour for at in billed} == {0}, "each date's first start must run the job"
    assert answers == {"ran", "skipped", "failed"}


@pytest.fixture(name="variables")
def variables_of_a_host(page_server, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("make-report").write_text("#!/bin/sh\necho ran\n")
    Path("make-report").chmod(0o755)
    return {**page_server.variables(), **transcript.packages(),
            "PATH": f"{variant.built('client')}:/usr/bin:/bin"}


@pytest.fixture(name="shell")
def shell_of_a_host(variables):
    """Gives a function that runs a line, which must succeed, and returns all that it prints."""
    return lambda line: subprocess.check_output(
        line, shell=True, env={**os.environ, **variables}, text=True, timeout=LONGEST,
        stderr=subprocess.STDOUT)


def report(schedule: str, key: str = "report") -> str:
    return f"fence run {schedule} --no-wait --skip-status 0 cron {key} -- ./make-report"


def monitoring(language: str) -> list[str]:
    """The blocks about a job that is run or paused by hand."""
    page = (transcript.TOP / "docs/operations/monitoring.md").read_text(encoding="utf-8")
    section = page.partition("### Running a job now")[2]
    return [body for found, body in transcript.BLOCK.findall(section) if found == language]


INTERVAL, TICK, NEXT_TICK = "--min-interval 22h", "--tick 2021-01-31", "--tick 2021-02-01"


def test_a_job_that_moves_from_an_interval_to_a_tick_is_repeated_unless_it_has_both(shell):
    def runs(key, *schedules):
        return [shell(report(schedule, key)) == "ran\n" for schedule in schedules]

    both = f"{INTERVAL} {TICK}"
    assert runs("old-host-first", INTERVAL, TICK) == [True, True]
    assert runs("new-host-first", TICK, INTERVAL) == [True, True]
    assert runs("old-host-before-both", INTERVAL, both) == [True, False]
    assert runs("both-first", both, INTERVAL, TICK, NEXT_TICK) == [True, False, False, True]


@pytest.mark.parametrize("schedule", [INTERVAL, TICK], ids=["interval", "tick"])
def test_a_job_that_is_done_runs_now(shell, schedule):
    now, _ = monitoring("sh")

    assert [shell(line) for line in (report(schedule), now, report(schedule))] == [
        "ran\n", "ran\n", ""]
    if schedule == TICK:
        assert [shell(now), shell(report(NEXT_TICK))] == ["ran\n", "ran\n"]


def test_the_readmes_job_runs_now(shell, page_server, tmp_path):
    page_server.sql("CREATE TABLE invoice(cents bigint);"
                    " SELECT fence.fence_protect('invoice', 'app', key => 'billing')")
    now, = monitoring("python")

    assert shell(f"{sys.executable} {readme_job(tmp_path, LAST_LINE + now)}") == "ran\n"
    assert page_server.sql("SELECT count(*) FROM invoice") == "2"


def test_a_paused_job_stays_due(shell, variables, start):
    _, pause = monitoring("sh")
    assert shell(report(TICK)) == "ran\n"
    holder = start("sh", "-c", f"exec {pause}", environment=variables)
    wait_until(lambda: "paused" in shell("fence status cron"))
    assert shell(report(NEXT_TICK)) == ""

    holder.process.terminate()
    holder.process.wait(LONGEST)

    assert " yes " in shell("fence status cron"), "it shows as failed"
    assert shell(report(NEXT_TICK)) == "ran\n"
