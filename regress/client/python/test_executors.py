"""The calls of a ThreadPoolExecutor whose with statement is inside a block."""
import asyncio
import contextlib
import gc
import sys
from concurrent.futures import InterpreterPoolExecutor, ThreadPoolExecutor

import pytest
from client.current_owner.stage import EXPECTED_IN_LOG
from client.python.applications import address
from client.python.either import PACKAGE, fencedb, leases
from client.python.hooked import note_class

pytestmark = [pytest.mark.also_oldest, pytest.mark.parametrize("engine", ["sql"]), EXPECTED_IN_LOG]


@pytest.fixture(name="hooked")
def hooked_engine(place, stage):
    import sqlalchemy
    hooked = sqlalchemy.create_engine("postgresql+psycopg2://", connect_args=address(place))
    yield fencedb.follow_owner(hooked)
    hooked.dispose()


@pytest.fixture(name="write")
def writer_of_notes(hooked):
    def write(n):
        with hooked.begin() as db:
            db.exec_driver_sql(f"INSERT INTO note VALUES ({n})")
    return write


def test_the_block_fences_the_calls(session, stage, write):
    with pytest.raises(fencedb.Refused), session.acquire("app", "a"):
        with ThreadPoolExecutor() as pool:
            list(pool.map(write, [1, 2, 3]))
            stage.depose("a")
            pool.map(write, [101, 102])  # Nobody reads these results.
    stage.stored("1 2 3")


def test_a_skipped_job_cannot_write_through_it(session, stage, write):
    for n in 1, 2:
        with session.once("app", "job", 1), ThreadPoolExecutor() as pool:
            pool.submit(write, n)
    stage.stored("1")


def test_a_call_has_the_owners_of_both_the_with_statement_and_the_submit(session, hooked):
    def owner_in(pool, function=fencedb.current_owner):
        return pool.submit(function).result()

    async def owner_from_a_task(pool):
        return await asyncio.get_running_loop().run_in_executor(pool, fencedb.current_owner)

    with ThreadPoolExecutor(1) as earlier, session.acquire("app", "a") as outer:
        assert owner_in(earlier) is None
        with ThreadPoolExecutor(1) as pool:
            with session.acquire("app", "b") as inner:
                assert owner_in(pool) is outer
                assert owner_in(pool, fencedb.carry(fencedb.current_owner)) is inner
            with fencedb.unfenced():
                assert owner_in(pool) is None
            assert owner_in(pool, fencedb.unfenced()(fencedb.current_owner)) is None
            assert earlier.submit(owner_in, pool).result() is None
            assert asyncio.run(owner_from_a_task(pool)) is outer
            assert pool.submit(dict, fn=1, self=2).result() == {"fn": 1, "self": 2}
        with contextlib.ExitStack() as ending:
            ending.callback((without_with := ThreadPoolExecutor(1)).shutdown)
            assert owner_in(without_with) is None
        with InterpreterPoolExecutor(1) as interpreters:
            assert interpreters.submit(abs, -1).result() == 1


def test_a_thread_that_inherits_its_context_inherits_no_owner(place, stage, start):
    program = start(sys.executable, "-X", "thread_inherit_context=1", "-c", """
import contextvars, sys, fencedb, psycopg, psycopg_pool
from concurrent.futures import ThreadPoolExecutor

def write(n):
    with db.connection() as connection:
        connection.execute("INSERT INTO note VALUES (%s)", [n])
    return bool(fencedb.current_owner())

(request := contextvars.ContextVar("request")).set("inherited")
with (fencedb.follow_owner(psycopg_pool.ConnectionPool(sys.argv[1], min_size=1, open=True)) as db,
      fencedb.Session(lambda: psycopg.connect(sys.argv[1])) as session,
      ThreadPoolExecutor(1) as shared):
    with session.acquire("app", "a"), ThreadPoolExecutor(1) as inner:
        calls = shared.submit(write, 1), shared.submit(fencedb.carry(write), 2)
        owners = [call.result() for call in (*calls, inner.submit(write, 3))] + [write(4)]
    print(*owners, shared.submit(write, 5).result(), shared.submit(request.get).result())
""", place[1], environment=PACKAGE)
    assert program.answer() == "False True True True False inherited"
    stage.stored("1 2 3 4 5")


def test_the_blocks_end_flushes_what_the_calls_have_changed(session, stage, hooked):
    from sqlalchemy import orm
    stage.rows("INSERT INTO note VALUES (1), (2)")
    with orm.Session(hooked) as db, db.begin():
        with session.acquire("app", "a"), ThreadPoolExecutor(1) as pool:
            pool.map(lambda note: setattr(note, "n", note.n + 10), db.query(note_class()).all())
    stage.stored("11 12")


@pytest.mark.parametrize("rest", ["read", "change", "error"])
def test_a_threads_scoped_session_does_not_keep_the_key(session, stage, hooked, database, rest):
    from sqlalchemy import orm
    db, Note = orm.scoped_session(orm.sessionmaker(hooked)), note_class()

    def work():
        db.add(Note(n=1))
        db.commit()
        if rest == "change":
            db.add(Note(n=100))
        else:
            db.query(Note).count()

    gc.disable()  # Otherwise the collector could free the session by chance.
    try:
        with contextlib.suppress(KeyError), session.once("app", "job", 1):
            with ThreadPoolExecutor(1) as pool:
                pool.submit(work).result()
            if rest == "error":
                raise KeyError
        assert leases(database) == []
    finally:
        gc.enable()
    with session.once("app", "job", 1) as owner:
        assert bool(owner) == (rest == "error")
    stage.stored("1")
