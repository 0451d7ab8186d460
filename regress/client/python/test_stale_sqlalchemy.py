"""An object of SQLAlchemy that was read before the key is not saved over a later change."""
import contextlib
import datetime
import functools
import uuid
from decimal import Decimal

import pytest
from client.python.either import connector, do, fencedb, in_loop, inside
from client.python.hooked import ENGINES
from client.python.wallets import CHANGES, CONVERTED, STAMPS, State, stale
from client.python.wallets_sqlalchemy import (  # noqa: F401
    load_detached, mapped_classes, one_session, session_maker, synchronous_application,
    take_key_and_commit, wallets)
from places import ON_POSTGRESQL

pytestmark = [pytest.mark.also_oldest, ON_POSTGRESQL]
on_each_driver = pytest.mark.parametrize("driver", [
    "sqlalchemy", "sqlalchemy_asyncpg", pytest.param("sqlalchemy_psycopg2", marks=pytest.mark.long),
    pytest.param("sqlalchemy_async", marks=pytest.mark.long)])


@pytest.fixture(name="open_either")
def either_kind_of_session(place, table, driver):
    from sqlalchemy import orm
    from sqlalchemy.ext.asyncio import AsyncSession

    @contextlib.asynccontextmanager
    async def open_either():
        async with ENGINES[driver]().open(place[1]) as app:
            keys, kind = ((fencedb.AsyncSession, AsyncSession) if app.awaits else
                          (fencedb.Session, orm.Session))
            connect = functools.partial(connector(place, app.awaits), place[1])
            async with inside(keys(connect)) as session:
                async with inside(kind(app.engine, expire_on_commit=False)) as db:
                    yield db, lambda: inside(session.acquire("app", "a"))
    return open_either


@on_each_driver
@in_loop
async def test_an_increment_is_not_lost(open_either, models, table):
    from sqlalchemy import select
    locking = select(models.Wallet).filter_by(id=1).with_for_update()
    async with open_either() as (orm, own):
        for theirs in 100, 1:  # The second leaves the very value that is being saved.
            table.set("cents = 0")
            await do(orm.close())
            wallet = await do(orm.get(models.Wallet, 1))
            table.set(f"cents = {theirs}")
            with stale(match="^Wallet 1 was read before key 'a' in namespace 'app' was taken, and"
                       " its row has changed since, in cents; the cause may be another owner or"
                       " this program's own SQL; load the object inside the block$"):
                async with own():  # Its end flushes.
                    assert await do(orm.scalar(locking)) is wallet
                    wallet.cents += 1
            await do(orm.rollback())
            assert table.get() == theirs
            async with own():
                await do(orm.refresh(wallet))
                wallet.cents += 1
                await do(orm.commit())
            assert table.get() == theirs + 1


@on_each_driver
@in_loop
async def test_a_value_that_the_database_has_converted_is_no_change(open_either, models, table):
    first = {"price": 1.005, "fee": Decimal("-1.005"), "cents": 1.7, "share": 0.123456789,
             "code": "ab", "name": "ABC", "state": "PAID", "paid": datetime.datetime(2999, 1, 1),
             **CONVERTED}
    second = {"price": 2, "fee": 2, "cents": 5, "share": 2, "code": "cd", "name": "d",
              "state": State.VOID, "paid": datetime.datetime(2998, 1, 1), "data": {}, "fees": [],
              "ends": None}
    async with open_either() as (orm, own):
        async def save(values):
            async with own():
                for name, value in values.items():
                    setattr(wallet, name, value)
                await do(orm.commit())

        wallet = await do(orm.get(models.Wallet, 1))
        for values in first, second, first:
            await save(values)
        table.set("cents = cents + 1, fee = fee + 0.01")
        with stale(match="in cents, fee;"):
            await save(second)


def test_each_kind_of_column_is_compared(orm, models, table, own):
    ours = {"cents": 5, "name": "b", "settled": None, "token": uuid.uuid4(), "price": 5, "share": 5,
            "state": State.VOID, "paid": datetime.datetime(2999, 1, 1), "data": {"ours": 1},
            "fees": [], "trial": datetime.timedelta(), "opens": datetime.time(),
            "ends": datetime.date(2999, 1, 1)}
    for column, before, after in CHANGES:
        table.set(f"{column} = {before}")
        wallet = orm.get(models.Wallet, 1)
        table.set(f"{column} = {after}")
        with stale(match=f"in {column};"), own():
            setattr(wallet, column, ours[column])


