"""The examples of examples/cpp on both engines. The worker has regress/client/test_worker.py."""
import re
import subprocess

import pytest
import variant
from databases import one
from program import LONGEST, wait_until

pytestmark = pytest.mark.long

BUSY = 5  # an exit status of the command


@pytest.fixture(name="example")
def set_up_example(start, url):
    def set_up(name):
        program = variant.built(f"examples/{name}")
        subprocess.run([program, url, "setup"], check=True, timeout=LONGEST)
        return lambda argument: start(program, url, argument)
    return set_up


@pytest.fixture(name="freeze")
def freeze_harmlessly(url):
    """At a moment when it keeps nobody else from writing, as on SQLite it can."""
    def others_can_write(program):
        program.thaw()
        program.freeze()
        claim = [variant.built("client/fence"), "claim", "probe", "probe", "1", "--timeout=500", f"--url={url}"]
        return subprocess.run(claim, capture_output=True, check=False).returncode != BUSY
    return lambda program: wait_until(lambda: others_can_write(program))


def test_frozen_leader_writes_nothing_behind_its_successor(example, freeze, database):
    leader = example("leader")

    def runs():
        return "".join(name for name, in database.rows("SELECT leader FROM run ORDER BY n"))
    first = leader("a")
    wait_until(runs)
    freeze(first)
    second = leader("b")
    wait_until(lambda: "b" in runs())
    first.thaw()
    first.wait_until_it_says("term 1 is over")
    before = len(runs())
    wait_until(lambda: len(runs()) > before + 3)
    assert re.fullmatch("a+b+", runs())

    second.process.terminate()
    assert second.process.wait(LONGEST) == 0
    assert "b" not in [label for label, in database.rows("SELECT label FROM fence_candidates")]
    first.wait_until_it_says("a leads, term 3")


def test_counters_lose_no_update(example, database):
    counter = example("counter")
    assert [program.process.wait(LONGEST) for program in [counter(200) for _ in range(3)]] == [0, 0, 0]
    assert one(database, "SELECT n FROM counter") == 600
