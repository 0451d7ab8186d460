"""pip and uv install the package into an empty virtual environment, with what PyPI has today.

regress/packages has the other ways to install it."""
import os
import re
import sys
from pathlib import Path

import pytest
import readme_leader
import sources
from commands import run, succeed
from sql_edition import INSTALLER

pytestmark = pytest.mark.long

UV = Path(sys.executable).with_name("uv")
LOAD = """import fencedb, sqlite3
db = sqlite3.connect(":memory:")
fencedb.load(db)
print(*db.execute("SELECT fence_version() = ?", [fencedb.__version__]).fetchone())"""


@pytest.fixture(scope="module", name="repository")
def committed_tree(tmp_path_factory):
    return sources.commit_copy(tmp_path_factory.mktemp("repository"))


@pytest.fixture(name="shell")
def activated_environment(tmp_path):
    """The variables of a shell in which tmp_path/venv is active, and nothing leads to the tree."""
    ours = "PYTHONPATH", "BUILD", "FENCE_EXTENSION", "FENCE_SQLITE"
    return {**{name: value for name, value in os.environ.items() if name not in ours},
            "VIRTUAL_ENV": f"{tmp_path}/venv", "PATH": f"{tmp_path}/venv/bin:{os.environ['PATH']}",
            "UV_CACHE_DIR": f"{tmp_path}/cache", "PIP_CACHE_DIR": f"{tmp_path}/cache"}


@pytest.mark.parametrize("installer", ["pip", "uv"])
def test_the_line_of_the_readme_is_enough_to_run_its_job(installer, repository, shell, sql_server,
                                                         tmp_path):
    lines = re.search(r"^export FENCE_SQLITE=.*\npip install .*",
                      readme_leader.README.read_text(encoding="utf-8"), re.M)[0]
    if installer == "pip":
        succeed(sys.executable, "-m", "venv", shell["VIRTUAL_ENV"])
    else:
        succeed(UV, "venv", f"--python={sys.executable}", shell["VIRTUAL_ENV"], env=shell)
        lines = lines.replace("\npip", f"\n{UV} pip")
    succeed("sh", "-ec", lines.replace("/path/to/fence", str(repository)), env=shell)

    with sql_server.database(install=False) as name:
        shell |= {**sql_server.variables(), "PGUSER": INSTALLER, "PGDATABASE": name}
        succeed("python3", "-c", "import fencedb, psycopg;"
                " psycopg.connect(autocommit=True).execute(fencedb.sql_edition())", env=shell)
        sql_server.sql_as(INSTALLER, "CREATE TABLE invoice(cents bigint)", name)
        job = readme_leader.save("billing.py", tmp_path, readme_leader.README)
        assert succeed("python3", job, env=shell).splitlines()[-1] == "ran"


def test_the_source_archive_installs_without_sqlite_and_then_as_the_error_says(repository, shell,
                                                                               tmp_path):
    succeed(UV, "venv", f"--python={sys.executable}", shell["VIRTUAL_ENV"], env=shell)
    without = {**shell, "FENCE_SQLITE": "no"}
    succeed(UV, "build", repository, "--out-dir", tmp_path, env=without)
    archive, = tmp_path.glob("*.tar.gz")
    install = UV, "pip", "install", archive
    succeed(*install, env=without)
    shell["CXXFLAGS"] = "-O0"  # which compiles faster
    succeed(*install, "--reinstall", env=shell)

    status, error = run("python3", "-c", LOAD, env=shell)
    assert status == 1 and "cache" in error.splitlines()[-1]
    succeed(*install, *re.findall(r"--[\w-]+", error.splitlines()[-1]), env=shell)
    assert succeed("python3", "-c", LOAD, env=shell) == "1\n"
