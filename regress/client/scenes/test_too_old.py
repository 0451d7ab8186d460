"""A database whose Fence is older than 0.4.0 is refused until its upgrade."""
import contextlib
import sqlite3

import pytest
import release
import variant
from client.scenes.scene_stage import ENGINES, Stage, minimal, plays
from commands import succeed
from program import wait_until
from sql_edition import INSTALLER

TOO_OLD = ("Fence in this database is older than 0.4.0; install the current release, and then run"
           " `fence install`")
EVERY_ROW = """SELECT oid::regclass, query_to_xml('TABLE ' || oid::regclass, true, true, '')
               FROM pg_class WHERE relkind = 'r' AND relnamespace::regnamespace::text
               IN ('public', 'fence', 'fence_internal') ORDER BY 1"""


@pytest.fixture(name="installed",
                params=["0.3.0", pytest.param("first", marks=pytest.mark.long)])
def refused_release(request, engine):
    first = "0.2.0" if engine == "sql" else "0.1.0"
    return first if request.param == "first" else request.param


def contents(stage):
    """Reads the tables themselves, because Fence's views refuse an old format."""
    if not stage.sqlite:
        return stage.place.server.sql(EVERY_ROW, stage.address["dbname"])
    with contextlib.closing(sqlite3.connect(stage.place[1])) as file:
        return file.serialize()


@plays(*ENGINES)
@minimal
def test_an_older_fence_is_refused_until_its_upgrade(client, engine, place, database, start):
    stage = Stage(client, place, database, start, protected=False)
    before, a = contents(stage), stage.actor(late=True)
    fleets = ["locate 1 k", "join 1 0 0 idle"] * stage.has("fleets")
    for order in "acquire k 0", "acquire k -", "once j 1 -", "job j - 1000 0", *fleets:
        _, kind, *words = wait_until(a.send(order).reply)
        assert kind == "setup" and " ".join(words).endswith(TOO_OLD), (order, kind, words)
    assert contents(stage) == before

    succeed(variant.command(), "install", "--url",
            stage.url(user=INSTALLER) if engine == "sql" else stage.url())
    stage.protect()
    assert [a.ask("acquire k 0"), a.ask("write k a"), a.ask("once j 1 0")] == ["1", "ok", "ran"]
    assert contents(stage) != before


@pytest.mark.parametrize("installed", release.SERVED[:1])
@plays(*ENGINES)
@minimal
def test_the_oldest_fence_that_is_served_needs_no_upgrade(stage):
    a = stage.actor()

    assert [a.ask("acquire k 0"), a.ask("write k a")] == ["1", "ok"]
    assert [a.ask("job j - 60000 0"), a.ask("job j - 60000 0")] == ["ran", "skipped"]
