"""Lets one test, written for asyncio, drive the synchronous client too."""
import asyncio
import contextlib
import functools
import inspect
import sqlite3
import sys

import psycopg
import pytest
import variant
from program import LONGEST

sys.path.append(str(variant.built("python-package")))
import fencedb  # noqa: E402, F401

PACKAGE = {"PYTHONPATH": str(variant.built("python-package"))}
EXTENSIONS = [("sqlite", False), ("postgresql", False), ("postgresql", True)]
everywhere = pytest.mark.parametrize("engine, awaits", [*EXTENSIONS, ("sql", False)])
on_postgresql = pytest.mark.parametrize("engine, awaits", [*EXTENSIONS[1:], ("sql", True)])


def only(engine, awaits=False):
    return pytest.mark.parametrize("engine, awaits", [(engine, awaits)])


def in_loop(test):
    @functools.wraps(test)
    def run(**fixtures):
        # This bounds a whole test, which may have several waits or a thousand statements.
        asyncio.run(asyncio.wait_for(test(**fixtures), 4 * LONGEST))
    return run


async def do(result):
    return await result if inspect.isawaitable(result) else result


@contextlib.asynccontextmanager
async def inside(manager):
    async with contextlib.AsyncExitStack() as stack:
        yield (await stack.enter_async_context(manager) if hasattr(manager, "__aenter__")
               else stack.enter_context(manager))


def connector(place, awaits):
    return (sqlite3.connect if place[0] == "sqlite" else
            psycopg.AsyncConnection.connect if awaits else psycopg.connect)


def stored(database):
    return (database.rows("SELECT cents FROM account ORDER BY cents"),
            [row[0] for row in database.rows("SELECT payload FROM oplog_entries ORDER BY idx")])


def leases(database):
    return database.rows("SELECT key FROM fence_leases")


def tick(database):
    rows = database.rows("SELECT value FROM fenced_values WHERE name = 'fence.tick'")
    return int(bytes(rows[0][0])) if rows else None


def terminate_others(database):
    database.rows("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity"
                  " WHERE datname = current_database() AND pid <> pg_backend_pid()")
