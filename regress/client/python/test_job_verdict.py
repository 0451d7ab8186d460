"""When a hooked job is done, in the cases that depend on Python's drivers. The shared cases have
the others."""
import asyncio
import contextlib
import functools

import psycopg
import pytest
from client.current_owner.stage import EXPECTED_IN_LOG
from client.python.either import do, fencedb, in_loop, inside, terminate_others
from client.python.handle_work import FOR_EVER
from client.python.hooked import HOOKED, django_with, note_class
from places import NOT_ON_SQLITE, ON_POSTGRESQL
from program import Program, wait_until
from scene import Background

pytestmark = [pytest.mark.also_oldest, EXPECTED_IN_LOG]
stays_due = functools.partial(pytest.raises, fencedb.FenceError)
INSERT = "INSERT INTO note VALUES (%s)"


@pytest.fixture(name="pool")
def hooked_pool(place, stage):
    from psycopg_pool import ConnectionPool
    with fencedb.follow_owner(ConnectionPool(place[1], min_size=1, max_size=3)) as pool:
        yield pool


def write(pool, n):
    with pool.connection() as db:
        db.execute(INSERT, [n])


@NOT_ON_SQLITE
def test_djangos_cache_may_find_its_key_after_the_jobs_write(place, stage, session, database):
    from django.core.cache.backends.db import DatabaseCache
    database.rows("CREATE TABLE cache(cache_key text PRIMARY KEY, value text, expires timestamptz)")
    with django_with(place[1]), session.once("app", "a", 1):
        cache = DatabaseCache("cache", {})
        assert [cache.add("key", 1), cache.add("key", 2)] == [True, False]
    stage.done("a")


@ON_POSTGRESQL
@pytest.mark.parametrize("driver", ["sqlalchemy", "sqlalchemy_asyncpg"])
@in_loop
async def test_an_orm_session_may_be_left_with_the_last_error(place, stage, session, driver):
    from sqlalchemy import exc, orm, text
    from sqlalchemy.ext.asyncio import AsyncSession
    async with HOOKED[driver]().open(place[1]) as app:
        async with inside((AsyncSession if app.awaits else orm.Session)(app.engine)) as db:
            with session.once("app", "a", 1):
                db.add(note_class()(n=1))
                await do(db.commit())
                with pytest.raises(exc.DBAPIError):
                    await do(db.execute(text("SELECT 1 / 0")))
            stage.done("a")
    stage.free("a")


@ON_POSTGRESQL
def test_a_job_may_catch_a_broken_connection(pool, stage, session, database):
    with session.once("app", "a", 1):
        write(pool, 1)
        with pytest.raises(psycopg.OperationalError), pool.connection() as db:
            db.execute(INSERT, [2])
            terminate_others(database)
            db.execute(INSERT, [3])
    stage.done("a")


@ON_POSTGRESQL
def test_a_job_may_give_up_a_connection_inside_a_write(place, pool, stage, session):
    with session.once("app", "a", 1):
        (db := pool.getconn()).execute(INSERT, [1])
        pool.putconn(db)
    stage.done("a")
    with django_with(place[1]) as db, session.once("app", "b", 1):
        db.connection.set_autocommit(False)
        db.connection.cursor().execute(INSERT, [2])
        db.connection.close()
    stage.done("b")
    stage.stored("")


@ON_POSTGRESQL
@pytest.mark.parametrize("asserts", [False, True])
def test_an_open_transaction_whose_backend_has_ended_keeps_the_job_due(place, pool, stage, session,
                                                                       asserts):
    with pool.connection() as hooked, contextlib.closing(psycopg.connect(place[1])) as plain:
        db = plain if asserts else hooked
        with stays_due(match="aborted"), session.once("app", "a", 1) as owner:
            if asserts:
                owner.assert_on(db)
            db.execute(INSERT, [1])
            stage.rows(f"SELECT pg_terminate_backend({db.info.backend_pid}, 10000)")
        stage.due("a")
        with contextlib.suppress(psycopg.OperationalError, fencedb.FenceError):
            db.rollback()


@ON_POSTGRESQL
def test_a_committed_finish_decides_whatever_the_job_catches_afterwards(pool, stage, session,
                                                                        caplog):
    with pool.connection() as db:
        with session.once("app", "a", 1) as owner:
            with db.transaction():
                owner.finish(db)
            with pytest.raises(fencedb.FenceError, match="statements of their own"):
                db.execute("SELECT 1; COMMIT")
            db.execute(INSERT, [1])
            with pytest.raises(psycopg.DataError):
                db.execute("SELECT 1 / 0")
        db.rollback()
    stage.done("a")
    assert not caplog.messages


@ON_POSTGRESQL
def test_a_job_that_swallows_the_loss_of_an_enclosing_key_stays_due(stage, session):
    with session.acquire("app", "outer") as outer:
        with pytest.raises(fencedb.Refused, match="ZF003"), session.once("app", "a", 1):
            stage.depose("outer")
            with pytest.raises(fencedb.Refused):
                outer.check()
    stage.due("a")
    with session.acquire("app", "outer") as outer, session.once("app", "a", 1):
        outer.release()
    stage.done("a")