def test_an_order_is_not_settled_twice(orm, models, table, own, stage):
    from sqlalchemy import text
    order = orm.get(models.Wallet, 1)
    table.set("settled = true")
    with stale(), own():
        if not order.settled:
            orm.execute(text("INSERT INTO note VALUES (1)"))
            order.settled = True
    stage.stored("")


def test_an_unchanged_row_costs_one_query_and_a_fresh_object_none(app, orm, models, table, own):
    from sqlalchemy import event, select

    def queries():
        seen.clear()
        wallet.cents += 1
        orm.flush()
        return len(seen)

    seen = []
    event.listen(app.engine, "before_cursor_execute", lambda *call: seen.append(call))
    wallet = orm.get(models.Wallet, 1)
    assert queries() == 1
    with own():
        assert [queries(), queries()] == [2, 1]
    for reload in (lambda: orm.refresh(wallet), lambda: orm.refresh(wallet, ["cents"]),
                   lambda: orm.expire(wallet), lambda: orm.expire(wallet, ["cents"]),
                   lambda: orm.get(models.Wallet, 1, populate_existing=True),
                   lambda: (orm.expire_all(), orm.scalars(select(models.Wallet)).all())):
        table.set("cents = cents + 100")
        with own():
            reload()
            assert wallet.cents == table.get() and queries() == 1


def test_a_result_is_as_old_as_its_query(orm, models, table, own):
    from sqlalchemy import select
    result = orm.scalars(select(models.Wallet).filter_by(id=1))
    table.set("cents = 100")
    with stale(), own():
        result.one().cents += 1


def test_a_column_that_is_not_written_may_have_changed(orm, models, table, own):
    wallet = orm.get(models.Wallet, 1)
    table.set("cents = 100")
    with stale(match="in cents;"), own():
        wallet.name, wallet.cents = "ours", 0
        orm.commit()
        orm.refresh(wallet, ["name"])
        wallet.cents += 1
    assert (table.get(), table.get("name")) == (100, "ours")


def test_json_that_was_changed_in_place_is_saved(orm, models, table, own):
    from sqlalchemy.orm.attributes import flag_modified
    table.set("""data = '{"a": []}', fees = '{}'""")
    wallet = orm.get(models.Wallet, 1)
    for n in 1, 2:
        wallet.data["a"].append(n)  # SQLAlchemy does not notice this.
        with own():
            wallet.data["b"] = n
            wallet.fees.append(n)
            flag_modified(wallet, "fees")
    assert table.get("data::text || fees::text") == '{"a": [1, 2], "b": 2}{1.00,2.00}'


def test_json_is_compared_however_it_was_read(orm, models, table, own, detached):
    from sqlalchemy import update

    def after(reload):
        reload(wallet := orm.get(models.Wallet, 1))
        return wallet

    def merged():
        with own():
            return orm.merge(detached())

    for load in (lambda: orm.get(models.Wallet, 1), lambda: after(orm.refresh), merged,
                 lambda: after(orm.expire), lambda: after(lambda one: orm.refresh(one, ["data"])),
                 lambda: after(lambda _: orm.execute(update(models.Wallet).values(data={"a": 1})))):
        for theirs in "{}", '{"paid": true}':
            orm.close()
            table.set("data = '{}'")
            wallet = load()
            assert "paid" not in wallet.data
            orm.commit()
            table.set(f"data = data || '{theirs}'")
            with contextlib.nullcontext() if theirs == "{}" else stale(match="in data;"), own():
                wallet.data["dunned"] = True
            assert table.get("data").keys() - {"a"} == {"dunned" if theirs == "{}" else "paid"}


def test_json_that_was_never_read_is_saved(orm, models, table, own):
    orm.expire(wallet := orm.get(models.Wallet, 1))
    wallet.data = {"ours": 1}
    with orm.no_autoflush:
        assert wallet.cents == 0
    with own():
        wallet.data["ours"] = 2
    assert table.get("data") == {"ours": 2}


def test_a_second_login_is_no_change(orm, models, table, own):
    table.set(STAMPS[0])
    wallet = orm.get(models.Wallet, 1)
    table.set(STAMPS[1])
    with own():
        wallet.paid, wallet.ends = datetime.datetime.now(datetime.UTC), datetime.date(2000, 1, 1)
    assert table.get("ends::text") == "2000-01-01"


def test_a_field_that_is_flagged_as_modified_is_compared(orm, models, table, own):
    from sqlalchemy.orm.attributes import flag_dirty, flag_modified
    wallet = orm.get(models.Wallet, 1)
    table.set("cents = 100")
    with stale(), own():
        flag_dirty(wallet)
        flag_modified(wallet, "cents")


