"""A with statement cannot skip its block, so the hook refuses the statements of a skipped job."""
import asyncio
import contextlib
import functools

import pytest
from client.python.either import connector, do, fencedb, in_loop, inside
from client.python.hooked import HOOKED, django_with, note_class

pytestmark = [pytest.mark.also_oldest, pytest.mark.parametrize("engine", ["sql"])]
WRITE = "INSERT INTO note VALUES (%d)"
unchecked = functools.partial(pytest.raises, fencedb.Refused, match="is skipped.*`if owner:`")


@pytest.fixture(name="open_app")
def application_with_a_done_job(place, stage):
    """Yields an application whose `once` takes a tick, and whose tick 1 is done."""
    @contextlib.asynccontextmanager
    async def open_app(driver):
        async with HOOKED[driver]().open(place[1]) as app:
            kind = fencedb.AsyncSession if app.awaits else fencedb.Session
            connect = functools.partial(connector(place, app.awaits), place[1])
            async with inside(kind(connect, 300)) as app.session:
                app.once = lambda tick=1: inside(app.session.once("app", "job", tick))
                async with app.once():
                    await app.execute(WRITE % 1)
                yield app
    return open_app


@pytest.mark.parametrize("driver", ["pool", "pool_async", "django", "sqlalchemy_asyncpg"])
@in_loop
async def test_only_the_statements_of_the_skipped_block_are_refused(open_app, stage, driver):
    async with open_app(driver) as app:
        for around in contextlib.nullcontext, app.transaction, lambda: app.session.acquire("a", 1):
            with unchecked():
                async with app.once(), inside(around()):
                    await app.execute(WRITE % 100)
        async with app.once() as owner, app.transaction(), app.transaction():
            assert owner is None
        async with app.transaction():
            async with app.once():
                with fencedb.unfenced():
                    await app.execute(WRITE % 2)
            await app.execute(WRITE % 3)
    stage.stored("1 2 3")


@in_loop
async def test_an_enclosing_owner_stays_current(open_app, stage):
    async with open_app("pool") as app:
        with app.session.acquire("app", "a") as outer:
            async with app.once():
                assert fencedb.current_owner() is outer
                assert app.session.owning("app", "a")(fencedb.current_owner)() is outer
                with unchecked():
                    await app.execute(WRITE % 100)
            await app.execute(WRITE % 2)
    stage.stored("1 2")


@in_loop
async def test_a_due_job_inside_the_skipped_one_may_write(open_app, stage):
    async with open_app("pool") as app:
        async with app.once():
            with app.session.once("app", "hourly", 1) as hourly:
                await app.execute(WRITE % 2)
                async with app.once():
                    with hourly.use():
                        await app.execute(WRITE % 3)
            with pytest.raises(fencedb.FenceError, match="not done, because the hook .* skipped"):
                with app.session.once("app", "hourly", 2):
                    async with app.once():
                        with unchecked():
                            await app.execute(WRITE % 100)
            with unchecked():
                await app.execute(WRITE % 100)
    stage.stored("1 2 3")
    stage.done("hourly")


@in_loop
async def test_a_task_of_the_block_is_refused_until_it_gets_the_key(open_app, stage):
    async def later():
        with unchecked():
            await app.execute(WRITE % 100)
        async with app.once(2):
            await app.execute(WRITE % 2)

    async with open_app("pool_async") as app:
        async with app.once():
            task = asyncio.create_task(later())
        await task
    stage.stored("1 2")


@in_loop
async def test_an_orm_cannot_keep_a_change_for_after_the_block(open_app, stage):
    from sqlalchemy import orm
    Note = note_class()
    async with open_app("sqlalchemy") as app:
        with orm.Session(app.engine) as db, db.begin():
            note = db.get(Note, 1)
            for change in (lambda: db.add(Note(n=100)), lambda: setattr(note, "n", 100),
                           lambda: db.delete(note)):
                with unchecked():
                    async with app.once():
                        await do(change())
            async with app.once():
                unsaved = Note(n=2)
            db.add(unsaved)
    stage.stored("1 2")


def test_django_may_set_a_connection_up_in_the_block(place, stage, session):
    def receiver(connection, **_):
        connection.cursor().execute(WRITE % 1)

    with session.once("app", "job", 1):
        pass
    with django_with(place[1]) as db:
        db.backends.signals.connection_created.connect(receiver)
        try:
            with session.once("app", "job", 1) as owner, db.transaction.atomic():
                assert owner is None
        finally:
            db.backends.signals.connection_created.disconnect(receiver)
    stage.stored("1")
