"""Scheduled jobs and leaders."""
import contextlib
import random
import signal
import time

import pytest
import released_build
from client.scenes import cast
from client.scenes.scene_stage import (ENGINES, EVERYWHERE, ON_POSTGRESQL, SHORT, STEADY, Actor,
                                       Order, Stage, holds_for, minimal, plays, stage_on)
from databases import open_database
from program import LONGEST, wait_until

# The tick, the interval and the steps of jobs that end with a call on the client's own connection.
ENDINGS = {
    "empty": "7 - 0",
    "own": "7 - 0 own[ insert:o ]",
    "interval": "- 3600000 0 own[ insert:o ]",
    "finished": "7 - 0 own[ finish:o insert:o ]",
    "asserted": "7 - 0 begin:a assert:a insert:a commit:a",
}


def let_return(actor: Actor, job: Order) -> None:
    """Unlike `Order.go`, it does not wait for the job's answer."""
    assert actor.ask(f"go {job.id}") == "ok"


def is_marked(stage: Stage) -> bool:
    return bool(stage.one("SELECT count(*) FROM fenced_values"
                          " WHERE key = 'k' AND name = 'fence.tick'"))


@EVERYWHERE
@minimal
def test_a_tick_runs_once_and_no_earlier_one_after_it(stage):
    a, b = stage.actor("a"), stage.actor("b")

    assert [host.ask(f"once k {tick} 0") for host, tick in ((a, 9), (b, 9), (b, 10), (a, 8))] == [
        "ran", "skipped", "ran", "skipped"]
    assert (stage.notes(), stage.leases()) == (["9", "10"], 0)
    stored = stage.one("SELECT value FROM fenced_values WHERE name = 'fence.tick'")
    assert bytes(stored) == b"10"


@EVERYWHERE
@minimal
def test_a_tick_that_is_done_is_skipped_while_the_key_is_held(stage):
    a, b = stage.actor("a"), stage.actor("b")
    assert [a.ask("once k 1 0"), a.ask("acquire k 0")] == ["ran", "2"]

    assert [b.ask("once k 1 -", 10), b.ask("once k 2 100")] == ["skipped", "contended"]


@pytest.mark.long(but="python")
@ON_POSTGRESQL
@minimal
def test_losers_wait_and_repeat_only_a_run_that_crashed(stage):
    a, b, c = stage.actor("a", SHORT), stage.actor("b", 60000), stage.actor("c", 60000)
    a.send("once k 1 0 pause").paused()
    second = b.send("once k 1 - pause")
    wait_until(lambda: stage.line() == ["a", "b"])
    third = c.send("once k 1 -")
    wait_until(lambda: stage.line() == ["a", "b", "c"])
    a.program.kill()

    assert [second.paused().go(), third.answer()] == ["ran", "skipped"]
    assert stage.database.rows("SELECT epoch, note FROM work") == [(2, "1")]
    wait_until(lambda: stage.line() == [], 10)


@ON_POSTGRESQL
@minimal
def test_a_deposed_run_does_not_count(stage):
    a = stage.actor()
    run = a.send("once k 1 0 pause").paused()
    stage.one("SELECT fence_depose('scene', 'k')")

    assert [run.go(), a.ask("once k 1 5000")] == ["refused", "ran"]
    assert stage.notes() == ["1"]


@pytest.mark.parametrize("mode", ["fast", pytest.param("immediate", marks=pytest.mark.long)])
@ON_POSTGRESQL
@minimal
def test_a_job_that_returns_during_a_restart_runs_once(client, own, start, mode):
    endings = {key: words for key, words in ENDINGS.items() if client != "cpp" or ":a" not in words}
    with stage_on(own, client, start) as stage:
        a = stage.actor()
        jobs = {key: a.send(f"job {key} {words} pause").paused() for key, words in endings.items()}
        failed = a.send("job k 7 - 0 own[ finish:o insert:o fail ] pause").paused()
    own.stop(mode)
    for job in *jobs.values(), failed:
        let_return(a, job)
    holds_for(3, lambda: not any(job.reply() for job in jobs.values()))
    own.start()

    assert {key: job.answer() for key, job in jobs.items()} == dict.fromkeys(endings, "ran")
    assert {a.ask(f"job {key} {words}") for key, words in endings.items()} == {"skipped"}
    assert failed.answer() == "other"
    with contextlib.closing(open_database(stage.place, administrator=True)) as stage.database:
        assert len(stage.notes()) == len(endings) - 1 and not is_marked(stage)


@plays("postgresql", without=set(cast.HAS) - cast.GO, also=["go_pq"])
def test_a_mark_outlasts_a_proxy_that_refuses_logins_with_an_error(stage):
    """Neon's proxy has that code and severity for an outage."""
    port, order = stage.proxy()
    job = stage.actor(lease=60000, port=port).send("job k 7 - 0 own[ insert:o ] pause").paused()
    order("refuse ERROR:XX000 Couldn't connect to compute node")
    order("cut")
    let_return(stage.actors[0], job)
    wait_until(lambda: order("refused") > 5 or job.reply())
    order("admit")
    assert job.answer() == "ran" and is_marked(stage)


@plays("postgresql", "sql", long=True)
@minimal
def test_a_long_outage_ends_the_repeats_of_a_mark(client, own, start):
    with stage_on(own, client, start) as stage:
        a = stage.actor(lease=15000)
        job = a.send("job k 7 - 0 own[ insert:o ] pause").paused()
    own.stop()

    # C++ can tell if it has never sent the mark.
    assert job.go() in ["unknown_outcome", *["connection_lost"] * (client == "cpp")]


