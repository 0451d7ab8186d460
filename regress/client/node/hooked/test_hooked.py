"""followOwner, with the frameworks and ORMs."""
import contextlib
import os
import re
import shutil
from pathlib import Path

import pytest
from client.current_owner.stage import CASES, EXPECTED_IN_LOG, Players, Stage, combinations
from client.python.applications import address
from commands import run
from node_modules import generate_prisma, link_frameworks
from places import NOT_ON_SQLITE
from pooler import Pooler
from synchronous import Pair

pytestmark = EXPECTED_IN_LOG
HERE = Path(__file__).parent
LIBRARIES = [("pg", "pg_pipeline", "pg_wrapped", "drizzle", "kysely"), ("prisma", "pg_oldest"),
             ("knex", "typeorm", "typeorm_wrapped", "sequelize", "mikro_orm")]


@pytest.fixture(name="node", scope="module")
def node_with_libraries(tmp_path_factory):
    """The variables with which Node finds them."""
    folder = tmp_path_factory.mktemp("hooked")
    link_frameworks(folder)
    generate_prisma(Path(shutil.copy(HERE / "schema.prisma", folder)))
    return {"NODE_PATH": str(folder / "node_modules")}


@pytest.fixture(name="players", scope="module")
def players_between_cases(node):
    with contextlib.closing(Players(["node", HERE / "player.js"], node)) as players:
        yield players


@pytest.mark.parametrize("case, library, engine", list(combinations(
    LIBRARIES, in_gate={"drizzle", "prisma", "typeorm_wrapped"})))
def test_case(case, library, place, database, players, request):
    stage, where = Stage(database), address(place)
    proxy = "'trips'" in str(CASES[case]) and request.getfixturevalue("proxy")
    players.play({"library": library, "where": where, "steps": CASES[case],
                  "port": proxy.port if proxy else where["port"]}, stage, proxy)


def assert_passes(node, program, place_address, **variables):
    variables |= {f"PG{name.upper()}": str(value) for name, value in place_address.items()}
    status, output = run("timeout", "120", "node", "--test-reporter=tap", HERE / f"{program}.js",
                         env={**os.environ, **node, **variables})
    assert status == 0 and re.search(r"^# pass [1-9]\d*\n# fail 0\n", output, re.M), output


@pytest.mark.long(but="postgresql")
@NOT_ON_SQLITE
@pytest.mark.parametrize("program", [
    "bundles", "driver", "faults", "jobs", "lazy_results", "mixed", "oddities", "pipelined"])
def test_program(place, database, node, program):
    Stage(database)
    with Pooler(place.server) as pooler:
        assert_passes(node, program, address(place), POOLER=str(pooler.folder))


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("program", [
    "oddities", "pipelined",
    *(pytest.param(name, marks=pytest.mark.long) for name in ("driver", "faults"))])
def test_the_oldest_pg(place, database, node, program, tmp_path):
    """The other programs use Prisma, whose adapter accepts only a pool of its own copy of pg."""
    (tmp_path / "pg").symlink_to(Path(node["NODE_PATH"], "pg-oldest"))
    Stage(database)
    with Pooler(place.server) as pooler:
        assert_passes(node, program, address(place), POOLER=str(pooler.folder), OLDEST_PG="yes",
                      NODE_PATH=f"{tmp_path}:{node['NODE_PATH']}")


def test_a_loss_does_not_cancel_a_commit_that_waits_for_a_standby(node):
    with Pair() as pair:
        pair.primary.sql("CREATE TABLE note(n int)")
        assert_passes(node, "standby", {}, **pair.primary.variables(),
                      RECEIVER=str(pair.standby.ask("SELECT pid FROM pg_stat_wal_receiver")))
