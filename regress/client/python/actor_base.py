"""What the parts of actor.py share: its arguments, its session, and one way to write for both
threads and asyncio."""
import asyncio
import contextlib
import functools
import inspect
import json
import logging
import os
import sqlite3
import sys
import threading

import fencedb
import psycopg

AWAITS = sys.argv[1] == "--async"
URL, LEASE_MS, LABEL, *LATE = sys.argv[1 + AWAITS:]
OPTIONS = {"lease": f"{LEASE_MS}ms", "label": LABEL}
if MAX_STALL_MS := os.environ.get("MAX_STALL_MS"):
    OPTIONS["max_stall"] = float(MAX_STALL_MS) / 1000
KINDS = {fencedb.Refused: "refused", fencedb.Contended: "contended", fencedb.Conflict: "conflict",
         fencedb.SetupError: "setup", fencedb.ConnectionLost: "connection_lost",
         fencedb.UnknownOutcome: "unknown_outcome", asyncio.CancelledError: "cancelled"}
if SQLITE := URL.startswith("sqlite:"):
    MARK = "?"

    def connect(**options):
        db = sqlite3.connect(URL.removeprefix("sqlite:"),
                             timeout=int(os.environ.get("BUSY_MS", 20000)) / 1000, **options)
        if library := os.environ.get("ACTOR_SQLITE_LIBRARY"):  # instead of the package's
            db.enable_load_extension(True)
            db.load_extension(library)
        return db
else:
    driver = psycopg.AsyncConnection if AWAITS else psycopg.Connection
    connect, MARK = functools.partial(driver.connect, URL), "%s"
if CONNECT_FAILS := os.environ.get("CONNECT_FAILS"):
    def connect(connect=connect, **options):
        if os.path.exists(CONNECT_FAILS):
            raise RuntimeError("thrown")
        return connect(**options)
LIMIT = {"max_connections": int(most)} if (most := os.environ.get("MAX_CONNECTIONS")) else {}
session = (fencedb.AsyncSession if AWAITS else fencedb.Session)(connect, **OPTIONS, **LIMIT)
owners, watched, pauses, deaf_waits = {}, set(), {}, []
Event = asyncio.Event if AWAITS else threading.Event


class EventFormatter(logging.Formatter):
    def format(self, record):
        if not hasattr(record, "fence"):
            return super().format(record)
        return "event " + json.dumps(
            {**record.fence, "level": record.levelname.lower(), "message": record.getMessage()})


if os.environ.get("EVENTS"):
    (handler := logging.StreamHandler()).setFormatter(EventFormatter())
    logging.basicConfig(level=logging.INFO, handlers=[handler])


def say(*words):
    os.write(1, (" ".join(" ".join(map(str, words)).split()) + "\n").encode())


async def do(result):
    return await result if inspect.isawaitable(result) else result


def block_on(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as done:
        return done.value
    raise AssertionError("an order was suspended")


@contextlib.asynccontextmanager
async def inside(manager):
    async with contextlib.AsyncExitStack() as stack:
        yield await stack.enter_async_context(manager) if AWAITS else stack.enter_context(manager)


async def wait_deafly(event):
    deaf_waits.append(event)
    while not event.is_set():
        with contextlib.suppress(asyncio.CancelledError):
            await do(event.wait())


def limit(ms):
    return None if ms == "-" else int(ms) / 1000


def keep(owner):
    owners[owner.key] = owner
    watched.add(owner)
    return owner.epoch


def kind_of(error):
    return next((KINDS[one] for one in KINDS if isinstance(error, one)), "other")
