"""An append through the Python, Node and Go clients vs the same call through the bare driver."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import asyncio
import importlib
import itertools
import json
import os
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import AsyncExitStack, closing
from typing import Any

import psycopg
from figure import Figure
from pgserver import TOP, Server
from report import Report
from rounds import interleave
from scale import Scale
from work import PAYLOAD_BYTES

CALLS = 200  # in one round
PAYLOAD = b"x" * PAYLOAD_BYTES
APPEND = "SELECT fence.fenced_append(%s, %s, %s, %s, %s, %s)"
Times = dict[str, Figure]  # microseconds per call, of "client" and of "bare"


def measure(rounds: dict[str, Callable[[], object]], scale: Scale) -> Times:
    def one(name: str) -> dict[str, float]:
        begin = time.perf_counter()
        rounds[name]()
        return {"us": (time.perf_counter() - begin) * 1e6 / CALLS}
    return {name: found.us for name, found in interleave(rounds, 10 * scale.rounds, one).items()}


def blocking(fencedb: Any, connect: Callable[[], Any], sql: str, scale: Scale) -> Times:
    with (fencedb.Owner(connect, "clients", "one") as owner, closing(connect()) as db,
          fencedb.Owner(connect, "clients", "two") as other):
        me, idx = ("clients", "two", other.epoch, other.writer), itertools.count(1)
        cursor = db.cursor()  # reused, as the client does

        def client() -> None:
            for _ in range(CALLS):
                owner.append(PAYLOAD)

        def bare() -> None:
            for _ in range(CALLS):
                cursor.execute(sql, (*me, next(idx), PAYLOAD)).fetchone()
        return measure({"client": client, "bare": bare}, scale)


def with_asyncio(fencedb: Any, dsn: str, scale: Scale) -> Times:
    def connect() -> Any:
        return psycopg.AsyncConnection.connect(dsn, autocommit=True)

    with closing(asyncio.new_event_loop()) as loop:
        run, stack = loop.run_until_complete, AsyncExitStack()
        owner, other, db = (run(stack.enter_async_context(one)) for one in (
            fencedb.AsyncOwner(connect, "async", "one"),
            fencedb.AsyncOwner(connect, "async", "two"), run(connect())))
        me, idx = ("async", "two", other.epoch, other.writer), itertools.count(1)
        cursor = db.cursor()

        async def client() -> None:
            for _ in range(CALLS):
                await owner.append(PAYLOAD)

        async def bare() -> None:
            for _ in range(CALLS):
                await cursor.execute(APPEND, (*me, next(idx), PAYLOAD))
                await cursor.fetchone()
        try:
            return measure({"client": lambda: run(client()), "bare": lambda: run(bare())}, scale)
        finally:
            run(stack.aclose())


def with_node(server: Server, url: str, scale: Scale) -> Times:
    modules = f"{server.build}/node/node_modules:{server.build}/node-package"
    printed = subprocess.check_output(
        ["node", TOP / "bench/node_append.js", url, str(10 * scale.rounds), str(CALLS),
         str(PAYLOAD_BYTES)], env={**os.environ, "NODE_PATH": modules})
    return {name: Figure(times) for name, times in json.loads(printed).items()}


def with_go(server: Server, url: str, scale: Scale, *flags: str) -> Times:
    printed = subprocess.check_output(
        [TOP / "scripts/go", "run", TOP / "bench/go_append/main.go", url, str(10 * scale.rounds),
         str(CALLS), str(PAYLOAD_BYTES), *flags], cwd=TOP,
        env={**os.environ, "FENCE_EXTENSION": f"{server.build}/sqlite/fence.so"})
    return {name: Figure(times) for name, times in json.loads(printed).items()}


def run(server: Server, scale: Scale, report: Report) -> None:
    sys.path.append(str(server.build / "python-package"))
    fencedb = importlib.import_module("fencedb")
    dsn = server.dsn(options="-csynchronous_commit=off")

    def open_file() -> sqlite3.Connection:
        db = sqlite3.connect(f"{server.folder}/clients.db", isolation_level=None)
        fencedb.load(db)
        db.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;"
                         " SELECT fence_install()")
        return db

    found = {
        "psycopg": blocking(fencedb, lambda: psycopg.connect(dsn, autocommit=True), APPEND, scale),
        "psycopg_async": with_asyncio(fencedb, dsn, scale),
        "sqlite3": blocking(fencedb, open_file, "SELECT fenced_append(?, ?, ?, ?, ?, ?)", scale)}
    if (server.build / "node/built").exists():
        found["pg"] = with_node(server, server.url(), scale)
        found["better_sqlite3"] = with_node(server, f"sqlite:{server.folder}/node.db", scale)
    if subprocess.run([TOP / "scripts/go", "version"], capture_output=True).returncode == 0:
        found["pgx"] = with_go(server, server.url(), scale)
        found["pgx_deadline"] = with_go(server, server.url(), scale, "deadline")
        found["go_sqlite3"] = with_go(server, f"sqlite:{server.folder}/go.db", scale)
    report.table("An append through fencedb", ("driver", "bare µs", "client µs", "ratio"),
                 [[name, times["bare"].median, times["client"].median,
                   report.note(f"clients.{name}.ratio", times["client"] / times["bare"])]
                  for name, times in found.items()],
                 "Elapsed time without flushes, which would hide the client's share.")
