"""On psycopg 3, the assertions travel with the statement."""
import asyncio
import contextlib
import ctypes
import functools
import itertools
import linecache
import os
import pkgutil
import random
import re
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
import variant
from client.current_owner.stage import EXPECTED_IN_LOG, OTHERS, Stage
from client.python.either import fencedb, in_loop
from client.python.hooked import HOOKED
from places import NOT_ON_SQLITE, ON_POSTGRESQL
from pooler import Pooler
from program import LONGEST, wait_until
from psycopg.conninfo import make_conninfo
from synchronous import Pair

sys.path.append(str(variant.TOP / "bench"))
from parts import trips  # noqa: E402

pytestmark = [pytest.mark.also_oldest, EXPECTED_IN_LOG]
PIPELINED = ["django", "sqlalchemy", "sqlalchemy_async", "pool", "pool_async_manual"]
INSERT = "INSERT INTO note VALUES (1)"
SEEDS = range(int(os.environ.get("FENCE_PIPELINE_SEEDS", 1)))


@pytest.fixture(name="pool")
def hooked_pool(place, stage):
    from psycopg_pool import ConnectionPool
    with fencedb.follow_owner(ConnectionPool(place[1], min_size=1,
                                             kwargs={"autocommit": True})) as pool:
        yield pool


@ON_POSTGRESQL
@pytest.mark.parametrize("route", ["pgbouncer", pytest.param("direct", marks=pytest.mark.long)])
@in_loop
async def test_a_job_adds_no_round_trip(place, server, stage, session, route):
    async def count(application):
        before = int(relay("trips"))
        for _ in range(2):
            await application.execute("SELECT count(*) FROM note")
            await application.execute(f"/* a comment */ INSERT INTO note VALUES ({next(notes)});")
            async with application.transaction():
                await application.execute(f"INSERT INTO note VALUES ({next(notes)})")
                await application.execute("SELECT count(*) FROM note")
        return int(relay("trips")) - before

    notes, dsn = itertools.count(), place[1]
    with contextlib.ExitStack() as stack:
        if route == "pgbouncer":
            pooler = stack.enter_context(Pooler(server, connections=2))
            dsn = make_conninfo(dsn, host=str(pooler.folder), port=pooler.port)
        relay, url = stack.enter_context(trips.relayed(dsn))
        for name in PIPELINED:
            async with HOOKED[name]().open(make_conninfo(url)) as application:
                await count(application)  # It connects.
                plain = await count(application)
                with session.acquire("app", "outer"), session.once("app", name, 1):
                    assert 0 < await count(application) <= plain, name
            stage.done(name)
    assert stage.notes() == list(range(next(notes)))


@NOT_ON_SQLITE
def test_a_refused_statement_is_not_taken_for_prepared(pool, stage, session):
    with pool.connection() as db:
        with pytest.raises(fencedb.Refused), session.acquire("app", "a"):
            stage.depose("a")
            db.execute("INSERT INTO note VALUES (%s)", [1], prepare=True)
        with session.acquire("app", "a"):
            for n in 2, 3:
                db.execute("INSERT INTO note VALUES (%s)", [n], prepare=True)
    stage.stored("2 3")


@ON_POSTGRESQL
def test_a_transaction_goes_on_after_parameters_that_the_driver_rejects(pool, stage, session):
    with session.once("app", "a", 1), pool.connection() as db:
        with pytest.raises(psycopg.ProgrammingError, match="adapt"):
            db.execute("INSERT INTO note VALUES (%s)", [object()])
        with pytest.raises(psycopg.OperationalError, match="number of parameters"):
            db.execute("INSERT INTO note VALUES (%s)" + ", (%s)" * 65_999, list(range(66_000)))
        assert db.execute("SELECT length(%s)", ["x" * 5_000_000]).fetchone() == (5_000_000,)
    stage.done("a")


