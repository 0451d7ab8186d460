"""Python's calls for the part `trips`:  calls.py [--async] URL"""
# The package is not on the path that mypy searches.
# mypy: disable-error-code=import
import asyncio
import os
import sys
from contextlib import AsyncExitStack, ExitStack
from functools import partial

import fencedb
import psycopg

INSERT, ROW = "INSERT INTO trip VALUES (%s)", [1]
KEY = "trips", os.getpid()


def with_threads(url: str) -> None:
    connect, held = partial(psycopg.connect, url), ExitStack()
    with fencedb.Session(connect, lease=3600) as session, connect(autocommit=True) as db:
        for call in map(str.strip, sys.stdin):
            if call == "acquire":
                owner = held.enter_context(session.acquire(*KEY))
            elif call == "release":
                held.close()
            elif call == "append":
                owner.append(b"x")
            elif call == "read":
                list(owner.read())
            elif call == "transaction":
                with owner.transaction() as own:
                    own.execute(INSERT, ROW)
            elif call == "bare_statement":
                db.execute(INSERT, ROW)
            else:
                with db.transaction():
                    if call == "asserted":
                        owner.assert_on(db)
                    db.execute(INSERT, ROW)
            print("ok", flush=True)


async def with_asyncio(url: str) -> None:
    connect, held = partial(psycopg.AsyncConnection.connect, url), AsyncExitStack()
    db = await connect(autocommit=True)
    async with fencedb.AsyncSession(connect, lease=3600) as session, db:
        while call := (await asyncio.to_thread(sys.stdin.readline)).strip():
            if call == "acquire":
                owner = await held.enter_async_context(session.acquire(*KEY))
            elif call == "release":
                await held.aclose()
            elif call == "append":
                await owner.append(b"x")
            elif call == "read":
                async for _ in owner.read():
                    pass
            elif call == "transaction":
                async with owner.transaction() as own:
                    await own.execute(INSERT, ROW)
            elif call == "bare_statement":
                await db.execute(INSERT, ROW)
            else:
                async with db.transaction():
                    if call == "asserted":
                        await owner.assert_on(db)
                    await db.execute(INSERT, ROW)
            print("ok", flush=True)


if "--async" in sys.argv:
    asyncio.run(with_asyncio(sys.argv[-1]))
else:
    with_threads(sys.argv[-1])
