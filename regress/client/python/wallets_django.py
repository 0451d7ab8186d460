"""The fixtures for the tests of Django's objects that were read before the key."""
import contextlib

import pytest
from client.python.hooked import django_with
from client.python.wallets import Table, django_models


@pytest.fixture(name="table")
def wallets_table(stage):
    return Table(stage)


@pytest.fixture(name="db")
def hooked_django(place, table):
    with django_with(place[1], aliases=("default", "other")) as db:
        yield db


@pytest.fixture(name="objects")
def manager_of_wallets(db):
    return django_models().Wallet.objects


@pytest.fixture(name="own")
def take_key(session):
    return lambda key="a": session.acquire("app", key)


@pytest.fixture(name="undone")
def rolled_back(db):
    @contextlib.contextmanager
    def undone():
        with db.transaction.atomic():
            yield
            db.transaction.set_rollback(True)
    return undone


def add(wallet, **options):
    wallet.cents += 1
    wallet.save(**options)
