"""The counters in Python and for Node: one is frozen between its read and its write."""
import time
from contextlib import closing

import pytest
from docs import example_stage
from docs import sqlite_stage
from docs.recipes import behind_router, let_the_router_look_up
from program import LONGEST, wait_until

pytestmark = pytest.mark.long


def check_no_update_is_lost(stage, counter):
    frozen = counter(stop=("after", 3, "SELECT n FROM counter"))
    frozen.wait_until_stopped()
    paused_at, first_waiter = time.monotonic(), counter()
    wait_until(lambda: stage.ask("SELECT n FROM counter") != [(2,)])
    assert time.monotonic() - paused_at > 4, "holders that are only slow would revoke each other"
    assert [other.process.wait(LONGEST) for other in [first_waiter, counter()]] == [0, 0]
    frozen.thaw()
    assert frozen.process.wait(LONGEST) == 0
    assert frozen.said().endswith("lost the lock: nothing was stored\ncounted 50\n")
    assert stage.ask("SELECT n FROM counter") == [(150,)]


def test_on_postgresql(server, tmp_path):
    with closing(example_stage.Stage(server, tmp_path, "counter")) as stage:
        check_no_update_is_lost(stage, lambda **how: stage.start("counter.py", 50, stage.dsn("counting"), **how))


def test_behind_a_router(server, tmp_path):
    with (closing(example_stage.Stage(server, tmp_path, "counter")) as stage,
          behind_router(server, num_init_children=1) as router):
        let_the_router_look_up(dsn := stage.dsn("counting", port=router.port), "delegation_grant")
        counter = stage.start("counter.py", 5, dsn)
        assert counter.process.wait(LONGEST) == 0
        assert stage.ask("SELECT n FROM counter") == [(5,)]


@pytest.mark.parametrize("way", [sqlite_stage.PYTHON, sqlite_stage.NODE])
def test_on_sqlite(tmp_path, way):
    if way in sqlite_stage.ways()[1]:
        pytest.skip("better-sqlite3 is not built")
    with closing(sqlite_stage.Stage(tmp_path, "counter", way)) as stage:
        check_no_update_is_lost(stage, lambda **how: stage.start("counter", 50, stage.file, **how))
