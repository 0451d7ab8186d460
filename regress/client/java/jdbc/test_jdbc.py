"""Fence.followOwner, on plain pgjdbc and through HikariCP."""
import contextlib
import json
import re
from pathlib import Path

import pytest
import variant
from client.current_owner import stage
from java_programs import java_command, jdbc_url, jdk_tool
from pooler import Pooler
from psycopg.conninfo import conninfo_to_dict
from sql_edition import INSTALLER

pytestmark = [pytest.mark.java, stage.EXPECTED_IN_LOG]
HERE = Path(__file__).parent
CASES = stage.CASES | stage.read_cases(HERE / "cases.txt")
TRAPS = dict(re.findall(r"^  public void (\w+)(.*?)^  }", (HERE / "Traps.java").read_text(),
                        re.M | re.S))
# Their leases must outlast a pause of the JVM on a busy machine.
MUST_BE_RENEWED = ("a_committed_transaction_is_progress",
                   "a_busy_transaction_keeps_the_key_and_an_idle_one_loses_it")
POOLS, ENGINES = ("pgjdbc", "hikari"), ("postgresql", "sql")
MODES = ["prepareThreshold=1&reWriteBatchedInserts=true", "prepareThreshold=-1",
         "preferQueryMode=simple", "preferQueryMode=extendedForPrepared&defaultRowFetchSize=2",
         "autosave=always", "autosave=always&cleanupSavepoints=true&preferQueryMode=simple",
         "autosave=conservative&cleanupSavepoints=true&stringtype=unspecified"]


def on_both(names):
    """Each name on both pools and both editions, in two runs. One that waits for a lease runs once."""
    for row, name in enumerate(names):
        runs = [(name, pool, ENGINES[(row // 2 + at) % 2]) for at, pool in enumerate(POOLS)]
        yield from [runs[row % 2]] if stage.waits_for_a_lease(CASES.get(name, [])) else runs


def command():
    return java_command("fencedb.Player", HERE)


@pytest.fixture(name="players", scope="session")
def players_between_tests():
    with contextlib.closing(stage.Players(command())) as players:
        yield players


@pytest.fixture(name="play")
def play_on_place(players, place, database, request):
    def play(pool, proxied=False, dsn=place[1], mode="", players=players, **order):
        proxy = proxied and request.getfixturevalue("proxy")
        url = f"{jdbc_url(proxy.dsn if proxy else dsn)}&{mode}"
        players.play({"pool": pool, "url": url, "ownUrl": jdbc_url(place[1]), **order},
                     stage.Stage(database), proxy)
    return play


@pytest.mark.parametrize("case, pool, engine", list(on_both(CASES)))
def test_case(case, pool, engine, database, play):
    # Each depose of an open transaction waits that long.
    database.rows("SELECT fence_config('evict_after', 100)" if engine == "sql"
                  else "SET fence.evict_after = 100")
    play(pool, proxied="'trips'" in str(CASES[case]), steps=CASES[case],
         shortLease=6000 if case in MUST_BE_RENEWED else stage.SHORT_LEASE * 1000)


@pytest.mark.parametrize("trap, pool, engine", list(on_both(TRAPS)))
def test_trap(trap, pool, play):
    play(pool, proxied='"proxy"' in TRAPS[trap], call=trap)


@pytest.mark.parametrize("mode, pool, engine", list(on_both(MODES)))
def test_mode_of_the_driver(mode, pool, play):
    play(pool, mode=mode, call="everyKindOfStatement")


@pytest.mark.parametrize("engine", ENGINES)
def test_through_pgbouncer(place, play):
    where = conninfo_to_dict(place[1])
    with Pooler(place.server, connections=2) as pooler:
        play("hikari", dsn=pooler.dsn(where["user"], where["dbname"]), mode="prepareThreshold=0",
             call="everyKindOfStatement")


@pytest.mark.parametrize("pool, engine, jdk", zip(POOLS, ENGINES, ("jdbc", "boot4")),
                         ids=["oldest_java", "newest_java"])
def test_every_method_of_jdbc(pool, jdk, database, play):
    database.rows("""CREATE FUNCTION public.sample(OUT large oid, OUT list int[], OUT rows refcursor)
        LANGUAGE plpgsql AS 'BEGIN large := 4711; list := ARRAY[1]; OPEN rows FOR SELECT 1; END'""")
    with contextlib.closing(stage.Players([jdk_tool("java", jdk), *command()[1:]])) as players:
        play(pool, players=players, call="everyMethod")


@pytest.mark.parametrize("engine", ["postgresql"])
def test_transaction_control(play):
    vectors = json.loads((variant.TOP / "regress/conformance/vectors/control.json").read_text())
    long = [[f"SELECT {quote}{part * 100000}{quote.lstrip('E')}; END", "mixed"]
            for quote, part in [("E'", "a\\'"), ("'", "a''"), ('"', 'a""'), ("$x$", "$;")]]
    play("pgjdbc", call="transactionControl", texts=vectors["texts"] + long)


@pytest.mark.parametrize("engine", ["sql"])
def test_install(place, database, play):
    database.rows("DROP SCHEMA fence, fence_internal CASCADE")
    play("hikari", dsn=f"{place[1]} user={INSTALLER}", call="install")


@pytest.mark.parametrize("engine", ["postgresql"])  # whose tests log in as a superuser
def test_a_role_that_may_not_call_fence(play):
    play("hikari", call="aRoleThatMayNotCallFence")
