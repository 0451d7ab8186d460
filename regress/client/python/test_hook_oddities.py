"""Less usual ways to use a hooked connection."""
import asyncio
import functools
from unittest.mock import patch

import pytest
from client.python.either import do, fencedb, in_loop, inside
from client.python.hooked import HOOKED, django_with, note_class
from places import NOT_ON_SQLITE
from program import LONGEST

pytestmark = [pytest.mark.also_oldest, NOT_ON_SQLITE]
refused = functools.partial(pytest.raises, fencedb.Refused)
WRITE = "INSERT INTO note VALUES (1)"


@pytest.mark.parametrize("rows", [3, 10 ** 9])
@in_loop
async def test_a_write_after_an_abandoned_stream_is_stored(place, stage, session, rows):
    async with HOOKED["pool_async"]().open(place[1]) as app, app.connect(autocommit=True) as db:
        with session.acquire("app", "a"):
            async for _ in db.cursor().stream(f"SELECT generate_series(1, {rows})"):
                break
            await db.execute(WRITE)
            stage.stored("1")


@pytest.mark.parametrize("step", ["watch", "remove"])
def test_a_time_limit_in_the_hooks_steps_leaks_no_connection(place, step):
    from psycopg_pool import ConnectionPool
    hook = fencedb._hook.adapter_psycopg.SyncConnection
    with fencedb.follow_owner(ConnectionPool(place[1], min_size=1, open=False)) as pool:
        with patch.object(hook, step, side_effect=TimeoutError), pytest.raises(TimeoutError):
            pool.putconn(pool.getconn())
        with pool.connection(LONGEST) as db:
            assert db.execute("SELECT 1").fetchone() == (1,)


@in_loop
async def test_a_stream_commits_although_its_end_was_not_read(place, stage, session):
    async with HOOKED["pool"]().open(place[1]) as app, app.connect(autocommit=True) as db:
        with session.acquire("app", "a"):
            assert next(db.cursor().stream(f"{WRITE} RETURNING n")) == (1,)
    stage.stored("1")


@pytest.mark.parametrize("end", ["commit", "rollback"])
@pytest.mark.parametrize("driver", ["pool", "pool_async"])
@in_loop
async def test_each_two_phase_transaction_of_a_pool_asserts(place, stage, session, driver, end):
    async with HOOKED[driver]().open(place[1]) as app, inside(app.pool.connection()) as db:
        with refused(), session.acquire("app", "a"):
            await do(db.tpc_begin("first"))
            await do(db.execute("SELECT 1"))
            await do(getattr(db, f"tpc_{end}")())
            stage.depose("a")
            await do(db.tpc_begin("second"))
            await do(db.execute(WRITE))
        await do(db.tpc_rollback())


@in_loop
async def test_each_two_phase_transaction_of_an_engine_asserts(place, stage, session):
    async with HOOKED["sqlalchemy_psycopg2"]().open(place[1]) as app:
        with app.engine.connect() as db, refused(), session.acquire("app", "a"):
            db.begin_twophase()
            db.exec_driver_sql("SELECT 1")
            db.rollback()
            stage.depose("a")
            db.begin_twophase()
            db.exec_driver_sql(WRITE)


@pytest.mark.parametrize("lost", ["a", "b"])
@in_loop
async def test_a_change_keeps_its_owners_in_an_unfenced_autoflush(place, stage, session, lost):
    from sqlalchemy.orm import Session
    Note = note_class()
    async with HOOKED["sqlalchemy"]().open(place[1]) as app, inside(Session(app.engine)) as orm:
        with refused(), session.acquire("app", "a"), session.acquire("app", "b"):
            orm.add(Note(n=1))
            stage.depose(lost)
            with fencedb.unfenced():
                orm.query(Note).count()
                orm.commit()
    stage.stored("")


def test_a_later_patch_of_djangos_base_class_takes_effect(place):
    with django_with(place[1]) as db:
        with patch("django.db.backends.base.base.BaseDatabaseWrapper.connect") as connect:
            db.connection.connect()
        connect.assert_called_once()


def test_django_logs_which_partial_has_failed_on_commit(place, session, caplog):
    with django_with(place[1]) as db, session.acquire("app", "a"):
        with patch("django.utils.log.AdminEmailHandler.emit"):  # in 4.2 it needs a SECRET_KEY
            db.transaction.on_commit(functools.partial(divmod, 1, 0), robust=True)
    assert "divmod" in caplog.messages[-1]


@pytest.mark.parametrize("driver", ["pool", "pool_async"])
@in_loop
async def test_a_transaction_may_wait_for_a_worker_that_uses_it(place, stage, session, driver):
    async def work():
        await begun.wait()
        await (db.execute(WRITE) if app.awaits else asyncio.to_thread(db.execute, WRITE))

    async with HOOKED[driver]().open(place[1]) as app, app.connect(autocommit=True) as db:
        with session.acquire("app", "a"):
            begun, worker = asyncio.Event(), asyncio.create_task(work())
            async with inside(db.transaction()):
                begun.set()
                await asyncio.wait_for(worker, LONGEST)
                stage.stored("")
    stage.stored("1")


@in_loop
async def test_a_block_does_not_flush_for_ever(place, stage, session):
    from sqlalchemy import event
    from sqlalchemy.orm import Session
    Note, numbers = note_class(), iter(range(1, 200))
    async with HOOKED["sqlalchemy"]().open(place[1]) as app, inside(Session(app.engine)) as orm:
        event.listen(orm, "after_flush_postexec", lambda *_: orm.add(Note(n=next(numbers))))
        with pytest.raises(fencedb.FenceError, match="each flush"), session.acquire("app", "a"):
            orm.add(Note(n=0))
    stage.free("a")
