"""An object that Django's router has read from a replica is not saved over a later change."""
import contextlib

import pytest
from client.python.either import fencedb
from client.python.wallets import stale
from client.python.wallets_django import (  # noqa: F401
    add, hooked_django, manager_of_wallets, take_key, wallets_table)
from places import ON_POSTGRESQL

pytestmark = [pytest.mark.also_oldest, ON_POSTGRESQL]


class Router:
    reads, writes, questions = "other", "default", 0

    def db_for_read(self, model, **_):
        return self.reads

    def db_for_write(self, model, **_):
        self.questions += 1
        return self.writes


@pytest.fixture(name="router", autouse=True)
def read_from_other(db, monkeypatch):
    monkeypatch.setattr(db.router, "routers", [router := Router()])
    return router


@contextlib.contextmanager
def lagging(db):
    """An old snapshot makes the alias `other` miss later commits, as a replica would."""
    with db.connections["other"].cursor() as cursor:
        cursor.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM wallet")
        yield
        cursor.execute("ROLLBACK")


def test_an_update_is_not_lost(objects, table, own):
    for save in objects.model.save, lambda wallet: objects.bulk_update([wallet], ["cents"]):
        wallet = objects.get(id=1)
        table.set("cents = cents + 100")
        with own(), stale(match=r"^Wallet 1 was read from a replica or before key 'a' .* in cents;"
                          r" .* inside the block, with using\('default'\)$"):
            save(wallet)
    wallet = objects.get(id=1)
    table.rows("DELETE FROM wallet")
    with own(), stale(match="deleted since; .* using"):
        wallet.save()


def test_a_replica_is_never_read_under_the_key(db, objects, table, own):
    with lagging(db):
        table.set("cents = 100")
        with own():
            refreshed = objects.using("default").get(id=1)
            refreshed.refresh_from_db()
            for wallet in objects.get(id=1), objects.only("name").get(id=1), refreshed:
                with stale(match="in cents;"):
                    add(wallet)
            refreshed.refresh_from_db(using="default")
            add(refreshed)
            add(objects.using("default").get(id=1))
    assert table.get() == 102


def test_an_unchanged_row_is_saved(objects, table, own):
    wallet = objects.get(id=1)
    with own():
        add(wallet)
        add(wallet)
        add(objects.get(id=1))
    assert table.get() == 3


def test_other_fields_stay_noted_when_the_alias_changes(objects, table, own, router):
    from_primary, from_replica = objects.using("default").only("name").get(id=1), objects.get(id=1)
    assert (from_primary.cents, router.questions) == (0, 0)
    from_replica.save(update_fields=["cents"])
    table.set("name = 'theirs'")
    for wallet in from_primary, from_replica:
        with own(), stale(match="in name;"):
            wallet.save()


def test_a_copy_that_the_router_would_not_send_there_is_left_alone(db, objects, table, own):
    fencedb.follow_owner(db.connections["other"])
    wallet = objects.using("default").get(id=1)
    table.set("cents = 100, name = 'theirs'")
    with own():
        wallet.save(using="other", update_fields=["cents"])
        wallet.save(using="other")
    assert (table.get(), table.get("name")) == (0, "a")


def test_a_copy_from_another_database_is_left_alone(db, objects, table, own):
    db.connections["other"].settings_dict["NAME"] = "postgres"
    with db.connections["other"].cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE wallet AS SELECT 1 AS id, 7 AS cents")
    wallet = objects.only("cents").get()
    with own():
        objects.bulk_update([wallet], ["cents"])
    assert (wallet._state.db, table.get()) == ("other", 7)
