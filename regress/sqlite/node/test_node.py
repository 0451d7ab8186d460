"""The SQLite extension as a Node program meets it, through better-sqlite3."""
import os
import re
from pathlib import Path

import pytest
import variant
from commands import succeed
from node_modules import node_path


@pytest.mark.parametrize("name", ["connection", "dooming", "values"])
def test_node(name):
    output = succeed("node", "--test-reporter=tap", Path(__file__).with_name(f"{name}.js"),
                     env={**os.environ, "FENCE_EXTENSION": variant.extension(),
                          "NODE_PATH": node_path()})
    assert re.search(r"^# pass [1-9]\d*\n# fail 0\n", output, re.M), output
