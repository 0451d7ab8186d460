"""Connections that end, fall silent, lose a reply, or pass through a full pool."""
import re
import time

import pytest
from client.scenes import cast
from client.scenes.scene_stage import ON_POSTGRESQL, SHORT, STEADY, holds_for, minimal, plays
from pooler import Pooler
from program import wait_until


@ON_POSTGRESQL
@minimal
def test_an_owner_keeps_its_key_when_its_connections_are_cut(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=STEADY, port=port)
    assert [a.ask("acquire k 0"), a.ask("write k 1")] == ["1", "ok"]
    proxy("cut")

    holds_for(STEADY / 1000, lambda: stage.line() == ["a"])
    assert a.ask(f"{stage.append} k x") == stage.idx(1)
    assert [a.ask("write k 2"), a.losses()] == ["ok", []]


@pytest.mark.long(but="java")
@ON_POSTGRESQL
@minimal
def test_silent_connections_are_replaced_by_an_owner_and_by_a_waiter(stage):
    port, proxy = stage.proxy()
    a, b = stage.actor("a", 6000, port=port), stage.actor("b", 6000, port=port)
    assert a.ask("acquire k 0") == "1"
    waiting = b.send("acquire k -")
    wait_until(lambda: stage.line() == ["a", "b"])
    proxy("silence")
    append = a.send(f"{stage.append} k x")

    holds_for(6, lambda: stage.line()[0] == "a")
    assert [append.answer(60), a.losses(), a.ask("release k")] == [stage.idx(1), [], "ok"]
    assert [waiting.answer(60), b.ask(f"{stage.append} k y")] == ["2", stage.idx(2)]


@pytest.mark.parametrize("client, engine", [("go_pool", "postgresql")])
def test_an_owner_keeps_its_key_when_a_full_pgxpool_falls_silent(stage, monkeypatch):
    monkeypatch.setenv("MOST_CONNECTIONS", "13")
    port, proxy = stage.proxy()
    a = stage.actor(lease=12000, port=port)
    assert a.ask("hold k 12") == "ok"
    writes = [a.send(f"write k{n} x pause").paused() for n in range(12)]
    assert [write.go() for write in writes] == ["ok"] * 12 and len(stage.backends()) == 13
    proxy("silence")
    later = stage.one("SELECT clock_timestamp() + interval '13 s'")  # than any renewal sent so far

    wait_until(lambda: a.losses() or stage.one(
        "SELECT bool_and(now() + remaining_ms * interval '1 ms' > ?) FROM fence_leases", later))
    assert (a.losses(), stage.leases()) == ([], 12)


@pytest.mark.parametrize("client, engine", [("go", "postgresql")])
def test_a_transaction_that_begins_on_a_silent_connection_frees_its_place(stage, monkeypatch):
    monkeypatch.setenv("MOST_CONNECTIONS", "2")
    port, proxy = stage.proxy()
    a = stage.actor(lease=30000, port=port)  # with less, the renewals would notice first
    assert a.ask("acquire k 0") == "1"
    proxy("silence")
    assert "ok" in (a.ask("write k x") for _ in range(2))


@pytest.mark.parametrize("client, engine", [("go_pool", "postgresql")])
def test_the_error_names_a_pgxpool_of_one(stage, monkeypatch):
    monkeypatch.setenv("MOST_CONNECTIONS", "1")
    a = stage.actor(lease=STEADY, cold=True)  # Its first call is to miss its deadline.
    a.send("lead k")
    outage = wait_until(lambda: re.search("cannot use the database.*\n", a.said()))
    assert "pool_max_conns" in outage[0]


@pytest.mark.long(but="java")
@ON_POSTGRESQL
@minimal
def test_without_a_server_the_key_is_lost_and_no_call_hangs(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=SHORT, port=port)
    assert [a.ask("acquire k 0"), a.ask("acquire j 0")] == ["1", "1"]
    write = a.send("write j late pause").paused()
    proxy.program.freeze()
    append = a.send(f"{stage.append} k x")

    wait_until(lambda: sorted(a.losses()) == ["j", "k"], 5)
    assert append.answer() in ("refused", "unknown_outcome")
    assert write.go() in ("refused", "unknown_outcome")
    assert a.ask(f"{stage.append} k y", 5) in ("refused", "unknown_outcome")
    a.close()


@ON_POSTGRESQL
@minimal
def test_a_lost_reply_repeats_no_effect_and_is_not_taken_for_a_failure(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=30000, port=port)
    proxy("cut-after fence_campaign")
    assert a.ask("acquire k 10000") == "1"
    if stage.has("logs"):
        for fate in ("before", "after"):
            proxy(f"cut-{fate} entry-{fate}")
            assert a.ask(f"append k entry-{fate}").isdigit()
        assert stage.log() == ["entry-before", "entry-after"]

    for fate, key in ("before", "i"), ("after", "j"):
        assert a.ask(f"acquire {key} 0") == "1"
        write = a.send(f"write {key} {fate} pause").paused()
        proxy(f"cut-{fate} {stage.commit}")
        assert write.go() == "unknown_outcome"
    assert (stage.notes(), proxy("unspent")) == (["after"], 0)


@ON_POSTGRESQL
@minimal
def test_a_win_that_is_answered_late_is_renewed_before_the_work(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=STEADY, port=port)
    proxy("hold slow-poll")
    acquire = a.send("acquire slow-poll -")
    wait_until(lambda: proxy("unspent") == 0)
    holds_for(STEADY / 1000 * 3 / 4, lambda: not a.losses())
    proxy("free")

    assert [acquire.answer(), a.ask("write slow-poll x"), a.losses()] == ["1", "ok", []]


@plays("postgresql", "sql", without=cast.WITHOUT_CANCEL)
@minimal
def test_an_acquire_that_is_cancelled_as_it_wins_leaves_no_lease(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=30000, port=port)
    assert a.ask("acquire j 0") == "1"
    proxy("hold won-too-late")
    acquire = a.send("acquire won-too-late -")
    wait_until(lambda: proxy("unspent") == 0)
    a.ask(f"cancel {acquire.id}")
    proxy("free")

    if acquire.answer() != "cancelled":  # the reply may overtake the cancellation
        a.ask("release won-too-late")
    wait_until(lambda: stage.line("won-too-late") == [], 15)


@pytest.mark.long(but="go")
@ON_POSTGRESQL
@minimal
def test_twenty_waiters_on_a_pool_of_one_do_not_depose_the_leader(stage, place_server):
    with Pooler(place_server) as pooler:
        a, *others = (stage.actor(label, STEADY, host=pooler.folder, port=pooler.port)
                      for label in "abcde")
        keys = "ghijk"  # a session's waiters for one key would poll as one
        for key in keys:
            assert a.ask(f"acquire {key} 0") == "1"
            for other in others:
                other.send(f"acquire {key} -")
        wait_until(lambda: all(len(stage.line(key)) == 5 for key in keys))

        end = time.monotonic() + STEADY / 1000
        while time.monotonic() < end:  # often enough for a driver to prepare its statements
            assert not stage.has("logs") or a.ask("append k x").isdigit()
            assert a.ask("write k x") == "ok"
        assert (a.losses(), stage.line()[0]) == ([], "a")
