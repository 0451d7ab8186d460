"""A session's waiters and connections under cancellations, signals, threads and forks.

The scenes of test_waiters.py and test_connections.py have what the clients share."""
import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from client.python.either import fencedb, in_loop, leases, only, stored
from program import LONGEST, wait_until

# The main thread and `other` wait for a key that the session holds, in the given order. The handler
# acts only in a sleep, because Python drops an exception that is raised in a finalizer.
TWO_WAITERS = """
import concurrent.futures
session = fencedb.Session(connect, 600)
thread = concurrent.futures.ThreadPoolExecutor(1)
held = concurrent.futures.ThreadPoolExecutor().submit(session.acquire, "bank", 7).result()
def queued():
    queues = session._state.waiters.queues.get(("bank", "7"))
    return len(queues[None].calls) if queues else 0
def wait(ahead):
    while queued() < ahead:
        time.sleep(0.01)
    with session.acquire("bank", 7) as owner:
        return owner.epoch
def when_both_wait(action):
    def handle(_, frame):
        if frame.f_code.co_name == "sleep" and queued() == 2:
            signal.setitimer(signal.ITIMER_REAL, 0)
            action()
    signal.signal(signal.SIGALRM, handle)
    signal.setitimer(signal.ITIMER_REAL, 0.02, 0.02)
"""


async def until(condition):
    return await asyncio.to_thread(wait_until, condition)


@pytest.mark.parametrize("engine, ahead", [("postgresql", 0), ("sqlite", 1)])
def test_the_error_of_a_signal_handler_leaves_the_queue_to_the_others(run, database, ahead):
    program = run(f"""{TWO_WAITERS}
other = thread.submit(wait, {1 - ahead})
when_both_wait(lambda: 1 / 0)
try:
    wait({ahead})
except ZeroDivisionError:
    held.release()
say(other.result(), queued())""")
    assert program.process.wait(LONGEST) == 0 and program.said().endswith("2 0\n")


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_signal_handler_does_not_queue_behind_its_own_thread(run):
    program = run(f"""{TWO_WAITERS}
other, epochs = thread.submit(wait, 1), []
when_both_wait(lambda: (held.release(), epochs.append(wait(0))))
say(wait(0), other.result(), epochs)""")
    assert program.process.wait(LONGEST) == 0 and program.said().endswith("3 4 [2]\n")


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_child_does_not_queue_behind_the_threads_of_its_parent(run):
    program = run(f"""{TWO_WAITERS}
other = thread.submit(wait, 0)
while not queued():
    time.sleep(0.01)
if os.fork() == 0:
    signal.alarm({LONGEST})  # nothing else would end a child that hangs
    os._exit(wait(0))
held.release()
say(sorted([os.waitstatus_to_exitcode(os.wait()[1]), other.result()]))""")
    assert program.process.wait(LONGEST) == 0 and program.said().endswith("[2, 3]\n")


@only("postgresql", awaits=True)
@in_loop
async def test_tasks_that_are_cancelled_at_any_step_leave_nothing(open_session, database):
    async def use(key):
        async with session.acquire("bank", key) as owner, owner.transaction():
            pass

    async with open_session(lease=600, max_connections=3) as session:
        for steps, times in itertools.product([0, 1, 2, 3, 5, 8, 30, 100, 300], [1, 2]):
            tasks = [asyncio.create_task(use(key)) for key in (1, 1, 2, 1)]
            for _ in range(times):
                for _ in range(steps):
                    await asyncio.sleep(0)
                for task in tasks[:-1]:
                    task.cancel()
            await asyncio.wait(tasks)
            await tasks[-1]
            assert not any(task.exception() for task in tasks if not task.cancelled())
        state = session._state
        await until(lambda: not (database.rows("TABLE fence_candidates") or state.waiters.queues
                                 or state.waiters.turns or state.pool.slots.users))


@only("postgresql", awaits=True)
@pytest.mark.parametrize("call", ["oplog_metadata_upsert", "fenced_append"])
@in_loop
async def test_no_release_overtakes_a_cancelled_write(database, awaits, proxy, call):
    async with fencedb.AsyncSession(lambda: psycopg.AsyncConnection.connect(proxy.dsn), 600,
                                    max_connections=3) as session:
        owner, pool = await session.acquire("bank", 1), session._state.pool
        main = await pool.take()  # so that the write gets the further connection
        proxy.obey(f"hold {call}")
        write = asyncio.ensure_future(owner.append("x") if call == "fenced_append"
                                      else session.claim("bank", 7, 5))
        await until(lambda: proxy.obey("unspent") == 0)
        further = pool.slots.shared[0].db
        await pool.give(main)
        write.cancel()
        await asyncio.wait([write])
        await owner.release()

        assert further.closed  # the write has no answer, so a release had to wait for that
        proxy.obey("free")


@only("postgresql")
@pytest.mark.parametrize("most", [None, 4])
def test_many_threads_share_the_connections(place, bank, database, awaits, most):
    def connect():
        made.append(db := psycopg.connect(place[1]))
        counts.append(sum(not one.closed for one in made[:]))
        return db

    def job(number):
        with session.acquire("bank", number % 4, wait=LONGEST if number % 3 else None) as owner:
            with owner.transaction():
                owner.append("x")

    made, counts = [], []
    with fencedb.Session(connect, 600, max_connections=most) as session:
        with ThreadPoolExecutor(12) as threads:
            list(threads.map(job, range(60)))
        wait_until(lambda: not leases(database))
    assert len(stored(database)[1]) == 60 and max(counts) <= (most or 2 + 4)
    wait_until(lambda: all(db.closed for db in made))


@only("postgresql", awaits=True)
@pytest.mark.parametrize("most", [None, 3])
@in_loop
async def test_only_max_connections_lets_calls_take_more_from_the_applications_pool(
        open_pool, database, most, monkeypatch):
    def lent():
        return pool.get_stats()["pool_size"] - pool.get_stats()["pool_available"]

    monkeypatch.setattr(fencedb._connection.pool, "IDLE_LIMIT", 0.1)
    async with open_pool(4) as pool:
        async with fencedb.AsyncSession(pool.getconn, 600, max_connections=most) as session:
            owner, *_ = await asyncio.gather(*(session.acquire("bank", key) for key in range(40)))
            assert (pool.get_stats()["requests_num"] > 2) == bool(most)
            async with owner.transaction():
                pass
            await until(lambda: lent() == 2)


@only("postgresql", awaits=True)
@in_loop
async def test_a_cancelled_statement_leaves_no_backend_beyond_the_limit(open_session, database):
    """psycopg 3.1 does not cancel it."""
    async def work():
        async with session.acquire("bank", 7) as owner, owner.transaction() as db:
            await db.execute("SELECT pg_sleep(600)")

    def sleepers():
        return database.rows("SELECT pid FROM pg_stat_activity WHERE datname = current_database()"
                             " AND wait_event = 'PgSleep'")

    async with open_session(lease=600, max_connections=3) as session:
        task = asyncio.create_task(work())
        await until(sleepers)
        task.cancel()
        await asyncio.wait([task])
        await until(lambda: not sleepers())
