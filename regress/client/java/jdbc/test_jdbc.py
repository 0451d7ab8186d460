"""Fence.followOwner, on plain pgjdbc and through HikariCP."""
import contextlib
import functools
import json

import pytest
import variant
from client.current_owner import stage
from client.java.jdbc import orders
from pooler import Pooler
from psycopg.conninfo import conninfo_to_dict
from sql_edition import INSTALLER

pytestmark = stage.EXPECTED_IN_LOG
POOLS, ENGINES = ("pgjdbc", "hikari"), ("postgresql", "sql")
MODES = ["prepareThreshold=1&reWriteBatchedInserts=true", "prepareThreshold=-1",
         "preferQueryMode=simple", "preferQueryMode=extendedForPrepared&defaultRowFetchSize=2",
         "autosave=always", "autosave=always&cleanupSavepoints=true&preferQueryMode=simple",
         "autosave=conservative&cleanupSavepoints=true&stringtype=unspecified"]


def on_both(names):
    """Both pools and both editions, in two runs, of which one is long. A case that waits for a
    lease runs once."""
    for row, name in enumerate(names):
        runs = [(name, pool, ENGINES[(row // 2 + at) % 2]) for at, pool in enumerate(POOLS)]
        yield runs[row % 2]
        if not stage.waits_for_a_lease(orders.CASES.get(name, [])):
            yield pytest.param(*runs[1 - row % 2], marks=pytest.mark.long)


@pytest.fixture(name="players", scope="session")
def players_between_tests():
    with contextlib.closing(stage.Players(orders.command())) as players:
        yield players


@pytest.fixture(name="play")
def play_on_place(players, place, request):
    return functools.partial(orders.play, request, players)


@pytest.mark.parametrize("name, pool, engine", list(on_both([*orders.CASES, *orders.TRAPS])))
def test_case(name, pool, play):
    play(name, pool)


@pytest.mark.parametrize("mode, pool, engine", list(on_both(MODES)))
def test_mode_of_the_driver(mode, pool, play):
    play("everyKindOfStatement", pool, mode=mode)


@pytest.mark.parametrize("engine", ENGINES)
def test_through_pgbouncer(place, play):
    where = conninfo_to_dict(place[1])
    with Pooler(place.server, connections=2) as pooler:
        play("everyKindOfStatement", "hikari", dsn=pooler.dsn(where["user"], where["dbname"]),
             mode="prepareThreshold=0")


@pytest.mark.long(but="hikari")
@pytest.mark.parametrize("pool, engine", list(zip(POOLS, ENGINES)))
def test_every_method_of_jdbc(pool, place, request):
    with contextlib.closing(stage.Players(orders.command())) as players:
        orders.play(request, players, "everyMethod", pool)


@pytest.mark.parametrize("engine", ["postgresql"])
def test_transaction_control(play):
    vectors = json.loads((variant.TOP / "regress/conformance/vectors/control.json").read_text())
    long = [[f"SELECT {quote}{part * 100000}{quote.lstrip('E')}; END", "mixed"]
            for quote, part in [("E'", "a\\'"), ("'", "a''"), ('"', 'a""'), ("$x$", "$;")]]
    play("transactionControl", "pgjdbc", texts=vectors["texts"] + long)


@pytest.mark.parametrize("name, engine", [(orders.COUNTS_CALLS, "sql")])
def test_an_autocommit_statement_asserts_once(name, play):
    play(name, "hikari")


@pytest.mark.parametrize("engine", ["sql"])
def test_install(place, database, play):
    database.rows("DROP SCHEMA fence, fence_internal CASCADE")
    play("install", "hikari", dsn=f"{place[1]} user={INSTALLER}")


@pytest.mark.parametrize("engine", ["postgresql"])  # whose tests log in as a superuser
@pytest.mark.parametrize("name", ["aRoleThatMayNotCallFence", "theMarkOfAnotherRole"])
def test_a_role_that_may_not_call_fence(name, play):
    play(name, "hikari")
