"""The SQLite extension as a Node program meets it, through better-sqlite3."""
import os
import re
from pathlib import Path

import pytest
import variant
from commands import succeed


@pytest.mark.parametrize("name", ["connection", "dooming", "values"])
def test_node(name):
    if not variant.built("node/built").exists():
        pytest.skip("better-sqlite3 is not built; regress/sqlite/node/build says why")
    output = succeed("node", "--test-reporter=tap", Path(__file__).with_name(f"{name}.js"),
                     env={**os.environ, "FENCE_EXTENSION": variant.extension(),
                          "NODE_PATH": str(variant.built("node/node_modules"))})
    assert re.search(r"^# pass [1-9]\d*\n# fail 0\n", output, re.M), output
