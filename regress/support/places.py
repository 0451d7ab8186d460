"""A database of either engine, for the tests that run on both (shard_database.py asks it).

A test that also asks for the engine "sql" gets the SQL edition: `place` and `url` as the
application's role, and `database` as the installer."""
import contextlib
import itertools

import log_file
import pytest
import variant
from pgserver import Server, url_of
from program import Program
from shard_database import open_database
from sql_edition import APP, INSTALLER

NUMBERS = itertools.count(1)
SQL = pytest.param("sql", marks=pytest.mark.slow)
AND_SQL_EDITION = pytest.mark.parametrize("engine", ["sqlite", "postgresql", SQL], indirect=True)
BOTH_EDITIONS = pytest.mark.parametrize("engine", ["postgresql", SQL], indirect=True)


@pytest.fixture(name="engine", params=["sqlite", "postgresql"])
def each_engine(request):
    return request.param


@pytest.fixture(name="place_server")
def server_of_place(engine, request):
    return request.getfixturevalue("sql_server" if engine == "sql" else "server")


@pytest.fixture(name="make_place")
def make_place_of(engine, tmp_path, request):
    """Makes a database with Fence in it and returns what open_database takes. without: {engine:
    the layers that its build is to lack}."""
    with contextlib.ExitStack() as opened:
        def make(without=None):
            missing = without[engine] if without else None
            if engine == "sqlite":
                return sqlite_place(tmp_path, missing)
            if engine == "sql":
                server = request.getfixturevalue("sql_server")
                name = opened.enter_context(server.database())
                return "postgresql", server.dsn(user=APP, dbname=name)
            server = (opened.enter_context(Server(build=variant.pg_build(missing))) if missing
                      else request.getfixturevalue("server"))
            return postgresql_place(server, opened)

        yield make


@pytest.fixture(name="place")
def one_place(make_place):
    return make_place()


@pytest.fixture(name="url")
def url_of_place(place):
    """The same for the client library."""
    return f"sqlite:{place[1]}" if place[0] == "sqlite" else url_of(place[1])


@pytest.fixture(name="database")
def open_place(place, engine):
    if engine == "sql":
        place = place[0], f"{place[1]} user={INSTALLER}"
    with contextlib.closing(open_database(place)) as database:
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
    return "sqlite", path, extension


def postgresql_place(server, opened):
    database = f"place{next(NUMBERS)}"
    server.sql(f"CREATE DATABASE {database}", database="postgres")
    opened.callback(server.sql, f"DROP DATABASE {database} WITH (FORCE)", database="postgres")
    server.sql("CREATE EXTENSION fence", database=database)
    return "postgresql", server.dsn(dbname=database)
