"""The manual's line that installs the command from a checkout."""
import os
import re

import pytest
from commands import BUILD, make_variable, succeed
from pgserver import TOP

pytestmark = pytest.mark.long


def test_one_line_installs_the_command(tmp_path):
    line = re.search(r"make client &&.*", (TOP / "docs/operations/install.md").read_text())[0]
    succeed("sh", "-c", line.replace("sudo ", ""),
            env={**os.environ, "MAKEFLAGS": f"BUILD={BUILD} DESTDIR={tmp_path}"})
    fence = tmp_path / "usr/bin/fence"
    assert make_variable("VERSION")[0] in succeed(fence, "--version")
    for command in "install", "status":
        succeed(fence, command, "--url", f"sqlite:{tmp_path}/app.db")
