"""followOwner, with the newest Node and libraries."""
import contextlib
import os
import re
import shutil
from pathlib import Path

import pytest
from client.current_owner.stage import CASES, EXPECTED_IN_LOG, Players, Stage, combinations
from client.python.applications import address
from commands import run
from node_modules import generate_prisma, newest_node
from places import NOT_ON_SQLITE

pytestmark = [pytest.mark.newest, EXPECTED_IN_LOG]
HERE = Path(__file__).parent
LIBRARIES = [("pg", "pg_pipeline", "drizzle", "kysely"), ("prisma",),
             ("knex", "typeorm", "sequelize", "mikro_orm")]


@pytest.fixture(name="node", scope="module")
def node_with_libraries(tmp_path_factory):
    """The command, and its environment."""
    folder = tmp_path_factory.mktemp("hooked")
    node = newest_node(folder)
    generate_prisma(node, Path(shutil.copy(HERE / "schema.prisma", folder)))
    return node, {"NODE_PATH": str(folder / "node_modules")}


@pytest.fixture(name="players", scope="module")
def players_between_cases(node):
    with contextlib.closing(Players([node[0], HERE / "player.js"], node[1])) as players:
        yield players


@pytest.mark.parametrize("case, library, engine", list(combinations(
    LIBRARIES, in_gate={"drizzle", "prisma", "typeorm"})))
def test_case(case, library, place, database, players, request):
    stage, where = Stage(database), address(place)
    proxy = "'trips'" in str(CASES[case]) and request.getfixturevalue("proxy")
    players.play({"library": library, "where": where, "steps": CASES[case],
                  "port": proxy.port if proxy else where["port"]}, stage, proxy)


@pytest.mark.long(but="postgresql")
@NOT_ON_SQLITE
@pytest.mark.parametrize("program", ["bundles", "driver", "jobs", "mixed", "oddities"])
def test_program(place, database, node, program):
    Stage(database)
    variables = {f"PG{name.upper()}": str(value) for name, value in address(place).items()}
    status, output = run("timeout", "120", node[0], "--test-reporter=tap", HERE / f"{program}.js",
                         env={**os.environ, **node[1], **variables})
    assert status == 0 and re.search(r"^# pass [1-9]\d*\n# fail 0\n", output, re.M), output
