"""A detached, merged or copied object of SQLAlchemy is not saved over a later change either."""
import contextlib
import pickle

import pytest
from client.python.wallets import stale
from client.python.wallets_sqlalchemy import (  # noqa: F401
    load_detached, mapped_classes, one_session, session_maker, synchronous_application,
    take_key_and_commit, wallets)
from places import ON_POSTGRESQL

pytestmark = [pytest.mark.also_oldest, ON_POSTGRESQL]


def test_a_merge_is_a_save(orm, table, own, detached):
    for change in "cents = 100", "cents = 1", "name = 'theirs'":
        for merges_early in False, True:
            table.set("cents = 0, name = 'a'")
            orm.close()
            (wallet := detached()).cents += 1
            table.set(change)
            if merges_early:
                orm.merge(wallet)
            with stale(match=f"in {change.split()[0]};"), own():
                if not merges_early:
                    orm.merge(wallet)


def test_a_merge_without_a_load_and_a_cascade_and_an_add_keep_what_was_read(
        orm, models, table, own, detached):
    for attach in (lambda: orm.merge(wallet, load=False), lambda: orm.add(wallet) or wallet,
                   lambda: orm.merge(models.Wallet(id=2, parent=wallet)).parent):
        orm.close()
        wallet = detached()
        table.set("cents = cents + 100")
        with stale(match="^Wallet 1 .* in cents;"), own():
            attach().cents += 1


def test_an_object_may_be_merged_again_even_after_a_rollback(orm, models, table, own, detached):
    def add():
        wallet.cents += 1
        orm.merge(wallet)
        orm.flush()

    wallet = detached()
    with own():
        add()
        add()
    for undo in orm.rollback, orm.close:
        with own():
            add()
            undo()
    with own():
        with orm.begin_nested():
            add()
        with contextlib.suppress(KeyError), orm.begin_nested():
            add()
            raise KeyError
    with own():
        add()
    assert table.get() == 7
    table.set("cents = 8")
    with stale(), own():
        add()
    with own():
        orm.merge(models.Wallet(id=1, cents=0))
    assert table.get() == 0


def test_a_merge_does_not_bring_back_a_deleted_row(orm, table, own, detached):
    theirs, ours = detached(1), detached(2)
    table.rows("DELETE FROM wallet WHERE id = 1")
    with stale(match="its row has been deleted since"), own():
        orm.merge(theirs)
    with own():
        orm.delete(ours)
        orm.commit()
        orm.merge(ours)
    assert table.rows("SELECT id FROM wallet") == [(2,)]


def test_bulk_save_objects_is_a_save(orm, table, own, detached):
    def add():
        with own():
            wallet.cents += 1
            orm.bulk_save_objects(iter([wallet]))

    wallet = detached()
    add()
    add()
    table.set("cents = cents + 1")
    with stale():
        add()
    assert table.get() == 3


def test_a_copy_to_another_id_or_database_is_left_alone(app, open_orm, orm, table, own, detached):
    from sqlalchemy.orm import make_transient
    new, over, moved, translated = (detached() for _ in range(4))
    table.rows("UPDATE wallet SET cents = 100")
    with own():
        make_transient(new), make_transient(over)
        new.id, over.id = 3, 2
        orm.add(new)
        orm.merge(over)
    tenant = app.engine.execution_options(schema_translate_map={None: "public"})
    for bind, wallet in (app.autocommit, moved), (tenant, translated):
        table.set("cents = 100")
        with own(), open_orm(bind=bind) as other:
            other.merge(wallet)
            other.commit()
    assert table.rows("SELECT cents FROM wallet") == [(0,)] * 3


def test_a_pickle_has_no_noted_value(orm, models, table, own):
    table.set("name = 'a secret'")
    wallet = orm.get(models.Wallet, 1)
    with own():
        wallet.name = "redacted"
    assert b"secret" not in (pickled := pickle.dumps(wallet)) and b"fence" not in pickled
    with own():
        orm.merge(pickle.loads(pickled)).cents += 1
    assert table.get() == 1
