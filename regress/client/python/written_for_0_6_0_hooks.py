"""Uses follow_owner on every kind of target that it took in fencedb 0.6.0, and passes on that
release. Never adapt it to a later one.

    written_for_0_6_0_hooks.py DSN"""
import asyncio
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import django.conf
import django.db.transaction
import psycopg
from fencedb import AsyncSession, Refused, Session, SetupError, carry, follow_owner, unfenced
from psycopg_pool import AsyncConnectionPool, ConnectionPool
from sqlalchemy import URL, create_engine, orm, text
from sqlalchemy.ext.asyncio import create_async_engine

DSN = sys.argv[1]
ADDRESS = psycopg.conninfo.conninfo_to_dict(DSN)
NAME = ADDRESS.pop("dbname")
INSERT = "INSERT INTO hooked VALUES ('%s')"
admin = psycopg.connect(DSN, autocommit=True)
admin.execute("CREATE TABLE hooked(note text)")  # It is unprotected, so only a hook can refuse.


@contextmanager
def raises(kind):
    try:
        yield
    except kind:
        return
    raise AssertionError(f"no {kind.__name__}")


def url(driver):
    return URL.create(f"postgresql+{driver}", database=NAME, query=ADDRESS)


def depose(key):
    admin.execute("SELECT fence.fence_depose('app', %s)", [key])


def take_notes():
    return {note for note, in admin.execute("DELETE FROM hooked RETURNING note")}


def check(key, target, run):
    assert follow_owner(target) is target
    run(INSERT % "outside")
    job = session.owning("app", f"job of {key}", min_interval="1w")(run)
    job(INSERT % "job")
    job(INSERT % "skipped")
    with raises(Refused), session.acquire("app", key), ThreadPoolExecutor() as threads:
        run(INSERT % "owned")
        depose(key)
        threads.submit(carry(run), INSERT % "late").result()
    follow_owner(target=target, require_owner=True)
    with raises(Refused):
        run(INSERT % "ownerless")
    with unfenced():
        run(INSERT % "unfenced")
    assert take_notes() == {"outside", "job", "owned", "unfenced"}, key


async def check_async(key, target, run):
    assert follow_owner(target) is target
    await run(INSERT % "outside")
    async with AsyncSession(lambda: psycopg.AsyncConnection.connect(DSN), 60) as session:
        with raises(Refused):
            async with session.acquire("app", key):
                await run(INSERT % "owned")
                depose(key)
                await asyncio.create_task(run(INSERT % "late"))
    assert take_notes() == {"outside", "owned"}, key


def on_pool(statement):
    with pool.connection() as db:
        db.execute(statement)


def on_engine(statement):
    with orm.Session(engine) as db, db.begin():
        db.execute(text(statement))


def in_atomic(statement):
    with django.db.transaction.atomic(), django.db.connection.cursor() as cursor:
        cursor.execute(statement)


def on_alias(statement):
    with django.db.connections["other"].cursor() as cursor:
        cursor.execute(statement)


def time_limit(*_):
    raise TimeoutError


def check_errors_of_a_first_statement():
    signal.signal(signal.SIGALRM, time_limit)
    with session.acquire("app", "errors"):
        with raises(psycopg.OperationalError), pool.connection() as db:
            try:
                signal.alarm(1)
                db.execute("SELECT pg_sleep(60)")
            except TimeoutError:
                db.execute("SELECT 1")
        with pool.connection() as db:
            with raises(psycopg.OperationalError):
                db.execute("SELECT %s" + ", %s" * 65_999, [1] * 66_000)
            db.execute(INSERT % "usable")
    assert take_notes() == {"usable"}


async def with_asyncio():
    async def on_pool(statement):
        async with pool.connection() as db:
            await db.execute(statement)

    async def on_engine(statement):
        async with engine.begin() as db:
            await db.execute(text(statement))

    async with AsyncConnectionPool(DSN, min_size=1, open=False) as pool:
        await check_async("async pool", pool, on_pool)
    for driver in "psycopg_async", "asyncpg":
        engine = create_async_engine(url(driver))
        await check_async(driver, engine, on_engine)
        await engine.dispose()


with raises(SetupError):
    follow_owner(object())
with Session(lambda: psycopg.connect(DSN), 60) as session:
    with ConnectionPool(DSN, min_size=1, open=False) as pool:
        check("pool", pool, on_pool)
        check_errors_of_a_first_statement()
    for driver in "psycopg", "psycopg2":
        engine = create_engine(url(driver))
        check(driver, engine, on_engine)
    django.conf.settings.configure(DATABASES={
        alias: {"ENGINE": "django.db.backends.postgresql", "NAME": NAME, "OPTIONS": ADDRESS}
        for alias in ("default", "other")})
    check("django", django.db.connection, in_atomic)
    check("alias", django.db.connections["other"], on_alias)
asyncio.run(with_asyncio())
print("done")
