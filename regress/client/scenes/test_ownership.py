"""One key and several processes: turns, pauses, kills and cancellation."""
import time

import pytest
from client.scenes import cast
from client.scenes.scene_stage import (ENGINES, EVERYWHERE, ON_POSTGRESQL, SHORT, STEADY, minimal,
                                       plays)
from program import wait_until


@pytest.mark.long(but="python")
@EVERYWHERE
@minimal
def test_owners_take_turns_in_order(stage):
    a, b, c = (stage.actor(label, lease=30000) for label in "abc")
    assert [a.ask("acquire k 0"), a.ask("write k a")] == ["1", "ok"]
    assert not stage.has("logs") or a.ask("append k x") == "1"
    assert b.ask("acquire k 0") == b.ask("acquire k 100") == "contended"
    assert stage.line() == ["a"]  # a wait that ran out leaves no place behind
    second = b.send("acquire k -")
    wait_until(lambda: stage.line() == ["a", "b"])
    third = c.send("acquire k -")
    wait_until(lambda: stage.line() == ["a", "b", "c"])

    assert a.ask("release k") == "ok"
    assert second.answer(10) == "2" and not third.reply()
    assert b.ask("write k b") == "ok"
    assert not stage.has("logs") or (b.ask("append k y"), stage.log()) == ("2", ["x", "y"])
    b.close()

    assert third.answer(10) == "3"
    assert (stage.notes(), a.losses()) == (["a", "b"], [])


@plays(*ENGINES, first=pytest.mark.quick)
@minimal
def test_a_paused_owner_is_replaced_and_writes_nothing(stage):
    a, b = stage.actor("host-a", SHORT), stage.actor("b")
    assert a.ask("acquire k 0") == "1"
    stage.freeze(a)
    assert [b.ask("acquire k -"), b.ask("write k b")] == ["2", "ok"]
    late = [a.send("write k late"), a.send(f"{stage.append} k late")]
    a.program.thaw()

    assert [order.answer() for order in late] == ["refused", "refused"]
    wait_until(a.losses)
    a.close()
    assert (a.losses(), stage.notes(), stage.log(), stage.line()) == (["k"], ["b"], [], ["b"])
    assert a.said().count("host-a") == 1  # the loss is logged once, with the label


@ON_POSTGRESQL
@minimal
def test_an_owner_paused_in_its_transaction_blocks_nobody_and_is_refused(stage):
    a, b = stage.actor("a", SHORT), stage.actor("b", 60000)
    assert a.ask("acquire k 0") == "1"
    late = a.send("write k late pause").paused()
    a.program.freeze()
    assert [b.ask("acquire k -"), b.ask("write k b")] == ["2", "ok"]
    a.program.thaw()

    assert late.go() == "refused"
    assert stage.notes() == ["b"]


@EVERYWHERE
@minimal
def test_a_transaction_that_the_application_has_replaced_is_no_success(stage):
    a = stage.actor(lease=30000)

    assert [a.ask(order) for order in ("acquire k 0", "write k lost restart", "write k kept")] == [
        "1", "other", "ok"]
    assert stage.notes() == ["kept"]


@pytest.mark.long(but="node")
@EVERYWHERE
@minimal
def test_a_killed_owner_and_a_killed_waiter_are_passed(stage):
    a, b, c = stage.actor("a", SHORT), stage.actor("b", STEADY), stage.actor("c")
    assert a.ask("acquire k 0") == "1"
    b.send("acquire k -")
    wait_until(lambda: "b" in stage.line())
    b.program.kill()
    a.program.kill()

    assert c.ask("acquire k 15000") == "2"


@EVERYWHERE
@minimal
def test_renewal_stops_after_max_hold(stage):
    a, b = stage.actor("a", SHORT), stage.actor("b")
    began = time.monotonic()
    assert a.ask("acquire k 0 1500") == "1"

    assert b.ask("acquire k 15000") == "2"
    assert time.monotonic() - began >= 1.5
    assert a.ask(f"{stage.append} k late") == "refused"


@EVERYWHERE
def test_a_claim_is_leased_and_yields_only_to_a_higher_one(stage):
    a, b = stage.actor("a"), stage.actor("b")
    assert [a.ask("claim k 7"), a.ask("append k x")] == ["7", "1"]

    assert [b.ask("acquire k 0"), b.ask("claim k 6"), b.ask("claim k 8")] == [
        "contended", "refused", "8"]
    assert [a.ask("write k late"), b.ask("append k y")] == ["refused", "2"]
    assert stage.notes() == []


@plays("sqlite", "postgresql")
def test_a_nested_acquire_of_the_same_key_fails_at_once(stage):
    assert stage.actor(lease=30000).ask("nested k", 10) in ("other", "contended")
    assert stage.line() == []


@plays(*ENGINES, without=cast.WITHOUT_CANCEL)
@minimal
def test_a_cancelled_acquire_leaves_the_line(stage):
    a, b = stage.actor("a"), stage.actor("b")
    assert a.ask("acquire k 0") == "1"
    waiting = b.send("acquire k -")
    wait_until(lambda: stage.line() == ["a", "b"])
    b.ask(f"cancel {waiting.id}")

    assert waiting.answer() == "cancelled"
    wait_until(lambda: stage.line() == ["a"], 10)  # an abandoned place would last for 30 s


@pytest.mark.long(but="go")
@ON_POSTGRESQL
@minimal
def test_a_waiter_delays_neither_vacuum_nor_an_index(stage):
    a, b = stage.actor("a"), stage.actor("b")
    assert a.ask("acquire k 0") == "1"
    stage.database.rows("CREATE TABLE other AS SELECT generate_series(1, 1000) AS n")
    b.send("acquire k -")
    wait_until(lambda: stage.line() == ["a", "b"])
    stage.database.rows("DELETE FROM other")
    stage.database.rows("SET statement_timeout = '20s'")

    def is_emptied():
        stage.database.rows("VACUUM other")
        return stage.one("SELECT pg_relation_size('other')") == 0

    wait_until(is_emptied)
    stage.database.rows("CREATE INDEX CONCURRENTLY ON other(n)")
    assert stage.line() == ["a", "b"]


@ON_POSTGRESQL
@minimal
def test_the_default_isolation_level_does_not_matter(stage):
    stage.database.rows(f"ALTER DATABASE {stage.address['dbname']}"
                        " SET default_transaction_isolation = 'repeatable read'")
    a, b = stage.actor("a"), stage.actor("b", STEADY)
    orders = "acquire k 0", f"{stage.append} k x", "write k a", "release k"
    assert [a.ask(order) for order in orders] == ["1", stage.idx(1), "ok", "ok"]

    assert [b.ask(order) for order in ("acquire k 0", "once j 1 0", "once j 1 0")] == [
        "2", "ran", "skipped"]
    wait_until(lambda: stage.one("SELECT remaining_ms FROM fence_leases") < 3200)
    wait_until(lambda: stage.one("SELECT remaining_ms FROM fence_leases") > 3200)
