"""Callers with different keys in one session, and the further connections that they need."""
import itertools
import re
import time

import pytest
from client.scenes import cast
from client.scenes.proxy_stage import LOGIN, SECONDS, deadlines_since, held, logins
from client.scenes.scene_stage import holds_for, plays, stage_on
from program import wait_until
from timing_vectors import FORMULAS, LEASES

ON_POSTGRESQL = plays("postgresql", "sql", also={"java"})
# In Go, the application's pool opens and closes the connections.
WITH_A_POOL = plays("postgresql", "sql", without=cast.GO, also={"java"})
MOST = 9  # the max_connections of a session that may grow
LEASE = 12000  # the longest whose calls have the shortest deadline
DEADLINE, PAUSE_AFTER_BREAK = (FORMULAS[name][LEASES.index(LEASE)] / 1000
                               for name in ("call_deadline", "growth_pause_after_break"))
KEYS = (f"free-{number}" for number in itertools.count())


def block(proxy, actor, count):
    """Returns so many calls, once the proxy holds them all. So each has a connection."""
    return [held(proxy, f"slow-{n}", actor, f"acquire slow-{n} 0") for n in range(count)]


def overlap(actor):
    """Makes calls at once. Behind a delay, some of them find the kept connection busy."""
    calls = [actor.send(f"acquire {next(KEYS)} 0") for _ in range(3)]
    assert [call.answer() for call in calls] == ["1"] * 3
    return True


@ON_POSTGRESQL
def test_by_default_calls_share_one_connection_and_a_long_queue_is_logged_once(behind_proxy):
    def notices():
        return re.findall("behind other calls.*", a.said())

    a, proxy = behind_proxy()
    blocked, = block(proxy, a, 1)
    began = time.monotonic()
    calls = [a.send(f"acquire k{n} -") for n in range(1, 4)]
    wait_until(notices)
    assert time.monotonic() - began >= SECONDS["queue_notice"]
    holds_for(0.3, lambda: not any(call.reply() for call in calls) and logins(proxy) == 2)
    proxy("free")

    assert [call.answer() for call in (blocked, *calls)] == ["1"] * 4
    notice, = notices()
    assert re.search("max_?connections", notice, re.I)
    assert "cannot use the database" not in a.said()


@ON_POSTGRESQL
def test_a_free_key_does_not_wait_for_a_blocked_call(behind_proxy):
    a, proxy = behind_proxy(max_connections=MOST)
    blocked, = block(proxy, a, 1)

    assert [a.ask("acquire j 0"), a.ask("write j x"), a.ask("release j")] == ["1", "ok", "ok"]
    assert not blocked.reply()
    proxy("free")
    assert blocked.answer() == "1"


@pytest.mark.parametrize("most", [3, pytest.param(12, marks=pytest.mark.long)])
@ON_POSTGRESQL
def test_calls_open_further_connections_up_to_a_limit(behind_proxy, most):
    a, proxy = behind_proxy(max_connections=most)
    calls = [*block(proxy, a, most - 1), a.send("acquire j 0")]
    holds_for(0.3, lambda: not any(call.reply() for call in calls) and logins(proxy) == most)
    proxy("free")

    assert [call.answer() for call in calls] == ["1"] * most


@WITH_A_POOL
def test_each_caller_adds_one_connection_and_idle_ones_close(stage, behind_proxy):
    a, proxy = behind_proxy(max_connections=MOST)
    calls = block(proxy, a, 6)
    holds_for(0.3, lambda: logins(proxy) == 1 + 6)
    began = time.monotonic()
    proxy("free")
    assert [call.answer() for call in calls] == ["1"] * 6

    wait_until(lambda: len(stage.backends()) == 2)
    assert time.monotonic() - began >= SECONDS["idle_limit"]


@WITH_A_POOL
def test_one_caller_opens_no_further_connection(behind_proxy):
    a, proxy = behind_proxy(max_connections=MOST)
    began = time.monotonic()
    proxy("delay 15")
    for epoch in range(1, 11):
        assert [a.ask("acquire j -"), a.ask("release j")] == [str(epoch), "ok"]

    assert logins(proxy) <= 2 + deadlines_since(began)


