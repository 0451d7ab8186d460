"""With written_for_0_6_0_hooks.py, uses every public name that fencedb 0.6.0 added, and passes on
that release. Never change it.

    written_for_0_6_0.py sqlite|postgresql FILE|DSN"""
import asyncio
import logging.handlers
import queue
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from types import SimpleNamespace

import psycopg
from fencedb import (AsyncHandle, AsyncLeader, AsyncSession, Contended, Handle, Leader, Refused,
                     Session, carry, current_owner, lead, lead_async, unfenced)

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]
WEEK = 7 * 86400
records, failures = queue.Queue(), []
logging.getLogger("fencedb").addHandler(logging.handlers.QueueHandler(records))
logging.getLogger("fencedb").setLevel(logging.INFO)


def connect():
    if failures:
        raise failures[-1]
    return sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE, application_name="0.6.0")


def connect_async():
    return psycopg.AsyncConnection.connect(WHERE)


def raised(kind, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def logged(**fields):
    while True:
        record = records.get(timeout=60)
        if fields.items() <= getattr(record, "fence", {}).items():
            return record


def fail_at_first(owner):
    if owner.epoch == 1:
        raise ValueError("the first term fails")
    return current_owner() is owner


def make_owners_current(session):
    with session.acquire("bank", 60) as outer, session.acquire("bank", 61) as inner:
        assert current_owner() is inner
        with unfenced():
            assert current_owner() is None
            with outer.use() as used, ThreadPoolExecutor() as threads:
                assert threads.submit(carry(function=current_owner)).result() is used is outer
    assert current_owner() is None
    gained = queue.Queue()
    with session.join("fleet", 1, gained.put, warmup=0), (shard := gained.get(timeout=60)).use():
        assert current_owner() is shard


def decorate(session, rival):
    @session.owning(namespace="bank", key="{order.id}/{day}", wait="1min", max_hold="2 days")
    def ship(order, day=date(2027, 1, 31)):
        return current_owner()

    assert ship(SimpleNamespace(id=7)).key == "7/2027-01-31"
    with session.acquire("bank", "7/today") as enclosing:
        assert ship(SimpleNamespace(id=7), day="today") is enclosing
    job = session.owning("bank", 62, min_interval="1w")(lambda: "ran")
    with rival.acquire("bank", 62), unfenced():
        raised(Contended, session.owning("bank", 62)(lambda: "ran"))
        assert job() is None
    assert [job(), job()] == ["ran", None]


def work_in_the_background(session, rival):
    terms, ticks = queue.Queue(), queue.Queue()
    leader = session.leader(namespace="bank", key=63, work=terms.put)
    assert isinstance(leader, Leader) and leader.start() is leader
    owner = terms.get(timeout=60)
    with rival.leader("bank", 63) as standby, leader.use() as used:
        assert (leader.is_leader, leader.epoch) == (True, 1) and current_owner() is used is owner
        assert (standby.is_leader, standby.epoch) == (False, None)
        raised(Refused, standby.use)
    leader.stop(timeout="60 s")
    assert not leader.is_leader
    for event in "acquired", "released":
        record = logged(event=event, label="first", namespace="bank", key="63", epoch=1)
        assert record.levelno == logging.INFO

    with session.every(namespace="bank", key=64, period="1w", max_hold="1 hour",
                       work=lambda owner, tick: ticks.put(tick)) as handle:
        tick = ticks.get(timeout=60)
    assert isinstance(handle, Handle) and tick % WEEK == 0
    with session.once("bank", 64, tick) as due:
        assert due is None


def outlast_an_outage(session):
    failures.append(psycopg.errors.CannotConnectNow("starting"))
    with psycopg.connect(WHERE) as db:
        db.execute("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity"
                   " WHERE application_name = '0.6.0' AND datname = current_database()")
    with session.leader("bank", 66):
        assert logged(event="outage", label="first").levelno == logging.WARNING
        failures.append(psycopg.errors.TooManyConnections("full"))
        logged(event="outage-continues", code="53300")
        failures.clear()
        fields = logged(event="outage-ended").fence
        assert fields["host"] and fields["duration_ms"] > 0


def protect_beside_a_long_transaction():
    with psycopg.connect(WHERE) as migration, psycopg.connect(WHERE) as writer:
        if migration.info.parameter_status("is_superuser") != "on":
            return  # An application's role may not create a table.
        migration.execute("CREATE TABLE busy(); COMMIT")
        writer.execute("INSERT INTO busy DEFAULT VALUES")
        with ThreadPoolExecutor() as threads:
            threads.submit(writer.execute, "SELECT pg_sleep(6); COMMIT")
            migration.execute("SELECT fence.fence_protect('busy', 'bank', key => 'busy')")


async def with_asyncio():
    async def find():
        return current_owner()

    async def fail(owner):
        return fail_at_first(owner)

    async def run(owner, tick):
        await ticks.put(tick)

    gained, ticks = asyncio.Queue(), asyncio.Queue()
    async with AsyncSession(connect_async, "1min", max_connections=3) as session:
        job = session.owning(namespace="bank", key=67, wait=60, max_hold="1h",
                             min_interval="1w")(find)
        assert [(await job()).key, await job()] == ["67", None]

        async with session.leader(namespace="bank", key=68, work=gained.put) as leader:
            owner = await gained.get()
            assert isinstance(leader, AsyncLeader) and (leader.is_leader, leader.epoch) == (True, 1)
            async with leader.use() as used:
                carried = carry(find)
                with unfenced():
                    assert await carried() is used is owner
            async with owner.use():
                assert await asyncio.create_task(find()) is owner
        assert not leader.is_leader

        handle = await session.every(namespace="bank", key=69, period=WEEK, work=run, max_hold="1h")
        assert await ticks.get() % WEEK == 0
        assert isinstance(handle, AsyncHandle) and handle.start() is handle
        await handle.stop(timeout=60)
        async with session.join("async fleet", 1, gained.put, warmup=0):
            with (shard := await gained.get()).use():
                assert current_owner() is shard
    assert await lead_async(connect_async, "bank", 70, fail, lease=60, retry=True) is True


protecting = None if SQLITE else ThreadPoolExecutor().submit(protect_beside_a_long_transaction)
raised(ValueError, Session, connect, max_connections=2)
with Session(connect, "1min", "first", max_connections=3) as first, Session(connect, 60) as second:
    make_owners_current(first)
    decorate(first, second)
    work_in_the_background(first, second)
    if not SQLITE:
        outlast_an_outage(first)
assert lead(connect, "bank", 65, fail_at_first, lease=60, retry=True) is True
logged(event="work-failed", key="65")
if not SQLITE:
    asyncio.run(with_asyncio())
    protecting.result()
print("done")
