"""assert_on and finish, in transactions that the application begins and ends."""
import asyncio
import contextlib
import sqlite3
import traceback

import psycopg
import pytest
from client.python.applications import ALL, ASYNC, ON_POSTGRESQL, ON_SQLITE, django_on
from client.python.either import do, fencedb, in_loop, inside, leases, stored, tick
from pooler import Pooler

pytestmark = [pytest.mark.expects_in_log("fence terminated process")]

SOME = [("sqlite", "django"), ("postgresql", "django"), ("sql", "asyncpg")]
DEPOSIT = "INSERT INTO account VALUES (7, 100)"


def with_drivers(*pairs):
    return pytest.mark.parametrize("engine, driver", pairs)


@pytest.fixture(name="awaits")
def driver_awaits(driver):
    return driver in ASYNC


@pytest.fixture(name="begin")
def begin_transaction(place, driver):
    return lambda: ALL[driver](place)


@with_drivers(*ON_SQLITE, *ON_POSTGRESQL, ("sql", "psycopg"))
@in_loop
async def test_the_block_may_end_after_the_transaction_or_before_it(open_session, begin, database):
    async with open_session() as session:
        async with inside(session.once("bank", 7, 1)) as owner, begin() as (db, execute):
            await do(owner.assert_on(db))
            await do(execute(DEPOSIT))
        assert (tick(database), leases(database)) == (1, [])

        async with begin() as (db, execute):
            async with inside(session.once("bank", 7, 2, wait=0)) as owner:
                await do(owner.assert_on(db))
                await do(execute("INSERT INTO account VALUES (7, 200)"))
            assert (tick(database), leases(database)) == (1, [("7",)])
        assert (tick(database), leases(database)) == (2, [])

        with pytest.raises(fencedb.Refused) as refused:
            async with inside(session.acquire("bank", 7, wait=0)) as owner, begin() as (db, _):
                database.rows("SELECT fence_depose('bank', '7')")
                await do(owner.assert_on(db))
    assert refused.value is owner.loss and owner.loss.code == "ZF003"
    assert owner.writer not in "".join(traceback.format_exception(refused.value))
    assert stored(database)[0] == [(100,), (200,)]


@with_drivers(*ON_POSTGRESQL, ("sql", "django"))
@in_loop
async def test_an_evicted_transaction_leaves_the_block_as_refused(own, begin, database):
    database.rows("SET fence.evict_after = 100")
    with pytest.raises(fencedb.Refused) as refused:
        async with own() as owner, begin() as (db, execute):
            await do(owner.assert_on(db))
            await do(execute(DEPOSIT))
            database.rows("SELECT fence_depose('bank', '7')")
            await do(execute("SELECT 1"))
    assert (refused.value.code, refused.value.in_doubt, stored(database)[0]) == ("ZF003", False, [])


@with_drivers(*ON_POSTGRESQL)
@in_loop
async def test_an_eviction_behind_pgbouncer_is_refused_at_the_commit(own, place, driver, database):
    database.rows("SET fence.evict_after = 100")
    with Pooler(place.server) as pooler, pytest.raises(fencedb.Refused) as refused:
        pooled = place[0], f"{place[1]} host={pooler.folder} port={pooler.port}"
        async with own() as owner, ALL[driver](pooled) as (db, execute):
            await do(owner.assert_on(db))
            await do(execute(DEPOSIT))
            database.rows("SELECT fence_depose('bank', '7')")
    assert (refused.value.code, refused.value.in_doubt, stored(database)[0]) == ("ZF003", False, [])


@with_drivers(("postgresql", "psycopg"), ("sql", "psycopg"))
@in_loop
async def test_it_is_refused_also_if_the_depose_commits_later(own, begin, database):
    async def deposed():
        async with own() as owner, begin() as (db, execute):
            owner.assert_on(db)
            database.rows("BEGIN")
            database.rows("SELECT fence_depose('bank', '7')")
            loop.call_soon_threadsafe(commit_when_awaited.set)
            execute("SELECT 1")

    loop, commit_when_awaited = asyncio.get_running_loop(), asyncio.Event()
    work = asyncio.ensure_future(asyncio.to_thread(asyncio.run, deposed()))
    await commit_when_awaited.wait()
    await asyncio.wait([work], timeout=0.5)  # time enough for a wrong answer
    database.rows("COMMIT")
    with pytest.raises(fencedb.Refused, match="ZF003"):
        await work


@with_drivers(*SOME)
@in_loop
async def test_a_key_is_not_awaited_inside_the_transaction_that_releases_it(own, begin, engine):
    driver = {"timeout": 0.2} if engine == "sqlite" else {}
    with contextlib.suppress(KeyError):
        async with begin() as (db, execute):
            async with own() as owner:
                await do(owner.assert_on(db))
            with pytest.raises(fencedb.FenceError, match="transaction (open|holds it)"):
                async with own(driver=driver):
                    pass
            raise KeyError
    async with own(wait=5) as owner:  # the rollback undid the release, but nobody uses the lease
        assert owner.epoch == 2


@with_drivers(("sqlite", "django"))
@in_loop
async def test_a_second_key_inside_a_sqlite_transaction_gets_advice(open_session, begin, database):
    async with open_session({"timeout": 0.2}) as session:
        async with begin() as (db, execute):
            with session.acquire("bank", 7) as owner:
                owner.assert_on(db)
                execute(DEPOSIT)
                for call in lambda: session.acquire("bank", 8), lambda: owner.append("a"):
                    with pytest.raises(fencedb.FenceError, match="before the transaction begins"):
                        call()
        with pytest.raises(fencedb.FenceError, match="before any read"):
            async with begin() as (db, execute):
                execute("SELECT * FROM account")
                with session.acquire("bank", 8) as owner:
                    owner.assert_on(db)
    assert (stored(database), leases(database)) == (([(100,)], []), [])


@with_drivers(("sqlite", "sqlite3"))
@in_loop
async def test_busy_transactions_keep_the_leases_on_sqlite(open_session, place):
    db = sqlite3.connect(place[1])
    async with open_session(lease=3) as session:
        owner, idle = session.acquire("bank", 7), session.acquire("bank", 8)
        for _ in range(25):
            with db:
                owner.assert_on(db)
                assert (owner.wait_for_loss(0.1), idle.loss) == (None, None)


@with_drivers(("postgresql", "psycopg"))
@in_loop
async def test_what_assert_on_refuses(own, place):
    engine = pytest.importorskip("sqlalchemy").create_engine("sqlite://")
    async with own() as owner, await psycopg.AsyncConnection.connect(place[1]) as waiting:
        with (psycopg.connect(place[1], autocommit=True) as db, django_on(place) as django,
              engine.connect() as connection):
            for outside in db, django.connection, connection:
                with pytest.raises(fencedb.FenceError, match="no open transaction"):
                    owner.assert_on(outside)
            for wrong, advice in ((db.cursor(), "psycopg2, asyncpg"), (engine, "or Session"),
                                  (waiting, "AsyncSession"), (None, "not NoneType"),
                                  (sqlite3.connect(":memory:"), "the key is in")):
                with pytest.raises(TypeError, match=advice):
                    owner.assert_on(wrong)
            with pytest.raises(RuntimeError, match="session.once"):
                owner.finish(db)
