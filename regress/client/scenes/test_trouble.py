"""What has started outlasts any trouble of the database, and logs it."""
import concurrent.futures
import json
import re
import time

import psycopg
import pytest
import variant
from client.scenes.fleet_stage import NEVER, Fleet, held_by
from client.scenes.scene_stage import (ON_POSTGRESQL, SHORT, STEADY, holds_for, minimal, plays,
                                       stage_on)
from databases import open_database
from program import wait_until

# All of PostgreSQL's classes but success, and some codes of Fence.
STATES = sorted({f"{kind.sqlstate[:2]}000" for kind in vars(psycopg.errors).values()
                 if isinstance(getattr(kind, "sqlstate", None), str)} - {"00000"}
                | {"01000", "ZF001", "ZF007", "ZF012", "ZF099"})
WRONG_PASSWORD = '28P01 password authentication failed for user "app"'
FULL_DISK = '53100 could not extend file "base/5/16384": No space left on device'
BEGINS, CONTINUES, ENDS = ("(?<!still )cannot use the database", "still cannot use the database",
                           "can use the database")


def count(words, program):
    return len(re.findall(words, program.said()))


def start_waiting(stage, role, **options):
    """Returns the actor, and its call that waits for the key `held`, or for a member's end."""
    actor = stage.actor(role, **options)
    if role == "member":
        assert actor.ask(f"join 1 {NEVER} 0 idle") == "ok"
        wait_until(lambda: held_by(actor))
        return actor, actor.send("wait")
    order = actor.send("lead held quiet" if role == "standby" else "acquire held -")
    await_answer(stage, role)
    return actor, order


def await_answer(stage, label):
    """A second poll shows that the first has been answered."""
    wait_until(lambda: label in stage.line("held"))
    holds_for(0.2, lambda: label in stage.line("held"))


def roles(stage):
    return ["waiter", *["standby"] * (stage.client != "cpp"), *["member"] * stage.has("fleets")]


@pytest.mark.long(but="python")
@pytest.mark.expects_in_log("trouble|at RAISE")  # XX000 is among them
@pytest.mark.long(but="0")
@pytest.mark.parametrize("third", range(3))
@plays("sql")
@minimal
def test_no_error_ends_a_call_whose_campaign_has_been_answered(client, own, start, third):
    def torment(proxy, call):
        def meets(counter, *orders):
            before = proxy(counter)
            for order in orders:
                proxy(order)
            wait_until(lambda: proxy(counter) > before or call.reply())
            assert not call.reply(), orders

        for state in STATES[third::3]:
            meets("refused", f"refuse {state} trouble", "cut")
            meets("barred", "admit", f"fail {state} trouble at scene")
        meets("trips", "admit")

    with stage_on(own, client, start) as stage, concurrent.futures.ThreadPoolExecutor() as threads:
        fleet = Fleet(stage, 1)
        release, started = fleet.take("held"), {}
        for role in roles(stage):
            port, proxy = stage.proxy()
            started[role] = proxy, *start_waiting(stage, role, lease=SHORT, port=port)
        for done in [threads.submit(torment, proxy, call) for proxy, _, call in started.values()]:
            done.result()
        release()

        waiter, call = started["waiter"][1:]
        if "standby" in started:
            wait_until(lambda: call.reply() or started["standby"][1].terms())
            assert not started["standby"][2].reply()
            started["standby"][1].program.kill()
        assert call.answer().isdigit()
        if "member" in started:
            wait_until(lambda: held_by(started["member"][1]))
            assert not started["member"][2].reply()


@pytest.mark.long(but="go_pq")
@plays("postgresql", also={"go_pq"})
@minimal
def test_a_connection_that_ends_between_an_error_and_ready_for_query_is_replaced(stage):
    owner, (port, proxy) = stage.actor("owner"), stage.proxy()
    assert owner.ask("acquire held 0") == "1"
    _, call = start_waiting(stage, "waiter", lease=SHORT, port=port)
    proxy("fatal ERROR:22000 trouble at scene")
    wait_until(lambda: not proxy("unspent"))
    assert owner.ask("release held") == "ok"

    assert call.answer().isdigit()  # A busy machine can cost it a short lease, and so an epoch.


