"""Java beside Python, through PgBouncer, by its round trips, and on further connections."""
import time
from types import SimpleNamespace

import pytest
from client.scenes.failover_stage import PORT
from client.scenes.fleet_stage import NEVER
from client.scenes.proxy_stage import SECONDS, held, logins
from client.scenes.scene_stage import IN_JAVA, holds_for
from pooler import Pooler
from program import wait_until


@pytest.mark.parametrize("clients", [("java", "python"), ("python", "java")])
@IN_JAVA
def test_it_shares_jobs_and_a_leaders_key(stage, clients):
    a, b = (stage.actor(label, NEVER, client) for label, client in zip("ab", clients))
    run = a.send("once j 1 0 pause").paused()
    assert b.ask("once j 1 0") == "contended"
    waiting = b.send("once j 1 -")
    assert [run.go(), waiting.answer(), b.ask("once j 2 -")] == ["ran", "skipped", "ran"]
    assert [one.ask("job i - 3600000 -") for one in (a, b)] == ["ran", "skipped"]

    a.lead("k")
    b.send("lead k")
    wait_until(lambda: stage.notes("k") and stage.line() == ["a", "b"])
    a.program.process.terminate()
    wait_until(lambda: "b" in stage.notes("k"))
    assert stage.database.rows("SELECT DISTINCT epoch, note FROM work WHERE key = 'k'"
                               " ORDER BY epoch") == [(1, "a"), (2, "b")]


@pytest.mark.long
@IN_JAVA
def test_leaders_outlast_a_restart_and_a_promotion_also_through_pgbouncer(stage_with_standby):
    def both_write(least_epoch):
        def rows(key):
            return stage.one("SELECT count(*) FROM work WHERE key = ? AND epoch >= ?",
                             key, least_epoch)

        for key in "direct", "pooled":
            before = rows(key)
            wait_until(lambda: rows(key) > before + 1)

    stage = stage_with_standby
    stage.set_failover_wait(600000)
    primary = SimpleNamespace(folder=stage.server.folder / "primary")
    primary.folder.mkdir()
    (primary.folder / f".s.PGSQL.{stage.server.port}").symlink_to(f"../.s.PGSQL.{PORT}")
    with Pooler(primary, 3) as pooler:
        orders = [stage.actor("a", NEVER).lead("direct"),
                  stage.actor("b", NEVER, host=pooler.folder, port=pooler.port).lead("pooled")]
        both_write(1)
        stage.server.restart("fast")
        stage.reconnect()
        both_write(1)
        stage.fail_over()

        both_write(10**15)
        assert not any(order.reply() for order in orders)
        assert stage.actors[0].ask("acquire new 0") == "contended"


@IN_JAVA
def test_a_block_adds_two_round_trips_a_job_three_and_a_skipped_job_costs_one(stage):
    def trips(*orders):
        before = proxy("trips")
        answers = [a.ask(order) for order in orders]
        wait_until(lambda: stage.leases() == 0)  # A slow release ends in the background.
        return answers, proxy("trips") - before

    port, proxy = stage.proxy()
    a = stage.actor(lease=NEVER, port=port)
    # A release that missed its fixed deadline of 2 s would cost a login and a repeat.
    assert a.ask("suspend deadlines") == "ok"

    assert trips("acquire k 0", "release k") == (["1", "ok"], 2)
    assert [trips("job k 1 - 0"), trips("job k 1 - 0")] == [(["ran"], 3), (["skipped"], 1)]


@IN_JAVA
def test_the_calls_of_a_key_wait_behind_its_release_and_take_no_connection(behind_proxy):
    a, proxy = behind_proxy(max_connections=9)
    assert a.ask("suspend deadlines") == "ok"
    held(proxy, "fence_release", a, "release k0")
    calls = [a.send("acquire k0 0") for _ in range(3)]
    assert a.ask("acquire j 0") == "1"
    holds_for(0.3, lambda: not any(call.reply() for call in calls) and logins(proxy) == 3)
    proxy("free")

    assert sorted(call.answer() for call in calls) == ["2", "contended", "contended"]


@IN_JAVA
def test_a_call_whose_further_connection_breaks_needs_no_login(behind_proxy):
    a, proxy = behind_proxy(max_connections=9)
    blocked = held(proxy, "slow-poll", a, "acquire slow-poll 0")
    proxy("cut-before it-breaks")
    broken = a.send("acquire it-breaks 0")
    wait_until(lambda: proxy("unspent") == 0)
    proxy("free")

    assert [blocked.answer(), broken.answer(), logins(proxy)] == ["1", "1", 3]


@pytest.mark.long
@IN_JAVA
def test_a_further_connection_is_pinged_after_another_has_broken(behind_proxy):
    a, proxy = behind_proxy(max_connections=9)
    blocked = held(proxy, "slow-poll", a, "acquire slow-poll 0")
    began = time.monotonic()
    assert a.ask("acquire j 0") == "1"
    proxy("free")
    assert blocked.answer() == "1"
    proxy("cut-before it-breaks")
    assert a.ask("acquire it-breaks 0") == "1"
    proxy("silence")

    calls = [a.send(f"acquire silent-{n} 0") for n in range(2)]
    wait_until(lambda: proxy("swallowed") >= 2 or time.monotonic() - began >= SECONDS["idle_limit"])
    assert proxy("swallowed silent-") <= 1
    proxy("cut")
    assert [call.answer() for call in calls] == ["1", "1"]
