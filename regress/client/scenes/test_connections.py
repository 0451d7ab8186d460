"""A session's own connections: waits that end, idle ones, and their limit."""
import re
import time

import pytest
from client.scenes import cast
from client.scenes.fleet_stage import NEVER, held_by
from client.scenes.proxy_stage import LOGIN, QUIET, SECONDS, deadlines_since, held, logins
from client.scenes.scene_stage import holds_for, plays
from program import wait_until

OTHERS = {"cpp", *cast.GO}
WITH_A_POOL = plays("postgresql", "sql", without=cast.GO)
WITH_A_LIMIT_ON_WAITS = plays("postgresql", "sql", without=OTHERS, also={"java"})


def burst(actor, count):
    """Runs so many transactions at once. Returns a time before the first one's commit."""
    writes = [actor.send(f"write k{n} x pause").paused() for n in range(count)]
    before = time.monotonic()
    assert [write.go() for write in writes] == ["ok"] * count
    return before


def was_won_and_given_up(stage, key):
    won = stage.one("SELECT count(*) FROM oplog_status WHERE key = ? AND epoch > 0", key)
    return won and not stage.line(key)


@pytest.mark.long(but="python")
@WITH_A_LIMIT_ON_WAITS
def test_a_wait_ends_although_its_poll_hangs(stage, behind_proxy):
    a, proxy = behind_proxy(max_connections=3)
    held(proxy, "on-the-other", a, "acquire on-the-other 0")
    assert held(proxy, "late-win", a, "acquire late-win 2000").answer() == "connection_lost"
    others = [a.send(order) for order in ("acquire late-win 100", "acquire j 100", "once i 1 100")]
    assert [order.answer() for order in others] == ["connection_lost"] * 3
    assert logins(proxy) <= 3, "each new connection would leave a backend behind"
    keys = ["late-win"]
    if stage.client != "java":  # which has no call that opens a session of its own
        keys.append("own-win")
        assert held(proxy, "own-win", a, "alone own-win 2000").answer() == "connection_lost"
    proxy("free")

    wait_until(lambda: all(was_won_and_given_up(stage, key) for key in keys))
    assert a.ask("acquire j -").isdigit() and not stage.notes()


@WITH_A_LIMIT_ON_WAITS
def test_a_poll_that_wins_after_its_connection_was_closed(stage, behind_proxy):
    a, proxy = behind_proxy(lease=20000)
    proxy("count fence_resign")
    assert held(proxy, "late-win", a, "acquire late-win 2000").answer() == "connection_lost"
    wait_until(lambda: proxy("count fence_resign") >= 2)
    began = time.monotonic()
    proxy("free")

    wait_until(lambda: was_won_and_given_up(stage, "late-win"))
    assert time.monotonic() - began < 20, "the lease has expired instead"


@WITH_A_LIMIT_ON_WAITS
def test_a_wait_ends_although_its_login_hangs(behind_proxy):
    a, proxy = behind_proxy()
    before = logins(proxy)
    proxy("cut-before first-poll")
    assert held(proxy, LOGIN, a, "acquire first-poll 2000").answer() == "connection_lost"
    assert a.ask("acquire j 100") == "connection_lost"
    began = time.monotonic()
    proxy("free")

    assert a.ask("acquire i 0") == "1"
    assert logins(proxy) <= before + 1 + deadlines_since(began)


@WITH_A_LIMIT_ON_WAITS
def test_a_first_connection_and_a_wait_of_zero_keep_their_deadlines(behind_proxy):
    a, proxy = behind_proxy(keys=0)
    first = held(proxy, LOGIN, a, "acquire k 1")
    holds_for(SECONDS["wait_overrun"] + 0.5, lambda: not first.reply())
    began = time.monotonic()
    proxy("free")
    assert first.answer() == "1" or time.monotonic() - began >= SECONDS["wait_overrun"]

    single = held(proxy, "one-attempt", a, "acquire one-attempt 0")
    holds_for(SECONDS["wait_overrun"] + 0.5, lambda: not single.reply())
    proxy("free")
    assert single.answer() == "1"


