"""Fixtures and plugins for every suite."""
import gc
import os
import signal
import sys

import pytest
from app_scene import AppScene, Restricted
from pgserver import TOP, Server
from scene import Scene
from sql_edition import APP, SqlServer
from templates import renew_database

pytest_plugins = ["clusters", "gtest_cases", "marks", "places", "schedule", "server_logs", "skips"]

# Worker processes that tests start import the same helpers.
os.environ["PYTHONPATH"] = f"{TOP}/regress:{TOP}/regress/support:{TOP}/scripts"
# Programs that tests start find this Python and its libraries as python3.
os.environ["PATH"] = f"{sys.prefix}/bin:{os.environ['PATH']}"
# A make that a test starts must not join the one that started the tests.
for name in ("MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL"):
    os.environ.pop(name, None)
# Under nohup or in a background job, the programs that tests start would ignore these signals too.
# They do not inherit a handler.
for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
    if signal.getsignal(number) == signal.SIG_IGN:
        signal.signal(number, lambda *_: None)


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


@pytest.fixture(scope="session")
def shared_server(clusters):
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
def extension_server(shared_server, installs_anew):
    """Runs as long as the tests do. Who stops it or kills it makes a Server of their own.

    Each file gets a new database `fence`, so that the order of the files does not matter."""
    renew_database(shared_server, installs_anew)
    return shared_server


@pytest.fixture(scope="session")
def shared_sql_server(clusters):
    with SqlServer() as running:
        yield running


@pytest.fixture(scope="module")
def sql_server(shared_sql_server, installs_anew):
    """Like `extension_server`, with the SQL edition instead of the extension."""
    renew_database(shared_sql_server, installs_anew)
    return shared_sql_server
