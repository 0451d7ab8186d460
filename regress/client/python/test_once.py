"""What the scenes leave out of once: other drivers, wrap, and the arguments."""
import contextlib
from datetime import datetime, timezone

import psycopg
import pytest
from client.python.applications import ALL, ASYNC, ON_POSTGRESQL, ON_SQLITE
from client.python.either import (do, fencedb, in_loop, inside, leases, on_postgresql, only, stored,
                                  tick)

DEPOSIT = "INSERT INTO account VALUES (7, 100)"
ON_EDITION = [("sql", driver) for _, driver in ON_POSTGRESQL]
OUTSIDE = "no open transaction|only be made inside a transaction block"


def with_drivers(*pairs):
    return pytest.mark.parametrize("engine, driver, awaits",
                                   [(*pair, pair[1] in ASYNC) for pair in pairs])


@contextlib.asynccontextmanager
async def failing_job(session, cause="tick 1 is not done"):
    with pytest.raises(fencedb.FenceError, match=cause):
        async with inside(session.once("bank", 7, 1, wait=20)) as owner:
            yield owner


@with_drivers(*ON_SQLITE, *ON_EDITION)
@in_loop
async def test_a_finish_that_fails_or_rolls_back_leaves_the_tick_open(open_session, place, driver,
                                                                      database):
    async with open_session() as session:
        async with failing_job(session) as owner, ALL[driver](place, autocommit=True) as (db, _):
            with pytest.raises(fencedb.FenceError, match=OUTSIDE):
                await do(owner.finish(db))
        async with failing_job(session) as owner:
            with pytest.raises(TypeError):
                await do(owner.finish(None))
        async with failing_job(session) as owner:
            with contextlib.suppress(KeyError):
                async with ALL[driver](place) as (db, _):
                    await do(owner.finish(db))
                    raise KeyError
        assert tick(database) is None
        async with inside(session.once("bank", 7, 1, wait=20)) as owner:
            async with ALL[driver](place) as (db, _):
                await do(owner.finish(db))
    assert (tick(database), leases(database)) == (1, [])


@with_drivers(*ON_POSTGRESQL)
@in_loop
async def test_two_transactions_that_are_left_open_leave_the_tick_open(open_session, place, driver,
                                                                       database):
    with pytest.raises(fencedb.FenceError, match="several transactions open"):
        async with open_session() as session, ALL[driver](place) as (db, _):
            with psycopg.connect(place[1]) as other:
                async with inside(session.once("bank", 7, 1)) as owner:
                    await do(owner.assert_on(db))
                    await do(owner.assert_on(other))
    assert tick(database) is None


@with_drivers(*ON_POSTGRESQL)
@in_loop
async def test_an_aborted_transaction_that_is_left_open_leaves_the_tick_open(open_session, place,
                                                                             driver, database):
    async with open_session() as session:
        with pytest.raises(fencedb.FenceError, match="not done, because .* aborted"):
            async with ALL[driver](place) as (db, execute):
                async with inside(session.once("bank", 7, 1)) as owner:
                    await do(owner.assert_on(db))
                    with pytest.raises(Exception, match="division by zero"):
                        await do(execute("SELECT 1 / 0"))
    assert tick(database) is None


@with_drivers(("postgresql", "psycopg"), ("sql", "asyncpg"))
@in_loop
async def test_a_later_transaction_is_not_taken_for_the_asserted_one(open_session, place, driver,
                                                                     database):
    async with open_session() as session, ALL[driver](place, autocommit=True) as (db, execute):
        await do(execute("BEGIN"))
        async with inside(session.once("bank", 7, 1)) as owner:
            await do(owner.assert_on(db))
            await do(execute(f"{DEPOSIT}; ROLLBACK; BEGIN"))
        await do(execute("ROLLBACK"))
    assert (tick(database), stored(database)[0]) == (1, [])


@on_postgresql
@in_loop
async def test_a_wrapped_transaction_keeps_the_tick_open_only_if_it_is_left_open(
        open_session, open_pool, database, caplog):
    async with open_pool(2) as pool, open_pool(autocommit=True) as bare, open_session() as session:
        for commits_another in False, True:
            async with failing_job(session) as owner:
                left_open = await do((wrapped := owner.wrap(pool)).getconn())
                await do(left_open.execute(DEPOSIT))
                if commits_another:
                    async with inside(wrapped.connection()) as db:
                        await do(db.execute("SELECT 1"))
            await do(wrapped.putconn(left_open))
        async with failing_job(session) as owner, inside(owner.wrap(bare).connection()) as db:
            with pytest.raises(fencedb.FenceError, match="no open transaction"):
                await do(owner.finish(db))
        assert (tick(database), stored(database)[0]) == (None, [])

        async with inside(session.once("bank", 7, 1, wait=20)) as owner:
            async with inside(owner.wrap(bare).connection()) as db:
                await do(db.execute(DEPOSIT))
                with pytest.raises(psycopg.DataError):
                    await do(db.execute("SELECT 1 / 0"))
                with pytest.raises(psycopg.errors.ActiveSqlTransaction):
                    await do(db.execute("VACUUM account"))
            await do((given_up := await do(owner.wrap(pool).getconn())).execute("SELECT 1"))
            await do(owner.wrap(pool).putconn(given_up))
    assert (tick(database), stored(database)[0]) == (1, [(100,)])
    assert "is done, although" not in caplog.text


@pytest.mark.parametrize("engine, awaits", [("sqlite", False), ("sql", True)])
@in_loop
async def test_a_release_inside_once_needs_a_finished_tick(open_session, database):
    async with open_session() as session:
        async with failing_job(session, "released") as owner:
            await do(owner.release())
        async with inside(session.once("bank", 7, 1, wait=0)) as owner:
            async with inside(owner.transaction()) as db:
                await do(owner.finish(db))
            await do(owner.release())
        async with inside(session.once("bank", 7, 2, wait=0)) as owner, inside(owner):
            pass
    assert tick(database) == 2


@only("postgresql", awaits=True)
@in_loop
async def test_an_overtaken_tick_is_reported(open_session, caplog):
    async def note(stored_tick):
        noted.append(stored_tick)

    noon, noted = datetime(2020, 1, 1, 12, 0, 0, 999999, timezone.utc), []
    async with open_session() as session:
        for due, on_overtaken in (noon, None), (1577880000, note), (8, note), (9, None):
            async with session.once("bank", 7, due, on_overtaken=on_overtaken) as owner:
                assert bool(owner) == (due is noon)
    assert (noted, caplog.messages) == ([1577880000], [
        "skipped tick 9 of key '7' in namespace 'bank', because the later tick 1577880000 is done"])
