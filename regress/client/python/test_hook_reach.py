"""Ways in which a hook could seem installed, and see nothing."""
import contextlib
import functools
import importlib.util
import sys

import psycopg
import pytest
from client.python.either import do, fencedb, in_loop, inside
from client.python.hooked import HOOKED, note_class
from program import LONGEST

pytestmark = [pytest.mark.also_oldest, pytest.mark.parametrize("engine", ["sql"])]
WRITE = "INSERT INTO note VALUES (%d)"
twice = functools.partial(pytest.raises, fencedb.SetupError, match="imported twice")


@pytest.fixture(name="copy")
def imported_again():
    """It shares no module with `fencedb`, as after a purge of sys.modules."""
    spec = importlib.util.spec_from_file_location("vendored", fencedb.__file__)
    copy = sys.modules["vendored"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(copy)
    yield copy
    del sys._fencedb_copies[copy._hook.copies.THIS_COPY]
    for name in [one for one in sys.modules if one.startswith("vendored")]:
        del sys.modules[name]


def own(package, place):
    return package.Owner(lambda: psycopg.connect(place[1]), "app", "a", lease=60)


@pytest.mark.parametrize("driver", ["pool", "django", "sqlalchemy_asyncpg"])
@in_loop
async def test_a_hook_refuses_the_block_of_another_copy(place, stage, copy, driver):
    async with HOOKED[driver]().open(place[1]) as app:
        with own(copy, place):
            stage.depose("a")
            for around in contextlib.nullcontext, app.transaction:
                with twice():
                    async with inside(around()):
                        await app.execute(WRITE % 1)
            with copy.unfenced():
                await app.execute(WRITE % 2)
        target = app.django.connection if driver == "django" else getattr(
            app, "pool" if driver == "pool" else "engine")
        with pytest.raises(copy.SetupError, match="imported twice"):
            copy.follow_owner(target)
        with own(fencedb, place):
            await app.execute(WRITE % 3)
    stage.stored("2 3")


def test_each_copy_can_have_an_engine_of_its_own(place, stage, copy, request):
    from sqlalchemy import NullPool, create_engine
    from sqlalchemy.orm import Session
    Note = note_class()
    first, second = (one.follow_owner(create_engine(
        "postgresql+psycopg://", creator=lambda: psycopg.connect(place[1]), poolclass=NullPool))
        for one in (fencedb, copy))
    # The listener belongs to the dialect's class, where it would turn off later tests' pipelines.
    request.addfinalizer(lambda: second.dialect.dispatch.do_execute.parent_listeners.remove(
        copy._hook.adapter_sqlalchemy.listener_for("do_execute")))
    with Session(second) as orm, pytest.raises(copy.Refused), own(copy, place):
        orm.add(Note(n=1))
        orm.commit()
        stage.depose("a")
        orm.add(Note(n=2))
    with Session(first) as orm, twice():
        with own(copy, place):
            orm.add(Note(n=3))
        orm.commit()
    stage.stored("1")


@pytest.mark.parametrize("driver", ["sqlalchemy", "sqlalchemy_asyncpg"])
@in_loop
async def test_all_that_stems_from_an_engine_is_hooked(place, stage, session, driver, monkeypatch):
    async def assert_fenced(db):
        with pytest.raises(fencedb.Refused), session.acquire("app", "a"):
            stage.depose("a")
            await do(db.exec_driver_sql(WRITE % 1))

    follow_owner = fencedb.follow_owner
    monkeypatch.setattr(fencedb, "follow_owner", lambda target: target)
    async with HOOKED[driver]().open(place[1]) as app:
        earlier = app.engine.execution_options(isolation_level="AUTOCOMMIT")
        async with inside(app.engine.connect()) as db:
            await do(db.exec_driver_sql("SELECT 1"))
            follow_owner(app.engine)
            await assert_fenced(db)
        await do(app.engine.dispose())
        for one in app.engine, earlier, app.engine.execution_options(logging_token="later"):
            async with inside(one.connect()) as db:
                await assert_fenced(db)


@pytest.mark.long
def test_the_hook_lasts_through_a_reload_and_a_fork(run, stage):
    program = run("""
import importlib, sqlalchemy
engine = fencedb.follow_owner(sqlalchemy.create_engine(
    "postgresql+psycopg://", creator=connect, poolclass=sqlalchemy.NullPool))
def write():
    try:
        with engine.begin() as db:
            db.exec_driver_sql("INSERT INTO note VALUES (1)")
    except fencedb.Refused as refusal:
        say(refusal)
with importlib.reload(fencedb).Session(connect, 60) as session, session.acquire("app", "a"):
    if not os.fork():
        write()
        with fencedb.unfenced(), session.acquire("app", "b") as owner:
            owner.release()
            write()
            os._exit(0)
    os.wait()""")
    assert program.process.wait(LONGEST) == 0
    assert program.said().endswith("the key belongs to the parent process\nthe key was released\n")
    stage.stored("")