def test_an_expression_and_a_field_that_was_never_read_are_saved(orm, models, table, own):
    wallet = orm.get(models.Wallet, 1)
    table.set("cents = 100")
    with own():
        wallet.cents = models.Wallet.cents + 1
    assert table.get() == 101
    for keys in None, ["cents"]:
        with own():
            wallet.cents = 5
        orm.expire(wallet, keys)
        table.set("cents = 100")
    with own():
        wallet.cents = 7
    assert table.get() == 7


def test_a_deferred_field_counts_from_when_it_is_loaded(orm, models, table, own):
    from sqlalchemy.orm import defer
    early, late = orm.query(models.Wallet).options(defer(models.Wallet.cents)).order_by("id")
    assert early.cents == 0
    table.rows("UPDATE wallet SET cents = 100")
    with own():
        late.cents += 1
    with stale(), own():
        early.cents += 1
    assert (table.get(), table.get(wallet=2)) == (100, 101)


def test_an_inserted_object_is_noted(orm, models, table, own):
    for n, change in (3, "cents = 100"), (4, "name = 'theirs'"):
        with own():
            orm.add(wallet := models.Wallet(id=n, cents=0))
        table.set(change, wallet=n)
        with stale(match=f"in {change.split()[0]};"), own():
            wallet.cents, wallet.name = 1, "ours"


def test_a_relationship_and_a_child_table_are_compared(orm, models, table, own):
    savings, parent = orm.get(models.Savings, 2), orm.get(models.Wallet, 1)
    with own():
        savings.rate += 1
    table.rows("UPDATE savings SET rate = 100; UPDATE wallet SET parent_id = 2")
    with stale(match="in parent_id, rate;"), own():
        savings.parent, savings.rate = parent, 2


@pytest.mark.parametrize("way", ["evaluate", "fetch"])
def test_a_value_that_was_computed_for_an_update_was_not_read(orm, models, table, own, way):
    from sqlalchemy import update

    def add_twice():
        with own():
            orm.execute(update(models.Wallet).filter_by(id=1).values(cents=models.Wallet.cents + 1),
                        execution_options={"synchronize_session": way})
            wallet.cents += 1

    wallet = orm.get(models.Wallet, 1)
    add_twice()
    add_twice()
    table.set("cents = cents + 100")
    with stale():
        add_twice()
    assert table.get() == 104


def test_a_save_may_follow_an_own_update(orm, models, table, own):
    from sqlalchemy import update
    wallet = orm.get(models.Wallet, 1)
    for change in (lambda: orm.execute(update(models.Wallet).values(cents=5)),
                   lambda: orm.execute(update(models.Wallet), [{"id": 1, "cents": 7}])):
        with own():
            change()
            wallet.cents += 1
    assert table.get() == 8


def test_a_save_may_follow_its_rollback(orm, models, table, own):
    for undo in orm.rollback, orm.close:
        wallet = orm.get(models.Wallet, 1)
        wallet.cents = 50
        orm.flush()
        undo()
        with own():
            orm.add(wallet)
            wallet.cents = 1
    assert table.get() == 1


def test_autocommit_is_not_undone_by_a_close(app, open_orm, models, table, session):
    with open_orm(bind=app.autocommit) as orm:
        wallet = orm.get(models.Wallet, 1)
    for _ in range(2):
        with session.acquire("app", "a"), open_orm(bind=app.autocommit) as orm:
            orm.add(wallet)
            wallet.cents += 1
            orm.flush()
    assert table.get() == 2


def test_a_version_counter_is_left_alone(orm, models, table, own):
    from sqlalchemy.orm.exc import StaleDataError
    wallet = orm.get(models.Versioned, 1)
    table.set("cents = 100, version = 2")
    with pytest.raises(StaleDataError), own():
        wallet.cents += 1


def test_for_a_job_a_later_statement_must_succeed(orm, models, table, stage, session):
    wallet = orm.get(models.Wallet, 1)
    table.set("cents = 100")
    with (pytest.raises(fencedb.FenceError, match="is not done, because .* StaleObject"),
          session.once("app", "a", 1)):
        wallet.cents += 1
        with stale():
            orm.commit()
        orm.rollback()
    stage.due("a")
    orm.refresh(wallet)
    table.set("cents = 200")
    with session.once("app", "a", 1):
        wallet.cents += 1
        with stale():
            orm.commit()
        orm.rollback()
        orm.refresh(wallet)
    stage.done("a")
