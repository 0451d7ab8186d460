"""Work that hangs, with and without max_stall. docs/guide/stalls.md has the timeline."""
import re

import pytest
from client.scenes import cast
from client.scenes.fleet_stage import Fleet, held_by, printed
from client.scenes.scene_stage import (ENGINES, ON_POSTGRESQL, SHORT, STEADY, holds_for, minimal,
                                       plays)
from program import wait_until

LEADERS = plays(*ENGINES, without={"cpp"})
LONG_ON_POSTGRESQL = plays("postgresql", "sql", without={"cpp"}, long=True)


def stalling(stage, label="a", **options):
    return stage.actor(label, STEADY, max_stall=STEADY, **options)


def open_transactions(stage):
    return stage.one("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()"
                     " AND xact_start < now() - interval '1 s' AND backend_type = 'client backend'")


def long_statements(stage):
    return stage.one("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
                     " AND datname = current_database()")


def ends_with_a_stall(order):
    reply = wait_until(order.reply)
    return reply[:3] == ["error", "refused", "-"] and "stalled" in " ".join(reply)


@plays(*ENGINES)
@minimal
def test_progress_keeps_a_key_and_nothing_else_does(stage):
    keeping = {"told": "progress told", "logged": f"{stage.append} logged x",
               "written": "write written a", "rested": "rest rested 50"}
    a = stalling(stage)
    for key in *keeping, "idle", "reading", "waiting":
        assert a.ask(f"acquire {key} 0") == "1"
    waiting = a.send("rest waiting -")

    def losses():
        for order in *keeping.values(), *["read reading 0"] * stage.has("logs"):
            a.ask(order)
        return sorted(a.losses())

    wait_until(lambda: len(losses()) >= 3)
    holds_for(STEADY / 2000, lambda: losses() == ["idle", "reading", "waiting"])
    assert waiting.answer() == "lost"
    assert re.search(r"idle.*has stalled.*\d|\d.*has stalled.*idle|has stalled.*idle.*\d", a.said())
    assert ends_with_a_stall(a.send(f"{stage.append} idle late"))
    assert stage.actor("b").ask("acquire idle 20000") == "2"
    assert stage.one("SELECT cause FROM fence_history WHERE key = 'idle' AND seq = 1") == "expired"


@LONG_ON_POSTGRESQL
@pytest.mark.timeout(300)
def test_without_the_option_hung_work_is_logged_and_keeps_its_key(stage):
    port, proxy = stage.proxy()
    hung, owner = stage.actor("hung", STEADY), stage.actor(lease=STEADY)
    silent = stage.actor("silent", STEADY, port=port)
    content = stage.actor("content", STEADY, max_stall="inf")
    member = Fleet(stage, 1, STEADY).alone("write")
    for actor, key in (hung, "hung"), (silent, "silent"), (content, "content"):
        actor.lead(key)
    assert owner.ask("acquire owned 0") == "1"
    hangs = [content.hang("content stuck"), hung.hang("hung stuck"), member.hang("0 stuck")]
    job = stage.actor("job", STEADY)
    hangs.append(job.send("job nightly 7 - 0 pause").paused())
    proxy("hold hung")
    assert silent.ask("hang silent inside") == "ok"

    warned = hung, silent, member, job
    wait_until(lambda: all("no progress" in actor.said() for actor in warned), 120)
    holds_for(STEADY / 1000, lambda: [actor.said().count("no progress") for actor in (
        *warned, content, owner)] == [1, 1, 1, 1, 0, 0])
    assert re.search("max_?stall", hung.said(), re.I)
    assert [actor.losses() for actor in stage.actors] == [[]] * 6
    assert [hang.go() for hang in hangs] + [owner.ask("write owned late")] == [
        "ok", "ok", "ok", "ran", "ok"]
    before = len(stage.notes("hung"))
    wait_until(lambda: len(stage.notes("hung")) > before)
    assert hung.terms() == content.terms() == [1]


@pytest.mark.long(but="go")
@LEADERS
@minimal
def test_a_leader_whose_work_ends_at_the_loss_campaigns_again(stage):
    a, quiet = stalling(stage), stalling(stage, "quiet")
    quiet.lead("q quiet")
    leading = a.lead("k")
    hang = a.hang("k until-loss")

    wait_until(lambda: a.terms() == [1, 2])
    assert hang.woke() and "has stalled" in a.said() and not leading.reply()
    assert quiet.terms() == [1] and "has stalled" not in quiet.said()


