"""Each release's programs for the hooks, on the current server and on that of their release."""
import re
import shutil
import sys
from pathlib import Path

import pytest
import variant
from commands import succeed
from node_modules import generate_prisma, newest_node
from psycopg.conninfo import conninfo_to_dict
from release import VERSIONS, marked

RELEASES = VERSIONS[VERSIONS.index("0.6.0"):]
pytestmark = [pytest.mark.newest, pytest.mark.parametrize("release, engine, installed", [
    *((version.replace(".", "_"), "postgresql", None) for version in RELEASES),
    *(pytest.param(one.values[0].replace(".", "_"), engine, *one.values, marks=one.marks)
      for engine in ("postgresql", "sql") for one in marked(RELEASES))])]
HERE = Path(__file__).parent


@pytest.fixture(name="node", scope="module")
def node_with_libraries(tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    node = newest_node(folder)
    generate_prisma(node, Path(shutil.copy(HERE / "node/hooked/schema.prisma", folder)))
    return f"NODE_PATH={folder}/node_modules", node


def test_python(release, place):
    said = succeed("timeout", "120", "env", f"PYTHONPATH={variant.built('python-package')}",
                   sys.executable, HERE / f"python/written_for_{release}_hooks.py", place[1])
    assert "done" in said.splitlines()


def test_node(release, place, node):
    address = conninfo_to_dict(place[1])
    variables = {**place.server.variables(), "PGUSER": address["user"],
                 "PGDATABASE": address["dbname"]}
    said = succeed("timeout", "120", "env", *map("=".join, variables.items()), *node,
                   "--test-reporter=tap", HERE / f"node/hooked/written_for_{release}.js")
    assert re.search(r"^# pass [1-9]\d*\n# fail 0\n", said, re.M), said
