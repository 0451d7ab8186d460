"""What only SQLAlchemy's hook has to get right."""
import asyncio
import contextlib
import functools
import logging

import pytest
from client.current_owner.stage import EXPECTED_IN_LOG
from client.python.either import connector, do, fencedb, in_loop, inside
from client.python.hooked import ENGINES, note_class
from client.python.wallets import Table, sqlalchemy_models, stale

pytestmark = [pytest.mark.also_oldest, EXPECTED_IN_LOG]
on_each_driver = pytest.mark.parametrize("driver, engine",
                                         list(zip(ENGINES, ["sql", "postgresql"] * 2)))
on_asyncpg = pytest.mark.parametrize("driver, engine", [("sqlalchemy_asyncpg", "sql")])
refused = functools.partial(pytest.raises, fencedb.Refused)


@pytest.fixture(name="open_orm")
def orm_with_sessions(place, stage, driver):
    """Yields an application with `Note`, the ORM's session `orm`, and Fence's `session`."""
    from sqlalchemy import orm
    from sqlalchemy.ext.asyncio import AsyncSession
    Note = note_class()

    @contextlib.asynccontextmanager
    async def open_orm():
        async with ENGINES[driver]().open(place[1]) as app:
            kinds = (fencedb.AsyncSession, AsyncSession) if app.awaits else (fencedb.Session,
                                                                             orm.Session)
            connect = functools.partial(connector(place, app.awaits), place[1])
            app.Note, app.own = Note, lambda: inside(app.session.acquire("app", "a", wait=0))
            async with inside(kinds[0](connect, 300)) as app.session:
                async with inside(kinds[1](app.engine)) as app.orm:
                    yield app
    return open_orm


@on_each_driver
@pytest.mark.parametrize("change", ["add", "modify", "delete"])
@in_loop
async def test_the_changes_of_a_block_are_never_flushed_unfenced(open_orm, stage, change):
    async def make_change():
        await do({"add": lambda: app.orm.add(app.Note(n=2)),
                  "modify": lambda: setattr(note, "n", 2),
                  "delete": lambda: app.orm.delete(note)}[change]())

    stage.rows("INSERT INTO note VALUES (1)")
    async with open_orm() as app:
        for trouble in "before the block's end", "after it", "an error", None:
            note = await do(app.orm.get(app.Note, 1))
            with refused() if trouble else contextlib.nullcontext():
                with contextlib.suppress(KeyError):
                    async with app.own():
                        await make_change()
                        if trouble == "an error":
                            raise KeyError
                        if trouble == "before the block's end":
                            stage.depose("a")
                if trouble == "after it":
                    stage.depose("a")
                await do(app.orm.commit())
            await do(app.orm.rollback())
            assert (stage.notes() == [1]) == bool(trouble)
        stage.free("a")


@on_each_driver
@in_loop
async def test_a_discarded_change_refuses_no_later_one(open_orm, stage):
    stage.rows("INSERT INTO note VALUES (1)")
    async with open_orm() as app:
        for n, discard in enumerate([lambda: app.orm.refresh(note), app.orm.rollback], 1):
            note = await do(app.orm.get(app.Note, n))
            with contextlib.suppress(KeyError):
                async with app.own():
                    note.n = 9
                    raise KeyError
            await do(discard())
            (await do(app.orm.get(app.Note, n))).n = n + 1
            await do(app.orm.commit())
    stage.stored("3")


@on_asyncpg
@in_loop
async def test_a_block_that_cannot_flush_refuses_the_later_flush(open_orm, stage):
    async with open_orm() as app:
        with (await app.session.acquire("app", "a")).use():
            app.orm.add(app.Note(n=1))
        with refused(match="has ended"):
            await app.orm.commit()
    stage.stored("")


@on_asyncpg
@in_loop
async def test_a_job_that_leaves_changes_which_it_cannot_flush_stays_due(open_orm, stage, session):
    async with open_orm() as app:
        with pytest.raises(fencedb.FenceError, match="not done, because .* cannot flush"):
            with session.once("app", "a", 1):
                app.orm.add(app.Note(n=1))
        stage.due("a")
        await app.orm.rollback()
        with session.once("app", "a", 1):
            app.orm.add(app.Note(n=1))
            await app.orm.commit()
        stage.done("a")
        async with app.session.once("app", "b", 1):  # This block can flush them.
            app.orm.add(app.Note(n=2))
        stage.due("b")
        await app.orm.commit()
    stage.done("b")
    stage.stored("1 2")