@pytest.mark.parametrize("deposed", [False, True])
@plays("postgresql", "sql", long=True)
@minimal
def test_a_mark_that_is_never_answered_has_an_unknown_outcome(stage, deposed):
    """Renewals go on, so only the client's limit or the depose can end the repeats."""
    port, order = stage.proxy()
    a = stage.actor(lease=2 * STEADY, port=port)
    order("bar fence_finish")
    began = time.monotonic()
    job = a.send("job k 7 - 0 own[ insert:o ]")
    wait_until(lambda: order("barred"))
    if deposed:
        stage.one("SELECT fence_depose('scene', 'k')")

    assert job.answer() == "unknown_outcome" and not is_marked(stage)
    assert deposed or time.monotonic() - began > 1.6 * STEADY / 1000, "it has not lasted a lease"


@plays("postgresql", "sql", long=True, without={"cpp", *cast.WITHOUT_CANCEL})
def test_a_cancellation_ends_the_repeats_of_a_mark(stage):
    port, order = stage.proxy()
    a = stage.actor(port=port)
    order("bar fence_finish")
    job = a.send("job k 7 - 0 own[ insert:o ]")
    wait_until(lambda: order("barred"))
    a.ask(f"cancel {job.id}")
    before = order("barred")

    assert job.answer() == ("cancelled" if stage.client == "python_async" else "unknown_outcome")
    assert order("barred") - before < 10, "it went on for the whole lease"


@plays("postgresql", "sql", long=True)
@minimal
def test_sigterm_ends_the_repeats_of_a_mark(stage):
    """Java's actor closes its session in a shutdown hook, so its job can still answer."""
    port, order = stage.proxy()
    a = stage.actor(port=port)
    order("bar fence_finish")
    job = a.send("job k 7 - 0 own[ insert:o ]")
    wait_until(lambda: order("barred"))
    a.program.process.send_signal(signal.SIGTERM)

    assert a.program.process.wait(LONGEST) in (-signal.SIGTERM, 128 + signal.SIGTERM)
    assert stage.client == "java" or not job.reply()


@plays("postgresql", "sql", long=True)
@minimal
def test_a_failover_refuses_a_repeated_mark(stage_with_standby):
    stage = stage_with_standby
    a = stage.actor()
    job = a.send("job k 7 - 0 own[ insert:o ] pause").paused()
    stage.stop_primary("fast")
    let_return(a, job)
    stage.lead_to(stage.standby)
    holds_for(2, lambda: not job.reply())
    stage.promote()

    # A renewal may meet ZF007 first, and end the repeats.
    assert job.answer() in ("refused", "unknown_outcome"), job.reply()
    assert stage.notes() == ["7"] and not is_marked(stage)


@plays(*ENGINES, long=True)
def test_old_and_new_hosts_store_one_result_for_each_of_100_ticks(stage, monkeypatch):
    def host(label, client):
        """On SQLite, each release brings its own library to the one file."""
        with monkeypatch.context() as patch:
            if stage.sqlite and client != stage.client:
                cast.use_sqlite_library(patch, released_build.library())
            return stage.actor(label, 1000, client)

    clients, dice = [stage.client, f"{stage.client}@last"] * 2, random.Random(1)
    hosts = list(map(host, "abcd", clients))
    for tick in range(100):
        index, fate = dice.randrange(len(hosts)), dice.choice(["kill", "freeze", None, None])
        victim, others = hosts[index], hosts[:index] + hosts[index + 1:]
        # A process that is frozen in a transaction would block a SQLite file.
        in_transaction = fate == "kill" or fate and not stage.sqlite
        first = victim.send(f"once k {tick} - {'pause' if in_transaction else ''}")
        if in_transaction:
            first.paused()
        if fate == "kill":
            victim.program.kill()
            hosts[index] = host("new", clients[index])
        elif fate:
            stage.freeze(victim)
        rest = [other.send(f"once k {tick} -") for other in others]
        # On a loaded machine a run can lose its short lease, and must then be repeated.
        if {order.answer() for order in rest} == {"refused"}:
            wait_until(lambda: others[0].ask(f"once k {tick} -") != "refused")
        if fate == "freeze":
            victim.program.thaw()
        if fate != "kill":
            assert (first.go() if in_transaction else first.answer()) in (
                ["refused"] if in_transaction else ["ran", "skipped", "refused"])

    assert stage.notes() == [str(tick) for tick in range(100)]


@EVERYWHERE
@minimal
def test_a_deposed_leader_campaigns_again_and_sigterm_hands_over(stage):
    a, b = stage.actor("a", 20000), stage.actor("b", 20000)
    a.send("lead k")
    wait_until(stage.notes)
    stage.one("SELECT fence_depose('scene', 'k')")
    wait_until(lambda: a.terms() == [1, 2])
    b.send("lead k")
    wait_until(lambda: stage.line() == ["a", "b"])

    expiry = time.monotonic() + stage.one("SELECT remaining_ms FROM fence_leases") / 1000
    a.program.process.send_signal(signal.SIGTERM)
    wait_until(lambda: stage.line() == ["b"] and b.terms())

    assert time.monotonic() < expiry, "it waited for the lease to expire"
    assert b.terms() == [3]
    a.program.process.stdin.close()
    assert a.program.process.wait(LONGEST) in (0, -signal.SIGTERM, 128 + signal.SIGTERM)
