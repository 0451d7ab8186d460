"""Servers that restart, fail over, or have an older Fence."""
import contextlib
import shutil

import pytest
import variant
from client.scenes.scene_stage import (ON_POSTGRESQL, STEADY, Stage, holds_for, minimal, plays,
                                       stage_of_release, stage_on)
from databases import answer, open_database
from pgserver import TOP
from program import wait_until


@ON_POSTGRESQL
@minimal
def test_owners_and_leaders_go_on_after_a_restart(client, own, start):
    with stage_on(own, client, start) as stage:
        a, b, leader = (stage.actor(label, 30000) for label in "abc")
        assert a.ask("acquire k 0") == "1"
        waiting = b.send("acquire k -")
        leader.send("lead j")
        wait_until(lambda: stage.notes() and stage.line() == ["a", "b"])
    own.stop()
    # The leader's write fails meanwhile. If that ends its term, so does its release.
    assert a.ask("write k lost", 60) == "connection_lost"
    own.start()

    def rows():
        return int(own.sql("SELECT count(*) FROM work WHERE key = 'j'"))

    before = rows()
    wait_until(lambda: rows() > before, 15)  # sooner than its own lease would expire
    assert a.ask(f"{stage.append} k x") == stage.idx(1)
    assert [a.ask("release k"), waiting.answer(15)] == ["ok", "2"]


@pytest.mark.long(but="java")
@ON_POSTGRESQL
@minimal
def test_after_a_failover_an_owner_is_refused_and_acquires_again(stage_with_standby):
    stage = stage_with_standby
    stage.set_failover_wait(1000)
    a = stage.actor(lease=STEADY)
    assert [a.ask("acquire k 0"), a.ask(f"{stage.append} k x")] == ["1", stage.idx(1)]
    stage.fail_over()

    wait_until(a.losses)
    assert a.ask(f"{stage.append} k late") == "refused"
    assert int(a.ask("acquire k 20000")) > 10**15
    assert a.ask(f"{stage.append} k y") == stage.idx(2)


def play_on_0_2_0(stage):
    a, b = stage.actor("a", STEADY), stage.actor("b", STEADY)
    assert [a.ask("hold k 3"), a.ask("append k0 x"), a.ask("write k1 a")] == ["ok", "1", "ok"]
    assert [b.ask("acquire k0 0"), b.ask("claim k2 5")] == ["contended", "5"]
    waiting = b.send("acquire k0 -")

    holds_for(STEADY / 1000, lambda: stage.leases() == 3 and not waiting.reply())
    assert [a.losses(), a.ask("release k0"), waiting.answer()] == [["k2"], "ok", "2"]
    assert [a.ask("once j 1 0"), b.ask("once j 1 0")] == ["ran", "skipped"]


@plays("sqlite")
def test_a_file_of_0_2_0_is_enough(client, engine, start, tmp_path):
    path = shutil.copy(TOP / "regress/sqlite/fixtures/0.2.0.db", tmp_path)
    place = engine, path, variant.extension()
    with contextlib.closing(open_database(place)) as database:
        play_on_0_2_0(Stage(client, place, database, start))
        assert answer(database, "SELECT fence_capabilities()")["format"] == "5"


@pytest.mark.long
@ON_POSTGRESQL
def test_a_server_of_0_2_0_is_enough(client, place_server, start):
    with stage_of_release("0.2.0", place_server, client, start) as stage:
        play_on_0_2_0(stage)
