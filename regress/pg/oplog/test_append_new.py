"""A pipeline without BEGIN that starts with fenced_append_new commits once, however many copies
of it arrive. conformance/oplog/append_new.sql has the function's other rules."""
import pytest
from app_scene import ON_BOTH_EDITIONS
from program import wait_until
from protected import make_table, rows
from scene import owner
from sql_edition import APP
from wire import FLUSH, SYNC, Wire, extended

pytestmark = ON_BOTH_EDITIONS


@pytest.fixture(name="connect")
def connector(scene, edition):
    make_table(scene.server)
    scene.claim(1)
    wires = []

    def connect():
        wires.append(Wire(scene.server, **({} if edition == "extension" else {"user": APP})))
        return wires[-1]
    yield connect
    for wire in wires:
        wire.close()


def batch(scene, idx, part, expects=True):
    """An entry, a status and a protected row. Copies differ in part, so that no unique index
    refuses them."""
    me = f"'n', '{scene.key}', 1, '{owner(1)}'"
    last = idx - 1 if expects else "NULL"
    return (extended(f"SELECT fence.fenced_append_new({me}, '{{{idx}}}', '{{done}}', {last})")
            + extended(f"SELECT fence.fenced_put({me}, 'status', 'after {idx}')")
            + extended(f"INSERT INTO job VALUES ('{scene.key}', {part}, 'row of {idx}')"))


def errors(wire, *messages):
    wire.send(*messages)
    return [answer for answer in wire.answers() if answer.startswith("error")]


def stored(scene):
    status = scene.ask("SELECT convert_from(value, 'UTF8') FROM fence.fenced_values"
                       " WHERE key = %s", scene.key)
    return [idx for idx, _, _ in scene.log()], status, rows(scene)


def test_a_late_copy_stores_nothing(scene, connect):
    wire = connect()
    assert errors(wire, batch(scene, 0, part=1), SYNC) == []
    assert errors(wire, batch(scene, 0, part=2), SYNC) == ["error ZF013"]
    assert errors(wire, batch(scene, 1, part=3), SYNC) == []
    assert errors(wire, batch(scene, 0, part=4), SYNC) == ["error ZF013"]
    # A bad row takes the entry and the status with it.
    assert errors(wire, batch(scene, 2, part=3), SYNC) == ["error 23505"]
    assert stored(scene) == ([0, 1], "after 1", [(1, "row of 0"), (3, "row of 1")])


@pytest.mark.parametrize("expects", [True, False], ids=["expected_last", "no expected_last"])
def test_of_two_overlapping_copies_one_is_stored(scene, connect, expects):
    first, second = connect(), connect()
    first.send(batch(scene, 0, 1, expects), FLUSH)
    assert first.answers(until="done INSERT")[-1] == "done INSERT 0 1"
    second.send(batch(scene, 0, 2, expects), SYNC)
    wait_until(lambda: scene.ask("SELECT %s = ANY (pg_blocking_pids(%s))", first.pid, second.pid))
    assert errors(first, SYNC) == []
    assert errors(second) == ["error ZF013"]
    assert stored(scene) == ([0], "after 0", [(1, "row of 0")])
