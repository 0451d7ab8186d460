"""The C++ client's transaction that is evicted behind PgBouncer, which adds an error of its own."""
import pytest
from client.scenes.scene_stage import EVICTS, Stage
from pooler import Pooler
from program import wait_until


@EVICTS
@pytest.mark.parametrize("engine", ["postgresql", "sql"])
def test_it_reports_the_loss(place_server, place, database, start):
    def has_noticed():
        return "server conn crashed" in (pooler.folder / "log").read_text()

    stage = Stage("cpp", place, database, start)
    with Pooler(place_server, 3) as pooler:
        # No renewal is due that could find the loss first.
        a, b = stage.actor("a", 600000, host=pooler.folder, port=pooler.port), stage.actor("b")
        assert a.ask("acquire k 0") == "1"
        late = a.send("write k late pause").paused()
        assert [b.ask("claim k 2"), b.ask("write k b")] == ["2", "ok"]
        wait_until(has_noticed)

        assert late.go() == "refused"
        assert stage.notes() == ["b"]