@pytest.mark.long(but="python")
@LEADERS
@minimal
def test_a_successor_follows_stuck_work_and_its_process_does_not_stay_idle(stage, client):
    a, b = stalling(stage), stalling(stage, "b")
    leading = a.lead("k")
    b.send("lead k")
    hang = a.hang("k stuck")

    wait_until(lambda: "b" in stage.notes())
    if client == "python_async":  # which cancels it
        wait_until(lambda: stage.line() == ["b", "a"])
        assert hang.woke() and not leading.reply()
    else:
        assert ends_with_a_stall(leading) and "restart" in a.said()
    assert stage.one("SELECT max(epoch) FROM work WHERE note = 'a'") == 1


@plays(*ENGINES, without={"cpp"}, long=True)
@minimal
def test_work_that_outlasts_any_other_loss_ends_lead_too(stage):
    a = stalling(stage)
    leading = a.lead("k")
    a.hang("k deaf")
    stage.one("SELECT fence_depose('scene', 'k')")

    wait_until(a.losses)
    holds_for(STEADY / 1000, lambda: not leading.reply())
    assert wait_until(leading.reply)[:3] == ["error", "refused", "ZF003"]


@LONG_ON_POSTGRESQL
@pytest.mark.parametrize("connections", ["cut", "silence"])
def test_no_leader_or_member_exits_during_an_outage(stage, connections):
    port, proxy = stage.proxy()
    options = {"lease": SHORT, "max_stall": SHORT, "port": port}
    healthy, hung = stage.actor("healthy", **options), stage.actor("hung", **options)
    member = Fleet(stage, 4).alone("write", **options)
    *orders, stuck = member.send("wait"), healthy.lead("k"), hung.lead("j")
    hung.hang("j deaf")
    proxy("refuse 57P03 the database system is starting up")
    proxy(connections)

    holds_for(6 * SHORT / 1000, lambda: not any(order.reply() for order in (*orders, stuck)))
    terms = healthy.terms()
    proxy("admit")
    assert stuck.answer() == "refused"
    wait_until(lambda: healthy.terms() != terms and len(held_by(member)) == 4)
    assert not any(order.reply() for order in orders)


@pytest.mark.long(but="python")
@ON_POSTGRESQL
@minimal
def test_a_stall_ends_a_hung_transaction_and_a_long_statement_without_a_successor(stage):
    a, b = stalling(stage), stalling(stage, "b")
    assert a.ask("acquire k 0") == "1"
    write = a.send("write k hung pause").paused()
    job = b.send("job j 1 - 0 own[ insert:o slow:o ]").paused()
    wait_until(lambda: open_transactions(stage) == 2)

    wait_until(lambda: open_transactions(stage) == 0)
    assert [write.go(), job.answer(), stage.notes()] == ["refused", "refused", []]


@plays("postgresql", "sql", without=cast.PGX)  # pgx needs the key's context on the statement
@minimal
def test_the_end_of_max_hold_cancels_a_statement_too(stage):
    def waiting():
        return stage.one("SELECT count(*) FROM pg_locks WHERE relation = 'work'::regclass AND NOT"
                         " granted AND database = (SELECT oid FROM pg_database"
                         " WHERE datname = current_database())")

    a = stage.actor(lease=SHORT)
    stage.database.rows("BEGIN; LOCK work")
    assert a.ask("acquire k 0 500") == "1"
    write = a.send("write k late")
    wait_until(waiting)

    assert write.answer() == "refused"
    wait_until(lambda: not waiting(), 10)


@plays("postgresql", "sql", without={"cpp"})
@minimal
def test_sigterm_cancels_a_leaders_statement(stage):
    a = stalling(stage)
    leading = a.lead("k")
    a.hang("k statement")
    wait_until(lambda: long_statements(stage))
    a.program.process.terminate()

    assert leading.answer() == "ok"
    a.program.kill()
    wait_until(lambda: not stage.backends())


@plays("sqlite", without={"cpp", "python_async", "go_pq"}, long=True)
def test_on_sqlite_work_that_hangs_with_the_write_lock_ends_lead(stage):
    a = stalling(stage)
    leading = a.lead("k")
    a.hang("k inside")

    assert leading.answer() == "refused" and "restart" in a.said()  # the lock stops renewals first
    a.program.kill()
    stage.actor("b").lead("k")
    assert "hung" not in stage.notes()


