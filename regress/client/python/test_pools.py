"""wrap, and pools' connections as a session's own."""
import asyncio
import contextlib

import psycopg
import pytest
from client.python.either import (connector, do, fencedb, in_loop, inside, on_postgresql, only,
                                  stored, terminate_others)

pytestmark = [pytest.mark.expects_in_log("fence terminated process")]

INSERT = "INSERT INTO account VALUES (7, %s)"


async def write_in_every_way(db):
    """Stores 1 to 9. The table is protected, so a write without an assertion fails."""
    await do(db.execute(INSERT, [1]))
    await do(db.commit())
    await do(db.cursor().executemany(INSERT, [[2], [3]]))
    await do(db.commit())
    async with inside(db.cursor().copy("COPY account FROM STDIN")) as copy:
        await do(copy.write_row([7, 4]))
    await do(db.commit())
    async with inside(db.pipeline()), inside(db.cursor(binary=True)) as cursor:
        await do(cursor.execute(INSERT, [5]))
        await do(cursor.executemany(INSERT, [[6]]))
    await do(db.commit())
    async with inside(db.transaction()):
        await do(db.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ"))
        async with inside(db.transaction(force_rollback=True)):
            await do(db.execute(INSERT, [0]))
        await do(db.execute(INSERT, [7]))
    for end, cents in ("ROLLBACK", 0), ("/* done */ commit", 8):
        if db.autocommit:
            await do(db.execute("BEGIN"))
        await do(db.execute(psycopg.sql.SQL(INSERT), [cents]))
        await do(db.execute(end))
    rows = db.cursor().stream(INSERT + " RETURNING cents", [9])
    assert ([row async for row in rows] if hasattr(rows, "asend") else list(rows)) == [(9,)]


@on_postgresql
@pytest.mark.parametrize("autocommit", [False, True])
@in_loop
async def test_every_transaction_of_a_wrapped_pool_asserts(own, open_pool, database, autocommit):
    database.rows("CREATE TABLE unprotected(n int)")
    database.rows("GRANT ALL ON unprotected TO PUBLIC")
    async with open_pool(autocommit=autocommit) as pool, own() as owner:
        wrapped = owner.wrap(pool)
        assert isinstance(wrapped, type(pool)) and wrapped.min_size == 1
        async with inside(wrapped.connection()) as db:
            await write_in_every_way(db)
        db = await do(wrapped.getconn())
        await do(db.execute(INSERT, [10]))
        await do(db.commit())
        await do(wrapped.putconn(db))

        with pytest.raises(fencedb.FenceError, match="rolled back after an ignored error"):
            async with inside(wrapped.connection()) as db, inside(db.transaction()):
                await do(db.execute(INSERT, [0]))
                with contextlib.suppress(psycopg.IntegrityError):
                    await do(db.execute(INSERT, [1]))
        database.rows("SELECT fence_depose('bank', '7')")
        with pytest.raises(fencedb.Refused) as refused:
            async with inside(wrapped.connection()) as db:
                await do(db.execute("INSERT INTO unprotected VALUES (1)"))
        async with inside(pool.connection()) as db:  # the same connection, as it was before
            await do(db.execute("INSERT INTO unprotected VALUES (2)"))
    assert refused.value is owner.loss and database.rows("TABLE unprotected") == [(2,)]
    assert stored(database)[0] == [(cents,) for cents in range(1, 11)]


@on_postgresql
@pytest.mark.parametrize("autocommit", [False, True])
@in_loop
async def test_every_transaction_of_a_hooked_pool_asserts(own, open_pool, database, autocommit):
    async with open_pool(autocommit=autocommit) as pool:
        assert fencedb.follow_owner(fencedb.follow_owner(pool)) is pool
        async with inside(pool.connection()) as db, own():
            await write_in_every_way(db)
        async with inside(pool.connection()) as db, inside(db.pipeline()):
            await do((early := db.cursor()).execute("SELECT 1"))
            async with own(wait=0):
                await do(early.execute(INSERT, [10]))
                await do(early.executemany(INSERT, [[11]]))
        db = await do(pool.getconn())
        async with own(wait=0):
            await do(db.execute("SELECT 1"))
        await do(pool.putconn(db))
        async with own(wait=0):
            with pytest.raises(fencedb.FenceError, match="returned to its pool"):
                await do(early.execute(INSERT, [0]))
    assert stored(database)[0] == [(cents,) for cents in range(1, 12)]


@on_postgresql
@in_loop
async def test_a_wrapped_pool_reports_every_transaction_that_fails(open_session, open_pool,
                                                                   database):
    async with open_pool() as pool, open_session() as session:
        async with inside(session.acquire("bank", 7)) as owner:
            with pytest.raises(fencedb.FenceError, match="ignored error"):
                async with inside(owner.wrap(pool).connection()) as db:
                    with contextlib.suppress(psycopg.DataError):
                        await do(db.execute("SELECT 1 / 0"))
            with pytest.raises(fencedb.ConnectionLost):
                async with inside(owner.wrap(pool).connection()) as db, inside(db.transaction()):
                    await do(db.execute(INSERT, [1]))
                    terminate_others(database)
                    with contextlib.suppress(psycopg.OperationalError):
                        await do(db.execute(INSERT, [2]))
            with pytest.raises(fencedb.Refused, match="ZF003"):
                async with inside(owner.wrap(pool).connection()) as db:
                    await do(db.execute(INSERT, [3]))
                    database.rows("SELECT fence_depose('bank', '7')")
            for wrong in owner.wrap(pool), db:
                with pytest.raises(TypeError, match="wrap"):
                    owner.wrap(wrong)
    assert stored(database)[0] == []


@only("postgresql", awaits=True)
@in_loop
async def test_tasks_may_share_a_wrapped_connection(own, open_pool, database):
    async with open_pool(autocommit=True) as pool, own() as owner:
        async with owner.wrap(pool).connection() as db:
            await asyncio.gather(*(db.execute(INSERT, [cents]) for cents in range(5)))
            assert len(stored(database)[0]) == 5


@pytest.mark.parametrize("engine, awaits", [("postgresql", False), ("postgresql", True)])
@in_loop
async def test_connections_from_a_pool_store_and_are_returned(open_pool, bank, database, awaits):
    kind = fencedb.AsyncOwner if awaits else fencedb.Owner
    async with open_pool(2) as pool:
        for payload in "abc":
            async with inside(kind(pool.getconn, "bank", 7)) as owner:
                await do(owner.append(payload))
        async with inside(pool.connection()) as db:
            assert not db.autocommit
    assert stored(database)[1] == [b"a", b"b", b"c"]


@pytest.mark.parametrize("engine", ["sqlite", "postgresql"])
def test_a_proxy_of_sqlalchemy_is_refused_and_returned(place):
    sqlalchemy = pytest.importorskip("sqlalchemy")
    pool = sqlalchemy.pool.QueuePool(lambda: connector(place, False)(place[1]))
    with pytest.raises(TypeError, match="psycopg 3 or sqlite3.*assert_on"):
        with fencedb.Owner(pool.connect, "bank", 7):  # this is what engine.raw_connection calls
            pass
    assert pool.checkedout() == 0
