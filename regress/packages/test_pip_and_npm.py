"""The Python and Node clients, installed from their packages and from a git URL."""
import json
import os
import re
import shlex
import shutil
import sqlite3
import tarfile
import zipfile
from contextlib import closing
from pathlib import Path

import pytest
import readme_leader
from packages.installers import TARBALL, VERSION, WHEEL, Npm, Pip, run
from pgserver import TOP
from program import LONGEST, wait_until

pytestmark = pytest.mark.long("packages")

NOTICE = "compiling the SQLite extension"


@pytest.fixture(params=[Pip, Npm])
def tool(request, folder):
    return request.param(folder)


@pytest.fixture
def supersede(tool, folder, server, start):
    """Runs the main job on an engine, with the package that the test has installed."""
    def job(engine):
        place = folder / "job.db"
        options = {"environment": server.variables(), "takes_orders": True}
        if engine == "sql":  # the job installs the SQL edition, as a role that is no superuser
            name = folder.name
            server.sql(f"CREATE ROLE {name} LOGIN")
            server.sql(f"CREATE DATABASE {name} OWNER {name}")
            options["environment"].update(PGUSER=name, PGDATABASE=name)
        first = start(*tool.job, engine, place, "first", **options)
        first.wait_until_it_says("log: first")
        if engine == "sqlite":
            # A process that is frozen with SQLite's write lock would block its successor.
            with closing(sqlite3.connect(place, timeout=LONGEST)) as lock:
                lock.execute("BEGIN IMMEDIATE")
                first.freeze()
        else:
            first.freeze()
        second = start(*tool.job, engine, place, "second", **options)
        second.wait_until_it_says("log: first second")
        first.thaw()
        for program in (first, second):
            program.order("append")
            assert program.process.wait(LONGEST) == 0
        assert first.said().splitlines()[-1] == "refused"
        assert second.said().splitlines()[-1] == "log: first second second"

    server.sql("DROP EXTENSION fence CASCADE; CREATE EXTENSION fence")
    return job


@pytest.fixture
def lead(tool, server, start):
    return lambda: readme_leader.play(
        server, lambda: start(*tool.leader, environment=server.variables()))


@pytest.fixture
def git_url(repository, folder):
    run("git", "clone", "-q", "--bare", repository, "source.git", cwd=folder)
    return f"git+file://{folder}/source.git"


def on_a_terminal(*command):
    """Neither pip nor npm passes the output of a build on."""
    return "script", "-qefc", shlex.join(map(str, command)), "/dev/null"


def path_without(folder, *programs):
    (folder / "bin").mkdir()
    for path in (Path(shutil.which("node")).parent, Path("/usr/bin")):
        for name in set(os.listdir(path)) - {*programs, *os.listdir(folder / "bin")}:
            (folder / "bin" / name).symlink_to(path / name)
    return str(folder / "bin")


def test_the_wheel_is_typed_and_requires_nothing(packages):
    with zipfile.ZipFile(packages / WHEEL) as wheel:
        assert {"fencedb/py.typed", "fencedb/fence.so"} <= set(wheel.namelist())
        metadata = wheel.read(f"fencedb-{VERSION}.dist-info/METADATA").decode()
    assert all("extra ==" in line for line in re.findall("^Requires-Dist:.*", metadata, re.M))


def test_the_tarball_is_typed_and_requires_nothing(packages):
    with tarfile.open(packages / TARBALL) as tarball:
        manifest = json.load(tarball.extractfile("package/package.json"))
        assert f"package/{manifest['types']}" in tarball.getnames()
    assert list(manifest["scripts"]) == ["prepare"] and "dependencies" not in manifest
    assert manifest["peerDependenciesMeta"] == {name: {"optional": True}
                                                for name in manifest["peerDependencies"]}


def test_the_package_needs_no_compiler(tool, folder, packages, supersede, lead):
    run(*tool.install, packages / tool.package, cwd=folder,
        PATH=path_without(folder, "make", "gmake", "c++", "g++", "cc", "gcc"))
    lead()
    supersede("sqlite")
    supersede("postgresql")
    supersede("sql")


def test_a_git_url_installs_despite_new_warnings(tool, folder, git_url, supersede, lead):
    said = run(*on_a_terminal(*tool.install, git_url), cwd=folder, CXXFLAGS="-O0 -Wpadded")
    assert said.count(NOTICE) == 1
    shutil.rmtree(folder / "source.git")
    lead()
    supersede("sqlite")
    supersede("postgresql")
    supersede("sql")


