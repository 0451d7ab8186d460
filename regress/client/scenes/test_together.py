"""Different clients on one key."""
import pytest
import variant
from places import AND_SQL_EDITION
from program import LONGEST, wait_until

pytestmark = [pytest.mark.parametrize("client", ["go"]), AND_SQL_EDITION]

CLIENTS = ["go", "python", "node", "cpp"]


def fence_run(stage, *flags):
    return stage.start(variant.built("client/fence"), "run", "--url", stage.url(), "--label", "run",
                       *flags, "scene", "k", "--", "sh", "-c", "echo ran at $FENCE_EPOCH")


def test_they_take_turns_in_order(stage):
    first, *others = (stage.actor(client, client=client) for client in CLIENTS)
    assert first.ask("acquire k 0") == "1"
    command = fence_run(stage)
    wait_until(lambda: stage.line() == ["go", "run"])
    waiting = []
    for actor in others:
        waiting.append(actor.send("acquire k -"))
        wait_until(lambda: len(stage.line()) == 2 + len(waiting))
    first.ask("release k")

    assert (command.process.wait(LONGEST), command.said()) == (0, "ran at 2\n")
    for epoch, (actor, order) in enumerate(zip(others, waiting), 3):
        assert [order.answer(), actor.ask("release k")] == [str(epoch), "ok"]


def test_they_agree_on_which_ticks_are_done(stage):
    actors = [stage.actor(client, client=client) for client in CLIENTS]

    def command(tick):
        program = fence_run(stage, "--tick", tick)
        assert program.process.wait(LONGEST) == 0
        return "ran" if "ran at" in program.said() else "skipped"

    hosts = [command, *(lambda tick, one=one: one.ask(f"once k {tick} -") for one in actors)]
    for turn in range(len(hosts)):  # the ticks pass 10, where text would sort otherwise
        assert [host(8 + turn) for host in hosts[turn:] + hosts[:turn]] == ["ran"] + ["skipped"] * 4
