"""An object of Django that was read before the key is not saved over a later change."""
import asyncio
import contextlib
import copy
import datetime
import gc
import pickle
import uuid
import weakref

import psycopg
import pytest
from client.python.either import fencedb
from client.python.hooked import django_with
from client.python.wallets import CHANGES, CONVERTED, STAMPS, django_models, stale
from client.python.wallets_django import (  # noqa: F401
    add, hooked_django, manager_of_wallets, rolled_back, take_key, wallets_table)
from places import ON_POSTGRESQL

pytestmark = [pytest.mark.also_oldest, ON_POSTGRESQL]


@pytest.mark.parametrize("driver", ["psycopg", pytest.param("psycopg2", marks=pytest.mark.long)])
def test_an_increment_is_not_lost(place, table, own, driver):
    with django_with(place[1], driver):
        for theirs in 100, 1:  # The second leaves the very value that is being saved.
            table.set("cents = 0")
            wallet = django_models().Wallet.objects.get(id=1)
            table.set(f"cents = {theirs}")
            with own():
                with stale(match="^Wallet 1 was read before key 'a' in namespace 'app' was taken,"
                           " and its row has changed since, in cents; the cause may be another"
                           " owner or this program's own SQL; load the object inside the block$"):
                    add(wallet)
                with stale():
                    wallet.save()
                assert table.get() == theirs
                wallet.refresh_from_db()
                add(wallet)
            assert table.get() == theirs + 1


def test_a_column_that_the_program_has_not_changed_is_compared_too(objects, table, own):
    for column, before, after in CHANGES:
        table.set(f"{column} = {before}")
        wallet = objects.get(id=1)
        table.set(f"{column} = {after}")
        with own(), stale(match=f"in {column};"):
            wallet.save()


def test_an_order_is_not_settled_twice_even_if_the_error_is_caught(db, objects, table, own, stage):
    for n, order in enumerate([objects.get(id=1), objects.get(id=1)]):
        with own(), db.transaction.atomic(), stale() if n else contextlib.nullcontext():
            if not order.settled:
                db.connection.cursor().execute("INSERT INTO note VALUES (%s)", [n])
                order.settled = True
                order.save()
    stage.stored("0")


def test_an_unchanged_row_costs_one_query_and_a_fresh_object_none(db, objects, table, own):
    from django.test.utils import CaptureQueriesContext

    def queries(wallet):
        with CaptureQueriesContext(db.connection) as seen:
            add(wallet)
        return len(seen)

    table.set("share = 'NaN', data = '[{}, 0.1, null]', paid = now() + '9 days'")
    wallet = objects.get(id=1)
    assert queries(wallet) == 1
    with own():
        assert [queries(wallet), queries(wallet), queries(objects.get(id=1))] == [2, 1, 1]
    assert table.get() == 4


def test_each_key_must_be_older_than_the_read(objects, table, own):
    with own("outer"):
        with own():
            wallet = objects.get(id=1)
        table.set("cents = 100")
        with own(), stale():
            add(wallet)
        with own(), fencedb.unfenced():
            wallet.save()
    assert table.get() == 1


def test_every_way_of_getting_an_object_is_noted(objects, table, own):
    def created(create):
        table.rows("DELETE FROM wallet WHERE id = 1")
        create(wallet := objects.model(id=1, cents=0))
        return wallet

    def refreshed():
        with own():
            (wallet := objects.get(id=1)).refresh_from_db()
        return wallet

    table.set("parent_id = 1", wallet=2)
    for way in (lambda: objects.select_related("parent").get(id=2).parent,
                lambda: objects.raw("SELECT name, cents, id FROM wallet WHERE id = 1")[0],
                lambda: next(objects.filter(id=1).iterator()), refreshed,
                lambda: django_models().Custom.objects.get(id=1),
                lambda: copy.copy(objects.get(id=1)), lambda: copy.deepcopy(objects.get(id=1)),
                lambda: created(objects.model.save),
                lambda: created(lambda wallet: objects.bulk_create([wallet]))):
        wallet = way()
        table.set("cents = cents + 100")
        with own(), stale(match="in cents;"):
            add(wallet)


def test_from_db_of_a_model_may_take_arguments_of_its_own(objects, table):
    model = django_models().Custom
    values = [1] * len(model._meta.concrete_fields)
    for options in {"origin": "cache"}, {"origin": "cache", "fetch_mode": object()}:
        assert model.from_db("default", None, values, **options).id == 1


