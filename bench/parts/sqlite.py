"""Appends, reads and protected tables on SQLite."""
import json
import os
import subprocess
import tempfile
from pathlib import Path

import sqlite_driver

PROGRAMS = {"sqlite": "SQLite: appends", "sqlite_protected": "SQLite: protected tables"}


def run(server, scale, report):
    for program, title in PROGRAMS.items():
        with tempfile.TemporaryDirectory() as folder:
            figures = Path(folder) / "figures.json"
            variables = {**os.environ, "TMPDIR": folder, "FENCE_EXTENSION": str(server.build / "sqlite/fence.so")}
            printed = subprocess.run([server.build / "bench" / program, str(scale.sqlite_rounds), figures],
                                     env=variables, stdout=subprocess.PIPE, text=True, check=True).stdout.rstrip()
            report.say(f"### {title}")
            report.say(printed if "\n|" in printed else f"```text\n{printed}\n```")
            report.figures |= json.loads(figures.read_text())
    with tempfile.TemporaryDirectory() as folder:
        sqlite_driver.run(Path(folder), server.build / "sqlite/fence.so", scale.sqlite_rounds, report)
