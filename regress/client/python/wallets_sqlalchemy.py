"""The fixtures of the tests that save SQLAlchemy's objects from before the key."""
import asyncio
import contextlib

import pytest
from client.python.either import fencedb
from client.python.hooked import ENGINES
from client.python.wallets import Table, sqlalchemy_models


@pytest.fixture(name="table")
def wallets(stage):
    return Table(stage)


@pytest.fixture(name="models")
def mapped_classes():
    return sqlalchemy_models()


@pytest.fixture(name="app")
def synchronous_application(place, table):
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        opening = ENGINES["sqlalchemy"]().open(place[1])
        yield loop.run_until_complete(opening.__aenter__())
        loop.run_until_complete(opening.__aexit__(None, None, None))


@pytest.fixture(name="open_orm")
def session_maker(app):
    from sqlalchemy import orm
    return orm.sessionmaker(app.engine, expire_on_commit=False)


@pytest.fixture(name="orm")
def one_session(open_orm):
    with open_orm() as orm:
        yield orm


@pytest.fixture(name="own")
def take_key_and_commit(session, orm):
    @contextlib.contextmanager
    def own():
        with session.acquire("app", "a"):
            try:
                yield
                orm.commit()
            except fencedb.StaleObject:
                orm.rollback()
                raise
    return own


@pytest.fixture(name="detached")
def load_detached(open_orm, models):
    def detached(wallet=1):
        with open_orm() as other:
            return other.get(models.Wallet, wallet)
    return detached
