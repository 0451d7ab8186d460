"""Python's callers for the part `cycles`:  callers.py [--async] URL MAX_CONNECTIONS"""
# The package is not on the path that mypy searches.
# mypy: disable-error-code=import
import asyncio
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import fencedb
import psycopg

URL, MOST = sys.argv[-2], int(sys.argv[-1])
OPTIONS: dict[str, Any] = {"label": "cycler", **({"max_connections": MOST} if MOST else {})}
INSERT = "INSERT INTO trip VALUES (1)"
LOCK, UNLOCK = (f"SELECT pg_advisory_{verb}(hashtext(%s))" for verb in ("lock", "unlock"))
connections: dict[str, Any] = {}


def with_threads() -> None:
    def fenced(key: str, cycles: int, writes: bool) -> None:
        for _ in range(cycles):
            with session.acquire("trips", key) as owner:
                if writes:
                    with owner.transaction() as db:
                        db.execute(INSERT)

    def bare(key: str, cycles: int, writes: bool) -> None:
        db = connections[key] = connections.get(key) or connect(autocommit=True)
        for _ in range(cycles):
            db.execute(LOCK, [key])
            if writes:
                with db.transaction():
                    db.execute(INSERT)
            db.execute(UNLOCK, [key])

    connect, threads = partial(psycopg.connect, URL), ThreadPoolExecutor(200)
    with fencedb.Session(connect, **OPTIONS) as session:
        for kind, work, cycles, *keys in map(str.split, sys.stdin):
            caller = partial(bare if kind == "bare" else fenced, cycles=int(cycles),
                             writes=work == "write")
            results = threads.map(caller, keys)
            if kind != "background":
                list(results)
            print("ok", flush=True)
        os._exit(0)


async def with_asyncio() -> None:
    async def fenced(key: str, cycles: int, writes: bool) -> None:
        for _ in range(cycles):
            async with session.acquire("trips", key) as owner:
                if writes:
                    async with owner.transaction() as db:
                        await db.execute(INSERT)

    async def bare(key: str, cycles: int, writes: bool) -> None:
        db = connections[key] = connections.get(key) or await connect(autocommit=True)
        for _ in range(cycles):
            await db.execute(LOCK, [key])
            if writes:
                async with db.transaction():
                    await db.execute(INSERT)
            await db.execute(UNLOCK, [key])

    connect, started = partial(psycopg.AsyncConnection.connect, URL), []
    async with fencedb.AsyncSession(connect, **OPTIONS) as session:
        while line := await asyncio.to_thread(sys.stdin.readline):
            kind, work, cycles, *keys = line.split()
            caller = bare if kind == "bare" else fenced
            started.append(asyncio.gather(*(caller(key, int(cycles), work == "write")
                                            for key in keys)))
            if kind != "background":
                await started.pop()
            print("ok", flush=True)
        os._exit(0)


if "--async" in sys.argv:
    asyncio.run(with_asyncio())
else:
    with_threads()
