"""Fixtures that several files share."""
import pytest
from pg.lives import Before
from pg.locks import Database, Lock, make_table
from pg.many_keys import ManyKeys
from pgserver import Server
from scene import Scene
from wire import Wire


@pytest.fixture(name="lock")
def record_lock(server, scene):
    make_table(server)
    return Lock(scene.observer, scene.key)


@pytest.fixture(name="home")
def home_of_its_own(server, installs_anew):
    """A Scene in a database that has no other user."""
    database = Database(server, installs_anew)
    make_table(database)
    scene = Scene(database)
    yield scene
    scene.close()
    database.drop()


@pytest.fixture(name="own", scope="module")
def own_server():
    """For a file whose tests restart or damage their server."""
    with Server() as server:
        yield server


@pytest.fixture(name="before")
def granted_before(own):
    database = Database(own)
    yield Before(database)
    database.drop()


@pytest.fixture
def wire(server):
    wire = Wire(server)
    yield wire
    wire.close()


@pytest.fixture(name="small", scope="module")
def small_server():
    """Its lock table holds some 3,000 locks. At this level of WAL an append takes one more."""
    with Server(conf={"max_connections": 20, "max_locks_per_transaction": 64,
                      "max_prepared_transactions": 0, "wal_level": "logical"}) as server:
        yield server


@pytest.fixture(name="many")
def many_keys(small):
    scene = ManyKeys(small)
    yield scene
    scene.close()
