"""Only the clients, or only the server, have been upgraded from the last release."""
import pytest
import release
from client.scenes.fleet_stage import Fleet, held_by
from client.scenes.scene_stage import ON_POSTGRESQL, SHORT, plays, stage_of_release
from program import wait_until

LAST = release.VERSIONS[-1]


def share_the_work(stage, client_of_a):
    """`b` is today's client."""
    a, b = stage.actor("a", 60000, client_of_a), stage.actor("b", 60000)
    assert [a.ask("acquire k 0"), a.ask("append k one"), a.ask("write k a")] == ["1", "1", "ok"]
    waiting = b.send("acquire k -")
    wait_until(lambda: stage.line() == ["a", "b"])
    assert [a.ask("release k"), waiting.answer(), b.ask("read k 0")] == ["ok", "2", "one"]
    assert a.ask("acquire k 0") == "contended"

    for tick, first, second in (7, a, b), (8, b, a):
        assert [first.ask(f"job j {tick} - 0 throw"), first.ask(f"once j {tick} -"),
                second.ask(f"once j {tick} -"), second.ask("job j 1 - -")] == [
            "other", "ran", "skipped", f"overtaken:{tick}"]
    assert stage.notes("j") == ["7", "8"]

    frozen = stage.actor("frozen", SHORT, client_of_a)
    assert frozen.ask("acquire f 0") == "1"
    late = frozen.send("write f late pause").paused()
    stage.freeze(frozen)
    assert [a.ask("acquire f -"), a.ask("write f a")] == ["2", "ok"]
    frozen.program.thaw()
    assert (late.go(), stage.notes("f")) == ("refused", ["a"])

    if stage.has("fleets"):
        a.close()
        b.close()
        fleet = Fleet(stage, 4)
        members = fleet.alone(client=client_of_a), fleet.join("b")
        fleet.settle(a=2, b=2)
        wait_until(lambda: sorted(sum(map(held_by, members), [])) == [0, 1, 2, 3])


@ON_POSTGRESQL
def test_new_clients_on_the_server_of_the_last_release(client, place_server, start):
    with stage_of_release(LAST, place_server, client, start) as stage:
        share_the_work(stage, client)


@plays("postgresql", "sql", without={"cpp"})
def test_its_clients_on_the_new_server(stage):
    share_the_work(stage, f"{stage.client}@{LAST}")


@pytest.mark.long  # it compiles that release's library
@pytest.mark.expects_in_log("fence terminated process")
@pytest.mark.parametrize("client, engine", [("cpp", "postgresql"), ("cpp", "sql")])
def test_its_cpp_client_on_the_new_server(stage):
    share_the_work(stage, f"cpp@{LAST}")