def test_json_that_was_changed_in_place_is_saved(objects, table, own):
    def saved():
        (wallet := objects.get(id=1)).save()
        return wallet

    for load in lambda: objects.get(id=1), lambda: objects.only("name").get(id=1), saved:
        table.set("""data = '{"a": [1]}', fees = '{1}'""")
        wallet = load()
        wallet.data["a"].append(2)
        for n in 3, 4:
            wallet.fees.append(n)
            with own():
                wallet.data["a"].append(n)
                wallet.save()
        assert table.get("data::text || fees::text") == '{"a": [1, 2, 3, 4]}{1.00,3.00,4.00}'


def test_json_is_never_merged(objects, table, own):
    wallet = objects.get(id=1)
    table.set("""data = '{"paid": true}'""")
    with own(), stale(match="in data;"):
        wallet.data["dunned"] = True
        wallet.save()
    assert table.get("data::text") == '{"paid": true}'


def test_a_model_may_change_its_json_while_it_is_loaded(db, objects, table, own):
    def set_default(instance, **_):
        instance.data.setdefault("theme", "dark")

    db.models.signals.post_init.connect(set_default, objects.model)
    try:
        wallet = objects.get(id=1)
    finally:
        db.models.signals.post_init.disconnect(set_default, objects.model)
    with own():
        wallet.save()
    assert table.get("data::text") == '{"theme": "dark"}'


def test_a_second_login_is_no_change(objects, table, own):
    table.set(STAMPS[0])
    wallet = objects.get(id=1)
    table.set(STAMPS[1])
    with own():
        add(wallet)
    assert table.get() == 1


@pytest.mark.filterwarnings("ignore:.*naive datetime")
def test_a_value_that_the_database_has_converted_is_no_change(objects, table, own):
    from django.test import override_settings
    wallet = objects.get(id=1)
    for name, value in {"price": 1.005, "cents": 1.7, "share": 0.123456789, "code": "ab", "name": 5,
                        "token": str(uuid.uuid4()), "settled": "1", "parent_id": "2",
                        "paid": datetime.datetime(2999, 1, 1), "opens": "9:00",
                        **CONVERTED}.items():
        setattr(wallet, name, value)
    with override_settings(USE_TZ=True):
        wallet.save()
        with own():
            wallet.save()
        table.set("cents = cents + 1, price = price - 0.01")
        with own(), stale(match="in cents, price;"):
            wallet.save()


def test_an_id_that_the_database_has_converted_finds_its_row(objects, table, own):
    wallet = objects.create(id="3", cents=0)
    with own():
        add(wallet)
    table.set("cents = 100", wallet=3)
    with own(), stale(match="in cents;"):
        objects.bulk_update([wallet], ["cents"])


def test_expressions_and_auto_now_are_not_compared(objects, table, own):
    from django.db.models import F
    wallet = objects.get(id=1)
    table.set("cents = 100, touched = now()")
    wallet.cents = F("cents") + 1
    with own():
        wallet.save()
    assert table.get() == 101
    with own():
        wallet.cents = 7
        wallet.save()
    assert table.get() == 7


def test_update_fields_may_omit_the_changed_column(objects, table, own):
    wallet = objects.get(id=1)
    table.set("name = 'theirs', parent_id = 2")
    with own():
        add(wallet, update_fields=["cents"])
        for fields in None, ["name"], ["parent"], ["parent_id"]:
            with stale():
                wallet.save(update_fields=fields)
    assert (table.get(), table.get("name")) == (1, "theirs")


def test_a_deferred_field_counts_from_when_it_is_loaded(objects, table, own):
    late, blind, early = (objects.only("name").get(id=1) for _ in range(3))
    assert early.cents == 0
    table.set("cents = 100, settled = true")
    with own():
        add(late)
        assert table.get() == 101
        blind.cents = 5
        blind.save()
        with stale(match="in cents;"):
            add(early)
    assert (table.get(), table.get("settled")) == (5, True)


def test_a_deferred_field_that_was_fetched_for_its_peers_is_noted(db, objects, table, own):
    if not hasattr(objects, "fetch_mode"):
        return  # Django has it since 6.1.
    first, second = objects.fetch_mode(db.models.FETCH_PEERS).only("name").order_by("-id")
    assert first.cents == 0
    table.set("cents = 100")
    with own(), stale():
        add(second)


