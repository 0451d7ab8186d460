"""The application itself ends a transaction that it was only meant to fill."""
import contextlib
import sqlite3

import psycopg
import pytest
from client.python.either import (do, everywhere, fencedb, in_loop, inside, on_postgresql, only,
                                  stored, terminate_others)


def already_ended():
    return pytest.raises(fencedb.FenceError, match="already ended")


async def send(db, *statements):
    """A number stands for a deposit."""
    for one in statements:
        await do(db.execute(f"INSERT INTO account VALUES (7, {one})" if type(one) is int else one))


@on_postgresql
@pytest.mark.parametrize("autocommit", [False, True])
@in_loop
async def test_a_wrapped_transaction_that_was_replaced_is_an_error(own, open_pool, database,
                                                                   autocommit):
    restart = ["ROLLBACK", "BEGIN" if autocommit else "SET TRANSACTION READ WRITE"]
    async with open_pool(autocommit=autocommit) as pool, own() as owner:
        async with inside(owner.wrap(pool).connection()) as db:
            with already_ended():
                async with inside(db.transaction()):
                    await send(db, 2, *restart, 3)
            await send(db, restart[1], 4, "ROLLBACK")
            async with inside(db.transaction()):
                await send(db, 5, "SAVEPOINT s", 6, "ROLLBACK WORK TO s")
    assert stored(database)[0] == [(5,)]


@everywhere
@in_loop
async def test_a_connection_that_the_block_has_closed_is_a_final_error(own, database, engine):
    async with own() as owner:
        afterwards = [lambda: None, lambda: owner.append("late")]
        if engine != "sqlite":  # where it would raise sqlite3's ProgrammingError
            afterwards.append(lambda: db.execute("SELECT 1"))
        for cents, then in enumerate(afterwards):
            with already_ended():
                async with inside(owner.transaction()) as db:
                    async with inside(db):
                        await send(db, cents)
                        assert await do(owner.append("same")) == cents + 1
                    await do(db.close())
                    await do(then())
    count = len(afterwards)
    assert stored(database) == ([(cents,) for cents in range(count)], [b"same"] * count)


@on_postgresql
@in_loop
async def test_a_break_after_the_blocks_own_commit_is_a_final_error(own, database, proxy):
    async def write(cents, ending, ignores=False):
        async with inside(owner.transaction()) as db:
            await send(db, cents)
            await do(db.commit() if ending is None else db.execute(ending))
            terminate_others(database)
            with contextlib.suppress(psycopg.OperationalError if ignores else ()):
                await send(db, "SELECT 1")

    endings = [None, "/* now */ commit", b"END", psycopg.sql.SQL("COMMIT AND CHAIN"),
               "SELECT 1; COMMIT; BEGIN"]
    async with own(proxy.dsn) as owner:
        for cents, ending in enumerate(endings):
            with already_ended():
                await write(cents, ending, ignores=cents % 2)
        proxy.obey("cut-after COMMIT")
        with already_ended():
            await write(5, None)
        with pytest.raises(fencedb.ConnectionLost):
            await write(6, "SELECT 'COMMIT'")
    assert stored(database)[0] == [(cents,) for cents in range(6)]


def failure(state):
    return f"DO $$ BEGIN RAISE 'trouble' USING ERRCODE = '{state}'; END $$"


@on_postgresql
@pytest.mark.parametrize("wraps", [False, True])
@in_loop
async def test_a_transient_error_after_the_blocks_own_commit_is_final(own, open_pool, database,
                                                                      wraps):
    async def write(*statements):
        async with inside(owner.wrap(pool).connection() if wraps else owner.transaction()) as db:
            async with inside(db.transaction() if wraps else contextlib.nullcontext()):
                await send(db, *statements)

    async with open_pool() as pool, own() as owner:
        for cents, begin in enumerate([[], ["SELECT 1" if wraps else "BEGIN"]]):
            with pytest.raises(fencedb.FenceError, match="already ended.* are stored.*trouble"):
                await write(cents, "COMMIT", *begin, failure("57014"))
        with pytest.raises(psycopg.errors.DivisionByZero):
            await write(2, "COMMIT", "SELECT 1 / 0")
        with pytest.raises(psycopg.errors.QueryCanceled):
            await write(3, failure("57014"))
    assert stored(database)[0] == [(0,), (1,), (2,)]


@only("sqlite")
@in_loop
async def test_a_lock_after_the_blocks_own_commit_is_final(own, place, database):
    with contextlib.closing(sqlite3.connect(place[1], timeout=0)) as other:
        async with own() as owner:
            with pytest.raises(fencedb.FenceError, match="already ended.*is locked"):
                with owner.transaction() as db:
                    await send(db, 1, "COMMIT", "BEGIN IMMEDIATE")
                    other.execute("BEGIN IMMEDIATE")
            with pytest.raises(sqlite3.OperationalError, match="is locked"):
                with owner.transaction() as db:
                    await send(db, 2)
                    other.execute("BEGIN IMMEDIATE")
    assert stored(database)[0] == [(1,)]


@only("sqlite")
@in_loop
async def test_a_write_after_sqlites_own_rollback_is_an_early_end(own, database):
    database.rows("CREATE TABLE note(n int NOT NULL)")
    async with own() as owner:
        with already_ended() as ended, owner.transaction() as db:
            with pytest.raises(sqlite3.IntegrityError):
                await send(db, 1, "INSERT OR ROLLBACK INTO note VALUES (NULL)")
            await send(db, "INSERT INTO note VALUES (2)")
        assert isinstance(ended.value.__cause__, sqlite3.IntegrityError)
        with pytest.raises(sqlite3.IntegrityError, match="NOT NULL"), owner.transaction() as db:
            await send(db, "INSERT OR ROLLBACK INTO note VALUES (NULL)")
        with owner.transaction() as db:
            await send(db, "INSERT INTO note VALUES (3)")
    assert (database.rows("SELECT n FROM note"), stored(database)[0]) == ([(3,)], [])


@pytest.mark.parametrize("engine", ["sqlite"])
def test_an_ordinary_rollback_keeps_the_connection_with_the_applications_hooks(place, bank):
    def connect():
        (db := sqlite3.connect(place[1])).set_trace_callback(traced.append)
        return db

    traced = []
    with fencedb.Owner(connect, "bank", 7) as owner:
        with pytest.raises(sqlite3.IntegrityError), owner.transaction() as first:
            first.execute("INSERT INTO account VALUES (7, 1), (7, 1)")
        with owner.transaction() as second:
            second.execute(deposit := "INSERT INTO account VALUES (7, 2)")
        assert second is first and deposit in traced and traced[-1] == "COMMIT"


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("state", [None, "57014", "53100"])
def test_a_leader_does_not_store_the_blocks_own_commit_again(place, bank, database, state):
    def work(owner):
        if owner.epoch == 1:
            with owner.transaction() as db, contextlib.nullcontext() if state else db:
                db.execute("INSERT INTO account VALUES (7, 100)")
                if state:
                    db.commit()
                    db.execute(failure(state))

    with already_ended():
        fencedb.lead(lambda: psycopg.connect(place[1]), "bank", 7, work)
    assert stored(database)[0] == [(100,)]
