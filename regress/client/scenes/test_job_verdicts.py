"""When a scheduled job counts as done, and when it is skipped."""
import json
import re
import uuid
from pathlib import Path
from typing import NamedTuple

import pytest
from client.scenes.router_stage import stage_behind
from client.scenes.scene_stage import ENGINES, minimal, plays
from program import wait_until


class Case(NamedTuple):
    steps: str
    answer: str
    tick: str
    rows: int


def cases_for(stage):
    """The cases of jobs.txt that this client can play on this engine, by their names."""
    table = Path(__file__).with_name("jobs.txt").read_text()
    rows = re.findall(r"^(\w.*)\n  (.*?) ?=> (\w+) (done|due) (\d+)$", table, re.M)
    assert len(rows) == len(re.findall(r"^\w", table, re.M)), "jobs.txt has a malformed case"
    for name, steps, answer, tick, count in rows:
        if stage.client == "java" and steps == "own-open":
            # Java has no transactions of the owner. Its actor leaves a hooked one open instead,
            # which carries the mark and is rolled back.
            answer = "ran"
        if not (stage.sqlite and name.startswith("PostgreSQL:")
                or stage.client == "cpp" and ":a" in steps):
            yield name, Case(steps, answer, tick, int(count))


def run(stage, actor, key, steps):
    order = actor.send(f"job {key} 7 - 0 {steps}")
    if "pause" in steps:
        order.paused()
        stage.one(f"SELECT oplog_metadata_upsert('scene', ?, 2, '{uuid.uuid4()}')", key)
    answer = order.go() if "pause" in steps else order.answer()
    if answer == "other":
        message = " ".join(order.reply())
        assert ("thrown" if steps.endswith("throw") else "is not done, because") in message, steps
    is_done = stage.one("SELECT count(*) FROM fenced_values WHERE key = ? AND name = 'fence.tick'",
                        key)
    # A release that went into the application's transaction shares its fate.
    if not steps.endswith("end rollback:a"):
        wait_until(lambda: not stage.one("SELECT count(*) FROM fence_leases WHERE key = ?", key))
    return Case(steps, answer, "done" if is_done else "due",
                stage.one("SELECT count(*) FROM work WHERE key = ?", key))


def play(stage):
    actor, cases = stage.actor(lease=600000), dict(cases_for(stage))
    assert {name: run(stage, actor, f"k{number}", case.steps)
            for number, (name, case) in enumerate(cases.items())} == cases


@plays(*ENGINES)
@minimal
def test_a_job_is_done_when_its_work_returns(stage):
    play(stage)


@plays("postgresql", "sql")
@minimal
def test_a_job_that_swallows_its_eviction_stays_due(stage):
    job = stage.actor().send("job k 7 - 0 own[ insert:o pause ]").paused()
    stage.one(f"SELECT oplog_metadata_upsert('scene', 'k', 2, '{uuid.uuid4()}')")
    stage.database.rows("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity"
                        " WHERE datname = current_database() AND state = 'idle in transaction'")

    assert (job.go(), stage.notes()) == ("refused", [])
    assert not stage.one("SELECT count(*) FROM fenced_values WHERE name = 'fence.tick'")


@pytest.mark.long
@pytest.mark.expects_in_log("there is no transaction in progress")  # pgpool-II has rolled back
@plays("postgresql", "sql")
def test_behind_a_router(client, router, start):
    with stage_behind(router, client, start) as stage:
        play(stage)


def logged_skips(actor):
    """The key and the reason of each skip that the actor has logged."""
    found = []
    for line in actor.said().splitlines():
        if line.startswith("event "):
            event = json.loads(line.removeprefix("event "))
            line = event["message"]
            assert "skipped" not in line or (event["event"], event["level"]) == ("skipped", "info")
        found += re.findall(r"""skipped .*['"/](\w)['"].*, because (.*)""", line)
    return found


@plays(*ENGINES)
@minimal
def test_a_job_is_skipped_if_it_is_done_overtaken_or_within_its_interval(stage, monkeypatch):
    monkeypatch.setenv("EVENTS", "1")
    a, b = stage.actor("a"), stage.actor("b")
    hour = 3_600_000
    overtaken = "skipped" if stage.client == "java" else "overtaken:9"  # its once returns a boolean

    assert [a.ask("job k 9 - 0"), b.ask("job k 9 - 0"), b.ask("job k 8 - 0"),
            b.ask(f"job k 9 {hour} 0")] == ["ran", "skipped", overtaken, "skipped"]
    assert [a.ask(f"job j - {hour} 0 throw"), b.ask(f"job j - {hour} 0"),
            a.ask(f"job j - {hour} 0"), a.ask(f"job j 1 {hour} 0")] == [
        "other", "ran", "skipped", "skipped"]
    assert logged_skips(b) == [("k", "it is done"), ("k", "the later tick 9 is done"),
                               ("k", "it is done")]
    assert [(key, "less than" in reason) for key, reason in logged_skips(a)] == [("j", True)] * 2
    wait_until(lambda: a.ask("job j - 50 0") == "ran")
    assert (a.ask("job i - - 0"), stage.leases()) == ("other", 0)


@plays(*ENGINES)
@minimal
def test_a_skip_gives_the_date_of_a_tick_that_is_a_midnight(stage, monkeypatch):
    monkeypatch.setenv("EVENTS", "1")
    a, midnight = stage.actor(), 1799452800
    for tick in 86400, midnight, midnight, midnight - 1, 86400:
        a.ask(f"job k {tick} - 0")

    dated = f"{midnight} (2027-01-09)"
    assert re.findall(r"skipped tick (.*?) of .*, because (.*? is done)", a.said()) == [
        (dated, "it is done"), (str(midnight - 1), f"the later tick {dated} is done"),
        ("86400", f"the later tick {dated} is done")]