def test_a_refresh_of_one_field_leaves_the_others_old(objects, table, own):
    wallet = objects.get(id=1)
    table.set("cents = 100, name = 'theirs'")
    with own(), stale(match="in name;"):
        wallet.refresh_from_db(fields=["cents"])
        add(wallet)


def test_the_user_of_a_request_is_saved(db, table, own):
    from django.http import HttpRequest
    from django.utils.functional import SimpleLazyObject
    members, request = django_models().Member.objects, HttpRequest()
    table.rows("INSERT INTO member VALUES (1, 'old', now())")
    request.user = SimpleLazyObject(members.get)
    assert request.user.is_authenticated
    table.rows("UPDATE member SET last_login = now()")
    with own():
        request.user.password = "new"
        request.user.save()
        request.user.password = "newer"
        members.bulk_update([request.user], ["password"])
    with own():
        request.user.save()
    table.rows("UPDATE member SET password = 'theirs' WHERE password = 'newer'")
    with own(), stale():
        request.user.save()


def test_a_deleted_row_is_not_brought_back(objects, table, own):
    wallet = objects.get(id=1)
    table.rows("DELETE FROM wallet WHERE id = 1")
    with own():
        with stale(match="its row has been deleted since"):
            wallet.save()
        assert objects.bulk_update([wallet], ["cents"]) == 0
        wallet.save(force_insert=True)
    assert table.get() == 0


def test_each_table_of_a_child_model_is_compared(objects, table, own):
    for change in "wallet SET cents = 100", "savings SET rate = 100":
        savings = django_models().Savings.objects.get()
        with own():
            add(savings)
        table.rows(f"UPDATE {change}")
        before = table.get(wallet=2)
        with own(), stale(match=f"in {change.split()[2]};"):
            add(savings)
        assert table.get(wallet=2) == before


def test_a_copy_to_another_id_or_database_is_left_alone(db, objects, table, own):
    fencedb.follow_owner(db.connections["other"])
    over, new, moved = (objects.get(id=1) for _ in range(3))
    table.rows("UPDATE wallet SET cents = 100, name = 'theirs'")
    with own():
        over.id, new.id = 2, 3
        over.save(update_fields=["cents"])
        over.save()
        new.save()
        moved.save(using="other")
    assert table.rows("SELECT cents, name FROM wallet") == [(0, "a")] * 3


def test_a_pickle_has_no_noted_value(objects, table, own):
    table.set("name = 'a secret'")
    with own():
        wallet = objects.get(id=1)
    wallet.name = "redacted"
    pickled = pickle.dumps(wallet)
    assert b"secret" not in pickled and b"fence" not in pickled
    with own():
        pickle.loads(pickled).save()
    assert table.get("name") == "redacted"


def test_an_object_does_not_keep_its_owner_alive(place, objects):
    with fencedb.Session(lambda: psycopg.connect(place[1])) as session:
        with session.acquire("app", "a") as owner:
            wallet = objects.get(id=1)
            objects.update(cents=1)
    ownership = weakref.ref(owner._ownership)
    del owner, session
    gc.collect()
    assert ownership() is None and wallet.cents == 0


def test_the_async_methods_are_checked(place, db, objects, table):
    from asgiref.sync import sync_to_async

    async def main():
        wallet = await objects.aget(id=1)
        table.set("cents = 100")
        async with fencedb.AsyncSession(lambda: psycopg.AsyncConnection.connect(place[1])) as keys:
            async with keys.acquire("app", "a"):
                with stale():
                    await wallet.asave()
                await wallet.arefresh_from_db()
                wallet.cents += 1
                await wallet.asave()
        await sync_to_async(db.connections.close_all)()

    asyncio.run(main())
    assert table.get() == 101


def test_for_a_job_a_later_statement_must_succeed(objects, table, stage, session):
    first, second = objects.order_by("id")
    table.set("cents = 100")
    with pytest.raises(fencedb.FenceError, match="is not done, because .* StaleObject"):
        with session.once("app", "a", 1), stale():
            add(first)
    stage.due("a")
    with session.once("app", "a", 1):
        with stale():
            add(first)
        add(second)
    stage.done("a")
    with session.once("app", "b", 1):
        with stale():
            add(first)
        first.refresh_from_db()
    stage.done("b")