@ON_POSTGRESQL
def test_a_missing_parameter_has_its_usual_error(pool, session):
    with session.acquire("app", "a"), pool.connection() as db:
        with pytest.raises(psycopg.errors.UndefinedParameter):
            db.execute("SELECT $1")


@ON_POSTGRESQL
def test_the_servers_idle_timeout_still_fires(pool, stage, session):
    with session.acquire("app", "a"), pool.connection() as db:
        with pytest.raises(psycopg.Error), db.transaction():
            db.execute("SELECT set_config('idle_in_transaction_session_timeout', '10ms', true)")
            stage.assert_no_open_transaction()


@ON_POSTGRESQL
@pytest.mark.parametrize("framework, method", [
    ("pool", "psycopg.Cursor.execute"), ("django", "psycopg.Cursor.execute"),
    ("django", "django.db.backends.utils.CursorWrapper._execute"),
    ("sqlalchemy", "sqlalchemy.engine.default.DefaultDialect.do_execute")])
@in_loop
async def test_a_wrappers_own_statement_does_not_take_the_assertion(place, stage, session,
                                                                    monkeypatch, framework, method):
    @functools.wraps(own := pkgutil.resolve_name(method))
    def wrapper(*arguments, **options):
        if INSERT in arguments:
            own(*("SELECT 1" if one == INSERT else one for one in arguments), **options)
            stage.depose("a")
        return own(*arguments, **options)

    monkeypatch.setattr(method, wrapper)
    async with HOOKED[framework]().open(place[1]) as application:
        with pytest.raises(fencedb.Refused), session.acquire("app", "a"):
            await application.execute(INSERT)
    stage.stored("")


def test_a_loss_does_not_cancel_a_commit_that_waits_for_a_standby():
    from psycopg_pool import ConnectionPool
    with Pair() as pair, pair.primary.connect() as admin, ThreadPoolExecutor() as threads:
        admin.execute("CREATE TABLE note(n int)")
        dsn, options = pair.primary.dsn(), {"autocommit": True}
        with fencedb.follow_owner(ConnectionPool(dsn, min_size=1, kwargs=options)) as pool, \
                fencedb.Session(lambda: psycopg.connect(dsn), 300) as session:
            def write():
                with owner.use(), pool.connection() as db:
                    db.execute(INSERT)

            def waits():
                return pair.ask("SELECT count(*) FROM pg_stat_activity"
                                " WHERE wait_event = 'SyncRep' AND query = 'COMMIT'")
            owner = session.acquire("app", "a")
            pair.cut()
            writing = threads.submit(write)
            try:
                wait_until(lambda: waits() and any(one.txid for one in owner._ownership.hooked))
                owner._lease.lose(fencedb.Refused("as if its renewals had failed"))
                wait_until(lambda: not session._state.releases.pending)
                assert waits() and not writing.done()
            finally:
                pair.restore()
            writing.result(LONGEST)
        assert admin.execute("TABLE note").fetchall() == [(1,)]


def raise_time_limit(_, frame):
    # In Python 3.14, an exception on the line of a with statement can leave psycopg's lock held.
    if "with " not in linecache.getline(frame.f_code.co_filename, frame.f_lineno or 0):
        raise TimeoutError


