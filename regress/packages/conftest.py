"""Builds the packages from the source archive, and removes the source."""
import os
import shutil
import tempfile
from pathlib import Path

import pytest
import sources
from commands import BUILD
from packages.installers import PG_CONFIG, VERSION, run
from pgserver import TOP, Server


@pytest.fixture(scope="session")
def outside():
    """A folder outside the checkout, and an environment that does not lead back to it."""
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        for name in ("BUILD", "PYTHONPATH", "NODE_PATH", "FENCE_EXTENSION", "FENCE_SQLITE",
                     "FENCE_WERROR"):
            patch.delenv(name, raising=False)
        # The same files are compiled in several folders.
        patch.setenv("PATH", "/usr/lib/ccache", prepend=":")
        patch.setenv("CCACHE_DIR", os.environ.get("CCACHE_DIR", str(TOP / BUILD / "ccache")))
        patch.setenv("CCACHE_BASEDIR", folder)
        patch.setenv("CCACHE_NOHASHDIR", "1")
        patch.setenv("npm_config_cache", f"{folder}/npm")
        yield Path(folder)


@pytest.fixture
def folder(outside):
    return Path(tempfile.mkdtemp(dir=outside))


@pytest.fixture(scope="session")
def repository(outside):
    return sources.commit_copy(outside / "repository")


@pytest.fixture(scope="session")
def packages(outside, request):
    """FENCE_PACKAGES names packages that are built already, such as those of a release."""
    if built := os.environ.get("FENCE_PACKAGES"):
        return shutil.copytree(built, outside / "packages")
    run("make", "dist", f"BUILD={outside}", cwd=request.getfixturevalue("repository"))
    run("tar", "-xf", f"fence-{VERSION}.tar.gz", cwd=outside)
    source = outside / f"fence-{VERSION}"
    run("make", "packages", cwd=source)
    moved = (source / "build/packages").rename(outside / "packages")
    shutil.rmtree(source)
    return moved


@pytest.fixture(scope="session")
def from_pgxn(outside, packages):
    """The files that the PGXN client installs, where other libraries' headers are unusable."""
    headers = outside / "headers"
    headers.mkdir()
    for name in ("sqlite3.h", "sqlite3ext.h", "jansson.h", "libpq-fe.h"):
        (headers / name).write_text("#error not one of the server's headers\n")
    root = outside / "pgxn"
    run("pgxn", "install", "--nosudo", "--pg_config", PG_CONFIG, packages / f"fence-{VERSION}.zip",
        cwd=outside, DESTDIR=str(root), CPATH=str(headers), TMPDIR=str(outside),
        MAKEFLAGS=f"-j{os.cpu_count()}")
    return {Path("/", path.relative_to(root)): path for path in root.rglob("*") if path.is_file()}


@pytest.fixture(scope="session")
def server(outside, from_pgxn):
    """The clients run against the extension from the PGXN archive."""
    (outside / "server/pg").mkdir(parents=True)
    for path in from_pgxn.values():
        shutil.copy(path, outside / "server/pg")
    with Server(build=outside / "server") as running:
        yield running
