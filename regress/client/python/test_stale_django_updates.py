"""Which of its own updates and rollbacks let a block save an older object of Django."""
import contextlib
import gc
import tracemalloc

import pytest
from client.python.wallets import stale
from client.python.wallets_django import (  # noqa: F401
    add, hooked_django, manager_of_wallets, rolled_back, take_key, wallets_table)
from places import ON_POSTGRESQL

pytestmark = [pytest.mark.also_oldest, ON_POSTGRESQL]


def test_a_save_may_follow_the_blocks_own_update(db, objects, table, own):
    from django.db.models import F
    parent = objects.get(id=2)
    for rows in (objects.filter(pk=1), objects.filter(id__in=[1, 2], cents=0), objects.all(),
                 objects.filter(id=1, cents=0), objects.select_for_update().filter(name="a")):
        for values, cents in ({"cents": 5, "parent": parent}, 7), ({"cents": F("cents") + 1}, 1):
            table.rows("UPDATE wallet SET cents = 0, parent_id = NULL")
            wallet = objects.get(id=1)
            with own():
                with db.transaction.atomic():
                    rows.update(**values)
                wallet.cents = cents
                wallet.save()
            assert table.get() == cents


def test_no_other_update_lets_a_save_pass(objects, table, own, undone):
    from django.db.models import F
    for theirs, update in [
            (1, lambda: objects.filter(id=2).update(cents=1)),
            (1, lambda: objects.exclude(id=1).update(cents=1)),
            (1, lambda: objects.filter(id=1, cents=0).update(cents=1)),
            (1, lambda: objects.filter(id__in=[1, 2], cents=0).update(cents=1)),
            (1, lambda: objects.filter(id=1).update(name="a")),
            (1, undone()(lambda: objects.filter(id=1).update(cents=F("cents") + 1))),
            (100, lambda: objects.filter(id=1).update(cents=F("cents") + 1)),
            (0, lambda: objects.bulk_update([objects.model(id=1, cents=1)], ["cents"]))]:
        table.rows("UPDATE wallet SET cents = 0")
        wallet = objects.get(id=1)
        table.set(f"cents = {theirs}")
        with own(), stale(match="in cents;"):
            update()
            add(wallet)


def test_a_save_may_follow_an_update_to_a_large_value(objects, table, own):
    wallet = objects.get(id=1)
    with own():
        objects.filter(id=1).update(name="b" * 1000, data={"a": 1})
        wallet.save()
    with own():
        objects.filter(id=1).update(name="b" * 1000)
        table.set("name = repeat('c', 1000)")
        with stale(match="in name;"):
            wallet.save()


def test_a_block_keeps_little_of_its_updates(objects, own, monkeypatch):
    def update(large):
        objects.filter(id=1).update(name=large, data=[large])
        objects.exclude(name=large).update(cents=1)
        objects.filter(id__in=objects.exclude(state=large)).update(cents=1)

    monkeypatch.setattr("fencedb._hook.stale_django_updates.MOST_BYTES", 300_000)
    with own():
        update("")
        tracemalloc.start()
        try:
            for size in range(100_000, 100_020):
                update("x" * size)
            gc.collect()
            kept, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert kept < 1_000_000


def test_an_update_whose_filter_no_longer_finds_the_row_needs_a_refresh(objects, table, own):
    """Nothing tells whether this update has settled the order, or the previous owner."""
    order = objects.get(id=1)
    table.set("settled = true")
    with own():
        assert objects.filter(settled=False).update(settled=True) == 1
        order.settled = True
        with stale(match="in settled;"):
            order.save()
        order.refresh_from_db()
        order.save()


def test_an_update_before_the_key_needs_a_refresh(objects, table, own):
    wallet = objects.get(id=1)
    with own("outer") as outer:
        objects.filter(id=1).update(cents=1)
        with own(), stale():
            add(wallet)
        with own(), outer.use(), stale():
            wallet.save()
        with own():
            wallet.refresh_from_db()
            add(wallet)
    assert table.get() == 2


@pytest.mark.parametrize("upserts", [False, True])
def test_a_bulk_update_is_a_save(objects, table, own, upserts):
    def add_to_all():
        for wallet in wallets:
            wallet.cents += 1
        if upserts:
            objects.bulk_create(wallets, update_conflicts=True, update_fields=["cents"],
                                unique_fields=["id"])
        else:
            objects.bulk_update(iter(wallets), fields=["cents"])

    wallets = list(objects.order_by("id"))
    add_to_all()
    with own():
        add(wallets[0])
        add_to_all()
        add(wallets[1])
    with own():
        add_to_all()
    table.set("cents = cents + 1", wallet=2)
    with own(), stale(match="^Wallet 2 "):
        add_to_all()
    assert (table.get(), table.get(wallet=2)) == (4, 5)


def test_a_save_may_follow_its_rollback(db, objects, table, own, undone):
    @contextlib.contextmanager
    def in_savepoint():
        with db.transaction.atomic():
            wallet.save()
            with undone(), db.transaction.atomic():
                yield

    @contextlib.contextmanager
    def closed():
        with db.transaction.atomic():
            yield
            db.connection.close()

    wallet = objects.get(id=1)
    for way in undone, in_savepoint, closed:
        for first in own, contextlib.nullcontext:
            with first(), way():
                add(wallet)
                wallet.refresh_from_db()
                wallet.cents += 1
                objects.bulk_update([wallet], ["cents"])
            with own():
                wallet.save()
    assert table.get() == 12
    with undone():
        wallet = objects.create(id=3, cents=5)
    with own():
        wallet.save()
    assert table.get(wallet=3) == 5


def test_a_rollback_hides_no_change(db, objects, table, own, undone):
    wallet = objects.get(id=1)
    with own(), undone():
        add(wallet)
    table.set("cents = 1")
    with own(), stale():
        wallet.save()

    wallet.refresh_from_db()
    with db.transaction.atomic():
        add(wallet)
        with undone():
            pass
    with undone():
        pass
    table.set("cents = cents - 1")
    with own(), stale():
        add(wallet)


def test_a_rollback_does_not_undo_a_refresh(objects, table, own, undone):
    wallet = objects.get(id=1)
    table.set("cents = 100")
    with undone():
        wallet.refresh_from_db()
    with own():
        add(wallet)
    assert table.get() == 101
