"""Fixtures and plugins for every suite."""
import gc
import os
import shutil
import subprocess
import sys
import zlib
from pathlib import Path

import pytest
from app_scene import AppScene, Restricted
from pgserver import DATABASE, TOP, Server
from pgtree import is_public
from scene import Scene
from sql_edition import APP, SqlServer

pytest_plugins = ["cuts", "groups", "gtest_cases", "places", "schedule", "server_logs"]

# Worker processes that tests start import the same helpers.
os.environ["PYTHONPATH"] = f"{TOP}/regress:{TOP}/regress/support:{TOP}/scripts"
# A make that a test starts must not join the one that started the tests.
for name in ("MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL"):
    os.environ.pop(name, None)


def pytest_collection_finish():
    """A garbage collection that visits all the tests would pause the renewals of this process."""
    gc.freeze()


@pytest.fixture(autouse=True)
def reset_python_client():
    """A block that one test leaves open would fence the later tests of its worker, and a warning
    that the client gives once would be missing in them."""
    yield
    if "fencedb._current" in sys.modules:
        sys.modules["fencedb._current"].scopes.set(())
        sys.modules["fencedb._logger"].told.clear()


def has_room_for_servers(folder):
    volume = os.path.isdir(folder) and os.statvfs(folder)
    return (volume and not volume.f_flag & os.ST_NOEXEC
            and volume.f_bavail * volume.f_frsize > 16 * 2**30)


@pytest.fixture(scope="session", autouse=True)
def keep_servers_in_memory(request):
    """On a disk their writes cost time, and hold up every flush of a SQLite file."""
    make = Server.make

    def make_in_memory(server):
        # The tree of a server that is not public is made of hard links.
        if has_room_for_servers("/dev/shm") and is_public(Path(server.pg_config).parent):
            server.within = server.within or "/dev/shm"
        make(server)

    with pytest.MonkeyPatch.context() as patch:
        if "long" not in request.config.option.markexpr:  # these need gigabytes
            patch.setattr(Server, "make", make_in_memory)
        yield


@pytest.fixture(scope="session", autouse=True)
def reuse_new_clusters(tmp_path_factory, keep_servers_in_memory):
    """Copies a new cluster instead of running initdb, which takes seven times as long. Servers that
    exist at the same time get different ones, because Fence compares system identifiers."""
    initdb, users = Server.initdb, {}  # a cluster: the data directory that was last copied from it

    def copy(server):
        kind = f"cluster{zlib.crc32(server.pg_config.encode())}-"  # each major has its format
        cluster = next((one for one, data in users.items()
                        if one.parent.name.startswith(kind) and not data.exists()), None)
        if cluster:
            subprocess.run(["cp", "-a", cluster, server.data], check=True)
        else:
            initdb(server)
            cluster = tmp_path_factory.mktemp(kind) / "data"
            subprocess.run(["cp", "-a", server.data, cluster], check=True)
        users[cluster] = server.data

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Server, "initdb", copy)
        yield
    for cluster in users:
        shutil.rmtree(cluster)


@pytest.fixture(scope="session")
def shared_server(reuse_new_clusters):
    with Server() as running:
        yield running


@pytest.fixture(scope="module")
def edition(request):
    """Of `server` and `scene`; see app_scene.editions."""
    name = getattr(request, "param", getattr(request.module, "EDITION", "extension"))
    if name == "sql without grant":
        with request.getfixturevalue("sql_server").without_grant():
            yield "sql"
    else:
        yield name


@pytest.fixture(scope="module")
def server(edition, request):
    if edition == "sql":
        return Restricted(request.getfixturevalue("sql_server"))
    return request.getfixturevalue("extension_server")


@pytest.fixture
def scene(server, edition, request):
    scene = (AppScene if edition == "sql" else Scene)(server)
    if mark := request.node.get_closest_marker("evict_after"):
        scene.configure(evict_after=mark.args[0])
    yield scene
    scene.close()


@pytest.fixture(scope="module")
def healthy(edition):
    """A server in which the doctor finds nothing wrong."""
    with (SqlServer if edition == "sql" else Server)(conf={"fsync": "on", "wal_level": "logical"}) as server:
        if edition == "sql":
            server.sql(f"ALTER ROLE {APP} NOLOGIN")  # the cases expect no other writer than theirs
        yield server


@pytest.fixture(scope="module")
def extension_server(shared_server):
    """Runs as long as the tests do. Who stops it or kills it makes a Server of their own.

    Each file gets a new database `fence`, so that the order of the files does not matter."""
    yield shared_server
    shared_server.sql(f"DROP DATABASE {DATABASE} WITH (FORCE)", database="postgres")
    shared_server.create_database()


@pytest.fixture(scope="session")
def shared_sql_server(reuse_new_clusters):
    with SqlServer() as running:
        yield running


@pytest.fixture(scope="module")
def sql_server(shared_sql_server):
    """Like `extension_server`, with the SQL edition instead of the extension."""
    yield shared_sql_server
    shared_sql_server.sql(f"DROP DATABASE {DATABASE} WITH (FORCE)", database="postgres")
    shared_sql_server.create_database()