def replace_by_a_copy(stage, server, engine):
    """As after pg_upgrade, the database then refuses every write until it is adopted."""
    name = stage.address["dbname"]
    if engine == "sql":
        stage.one("SELECT fence_config('failover_wait', 0)")
    stage.database.close()
    for statement in (f"CREATE DATABASE copy TEMPLATE {name}", f"DROP DATABASE {name} (FORCE)",
                      f"ALTER DATABASE copy RENAME TO {name}",
                      f"ALTER DATABASE {name} SET fence.failover_wait = 0"):
        server.sql(statement, "template1")
    stage.database = open_database(stage.place, administrator=True)


@pytest.mark.long(but="node")
@ON_POSTGRESQL
@minimal
def test_each_kind_of_trouble_is_outlasted_and_logged(client, engine, own, start, tmp_path,
                                                      monkeypatch):
    def all_log(words, *orders):
        before = [count(words, one) for one in programs]
        for order in orders:
            proxy(order)
        wait_until(lambda: not go_on() or all(
            count(words, one) > earlier for one, earlier in zip(programs, before)))
        assert go_on()

    def go_on():
        return not any(call.reply() for call in calls) and all(
            one.process.poll() is None for one in programs)

    def recover():
        wait_until(lambda: not go_on() or all(
            count(BEGINS, one) == count(ENDS, one) for one in programs))
        assert go_on()
        if client != "cpp":
            before = len(stage.notes("k"))
            wait_until(lambda: len(stage.notes("k")) > before)
        if stage.has("fleets"):
            wait_until(lambda: held_by(actors["member"]))

    monkeypatch.setenv("CONNECT_FAILS", str(flag := tmp_path / "fails"))
    with stage_on(own, client, start) as stage:
        Fleet(stage, 1).take("held")
        port, proxy = stage.proxy()
        started = {role: start_waiting(stage, role, lease=STEADY, port=port)
                   for role in roles(stage)}
        actors = {role: actor for role, (actor, _) in started.items()}
        calls, programs = [call for _, call in started.values()], []
        if client == "cpp":
            programs.append(start(variant.built("client/fence"), "run", "--label", "run", "--url",
                                  stage.url(port=port), "scene", "held", "--", "true"))
            await_answer(stage, "run")
        else:
            calls.append(stage.actor("leader", STEADY, port=port).lead("k"))
        programs += [actor.program for actor in stage.actors]

        all_log(BEGINS, "refuse XX000 could not reach the compute node", "cut")
        all_log(f"{CONTINUES}.*password", f"refuse {WRONG_PASSWORD}")
        holds_for(2, go_on)
        proxy("admit")
        recover()

        if client != "cpp":
            flag.touch()
            all_log("cannot use the database.*thrown", "cut")
            flag.unlink()
            recover()

        all_log("cannot use the database.*No space left", f"fail {FULL_DISK} at scene")
        proxy("admit")
        recover()

        all_log(BEGINS, "refuse 57P03 the database system is shutting down", "cut")
        replace_by_a_copy(stage, own, engine)
        all_log("cannot use the database.*adopt", "admit")
        outages = [count(BEGINS, one) for one in programs]
        holds_for(2, go_on)  # a member's reads succeed meanwhile
        assert [count(BEGINS, one) for one in programs] == outages
        stage.one("SELECT fence_adopt()")
        recover()
        stage.database.close()


@pytest.mark.long(but="go")
@ON_POSTGRESQL
@minimal
def test_logins_that_are_refused_for_ten_leases_end_the_calls(stage):
    Fleet(stage, 1).take("held")
    port, proxy = stage.proxy()
    calls = [start_waiting(stage, role, lease=600, port=port)[1] for role in roles(stage)]
    began = time.monotonic()
    proxy(f"refuse {WRONG_PASSWORD}")
    proxy("cut")

    wait_until(lambda: any(call.reply() for call in calls))
    assert time.monotonic() - began >= 6
    assert all("password" in " ".join(wait_until(call.reply)) for call in calls)
    assert all("refused for ten leases" in actor.said() for actor in stage.actors)


