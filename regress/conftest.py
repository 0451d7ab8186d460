"""Fixtures and plugins for every suite."""
import os
import shutil
import subprocess
import zlib
from pathlib import Path

import pytest
from pgserver import DATABASE, TOP, Server
from sql_edition import SqlServer

pytest_plugins = ["groups", "gtest_cases", "places", "server_logs"]

# Worker processes that tests start import the same helpers.
os.environ["PYTHONPATH"] = f"{Path(__file__).parent / 'support'}:{TOP / 'scripts'}"
# A make that a test starts must not join the one that started the tests.
for name in ("MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL"):
    os.environ.pop(name, None)


@pytest.fixture(scope="session", autouse=True)
def reuse_new_clusters(tmp_path_factory):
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
def server(shared_server):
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
    """Like `server`, with the SQL edition instead of the extension."""
    yield shared_sql_server
    shared_sql_server.sql(f"DROP DATABASE {DATABASE} WITH (FORCE)", database="postgres")
    shared_sql_server.create_database()
