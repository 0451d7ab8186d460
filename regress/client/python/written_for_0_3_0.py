"""Uses every public name that fencedb 0.3.0 added, and passes on that release. Never change it.

    written_for_0_3_0.py sqlite|postgresql FILE|DSN"""
import asyncio
import os
import signal
import sqlite3
import sys
import uuid
from contextlib import closing, suppress
from datetime import datetime, timedelta, timezone

import psycopg
from fencedb import (AsyncOwner, AsyncSession, Contended, Owner, Refused, Session, lead, lead_async,
                     load)
from psycopg_pool import AsyncConnectionPool, ConnectionPool

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]
HOUR, WRITER = timedelta(hours=1), uuid.uuid4()


def connect():
    return sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE)


def connect_async():
    return psycopg.AsyncConnection.connect(WHERE)


def raised(kind, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def transaction():
    return db if SQLITE else db.transaction()


def labels(key):
    view = "fence_candidates" if SQLITE else "fence.fence_candidates"
    return db.execute(f"SELECT label FROM {view} WHERE key = '{key}'").fetchall()


def work(leader):
    if leader.epoch == 1:
        rival.claim("bank", "leader", 2).release()
        leader.append("late")
    return leader.epoch, labels("leader")


def work_until_sigterm(leader):
    os.kill(os.getpid(), signal.SIGTERM)
    return leader.wait_for_loss("1m")


db = sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE, autocommit=True)
if SQLITE:
    load(db)

with Session(connect=connect, lease="1h30m", label="first") as session, \
        closing(Session(connect, HOUR, "second")) as rival:
    with session.acquire(namespace="bank", key=1, wait="5s", max_hold=HOUR) as owner:
        assert isinstance(owner, Owner) and owner.epoch == 1 and labels(1) == [("first",)]
        raised(Contended, rival.acquire, "bank", 1, wait=0)
        with transaction():
            owner.assert_on(connection=db)
            db.execute("INSERT INTO account VALUES (1, 100)")
        if not SQLITE:
            with ConnectionPool(WHERE, min_size=1) as pool, owner.wrap(pool=pool).connection() as c:
                c.execute("INSERT INTO account VALUES (1, 101)")
        successor = rival.claim(namespace="bank", key=1, epoch=5, max_hold=3600, writer=WRITER)
        assert (successor.epoch, successor.writer) == (5, str(WRITER))
        assert raised(Refused, owner.check).code == "ZF001"
    raised(Refused, session.claim, "bank", 1, 4)
    with Session(connect, "1s") as brief:
        assert brief.acquire("bank", 2, None, "50ms").wait_for_loss(HOUR)

    due = datetime.fromtimestamp(1000, timezone.utc)
    with suppress(KeyError), session.once("bank", 3, due):
        raise KeyError
    with session.once(namespace="bank", key=3, tick=due, wait=60, max_hold="1h") as owner:
        with transaction():
            owner.assert_on(db)
            db.execute("INSERT INTO account VALUES (3, 300)")
            owner.finish(connection=db)
    for tick, runs in (1000, False), (1001, True), (1001, False), (due, False):
        with rival.once("bank", 3, tick) as owner:
            assert (owner is not None) == runs

    with Owner(connect, "bank", 4, lease=HOUR, wait="1m", max_hold="1h", label="own"):
        assert labels(4) == [("own",)]
    assert lead(connect, "bank", "leader", work, lease="1h", label="led") == (3, [("led",)])
    assert lead(connect=connect, namespace="bank", key=5, work=work_until_sigterm) is None
    last = session.acquire("bank", 5, wait=0)
assert isinstance(last.loss, Refused)


async def with_asyncio():
    async with AsyncSession(connect=connect_async, lease="1h", label="async") as session, \
            await connect_async() as own:
        async with session.acquire(namespace="bank", key=6, wait="5s", max_hold=HOUR) as owner:
            async with AsyncConnectionPool(WHERE, min_size=1, open=False) as pool, \
                    owner.wrap(pool).connection() as wrapped:
                await wrapped.execute("INSERT INTO account VALUES (6, 600)")
        owner = await session.claim(namespace="bank", key=6, epoch=5, max_hold=None, writer=WRITER)
        assert isinstance(owner, AsyncOwner) and owner.epoch == 5
        async with session.once(namespace="bank", key=7, tick=due, wait=60, max_hold=HOUR) as job:
            async with own.transaction():
                await job.assert_on(connection=own)
                await own.execute("INSERT INTO account VALUES (7, 700)")
                await job.finish(connection=own)
        async with session.once("bank", 7, 1000) as job:
            assert job is None
        await session.close()
        assert isinstance(owner.loss, Refused)
    async with AsyncOwner(connect_async, "bank", 6, wait=0, max_hold="1h", label="own"):
        assert labels(6) == [("own",)]
    assert await lead_async(connect=connect_async, namespace="bank", key=8, lease=HOUR, label="led",
                            work=lambda leader: leader.append("a")) == 1


if not SQLITE:
    asyncio.run(with_asyncio())
stored = [cents for cents, in db.execute("SELECT cents FROM account ORDER BY cents")]
assert stored == ([100, 300] if SQLITE else [100, 101, 300, 600, 700])
print("done")