@pytest.mark.long(but="node")
@plays("postgresql", "sql", without={"cpp", "go_pq"})  # lib/pq stays blocked, so its lead ends
@minimal
def test_work_restarts_after_a_long_statement_and_after_a_silent_connection(stage):
    port, proxy = stage.proxy()
    slow, silent = stalling(stage, "slow"), stalling(stage, "silent", port=port)
    orders = slow.lead("k"), silent.lead("j")
    slow.hang("k statement")
    proxy("hold hung")  # the note that it inserts
    assert silent.ask("hang j inside") == "ok"

    wait_until(lambda: stage.one("SELECT count(DISTINCT key) FROM work WHERE epoch = 2") == 2)
    wait_until(lambda: open_transactions(stage) == 0)
    assert "hung" not in stage.notes() and not any(order.reply() for order in orders)
    assert "has stalled" in slow.said() and "has stalled" in silent.said()


# database/sql ends such a transaction with the work's context.
@plays("postgresql", "sql", without={"cpp", *cast.GO}, long=True)
def test_on_the_applications_connection_the_successor_evicts_only_an_idle_transaction(stage):
    a, b = stalling(stage), stage.actor("b", STEADY)
    for key, step in ("idle", "pause"), ("busy", "slow:a"):
        a.send(f"job {key} 1 - 0 begin:a assert:a insert:a {step}").paused()

    wait_until(lambda: stage.leases() == 0)
    assert open_transactions(stage) == 2
    assert [b.ask("acquire idle 20000"), b.ask("acquire busy 20000")] == ["2", "2"]
    wait_until(lambda: open_transactions(stage) == 1)
    assert long_statements(stage) == 1


@LEADERS
def test_a_stalled_shard_is_taken_again_before_its_drain_ends_and_the_others_stay(stage, client):
    fleet = Fleet(stage, 2, STEADY)
    a = fleet.alone("write", max_stall=STEADY)
    hang = a.hang("0 stuck")

    wait_until(lambda: stage.one("SELECT max(epoch) FROM work WHERE key = '0'") == 2)
    assert fleet.owners() == {0: ("a", 2), 1: ("a", 1)}
    assert hang.woke() == (client == "python_async")


@plays(*ENGINES, without={"cpp"}, long=True)
def test_a_member_leaves_if_a_shard_stalls_beside_its_earlier_work(stage):
    fleet = Fleet(stage, 2, STEADY)
    a = fleet.alone("write", drain=500, max_stall=STEADY)
    waiting = a.send("wait")
    a.hang("0 deaf")
    wait_until(lambda: printed(a, "gained").count(0) == 2)
    assert not waiting.reply()
    a.hang("0 deaf")

    assert waiting.answer() == "refused" and "restart" in a.said()
    wait_until(lambda: not fleet.leased())


@plays(*ENGINES, without={"cpp"}, long=True)
def test_a_shard_without_work_stalls_only_during_an_admission(stage):
    fleet = Fleet(stage, 4, STEADY)
    a = fleet.alone("return", max_stall=STEADY)
    hung, logging, late = (next(fleet.keys_of(shard)) for shard in range(3))
    assert a.ask(f"open 1 {logging}") == "1"
    for key in hung, logging:
        a.send(f"admit {key} pause").paused()

    def epochs():
        assert a.ask(f"append {logging} x").isdigit()
        return [epoch for _, (_, epoch) in sorted(fleet.owners().items())]

    wait_until(lambda: epochs() == [2, 1, 1, 1])
    a.send(f"admit {late} pause").paused()  # its clock starts now
    holds_for(STEADY / 1000, lambda: epochs() == [2, 1, 1, 1])


@LONG_ON_POSTGRESQL
def test_waiting_for_a_shared_connection_is_no_stall(stage):
    fleet = Fleet(stage, 3, STEADY)
    a = fleet.alone("write", max_stall=STEADY)
    a.hang("0 statement")
    a.hang("1 statement")

    wait_until(lambda: stage.one("SELECT count(DISTINCT key) FROM work WHERE epoch = 2") >= 2)
    assert fleet.owners()[2] == ("a", 1)
