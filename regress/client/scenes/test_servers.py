"""Servers that restart or fail over."""
import pytest
from client.scenes.scene_stage import ON_POSTGRESQL, STEADY, minimal, stage_on
from program import wait_until


@pytest.mark.long(but="go")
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
