"""Uses every public name that fencedb 0.5.0 added, and passes on that release. Never change it.

    written_for_0_5_0.py sqlite|postgresql FILE|DSN"""
import asyncio
import math
import queue
import sqlite3
import sys
from datetime import timedelta

import psycopg
from fencedb import AsyncOwner, AsyncSession, Owner, Refused, Session, lead, lead_async

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]
HOUR = timedelta(hours=1)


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


def keep_a_checkpoint(owner):
    assert owner.progress() is None and owner.get(name="state") is None
    assert [owner.append("one"), owner.append("two"), owner.trim(through_idx=1)] == [1, 2, 1]
    assert owner.put(name="state", value=b"") is None and owner.get("state") == b""
    with owner.transaction():
        owner.put("state", "two")
        assert owner.trim(2) == 1 and owner.get("state") == b"two"
    return owner.append("three")


def outlast_max_hold(owner):
    terms.append(owner.epoch)
    return len(terms) > 1 or owner.wait_for_loss() and owner.append("late")


with Owner(connect, "bank", 50, lease=HOUR, max_stall=HOUR) as owner:
    assert keep_a_checkpoint(owner) == 3
raised(Refused, owner.put, "state", "late")
assert lead(connect, "bank", 50, lambda one: one.get("state"), max_hold="1h",
            max_stall=math.inf) == b"two"
terms = []
assert lead(connect, "bank", 51, outlast_max_hold, lease=2, max_hold="1s") is True
assert terms[0] < terms[1]

raised(ValueError, Session, connect, 30, max_stall=29)
with Session(connect, HOUR, "first", max_stall="2h") as session:
    gained = queue.Queue()
    with session.join("checkpoints", 1, gained.put, warmup=0):
        assert keep_a_checkpoint(gained.get(timeout=20)) == 3

with Owner(connect, "bank", 52, lease="1s", max_stall=1) as stalling:
    loss = stalling.wait_for_loss()
    assert isinstance(loss, Refused) and loss.code is None


async def with_asyncio():
    async def keep_a_checkpoint(owner):
        assert owner.progress() is None and await owner.get(name="state") is None
        assert await owner.trim(through_idx=await owner.append("one")) == 1
        async with owner.transaction():
            await owner.put(name="state", value="one")
        return await owner.get("state")

    async with AsyncOwner(connect_async, "bank", 53, max_stall=HOUR) as owner:
        assert await keep_a_checkpoint(owner) == b"one"
    assert await lead_async(connect_async, "bank", 54, keep_a_checkpoint, max_hold=HOUR,
                            max_stall="1h") == b"one"
    gained = asyncio.Queue()
    async with AsyncSession(connect_async, HOUR, "async", max_stall=math.inf) as session:
        async with session.join("async checkpoints", 1, gained.put, warmup=0):
            assert await keep_a_checkpoint(await gained.get()) == b"one"


if not SQLITE:
    asyncio.run(with_asyncio())
print("done")
