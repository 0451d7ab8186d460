"""How pip and npm install a package, and run a program with it."""
import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import readme_leader
from commands import BUILD, make_variable
from node_modules import node_path
from pgserver import TOP

HERE = Path(__file__).parent
[VERSION] = make_variable("VERSION")
PG_CONFIG = shutil.which(os.environ.get("PG_CONFIG", "pg_config"))
WHEEL = f"fencedb-{VERSION}-py3-none-manylinux2014_x86_64.manylinux_2_17_x86_64.whl"
TARBALL = f"fencedb-{VERSION}.tgz"
MODULES = TOP / BUILD / "node/node_modules"
AS_ROOT = pytest.mark.skipif(os.geteuid() != 0, reason="only root can make an empty Debian")


def run(*command, cwd, fails=False, **variables):
    done = subprocess.run(command, cwd=cwd, env={**os.environ, **variables}, text=True, check=False,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, start_new_session=True)
    assert bool(done.returncode) == fails, done.stdout[-6000:]
    return done.stdout


def tool(name, folder="container-tools"):
    path = TOP / BUILD / folder / "bin" / name
    if not path.exists():
        pytest.skip(f"{name} is not installed; run scripts/deps check-packages")
    return path


class Pip:
    package = WHEEL
    command_package = f"fencedb_cli-{VERSION}-*_{platform.machine()}.whl"
    on_sqlite = {"psycopg.connect": "lambda: __import__('sqlite3').connect('app.db')", "%s": "?"}

    def __init__(self, folder, inside=()):
        python = folder / "venv/bin/python"
        # A bare root has a Python of the same version at another path, and no way to PyPI.
        run(*inside, "python3", "-m", "venv", "venv", cwd=folder)
        [libraries] = folder.glob("venv/lib/*/site-packages")
        run(sys.executable, "-m", "pip", "install", "--target", libraries, "psycopg[binary]",
            cwd=folder)
        self.install = [*inside, python, "-m", "pip", "install", "--no-cache-dir"]
        self.run = [*inside, python]
        self.programs = python.parent
        self.job = [*self.run, shutil.copy(HERE / "job.py", folder)]
        self.leader = [*self.run, readme_leader.save("leader.py", folder)]


class Npm:
    package = TARBALL
    command_package = f"fencedb-cli-{VERSION}.tgz"
    on_sqlite = {"pg from 'pg'": "Database from 'better-sqlite3'",
                 "pg.Client()": "Database('app.db')",
                 "db.query(": "db.prepare(", "($1)', [": "(?)').run(["}

    def __init__(self, folder, inside=()):
        node_path()  # skips without the drivers; its own fencedb is not under test
        (folder / "package.json").write_text("{}")
        self.install = [*inside, "npm", "install", "--offline", "--no-audit",
                        "--no-update-notifier"]
        self.run = [*inside, "env", f"NODE_PATH={MODULES}", "node"]
        self.programs = folder / "node_modules/.bin"
        self.job = [*self.run, shutil.copy(HERE / "job.js", folder)]
        # An import ignores NODE_PATH, and npm would remove a link in its own node_modules.
        (folder / "leader/node_modules").mkdir(parents=True)
        for driver in "pg", "better-sqlite3":
            (folder / "leader/node_modules" / driver).symlink_to(MODULES / driver)
        self.leader = [*self.run, readme_leader.save("leader.mjs", folder / "leader")]
