"""followOwner, with the newest Node and libraries."""
import json
import os
import re
import shutil
from pathlib import Path

import pytest
from client.current_owner.stage import CASES, EXPECTED_IN_LOG, SHORT_LEASE, Stage, combinations
from client.python.applications import address
from commands import run
from node_modules import generate_prisma, newest_node
from places import NOT_ON_SQLITE
from program import Program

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


@pytest.fixture(name="idle_players", scope="module")
def players_between_cases():
    """The libraries load slowly, so the cases share a process until one fails."""
    yield (players := [])
    for player in players:
        player.kill()


@pytest.mark.parametrize("case, library, engine", list(combinations(LIBRARIES)))
def test_case(case, library, place, database, node, idle_players, request):
    stage, where = Stage(database), address(place)
    proxy = "'trips'" in str(CASES[case]) and request.getfixturevalue("proxy")
    player = idle_players.pop() if idle_players else Program(
        [node[0], HERE / "player.js"], environment=node[1], takes_orders=True)
    request.addfinalizer(lambda: player in idle_players or player.end())
    reply = {"library": library, "where": where, "steps": CASES[case],
             "port": proxy.port if proxy else where["port"], "shortLease": SHORT_LEASE * 1000}
    while True:
        player.order(json.dumps(reply))
        while not (line := player.answer()).startswith("> "):
            print(line)
        verb, *words = json.loads(line[2:])
        if verb == "ended":
            break
        reply = proxy.obey("trips") if verb == "trips" else getattr(stage, verb)(*words)
    idle_players.append(player)
    assert not words[0], words[0]


@NOT_ON_SQLITE
@pytest.mark.parametrize("program", ["driver", "mixed", "oddities"])
def test_program(place, database, node, program):
    Stage(database)
    variables = {f"PG{name.upper()}": str(value) for name, value in address(place).items()}
    status, output = run("timeout", "120", node[0], "--test-reporter=tap", HERE / f"{program}.js",
                         env={**os.environ, **node[1], **variables})
    assert status == 0 and re.search(r"^# pass [1-9]\d*\n# fail 0\n", output, re.M), output