@NOT_ON_SQLITE
@pytest.mark.long(but="postgresql")
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")  # in a __del__
@pytest.mark.timeout(method="thread")  # The other method needs SIGALRM.
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("framework", ["django", "sqlalchemy", "pool_manual"])
@in_loop
async def test_a_signals_handler_raises_at_random_moments(place, stage, session, framework, seed):
    """As Celery's soft time limit does. The table is protected, so a lost assertion is ZF005."""
    async def write():
        n = next(notes)
        assert await application.execute(f"INSERT INTO note VALUES ({n}) RETURNING n") == n
        return n

    async def write_under_limit(limit):
        try:
            signal.setitimer(signal.ITIMER_REAL, limit)
            written = await write()
            signal.setitimer(signal.ITIMER_REAL, 0)
            return written
        except (TimeoutError, ctypes.ArgumentError):  # ctypes wraps what strikes in its arguments.
            interrupted.append(limit)
            return await write()  # Here the traceback still keeps the interrupted call alive.

    def scope():
        """It borrows the connection, because a signal inside a pool can leak one."""
        if chance.random() < 0.5:
            return application.transaction()
        return contextlib.nullcontext() if framework == "django" else application.borrow(True)

    stage.rows("SELECT fence_protect('note', 'app', key => 'a')")
    chance, notes, committed, interrupted = random.Random(seed), itertools.count(), set(), []
    async with contextlib.AsyncExitStack() as end:
        application = await end.enter_async_context(HOOKED[framework]().open(place[1]))
        end.callback(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, raise_time_limit))
        end.callback(signal.setitimer, signal.ITIMER_REAL, 0)
        with session.acquire("app", "a"):
            for _ in range(100):
                committed.add(await write())  # The framework has recovered.
                start = time.monotonic()
                committed.add(await write())
                limit = chance.random() * (time.monotonic() - start)
                try:
                    async with scope():
                        written = await write_under_limit(limit)
                    committed.add(written)
                except Exception as error:
                    assert re.search("connection.* (closed|broke)|reconnect", str(error)), error
    assert interrupted and committed <= set(stage.notes())
    stage.assert_no_open_transaction()


class Faults:
    """While an owner writes, it cancels statements and cuts connections, and then deposes."""

    def __init__(self, stage: Stage, proxy, seed):
        self.stage, self.proxy, self.random = stage, proxy, random.Random(seed)
        self.turns = threading.Semaphore(0)  # The writer releases one before each call.
        self.at_depose = None

    def run(self):
        for _ in range(self.random.randrange(12)):
            assert self.turns.acquire(timeout=LONGEST)
            if (fault := self.random.random()) < 0.15:
                self.proxy.obey(self.random.choice(["cut", "cut-after INSERT"]))
            elif fault < 0.6:
                self.stage.rows(f"SELECT pg_cancel_backend(pid) FROM {OTHERS}"
                                " AND query ~ 'note|fence_assert|BEGIN$|COMMIT'")
        self.stage.depose("a")
        self.at_depose = self.stage.notes()


@NOT_ON_SQLITE
@pytest.mark.long(but="postgresql")
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("framework", [*PIPELINED, "pool_traced"])
@in_loop
async def test_random_faults(stage, session, proxy, framework, seed):
    async def write(n):
        async with contextlib.AsyncExitStack() as stack:
            if chance.random() < 0.4:
                await stack.enter_async_context(application.transaction())
            await application.execute(f"INSERT INTO note SELECT {n} FROM pg_sleep(0.002)")
        succeeded.add(n)

    async def attempt():
        task = asyncio.create_task(write(n := next(notes)))
        if chance.random() < 0.2:
            asyncio.get_running_loop().call_later(chance.random() / 200, task.cancel)
        await asyncio.gather(task, return_exceptions=True)
        if framework == "django":
            application.django.connection.close_if_unusable_or_obsolete()
        return n in succeeded

    chance, notes, succeeded = random.Random(seed), itertools.count(), set()
    async with HOOKED[framework]().open(proxy.dsn) as application:
        for term in range(6):
            faults = Faults(stage, proxy, f"{seed} {term}")
            with ThreadPoolExecutor() as threads, contextlib.suppress(fencedb.Refused):
                with session.acquire("app", "a") as owner:
                    running = threads.submit(faults.run)
                    while not owner.loss:
                        faults.turns.release()
                        await attempt()
            running.result()
            assert stage.notes() == faults.at_depose and succeeded <= set(faults.at_depose)
        with session.acquire("app", "a"):
            while not await attempt():  # Each cut connection may fail one call.
                pass
        assert succeeded <= set(stage.notes())
        stage.assert_no_open_transaction()
