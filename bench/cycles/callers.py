"""Python's callers, as bench/cycle_programs.py describes them:  callers.py [--async] URL"""
# The packages are not on the path that mypy searches.
# mypy: disable-error-code=import
import asyncio
import os
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial
from typing import Any

import fencedb
import psycopg
from psycopg_pool import AsyncConnectionPool, ConnectionPool

URL, NAMESPACE = sys.argv[-1], "cycles"
INSERT = "INSERT INTO written VALUES (%s)"
LOCK, UNLOCK = (f"SELECT pg_advisory_{verb}(hashtextextended(%s, 0))"
                for verb in ("lock", "unlock"))
POOL: dict[str, Any] = {"min_size": 10, "kwargs": {"autocommit": True}}


class Round:
    """The callers of one line."""

    def __init__(self, line: str) -> None:
        self.kind, ms, work_ms, *self.keys = line.split()
        self.seconds, self.work = int(ms) / 1000, int(work_ms) / 1000
        self.owns = self.kind not in ("lock", "cycle", "once", "background")
        self.began = self.ended = 0.0

    def goes_on(self, steps: int) -> bool:
        self.ended = time.monotonic()
        self.began = self.began or self.ended
        return steps == 0 or self.ended < self.began + self.seconds


def require(holds: object) -> None:
    if not holds:
        raise RuntimeError("a key was not held, or a read has a wrong result")


def step(session: Any, pool: Any, run: Round, key: str, owner: Any, number: int) -> None:
    match run.kind:
        case "lock":
            with pool.connection() as db:
                db.execute(LOCK, [key])
                time.sleep(run.work)
                require(db.execute(UNLOCK, [key]).fetchone()[0])
        case "transaction":
            with owner.transaction() as db:
                db.execute(INSERT, [key])
        case "hooked":
            with pool.connection() as db:
                db.execute(INSERT, [key])
        case "append":
            owner.append(key)
        case "read":
            require([entry.payload for entry in owner.read()] == [key.encode()])
        case "put":
            owner.put("name", str(number))
        case "get":
            require(owner.get("name") == key.encode())
        case _:
            with (session.once(NAMESPACE, key, number) if run.kind == "once"
                  else session.acquire(NAMESPACE, key)) as owner:
                time.sleep(run.work)
                require(owner.loss is None)


def with_threads() -> None:
    def caller(run: Round, ready: threading.Barrier, key: str) -> int:
        try:
            with session.acquire(NAMESPACE, key) if run.owns else nullcontext() as owner:
                if owner and run.kind == "read":
                    owner.append(key)
                elif owner and run.kind == "get":
                    owner.put("name", key)
                ready.wait()
                steps = 0
                while run.goes_on(steps):
                    step(session, hooked if run.owns else plain, run, key, owner,
                         steps := steps + 1)
                ready.wait()
                return steps
        except Exception:  # The other callers would wait for this one.
            traceback.print_exc()
            os._exit(1)

    plain, hooked = (ConnectionPool(URL, open=True, **POOL) for _ in range(2))
    fencedb.follow_owner(hooked)
    plain.wait()
    hooked.wait()
    session = fencedb.Session(partial(psycopg.connect, URL), label="cycler", max_connections=9)
    threads = ThreadPoolExecutor(200)
    for run in map(Round, sys.stdin):
        counts = threads.map(partial(caller, run, threading.Barrier(len(run.keys))), run.keys)
        answer(run, [] if run.kind == "background" else list(counts))


async def async_step(session: Any, pool: Any, run: Round, key: str, owner: Any,
                     number: int) -> None:
    match run.kind:
        case "lock":
            async with pool.connection() as db:
                await db.execute(LOCK, [key])
                await asyncio.sleep(run.work)
                require((await (await db.execute(UNLOCK, [key])).fetchone())[0])
        case "transaction":
            async with owner.transaction() as db:
                await db.execute(INSERT, [key])
        case "hooked":
            async with pool.connection() as db:
                await db.execute(INSERT, [key])
        case "append":
            await owner.append(key)
        case "read":
            require([entry.payload async for entry in owner.read()] == [key.encode()])
        case "put":
            await owner.put("name", str(number))
        case "get":
            require(await owner.get("name") == key.encode())
        case _:
            async with (session.once(NAMESPACE, key, number) if run.kind == "once"
                        else session.acquire(NAMESPACE, key)) as owner:
                await asyncio.sleep(run.work)
                require(owner.loss is None)


async def with_asyncio() -> None:
    async def caller(run: Round, ready: asyncio.Barrier, key: str) -> int:
        async with session.acquire(NAMESPACE, key) if run.owns else nullcontext() as owner:
            if owner and run.kind == "read":
                await owner.append(key)
            elif owner and run.kind == "get":
                await owner.put("name", key)
            await ready.wait()
            steps = 0
            while run.goes_on(steps):
                await async_step(session, hooked if run.owns else plain, run, key, owner,
                                 steps := steps + 1)
            await ready.wait()
            return steps

    plain, hooked = (AsyncConnectionPool(URL, open=False, **POOL) for _ in range(2))
    fencedb.follow_owner(hooked)
    await asyncio.gather(plain.open(wait=True), hooked.open(wait=True))
    session = fencedb.AsyncSession(partial(psycopg.AsyncConnection.connect, URL), label="cycler",
                                   max_connections=9)
    started = []
    while line := await asyncio.to_thread(sys.stdin.readline):
        run = Round(line)
        ready = asyncio.Barrier(len(run.keys))
        started.append(asyncio.gather(*(caller(run, ready, key) for key in run.keys)))
        answer(run, [] if run.kind == "background" else await started.pop())
    os._exit(0)


def answer(run: Round, counts: list[int]) -> None:
    print(run.ended - run.began if counts else "ok", *counts, flush=True)


if "--async" in sys.argv:
    asyncio.run(with_asyncio())
with_threads()
os._exit(0)  # Some callers still wait.