@WITH_A_POOL
def test_a_burst_of_transactions_keeps_its_connections_for_a_while(stage, behind_proxy):
    a, _ = behind_proxy(keys=5)
    began = burst(a, 5)
    opened = 1 + 5 if stage.client == "cpp" else 2 + 5  # C++ also lends the one for calls.

    wait_until(lambda: len(stage.backends()) < opened)
    assert time.monotonic() - began >= SECONDS["idle_limit"]
    wait_until(lambda: len(stage.backends()) <= 2)
    holds_for(0.5, lambda: len(stage.backends()) == 2)


@WITH_A_POOL
def test_idle_connections_that_the_server_has_closed_fail_no_transaction(stage, behind_proxy):
    a, proxy = behind_proxy(keys=4)
    burst(a, 4)
    before, closed = proxy("ended"), stage.backends()
    stage.database.rows(f"SELECT pg_terminate_backend(unnest(ARRAY{list(closed)}))")
    wait_until(lambda: proxy("ended") >= before + len(closed))

    assert [a.ask("write k0 y"), a.ask("acquire j 0")] == ["ok", "1"]


@WITH_A_POOL
def test_silent_idle_connections_cost_one_ping(stage, behind_proxy):
    def risks_only_a_ping(*orders):
        before = proxy("swallowed")
        proxy("silence")
        assert {a.ask(order) for order in orders} == {"1", "ok"}
        assert proxy("swallowed") <= before + 1
        assert proxy("swallowed scene") == proxy("swallowed BEGIN") == 0

    a, proxy = behind_proxy(keys=3)
    burst(a, 3)
    holds_for(SECONDS["ping_after"], lambda: not a.losses())
    risks_only_a_ping("acquire j 0", "write j x")
    if stage.client == "cpp":  # which closes all idle connections when one breaks
        return

    burst(a, 3)
    proxy("cut-before it-breaks")
    began = time.monotonic()
    assert a.ask("write k0 it-breaks") == "connection_lost"
    # On a busy machine, a late answer to a ping may have closed the idle ones already.
    if time.monotonic() - began < SECONDS["ping_deadline"]:
        risks_only_a_ping("write k1 x", "acquire i 0")


@WITH_A_POOL
def test_calls_and_transactions_share_max_connections(behind_proxy):
    a, proxy = behind_proxy(keys=3, max_connections=4)
    polls = [held(proxy, f"slow-{n}", a, f"acquire slow-{n} 0") for n in range(3)]
    polls.append(a.send("acquire i 0"))
    holds_for(0.3, lambda: not any(poll.reply() for poll in polls) and logins(proxy) == 4)
    proxy("free")
    assert [poll.answer() for poll in polls] == ["1"] * 4

    first, _ = (a.send(f"write k{n} x pause").paused() for n in range(2))
    second = a.send("write k2 x pause")
    wait_until(lambda: "waiting for a connection" in a.said())
    poll, third = held(proxy, "on-the-kept", a, "acquire on-the-kept 0"), a.send("acquire j 0")
    holds_for(0.3, lambda: not third.reply())
    assert first.go() == "ok"
    second.paused()
    holds_for(0.3, lambda: not third.reply())
    assert [second.go(), third.answer(), poll.reply()] == ["ok", "1", None]


@plays("postgresql", "sql", without=cast.GO | cast.WITHOUT_CANCEL, also={"java"})
def test_nothing_overtakes_a_cancelled_call(stage, behind_proxy):
    a, proxy = behind_proxy(max_connections=3)
    proxy("count late-win")
    acquire = held(proxy, "late-win", a, "acquire late-win -")
    a.ask(f"cancel {acquire.id}")
    assert a.ask("acquire j 0") == "1"
    holds_for(0.5, lambda: proxy("count late-win") == 1)
    proxy("free")

    assert acquire.answer() == "cancelled"
    wait_until(lambda: was_won_and_given_up(stage, "late-win"))


@WITH_A_POOL
def test_overlapping_releases_are_sent_once(stage, behind_proxy):
    a, proxy = behind_proxy(keys=6, max_connections=4)
    proxy("count fence_release")
    proxy("delay 150")
    began = time.monotonic()
    releases = [a.send(f"release k{n}") for n in range(6)]
    assert [release.answer() for release in releases] == ["ok"] * 6

    wait_until(lambda: stage.leases() == 0)
    most = 6 + 6 * deadlines_since(began)
    holds_for(0.5, lambda: 6 <= proxy("count fence_release") <= most)


