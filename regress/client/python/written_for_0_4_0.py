"""Uses every public name that fencedb 0.4.0 added, and passes on that release. Never change it.

    written_for_0_4_0.py sqlite|postgresql FILE|DSN"""
import asyncio
import queue
import signal
import sqlite3
import sys
from datetime import timedelta

import psycopg
from fencedb import (AsyncFleet, AsyncOwner, AsyncSession, AsyncShard, Fleet, Owner, Refused,
                     Session, SetupError, Shard, lead, lead_async, shard_of)

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]
HOUR, DEFAULT = timedelta(hours=1), signal.getsignal(signal.SIGTERM)


def connect():
    return sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE)


def connect_async():
    return psycopg.AsyncConnection.connect(WHERE)


def raised(kind, function, *arguments):
    try:
        function(*arguments)
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def runs(job):
    with job as owner:
        return owner is not None


def work(shard):
    gained.put(shard)
    assert shard.wait_for_stop() and shard.stopping
    with shard.transaction() as db:
        db.execute(f"INSERT INTO account VALUES ({shard.number}, {100 + shard.number})")
    drained.append(shard.number)


gained, drained, overtaken = queue.Queue(), [], []
assert [shard_of(key=17, shards=64), shard_of("tenant/4711", 64)] == [19, 53]
with Session(connect, HOUR, "first") as session, Session(connect) as rival:
    assert runs(session.once("cron", "interval", min_interval="22h"))
    assert not runs(rival.once("cron", "interval", None, min_interval=HOUR))
    assert runs(session.once("cron", "both", tick=9, min_interval=3600))
    assert not runs(rival.once("cron", "both", 10, min_interval=3600))
    assert not runs(rival.once("cron", "both", 8, on_overtaken=overtaken.append))
    assert overtaken == [9]

    assert rival.locate("bank", 2, "k") is None
    with session.join(namespace="bank", shards=2, work=work, drain="1m", warmup=0) as fleet:
        shards = {one.number: one for one in (gained.get(timeout=20), gained.get(timeout=20))}
        assert isinstance(fleet, Fleet) and fleet.shards == [0, 1]
        assert rival.locate(namespace="bank", shards=2, key="k") == "first"
        raised(SetupError, rival.join, "bank", 3)
        with fleet.admit(key="k") as shard:
            assert shard is shards[shard_of("k", 2)] and shard.key == str(shard.number)
            assert isinstance(shard, Shard) and isinstance(shard, Owner)
            assert not shard.stopping and not shard.wait_for_stop(timeout="1ms")
            actor = shard.open(namespace="actors", key="k")
            assert actor.append("one") == 1 and shard.open("actors", "k") is actor
            raised(ValueError, shard.open, "bank", "k")
    assert sorted(drained) == [0, 1] and fleet.shards == [] and not runs(fleet.admit("k"))
    raised(Refused, actor.append, "late")
    fleet.wait(handle_signals=False)

    fleet = session.join("idle", 1, None, HOUR, HOUR)
    fleet.leave()
    fleet.wait()

assert lead(connect, "cron", "leader", lambda _: signal.getsignal(signal.SIGTERM),
            handle_signals=False) is DEFAULT


async def with_asyncio():
    async def work(shard):
        gained.set_result(shard)
        stopped.append(await shard.wait_for_stop() and shard.stopping)

    async def handler(_):
        return signal.getsignal(signal.SIGTERM)

    gained, stopped = asyncio.get_running_loop().create_future(), []
    async with AsyncSession(connect_async, HOUR, "async") as session:
        async with session.once("cron", "async", min_interval="1h") as job:
            assert isinstance(job, AsyncOwner)
        async with session.once("cron", "both", 7, on_overtaken=overtaken.append) as job:
            assert job is None and overtaken == [9, 9]
        async with session.join(namespace="tasks", shards=1, work=work, drain=60,
                                warmup="0s") as fleet:
            shard = await gained
            assert isinstance(fleet, AsyncFleet) and fleet.shards == [shard.number]
            assert isinstance(shard, AsyncShard) and not await shard.wait_for_stop(timeout=0)
            assert await session.locate(namespace="tasks", shards=1, key="k") == "async"
            async with fleet.admit("k") as admitted:
                assert await (await admitted.open(namespace="actors", key="k")).append("two") == 2
        assert stopped == [True]
        await fleet.wait(handle_signals=False)
        fleet = await session.join("idle", 1)
        await fleet.leave()
        await fleet.wait()
    assert await lead_async(connect_async, "cron", "leader", handler,
                            handle_signals=False) is DEFAULT


if not SQLITE:
    asyncio.run(with_asyncio())
print("done")