def test_it_says_how_to_skip_the_compilation_before_it_begins(tool, folder, git_url, start,
                                                              monkeypatch):
    monkeypatch.chdir(folder)
    # g++ runs its passes through this, so that the first file is never compiled.
    (folder / "hold").write_text(f'case "$*" in *" -E "*) exec "$@";; esac\n'
                                 f"touch {folder}/compiling; exec sleep {20 * LONGEST}\n")
    install = on_a_terminal(*tool.install, git_url)
    first = start(*install, takes_orders=True,
                  environment={"CXXFLAGS": f"-wrapper sh,{folder}/hold", "CCACHE_DISABLE": "1"})
    wait_until((folder / "compiling").exists, 10 * LONGEST)
    first.wait_until_it_says("FENCE_SQLITE=no")
    assert NOTICE in first.said() and "Ctrl-C" in first.said()
    first.order("\x03")
    assert first.process.wait(LONGEST) != 0
    assert NOTICE not in run(*install, cwd=folder, FENCE_SQLITE="no")
    assert [path.name for path in folder.glob("**/fencedb/**/fence.*")] == ["fence.sql"]


@pytest.mark.parametrize("missing", ["make", "g++", "sqlite3ext.h"])
def test_without_a_tool_it_warns_and_serves_postgresql(tool, folder, git_url, supersede, missing):
    variables = {"CXXFLAGS": "-nostdinc"} if missing.endswith(".h") else {
        "PATH": path_without(folder, missing, "gmake" if missing == "make" else "c++")}
    said = run(*on_a_terminal(*tool.install, git_url), cwd=folder, **variables)
    assert NOTICE not in said
    assert re.search(f"warning: installing for PostgreSQL only.*{re.escape(missing)} was not", said)
    supersede("postgresql")
    supersede("sql")
    assert "without its SQLite extension" in run(*tool.job, "sqlite", "job.db", "first", cwd=folder,
                                                 fails=True)


def test_a_failed_compilation_warns_and_serves_postgresql(tool, folder, git_url, supersede):
    said = run(*on_a_terminal(*tool.install, git_url), cwd=folder, CXXFLAGS="-Dstruct=@")
    assert "PostgreSQL only, because the SQLite extension did not compile" in said
    supersede("postgresql")
    supersede("sql")


def test_a_vendored_package_installs_on_another_machine(folder, git_url):
    lines = re.search(r"export.*\nmkdir[^`]*", (TOP / "docs/operations/install.md").read_text())[0]
    script = f"""python3 -m venv venv && . venv/bin/activate
        mkdir laptop && cd laptop && echo {{}} > package.json
        {lines.replace("git+file:///path/to/fence", git_url)}
        rm -rf node_modules ../source.git && mv ../laptop ../ci && pip uninstall -y fencedb
        pip install -r requirements.txt && python -c 'import fencedb; fencedb.sql_edition()'
        npm ci --cache empty && node -e 'require("fencedb").sqlEdition()'"""
    run("sh", "-ec", script.replace(" && ", "; "), cwd=folder, npm_config_audit="false")


def test_npm_without_scripts_has_the_sql_edition(folder, git_url):
    npm = Npm(folder)
    run(*npm.install, "--ignore-scripts", git_url, cwd=folder, FENCE_SQLITE="no")
    script = run(*npm.run, "-p", "require('fencedb').sqlEdition()", cwd=folder)
    assert script == (TOP / "fence.sql").read_text() + "\n"


@pytest.mark.parametrize("variables, message", [
    ({"CXXFLAGS": "-Dstruct=@", "FENCE_SQLITE": "yes"}, "the SQLite extension did not compile"),
    ({"CXXFLAGS": "-nostdinc", "FENCE_SQLITE": "yes"}, "sqlite3ext.h was not found"),
    ({"FENCE_SQLITE": "maybe"}, "must be yes or no")], ids=["broken", "required", "bad setting"])
def test_a_fault_fails_the_installation(tool, folder, git_url, variables, message):
    assert message in run(*tool.install, git_url, cwd=folder, fails=True, **variables)


def test_the_extension_can_be_left_out(tool, folder, git_url, supersede):
    run(*tool.install, git_url, cwd=folder, CXXFLAGS="-Dstruct=@", FENCE_SQLITE="no")
    supersede("postgresql")
    supersede("sql")
