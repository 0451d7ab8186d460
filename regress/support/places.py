"""A database of either engine, for the tests that run on both (databases.py asks it).

A test that also asks for the engine "sql" gets the SQL edition: `place` and `url` as the
application's role, and `database` as the installer."""
import contextlib
import itertools
import sys
from pathlib import Path

import log_file
import pytest
import variant
from databases import open_database
from pgserver import Server, url_of
from program import Program, wait_until
from sql_edition import APP, INSTALLER, SqlServer
from templates import new_database, released_database

NUMBERS = itertools.count(1)
AND_SQL_EDITION = pytest.mark.parametrize("engine", ["sqlite", "postgresql", "sql"], indirect=True)
NOT_ON_SQLITE = pytest.mark.parametrize("engine", ["postgresql", "sql"], indirect=True)
ON_POSTGRESQL = pytest.mark.parametrize("engine", ["postgresql"], indirect=True)
ON_SQLITE = pytest.mark.parametrize("engine", ["sqlite"], indirect=True)


class Place(tuple):
    """What open_database takes."""
    server = None


@pytest.fixture(name="engine", params=["sqlite", "postgresql"])
def each_engine(request):
    return request.param


@pytest.fixture(name="place_server")
def server_of_place(engine, request):
    return request.getfixturevalue("sql_server" if engine == "sql" else "server")


@pytest.fixture(name="installed")
def installed_release():
    """A test on PostgreSQL can set it to a version, as a parameter."""
    return None


@pytest.fixture(name="make_place")
def make_place_of(engine, installed, tmp_path, request):
    """Makes a database with Fence in it. without: the layers that its build is to lack. conf: the
    settings of a server of its own."""
    with contextlib.ExitStack() as opened:
        def make(without=None, conf=None):
            if engine == "sqlite":
                return sqlite_place(tmp_path, without)
            address = {"user": APP} if engine == "sql" else {}
            if without or conf is not None:
                server = opened.enter_context(own_server(engine, without, conf or {}))
            else:
                server = request.getfixturevalue("place_server")
                address["dbname"] = opened.enter_context(
                    released_database(server, installed) if installed else new_database(server))
            place = Place(("postgresql", server.dsn(**address)))
            place.server = server
            return place

        yield make


@pytest.fixture(name="place")
def one_place(make_place):
    return make_place()


@pytest.fixture(name="url")
def url_of_place(place):
    """The same for the client library."""
    return f"sqlite:{place[1]}" if place[0] == "sqlite" else url_of(place[1])


@pytest.fixture(name="database")
def open_place(place):
    with contextlib.closing(open_database(place, administrator=True)) as database:
        yield database


@pytest.fixture(name="start")
def start_programs(tmp_path):
    """Starts a Program that ends with the test."""
    with contextlib.ExitStack() as started:
        def start(*command, **options):
            program = Program(command, tmp_path / f"output{next(NUMBERS)}", **options)
            started.callback(program.end)
            return program

        yield start


def sqlite_place(folder, missing):
    extension = variant.build_unchecked(missing) if missing else variant.extension()
    path = str(folder / f"place{next(NUMBERS)}.db")
    connection = log_file.connect(path, extension)
    connection.execute("PRAGMA journal_mode = WAL")
    connection.execute("SELECT fence_install()")
    connection.close()
    return Place(("sqlite", path, extension))


@contextlib.contextmanager
def own_server(engine, without, conf):
    kind, build = (SqlServer, variant.sql_build) if engine == "sql" else (Server, variant.pg_build)
    with kind(build=without and build(without), conf=conf) as server:
        if engine == "sql" and (delay := conf.get("fence.evict_after")):
            server.sql_as(INSTALLER, f"SELECT fence.fence_config('evict_after', {delay})")
        yield server


@pytest.fixture(name="proxy")
def start_proxy(start, place_server, place):
    proxy = start(sys.executable, variant.TOP / "regress/support/proxy.py",
                  Path(place_server.folder, f".s.PGSQL.{place_server.port}"), takes_orders=True)
    proxy.port = int(wait_until(proxy.said))
    proxy.dsn = f"{place[1]} port={proxy.port}"

    def obey(order):
        lines = proxy.said().count("\n")
        proxy.order(order)
        wait_until(lambda: proxy.said().count("\n") > lines)
        return int(proxy.said().split()[-1])
    proxy.obey = obey
    return proxy