@ON_POSTGRESQL
def test_a_job_stays_due_if_it_catches_an_error_of_the_hooks_own(pool, stage, session):
    with pool.connection() as db:
        late = db.cursor()
    with stays_due(match="not done, because .* returned to its pool"), session.once("app", "a", 1):
        with pytest.raises(fencedb.FenceError):
            late.execute("SELECT 1")
    with pool.connection() as db:
        db.execute("SET LOCAL ROLE pg_monitor")  # That role may not assert.
        with stays_due(match="not done, because .* denied"), session.once("app", "a", 1):
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                db.execute(INSERT, [1])
            db.rollback()
    stage.due("a")


@ON_POSTGRESQL
def test_a_write_that_outlasts_the_job_counts_although_another_has_failed(pool, stage, session,
                                                                          caplog):
    with pool.connection() as db:
        with session.once("app", "a", 1):
            db.execute(INSERT, [1])
            with pytest.raises(psycopg.DataError):
                write(pool, "x")
        stage.due("a")
        assert not caplog.messages
    stage.done("a")
    assert [record.fence["event"] for record in caplog.records] == ["done-despite-failure"]


@ON_POSTGRESQL
def test_a_rollback_after_the_jobs_block_is_logged_as_not_done(pool, stage, session, caplog):
    with pool.connection() as db:
        with session.once("app", "a", 1):
            db.execute(INSERT, [1])
        db.rollback()
    stage.due("a")
    assert [record.fence["event"] for record in caplog.records] == ["not-done"]


async def swallow_a_cancellation() -> None:
    asyncio.current_task().cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait()


@ON_POSTGRESQL
@pytest.mark.parametrize("awaits", [False, True])
@in_loop
async def test_a_cancelled_job_stays_due_unless_it_has_finished(pool, stage, open_session):
    async with open_session(lease=60) as session:
        with stays_due(match="its task was cancelled"):
            async with inside(session.once("app", "a", 1)):
                write(pool, 1)
                await swallow_a_cancellation()
        with stays_due(match="its task was cancelled"), pool.connection() as db:
            async with inside(session.once("app", "a", 1)):
                db.execute(INSERT, [2])
                await swallow_a_cancellation()
        stage.due("a")
        async with inside(session.once("app", "a", 1)) as owner:
            async with inside(owner.transaction()) as db:
                await do(owner.finish(db))
            await swallow_a_cancellation()
        stage.done("a")
        with pool.connection() as db:  # No cancellation before or after the work counts.
            async with inside(session.once("app", "b", 1)):
                db.execute(INSERT, [3])
                with pytest.raises(TimeoutError):
                    async with asyncio.timeout(0):
                        await asyncio.Event().wait()
            await swallow_a_cancellation()
    stage.done("b")
    stage.stored("1 3")


@pytest.fixture(name="cut_off")
def session_behind_proxy(place, proxied):
    connect = functools.partial(psycopg.connect, place[1], port=proxied[1].rpartition("=")[2])
    with fencedb.Session(connect, 60) as session:
        yield session


def admit_after_two_attempts(proxy: Program) -> None:
    """Any call is sent twice, so only a third attempt is a repeat of the job's."""
    wait_until(lambda: int(proxy.ask("barred")) > 2)
    proxy.ask("admit")


@ON_POSTGRESQL
@pytest.mark.parametrize("asserts", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_job_that_leaves_a_read_open_is_done_after_lost_connections(pool, stage, cut_off, proxied,
                                                                      asserts):
    with pool.connection() as hooked, psycopg.connect(pool.conninfo) as plain:
        with cut_off.once("app", "a", 1) as owner:
            write(pool, 1)
            if asserts:
                owner.assert_on(plain)
            else:
                hooked.execute("SELECT 1")
            proxied[0].ask("bar SELECT")
            admitting = Background(admit_after_two_attempts, proxied[0])
        admitting.get()
    stage.done("a")


@pytest.mark.long
@ON_POSTGRESQL
def test_a_periodic_job_is_done_after_lost_connections(pool, stage, cut_off, proxied, database):
    proxied[0].ask("bar fence_finish")
    with cut_off.every("app", "a", FOR_EVER, lambda owner, _: write(pool, owner.epoch)):
        admit_after_two_attempts(proxied[0])
        wait_until(lambda: stage.is_done("a"))
    assert database.rows("SELECT n FROM note") == [(1,)]


@pytest.mark.long
@ON_POSTGRESQL
def test_closing_the_session_ends_the_repeats_of_a_mark(cut_off, proxied):
    def close_during_repeats() -> None:
        wait_until(lambda: int(proxied[0].ask("barred")) > 2)
        cut_off.close()

    proxied[0].ask("bar fence_finish")
    with pytest.raises(fencedb.UnknownOutcome, match="cannot confirm that tick 1 of .* is done"), \
            cut_off.once("app", "a", 1):
        closing = Background(close_during_repeats)
    closing.get()
    assert int(proxied[0].ask("barred")) < 20, "it went on for the whole lease"