@on_each_driver
@in_loop
async def test_a_job_that_commits_and_reloads_is_done(open_orm, stage, caplog):
    caplog.set_level(logging.DEBUG, "sqlalchemy.engine")
    async with open_orm() as app:
        async with inside(app.session.once("app", "a", 1)) as owner:
            app.orm.add_all(notes := [app.Note(n=1), app.Note(n=2)])
            await do(app.orm.commit())
            await do(app.orm.refresh(notes[0]))
            await do(app.orm.close())
    stage.done("a")
    assert "INSERT" in caplog.text and owner.writer not in caplog.text


@on_each_driver
@in_loop
async def test_a_caller_does_not_wait_for_its_own_transaction(open_orm, stage):
    async with open_orm() as app:
        async with app.own():
            await do(app.orm.get(app.Note, 1))
        for wait in None, 3600:
            with pytest.raises(fencedb.Contended, match="caller's open transaction"):
                await do(app.session.acquire("app", "a", wait))
        await do(app.orm.close())
        stage.free("a")


@on_each_driver
@in_loop
async def test_a_listener_that_executes_the_statement_is_fenced(open_orm, stage):
    from sqlalchemy import Engine, event
    seen = []

    def executes(cursor, statement, parameters, context):
        seen.append(statement)
        cursor.execute(statement, parameters)
        return True

    event.listen(Engine, "do_execute", executes)
    try:
        with refused():
            async with open_orm() as app, app.own():
                await app.execute("INSERT INTO note VALUES (1)")
                stage.depose("a")
                await app.execute("INSERT INTO note VALUES (2)")
    finally:
        event.remove(Engine, "do_execute", executes)
    assert seen.count("INSERT INTO note VALUES (1)") == 1
    stage.stored("1")


@on_asyncpg
@in_loop
async def test_a_parameter_that_asyncpg_rejects_does_not_abort(open_orm, stage):
    from sqlalchemy import exc, text
    async with open_orm() as app, app.own(), app.engine.begin() as db:
        await db.execute(insert := text("INSERT INTO note VALUES (:n)"), {"n": 1})
        with pytest.raises(exc.DBAPIError, match="invalid input for query argument"):
            await db.execute(insert, {"n": "two"})
    stage.stored("1")


@on_asyncpg
@in_loop
async def test_a_listener_and_its_task_have_the_owners_of_the_commit(open_orm, stage):
    from sqlalchemy import event

    async def write_later():
        await ended.wait()
        await app.execute("INSERT INTO note VALUES (3)")

    tasks, ended = [], asyncio.Event()
    async with open_orm() as app:
        async with app.own():
            event.listen(app.orm.sync_session, "after_commit",
                         lambda _: tasks.append(asyncio.create_task(write_later())))
            app.orm.add(app.Note(n=1))
            await app.orm.commit()
            app.orm.add(app.Note(n=2))
        await app.orm.commit()
        ended.set()
        with refused(match="has ended"):
            await tasks[0]
        await tasks[1]
    stage.stored("1 2 3")


def test_an_unsupported_sqlalchemy_is_an_error_of_setup(monkeypatch):
    from sqlalchemy import create_engine, orm
    with pytest.raises(fencedb.SetupError, match="not sqlite.pysqlite"):
        fencedb.follow_owner(create_engine("sqlite://"))
    monkeypatch.delattr(orm.Session, "_before_attach")
    with pytest.raises(fencedb.SetupError, match="SQLAlchemy 2.* lacks _before_attach"):
        fencedb.follow_owner(create_engine("postgresql+psycopg://"))


@pytest.mark.parametrize("engine", ["sql"])
@in_loop
async def test_a_router_is_asked_once_for_each_query(place, stage, session):
    from sqlalchemy import orm
    table, asked = Table(stage), []

    class Routing(orm.Session):
        def get_bind(self, *arguments, **options):
            asked.append(options)
            return super().get_bind(*arguments, **options)

    async with ENGINES["sqlalchemy"]().open(place[1]) as app:
        with Routing(app.engine) as db:
            wallet = db.get(sqlalchemy_models().Wallet, 1)
            assert len(asked) == 1
            table.set("cents = 100")
            with stale(), session.acquire("app", "a"):
                wallet.cents += 1
    assert table.get() == 100