@WITH_A_POOL
def test_a_transaction_waits_for_a_connection_while_its_key_is_owned(stage, behind_proxy):
    a, _ = behind_proxy(keys=3, max_connections=3, lease=9000, max_stall=9000)
    a.send("rest k0 600000")
    first = a.send("write k0 first pause").paused()
    deposed, patient = a.send("write k1 deposed"), a.send("write k2 patient")
    holds_for(9 + 3.5, lambda: not deposed.reply() and not patient.reply())  # and one renewal
    stage.one("SELECT fence_depose('scene', 'k1')")

    assert [deposed.answer(), first.go(), patient.answer()] == ["refused", "ok", "ok"]
    line, = re.findall("waiting for a connection.*", a.said())
    assert re.search("max_?connections", line, re.I) and "stalled" not in a.said()


@pytest.mark.parametrize("limit", [None, 6])
@WITH_A_POOL
def test_a_transaction_whose_login_is_refused_waits_for_a_connection(stage, behind_proxy, limit):
    a, proxy = behind_proxy(keys=4, max_connections=limit)
    first = a.send("write k0 x pause").paused()
    proxy("refuse 53300 too many connections for role")
    others = [a.send(f"write k{n} x") for n in range(1, 4)]
    wait_until(lambda: proxy("refused"))
    holds_for(0.3, lambda: not any(other.reply() for other in others))

    assert [first.go(), *(other.answer() for other in others)] == ["ok"] * 4
    assert stage.notes() == ["x"] * 4


@WITH_A_POOL
def test_it_fails_if_there_is_none_to_wait_for(stage, behind_proxy):
    a, proxy = behind_proxy(keys=3)
    proxy("refuse 53300 too many connections for role")
    proxy("cut")
    writes = [a.send(f"write k{n} x") for n in range(3)]

    assert [write.answer() for write in writes] == ["connection_lost"] * 3 and not stage.notes()


@pytest.mark.parametrize("first_to_fail", ["renewal", "transaction"])
@plays("postgresql", without=cast.GO, long=True)
def test_transactions_overlap_again_after_an_outage(behind_proxy, first_to_fail):
    def overlap_before_a_pause_could_end():
        before = proxy("refused")
        writes = [a.send("write k0 x pause").paused()] if first_to_fail == "transaction" else []
        proxy("refuse 57P03 the database system is starting up")
        if writes:
            writes.append(a.send("write k1 x"))
        else:
            proxy("cut")
        wait_until(lambda: proxy("refused") > before)
        began = time.monotonic()
        if writes:
            proxy("cut")
            assert "ok" not in [writes[0].go(), writes[1].answer()]
        proxy("admit")
        return burst(a, 3) - began < SECONDS["growth_pause"] - 1

    for _ in range(5):  # A busy machine may be too slow to show it at once.
        a, proxy = behind_proxy(keys=3, lease=12000 if first_to_fail == "renewal" else QUIET)
        if overlap_before_a_pause_could_end():
            return
        assert [a.ask(f"release k{n}") for n in range(3)] == ["ok"] * 3
    pytest.fail("the transactions have waited for the end of growth_pause each time")


@WITH_A_POOL
def test_work_that_hangs_loses_its_connection_with_its_key(stage, behind_proxy):
    a, _ = behind_proxy(keys=2, max_connections=3, lease=9000)
    hanging, waiting = a.send("write k0 stale pause").paused(), a.send("write k1 next")
    stage.one("SELECT fence_depose('scene', 'k0')")

    assert [waiting.answer(), hanging.go(), stage.notes()] == ["ok", "refused", ["next"]]


@plays("postgresql", "sql", without=OTHERS)
def test_nested_transactions_and_a_fleet_exceed_max_connections(stage, behind_proxy):
    a, _ = behind_proxy(keys=2, max_connections=3)
    assert [a.ask("within k0 k1 inner"), a.ask(f"join 2 {NEVER} 0 idle")] == ["ok", "ok"]
    wait_until(lambda: held_by(a) == [0, 1] and a.said().count("gained") == 2)
    writes = [a.send(f"write {key} x pause").paused() for key in ("k0", 0, 1)]

    assert [write.go() for write in writes] == ["ok"] * 3
    wait_until(lambda: len(stage.backends()) <= 2)
