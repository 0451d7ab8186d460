import functools

import pytest
from client.python.either import connector, fencedb, inside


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
    def open_session(**options):
        kind = fencedb.AsyncSession if awaits else fencedb.Session
        return inside(kind(functools.partial(connector(place, awaits), place[1]), **options))
    return open_session
