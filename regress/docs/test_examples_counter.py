"""The counters in Python and for Node: one is frozen between its read and its write."""
from contextlib import closing

import pytest
from docs import example_stage
from docs import sqlite_stage
from program import LONGEST

pytestmark = pytest.mark.long


def check_no_update_is_lost(stage, counter):
    frozen = counter(stop=("after", 3, "SELECT n FROM counter"))
    frozen.wait_until_stopped()
    assert [other.process.wait(LONGEST) for other in [counter(), counter()]] == [0, 0]
    frozen.thaw()
    assert frozen.process.wait(LONGEST) == 0
    assert frozen.said().endswith("lost the lock: nothing was stored\ncounted 50\n")
    assert stage.ask("SELECT n FROM counter") == [(150,)]


def test_on_postgresql(server, tmp_path):
    with closing(example_stage.Stage(server, tmp_path, "counter")) as stage:
        check_no_update_is_lost(stage, lambda **how: stage.start("counter.py", 50, stage.dsn("counting"), **how))


@pytest.mark.parametrize("way", [sqlite_stage.PYTHON, sqlite_stage.NODE])
def test_on_sqlite(tmp_path, way):
    if way in sqlite_stage.ways()[1]:
        pytest.skip("better-sqlite3 is not built")
    with closing(sqlite_stage.Stage(tmp_path, "counter", way)) as stage:
        check_no_update_is_lost(stage, lambda **how: stage.start("counter", 50, stage.file, **how))
