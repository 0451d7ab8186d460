"""Where an example of examples/sqlite runs: a file of its own, made by its schema.sql, and its
programs as processes, in Python or for Node."""
import functools
import json
import sqlite3
import subprocess
from pathlib import Path

import log_file
import variant
from program import LONGEST, Program

EXAMPLES = variant.TOP / "examples/sqlite"
HERE = Path(__file__).parent
NODE = "node"
PYTHON = "python"


@functools.cache
def node_modules():
    """Where regress/sqlite/node/build has built better-sqlite3; or None."""
    for build in (Path(variant.extension()).parents[1], variant.TOP / "build"):
        if (build / "node/node_modules/better-sqlite3").is_dir():
            return str(build / "node/node_modules")
    return None


def ways():
    """The languages that are tried here, and those that are missing."""
    there = {PYTHON: True, NODE: node_modules()}
    return [way for way in there if there[way]], [way for way in there if not there[way]]


def interpreter_of(way):
    """What runs a program: its command, and what it needs in its environment."""
    if way == NODE:
        return ["node", "-r", HERE / "watched.js"], {"NODE_PATH": node_modules()}
    return ["python3", HERE / "watched.py"], {}


class Stage:
    def __init__(self, folder, example, way, extension=None):
        self.folder, self.place, self.way = folder, EXAMPLES / example, way
        self.extension = extension or variant.extension()
        self.file = folder / f"{example}.db"
        self.programs = []
        subprocess.run(["sqlite3", "-bail", "-cmd", f".load {self.extension}", self.file],
                       stdin=(self.place / "schema.sql").open("rb"), stdout=subprocess.DEVNULL,
                       timeout=LONGEST, check=True)
        self.admin = log_file.connect(self.file, self.extension)

    def close(self):
        for program in self.programs:
            program.end()
        errors = self.ask("SELECT * FROM fence_verify WHERE severity = 'error'")
        self.admin.close()
        assert errors == []

    def start(self, program, *arguments, way=None, **watch):
        """In this stage's own way where none is named. watch: see watched.py."""
        way = way or self.way
        command, environment = interpreter_of(way)
        self.programs.append(Program(
            [*command, self.place / f"{program}.{'js' if way == NODE else 'py'}", *arguments],
            self.folder / f"output{len(self.programs)}",
            {**environment, "FENCE_EXTENSION": self.extension, "WATCH": json.dumps(watch)}))
        return self.programs[-1]

    def ask(self, sql, *values):
        return self.admin.execute(sql, values).fetchall()

    def refusal_of(self, sql):
        """The code with which a statement fails on a connection that has asserted nothing."""
        try:
            self.admin.execute(sql)
        except sqlite3.DatabaseError as error:
            return log_file.code_of(error)
        return None