@WITH_A_POOL
def test_one_leader_opens_no_further_connection(stage, behind_proxy):
    rival = stage.actor("rival")
    assert rival.ask("acquire i 0") == "1"
    a, proxy = behind_proxy(keys=0)
    proxy("delay 15")
    a.send("lead i quiet")
    wait_until(lambda: stage.line("i") == ["rival", "a"])
    assert rival.ask("release i") == "ok"
    wait_until(a.terms)

    assert logins(proxy) == 2


@WITH_A_POOL
def test_a_further_connection_that_is_slow_or_refused_fails_no_call(behind_proxy):
    a, proxy = behind_proxy(max_connections=3)
    proxy("delay 100")
    began = time.monotonic()
    proxy("refuse 28P01 password authentication failed")
    wait_until(lambda: overlap(a) and proxy("refused"))
    proxy(f"hold {LOGIN}")
    proxy("admit")

    wait_until(lambda: overlap(a) and proxy("unspent") == 0)
    assert time.monotonic() - began >= SECONDS["growth_pause"]
    assert overlap(a) and logins(proxy) == 3
    assert "cannot use the database" not in a.said()


@WITH_A_POOL
def test_a_full_server_fails_no_call(behind_proxy):
    a, proxy = behind_proxy(max_connections=MOST)
    proxy("delay 100")
    proxy("refuse 53300 sorry, too many clients already")
    wait_until(lambda: overlap(a) and proxy("refused"))

    assert overlap(a) and "cannot use the database" not in a.said()


# In C++ the renewals take over an open connection, which many_callers_test.cc tests.
@plays("postgresql", "sql", without={"cpp", *cast.GO}, also={"java"})
def test_further_connections_give_way_if_the_renewals_cannot_log_in(stage, behind_proxy):
    def backends_after_calls():
        """The calls may fail, because Node starts no campaign that it could not renew."""
        for call in [a.send(f"acquire {next(KEYS)} 0") for _ in range(3)]:
            call.answer()
        return len(stage.backends())

    a, proxy = behind_proxy(lease=LEASE, max_connections=MOST)
    proxy("delay 100")
    wait_until(lambda: backends_after_calls() > 2)
    proxy("refuse 53300 sorry, too many clients already")
    proxy("cut-before fence_renew")

    wait_until(lambda: backends_after_calls() <= 1)


@pytest.mark.long(but="python")
@WITH_A_POOL
def test_a_broken_call_pauses_further_connections(stage, behind_proxy):
    a, proxy = behind_proxy(lease=LEASE, max_connections=MOST)
    proxy("cut-before it-breaks")
    began = time.monotonic()
    assert a.ask("acquire it-breaks -").isdigit()
    proxy("delay 100")

    wait_until(lambda: overlap(a) and len(stage.backends()) > 2)
    assert time.monotonic() - began >= PAUSE_AFTER_BREAK


@pytest.mark.long(but="node")
@pytest.mark.expects_in_log("canceling wait for synchronous replication")  # C++ cancels its calls.
@plays("postgresql", without=cast.GO, also={"java"})  # The SQL edition's stage has no superuser.
def test_an_absent_synchronous_standby_does_not_fill_the_server(client, own, start, monkeypatch):
    def name_standbys(names):
        stage.database.rows(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
        stage.one("SELECT pg_reload_conf()")

    def hanging():
        return stage.one("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")

    monkeypatch.setenv("MAX_CONNECTIONS", str(MOST))
    with stage_on(own, client, start) as stage:
        a = stage.actor(lease=LEASE)
        name_standbys("absent")
        # The checkpointer makes the setting count, some time after the reload.
        wait_until(lambda: stage.one("SHOW synchronous_standby_names") == "absent")
        stage.database.rows("CHECKPOINT")
        began = time.monotonic()
        calls = [a.send(f"acquire k{n} -") for n in range(30)]
        wait_until(lambda: hanging() > 1)
        # The kept connection is replaced after each deadline, and a repeated call adds one more.
        holds_for(2 * DEADLINE + 2, lambda: hanging() <= MOST - 1 + 2 * (
            (time.monotonic() - began) // DEADLINE))
        name_standbys("")

        assert all(call.answer().isdigit() for call in calls)
