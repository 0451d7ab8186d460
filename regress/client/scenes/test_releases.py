"""Only the clients, or only the server, have been upgraded from the last release."""
import pytest
import release
import released_build
import variant
from client.scenes import cast
from client.scenes.fleet_stage import Fleet, held_by
from client.scenes.scene_stage import ENGINES, EVICTS, SHORT
from program import wait_until

pytestmark = [EVICTS, pytest.mark.parametrize("client, engine", [
    (client, engine) for client in ("python", "node", "cpp", "go", "java") for engine in ENGINES
    if engine != "sqlite" or "sqlite" in cast.HAS[client]])]


def share_the_work(stage, client_of_a):
    """`b` is today's client."""
    a, b = stage.actor("a", 60000, client_of_a), stage.actor("b", 60000)
    assert [a.ask("acquire k 0"), a.ask("write k a")] == ["1", "ok"]
    assert not stage.has("logs") or a.ask("append k one") == "1"
    waiting = b.send("acquire k -")
    wait_until(lambda: stage.line() == ["a", "b"])
    assert [a.ask("release k"), waiting.answer()] == ["ok", "2"]
    assert not stage.has("logs") or b.ask("read k 0") == "one"
    assert a.ask("acquire k 0") == "contended"

    for tick, first, second in (7, a, b), (8, b, a):
        overtaken = "skipped" if stage.client == "java" else f"overtaken:{tick}"
        assert [first.ask(f"job j {tick} - 0 throw"), first.ask(f"once j {tick} -"),
                second.ask(f"once j {tick} -"), second.ask("job j 1 - -")] == [
            "other", "ran", "skipped", overtaken]
    assert stage.notes("j") == ["7", "8"]

    frozen = stage.actor("frozen", SHORT, client_of_a)
    assert frozen.ask("acquire f 0") == "1"
    # On SQLite, an open transaction would keep the whole file locked.
    late = None if stage.sqlite else frozen.send("write f late pause").paused()
    stage.freeze(frozen)
    assert [a.ask("acquire f -"), a.ask("write f a")] == ["2", "ok"]
    frozen.program.thaw()
    assert (late.go() if late else frozen.ask("write f late")) == "refused"
    assert stage.notes("f") == ["a"]

    if stage.has("fleets"):
        a.close()
        b.close()
        fleet = Fleet(stage, 4)
        members = fleet.alone(client=client_of_a), fleet.join("b")
        fleet.settle(a=2, b=2)
        wait_until(lambda: sorted(sum(map(held_by, members), [])) == [0, 1, 2, 3])


@pytest.mark.long(but="node-sql")
@pytest.mark.parametrize("installed", [release.LAST])
def test_new_clients_on_the_server_of_the_last_release(stage, monkeypatch):
    if stage.sqlite:
        cast.use_sqlite_library(monkeypatch, released_build.library())
    share_the_work(stage, stage.client)


@pytest.mark.long(but="python-postgresql")
def test_its_clients_on_the_new_server(stage, monkeypatch):
    cast.use_sqlite_library(monkeypatch, variant.extension())
    share_the_work(stage, f"{stage.client}@last")
