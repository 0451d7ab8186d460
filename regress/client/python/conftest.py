import functools
import sys
import threading

import pytest
from client.current_owner.stage import Stage
from client.python.either import PACKAGE, connector, fencedb, inside

PRELUDE = """
import asyncio, os, signal, sqlite3, sys, time, warnings, fencedb, psycopg
warnings.filterwarnings("ignore", ".* use of fork")  # since Python 3.12, with any thread
fencedb._connection.pool.QUEUE_NOTICE = 60  # A slow machine must not add a line to the output.
def connect():
    return (sqlite3 if sys.argv[1] == "sqlite" else psycopg).connect(sys.argv[2])
def connect_async():
    return psycopg.AsyncConnection.connect(sys.argv[2])
def say(*words):
    print(*words, flush=True)
"""


@pytest.fixture(autouse=True)
def ignore_the_log_of_earlier_tests(caplog):
    """Their closed sessions may still be trying to release keys."""
    def is_own(_):
        return threading.current_thread() not in earlier

    earlier = set(threading.enumerate()) - {threading.current_thread()}
    caplog.handler.addFilter(is_own)
    yield
    caplog.handler.removeFilter(is_own)


@pytest.fixture(name="bank")
def protected_table(database):
    """The row of `account` with the id N belongs to the key N of the namespace `bank`."""
    database.rows("CREATE TABLE account(id bigint NOT NULL, cents bigint UNIQUE)")
    database.rows("""SELECT fence_protect('account', 'bank', '["id"]')""")


@pytest.fixture(name="own")
def make_owners(place, bank, awaits):
    def own(dsn=place[1], driver=(), key=7, **options):
        kind = fencedb.AsyncOwner if awaits else fencedb.Owner
        connect = functools.partial(connector(place, awaits), dsn, **dict(driver))
        return inside(kind(connect, "bank", key, **options))
    return own


@pytest.fixture(name="open_session")
def make_sessions(place, bank, awaits):
    def open_session(driver=(), **options):
        kind = fencedb.AsyncSession if awaits else fencedb.Session
        connect = functools.partial(connector(place, awaits), place[1], **dict(driver))
        return inside(kind(connect, **options))
    return open_session


@pytest.fixture(name="open_pool")
def make_pools(place, awaits):
    pools = pytest.importorskip("psycopg_pool")
    kind = pools.AsyncConnectionPool if awaits else pools.ConnectionPool
    return lambda size=1, **options: inside(kind(place[1], min_size=size, kwargs=options))


@pytest.fixture(name="run")
def run_program(place, bank, start):
    return lambda text, **options: start(sys.executable, "-c", PRELUDE + text, *place[:2],
                                         environment=PACKAGE, **options)


@pytest.fixture(name="stage")
def unprotected_table(database):
    return Stage(database)


@pytest.fixture(name="session")
def threaded_session(place):
    with fencedb.Session(functools.partial(connector(place, False), place[1]), 300) as session:
        yield session