@ON_POSTGRESQL
@minimal
def test_a_wait_ends_at_its_limit_with_the_last_error_and_bad_input_at_once(stage):
    Fleet(stage, 1).take("held")
    port, proxy = stage.proxy()
    a = stage.actor(port=port)
    assert [a.ask("acquire k 0"), a.ask("release k")] == ["1", "ok"]
    for order in "acquire {} -", "lead {}":
        assert "ZF010" in " ".join(wait_until(a.send(order.format("k" * 2000)).reply))
    proxy("fail 42501 permission denied at forbidden")
    for order in "acquire forbidden -", "lead forbidden":
        assert re.search("denied|fence_grant_writer", " ".join(wait_until(a.send(order).reply)))
    proxy("admit")

    wait = a.send("acquire held 8000")
    await_answer(stage, "a")
    proxy("fail 53200 out of memory for now at scene")
    assert "memory for now" in " ".join(wait_until(wait.reply))
    assert proxy("barred") > 1


@pytest.mark.long(but="retry")
@pytest.mark.parametrize("option, error", [("retry", "23505 duplicate"), ("", FULL_DISK)])
@plays("postgresql", "sql", without={"cpp"})
@minimal
def test_a_leader_whose_work_fails_pauses_outside_the_line(stage, option, error):
    port, proxy = stage.proxy()
    a, b = stage.actor("a", SHORT, port=port), stage.actor("b")
    began = time.monotonic()
    proxy(f"fail {error} at INSERT INTO work")
    leading = a.lead(f"k {option}")
    wait_until(lambda: len(a.terms()) >= 4 or leading.reply())
    assert not leading.reply() and error.split()[1] in a.said()
    assert time.monotonic() - began >= (2 + 4 + 8) * SHORT / 10000

    wait_until(lambda: not stage.line())
    assert [b.ask("acquire k -").isdigit(), b.ask("release k")] == [True, "ok"]
    proxy("admit")
    wait_until(stage.notes)


@pytest.mark.long(but="python")
@plays("postgresql", "sql", without={"cpp"})
def test_events_have_their_fields(stage, monkeypatch):
    def events(actor, name):
        found = map(json.loads, re.findall(r"^event (.*)\n", actor.said(), re.M))
        return [event for event in found if event["event"] == name]

    def first(actor, name, level, **fields):
        event = wait_until(lambda: events(actor, name))[0]
        assert event.items() >= {"level": level, **fields}.items() and event["message"]
        return event

    monkeypatch.setenv("EVENTS", "1")
    Fleet(stage, 1).take("held")
    port, proxy = stage.proxy()
    (waiter, _), (standby, _) = (start_waiting(stage, role) for role in ("waiter", "standby"))
    member, _ = start_waiting(stage, "member")
    leader = stage.actor("a", 3 * STEADY, port=port)
    leader.lead("k quiet")
    key = {"label": "a", "namespace": "scene", "key": "k"}
    assert str(first(leader, "acquired", "info", **key)["epoch"]) == "1"
    first(member, "acquired", "info", label="member", key="0")
    assert member.ask("leave") == "ok"
    first(member, "released", "info", key="0")
    assert len(events(member, "acquired")) == 1  # none for the member key

    proxy("cut")  # an idle connection that a new one replaces
    holds_for(STEADY / 1000 + 0.5, lambda: not events(leader, "outage"))
    first(waiter, "waiting", "warning", label="waiter", key="held")
    first(standby, "waiting", "info", label="standby", key="held")

    proxy(f"fail {FULL_DISK} at scene")
    outage = first(leader, "outage", "warning", label="a", code="53100")
    assert str(first(leader, "lost", "warning", **key)["epoch"]) == "1"
    later = first(leader, "outage-continues", "warning", label="a", code="53100")
    proxy("admit")
    end = first(leader, "outage-ended", "warning", label="a", host=outage["host"])
    assert outage["duration_ms"] < 10000 <= later["duration_ms"] <= end["duration_ms"]
    assert "No space left" in later["message"] and "code" not in end
    assert outage["host"] in later["message"] and len(events(leader, "outage")) == 1
