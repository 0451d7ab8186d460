"""Uses every public name of fencedb 0.2.0, and passes on that release. Never change it.

    written_for_0_2_0.py sqlite|postgresql FILE|DSN"""
import asyncio
import os
import sqlite3
import sys
import uuid

import fencedb
import psycopg
from fencedb import (AsyncOwner, Conflict, ConnectionLost, Contended, Entry, FenceError, Owner,
                     Refused, SetupError, UnknownOutcome)

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]


def connect():
    return sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE)


def call(function, *values):
    db = connect()
    if SQLITE:
        fencedb.load(db)
    marks = ", ".join(["?" if SQLITE else "%s"] * len(values))
    db.execute(f"SELECT {'' if SQLITE else 'fence.'}{function}({marks})", values).fetchall()
    db.commit()
    db.close()


def raised(kind, function, *arguments):
    try:
        function(*arguments)
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


assert fencedb.__version__ and os.path.exists(fencedb.loadable_path())
assert "fence_acquire" in fencedb.sql_edition()
assert all(issubclass(kind, FenceError) for kind in (ConnectionLost, SetupError, UnknownOutcome))
assert FenceError("message", "ZF001", {"a": 1}).detail == {"a": 1}

with Owner(connect, "bank", 7, lease=30, wait=5) as owner:
    assert (owner.namespace, owner.key, owner.epoch, owner.loss) == ("bank", "7", 1, None)
    assert [owner.append("a"), owner.append(payload=bytearray(b"b"))] == [1, 2]
    with owner.transaction() as db:
        db.execute("INSERT INTO account VALUES (7, 100)")
        assert owner.append(b"c") == 3
        if not SQLITE:
            with db.pipeline():
                assert owner.append(b"d") == 4
    assert list(owner.read(from_idx=2))[:2] == [Entry(idx=2, epoch=1, payload=b"b"), (3, 1, b"c")]
    assert owner.check() is None and owner.wait_for_loss(timeout=0.01) is None
    call("fence_check", "bank", "7", owner.epoch, owner.writer)
    rival = Owner(connect=connect, namespace="bank", key="7", wait=0)
    contended = raised(Contended, rival.__enter__)
    assert (contended.code, contended.detail["stored_epoch"]) == ("ZF016", "1")
    assert contended.detail["remaining_ms"] > 0
    owner.release()
    assert not raised(Refused, owner.check).in_doubt

with rival:
    call("oplog_metadata_upsert", "bank", "7", 9, str(uuid.uuid4()))
    refusal = raised(Refused, rival.append, "late")
    assert (refusal.code, refusal.detail["stored_epoch"]) == ("ZF001", "9")
    assert rival.wait_for_loss() is rival.loss is refusal

with Owner(connect, "bank", uuid.uuid4()) as owner:
    call("fenced_append", "bank", owner.key, owner.epoch, owner.writer, 1, b"other")
    assert raised(Conflict, owner.append, "mine").code == "ZF013"

raised(SetupError, Owner(lambda: sqlite3.connect(":memory:"), "bank", 7).__enter__)


async def with_asyncio():
    async with AsyncOwner(lambda: psycopg.AsyncConnection.connect(WHERE), "bank", 8, lease=5,
                          wait=None) as owner:
        async with owner.transaction() as db:
            await db.execute("INSERT INTO account VALUES (8, 200)")
            assert await owner.append("a") == 1
        assert [entry async for entry in owner.read(0)] == [(1, 1, b"a")]
        await owner.check()
        assert await owner.wait_for_loss(0) is None
        await owner.release()
        assert isinstance(owner.loss, Refused)


if not SQLITE:
    asyncio.run(with_asyncio())
print("done")
