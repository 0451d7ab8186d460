"""When a scheduled job counts as done. README.md explains the steps."""
import json
import re
import uuid

import pytest
from client.scenes.router_stage import stage_behind
from client.scenes.scene_stage import ENGINES, minimal, plays
from program import wait_until

DONE, OPEN = True, False
A = "begin:a assert:a insert:a"
B = "begin:b assert:b insert:b"
# The steps, the answer, whether the tick is done, and the rows that are stored. At a pause, another
# writer claims the key.
ON_EVERY_ENGINE = {
    "no transaction": ("", "ran", DONE, 0),
    "own ones commit": ("own[ insert:o ] own[ insert:o ]", "ran", DONE, 2),
    "all commit": (f"{A} commit:a own[ insert:o ] {B} commit:b", "ran", DONE, 3),
    "the job throws": ("own[ insert:o ] throw", "other", OPEN, 1),
    "the last own one fails": ("own[ insert:o ] own[ insert:o fail ]", "other", OPEN, 1),
    "the last one rolls back": (f"own[ insert:o ] {A} rollback:a", "other", OPEN, 1),
    "an own one is retried": ("own[ insert:o fail ] own[ insert:o ]", "ran", DONE, 1),
    "an own one is retried by the application": (
        f"own[ insert:o fail ] {A} commit:a", "ran", DONE, 1),
    "the application's is retried by an own one": (
        f"{A} rollback:a own[ insert:o ]", "ran", DONE, 1),
    "the savepoint that asserted rolls back": (
        "begin:a savepoint:a assert:a insert:a undo:a commit:a", "other", OPEN, 0),
    "the savepoint that asserted again rolls back": (
        f"{A} savepoint:a assert:a insert:a undo:a commit:a", "other", OPEN, 1),
    "the savepoint rolls back, and its transaction outlasts the job": (
        "begin:a savepoint:a assert:a insert:a undo:a end commit:a", "other", OPEN, 0),
    "a later savepoint rolls back": (f"{A} savepoint:a insert:a undo:a commit:a", "ran", DONE, 1),
    "a savepoint in an own one rolls back": (
        "own[ insert:o savepoint:o insert:o undo:o ]", "ran", DONE, 1),
    "it outlasts the job and commits": (f"{A} end commit:a", "ran", DONE, 1),
    "it outlasts the job after finish": (f"{A} finish:a end commit:a", "ran", DONE, 1),
    "it outlasts the job and rolls back": (f"{A} end rollback:a", "ran", OPEN, 0),
    "an own one is ended early": ("own[ insert:o restart:o ]", "other", OPEN, 0),
    "an own one is left open": ("own-open", "other", OPEN, 0),
    "finish comes first": ("own[ insert:o ] own[ finish:o insert:o ]", "ran", DONE, 2),
    "finish comes first, and its failure is caught between other writes": (
        "own[ insert:o ] own[ finish:o insert:o fail ] own[ insert:o ]", "other", OPEN, 2),
    "a failure follows finish": ("own[ insert:o finish:o ] own[ insert:o fail ]", "ran", DONE, 1),
    "a loss follows finish": ("own[ insert:o finish:o ] pause own[ insert:o ]", "ran", DONE, 1),
    "finish rolls back": ("own[ insert:o finish:o fail ] own[ insert:o ]", "other", OPEN, 1),
    "finish rolls back with its savepoint": (
        "own[ insert:o savepoint:o finish:o undo:o ]", "other", OPEN, 1),
    "finish rolls back and is repeated": (
        "own[ insert:o finish:o fail ] own[ insert:o finish:o ]", "ran", DONE, 1),
    "finish is outside a transaction": (f"{A} commit:a finish:a", "other", OPEN, 1),
    "the key is lost before the mark": ("own[ insert:o ] pause", "refused", OPEN, 1),
}
# SQLite has one writer, and a statement that fails does not end its transaction.
ON_POSTGRESQL = {
    "an error is swallowed": (f"{A} spoil:a commit:a", "other", OPEN, 0),
    "an error is swallowed in an own one": ("own[ insert:o spoil:o ]", "other", OPEN, 0),
    "an error is swallowed after finish": (
        "own[ insert:o ] own[ finish:o spoil:o ] own[ insert:o ]", "other", OPEN, 2),
    "two are left open": (f"{A} {B} end rollback:a rollback:b", "other", OPEN, 0),
    "two overlap and commit": (f"{A} {B} commit:b commit:a", "ran", DONE, 2),
    "two overlap, and the outer rolls back": (f"{A} {B} commit:b rollback:a", "other", OPEN, 1),
    "an own one commits inside one that rolls back": (
        f"{A} own[ insert:o ] rollback:a", "other", OPEN, 1),
}
# Java has only the hook. That asserts before the first savepoint, so these end like "a later
# savepoint rolls back". And all its transactions are the application's, which may outlast a job.
# Under the hook's rule, a committed write also makes up for a later failure.
WITH_A_HOOK = {
    "the last own one fails": ("ran", DONE, 1),
    "the last one rolls back": ("ran", DONE, 1),
    "two overlap, and the outer rolls back": ("ran", DONE, 1),
    "an own one commits inside one that rolls back": ("ran", DONE, 1),
    "the savepoint that asserted rolls back": ("ran", DONE, 0),
    "the savepoint that asserted again rolls back": ("ran", DONE, 1),
    "the savepoint rolls back, and its transaction outlasts the job": ("ran", DONE, 0),
    "an own one is left open": ("ran", OPEN, 0),
}


def play(stage):
    situations = {name: one for name, one in
                  {**ON_EVERY_ENGINE, **({} if stage.sqlite else ON_POSTGRESQL)}.items()
                  if stage.client != "cpp" or ":a" not in one[0]}
    if stage.client == "java":
        situations |= {name: (situations[name][0], *end) for name, end in WITH_A_HOOK.items()
                       if name in situations}
    actor, found = stage.actor(lease=60000), {}
    for number, (name, (steps, *_)) in enumerate(situations.items()):
        key = f"k{number}"
        order = actor.send(f"job {key} 7 - 0 {steps}")
        if "pause" in steps:
            order.paused()
            stage.one(f"SELECT oplog_metadata_upsert('scene', ?, 2, '{uuid.uuid4()}')", key)
        answer = order.go() if "pause" in steps else order.answer()
        if name == "the last own one fails" and answer == "other":
            assert "finish" in " ".join(order.reply()).lower(), "the error names no remedy"
        assert ("thrown" in order.reply()) == steps.endswith("throw"), order.reply()
        done = stage.one("SELECT count(*) FROM fenced_values WHERE key = ? AND name = 'fence.tick'",
                         key)
        found[name] = (steps, answer, bool(done),
                       stage.one("SELECT count(*) FROM work WHERE key = ?", key))
        # A release that went into the application's transaction shares its fate.
        if not steps.endswith("end rollback:a"):
            wait_until(lambda: not stage.one(
                "SELECT count(*) FROM fence_leases WHERE key = ?", key), 15)
    assert found == situations


@plays(*ENGINES)
@minimal
def test_a_tick_is_done_if_and_only_if_its_work_has_committed(stage):
    play(stage)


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
