"""Many waiters for one key: fence_lock vs an advisory lock, and on SQLite vs BEGIN IMMEDIATE."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import json
import subprocess
import sys
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

import sqlite_rush
from load import cpu_ns
from parts.sql_edition import SqlStage
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from stage import Stage
from work import NAMESPACE

TABLES = """CREATE TABLE counter(n int); CREATE TABLE written(n int);
    GRANT ALL ON counter, written TO PUBLIC"""
LOCKS = {"advisory": "SELECT pg_advisory_xact_lock(0)",
         "fence_lock": f"SELECT fence.fence_lock('{NAMESPACE}', 0)"}
# The subquery is not evaluated again after a wait for the row, so only the lock prevents a loss.
INCREMENT = "UPDATE counter SET n = (SELECT n FROM counter) + 1"
# A waiter blocks or sleeps, depending on the edition. One that was refused is no longer active.
ARRIVED = """SELECT pid FROM pg_stat_activity WHERE pid = ANY (%s)
    AND (wait_event_type IN ('Lock', 'Timeout', 'Extension') OR state LIKE '%%(aborted)')"""
ARRIVAL_SECONDS = 60


def await_arrival(server: Server, pids: list[int]) -> None:
    """Waiters that poll are seldom all asleep at once, so each needs to be seen only once."""
    missing, deadline = set(pids), time.monotonic() + ARRIVAL_SECONDS
    with server.connect() as observer:
        while missing := missing - {pid for pid, in observer.execute(ARRIVED, [pids])}:
            if time.monotonic() > deadline:
                raise RuntimeError(f"{len(missing)} of {len(pids)} waiters did not begin to wait")
            time.sleep(0.02)


def errors_of(waiter: Any) -> list[str]:
    """Waits for the end of what the waiter has sent."""
    results: Iterator[Any] = iter(waiter.pgconn.get_result, None)
    return [result.error_message.decode() for result in results if result.error_message]


def rush(stage: Stage, holder: Any, waiters: list[Any], seconds: float,
         way: str) -> dict[str, float]:
    pids = [waiter.info.backend_pid for waiter in waiters]
    stage.sql("TRUNCATE counter, written; INSERT INTO counter VALUES (0)")
    holder.execute(f"BEGIN; {LOCKS[way]}")
    for waiter in waiters:
        waiter.execute("BEGIN; INSERT INTO written VALUES (1)")

    cpu_at_arrival = cpu_ns(*pids)
    # Each sends the rest of its transaction at once, so that no client competes for the cores.
    for waiter in waiters:
        waiter.pgconn.send_query(f"{LOCKS[way]}; {INCREMENT}; COMMIT".encode())
    await_arrival(stage.server, pids)
    began, cpu_before = time.monotonic(), cpu_ns(*pids)
    time.sleep(seconds)
    freed, cpu_after = time.monotonic(), cpu_ns(*pids)

    holder.execute("COMMIT")
    errors = [error for waiter in waiters for error in errors_of(waiter)]
    served, cpu_at_end = time.monotonic(), cpu_ns(*pids)
    if errors:
        raise RuntimeError(f"{len(errors)} of {len(pids)} waiters failed under {way}: {errors[0]}")
    if stage.value("SELECT n FROM counter") != len(waiters):
        raise RuntimeError(f"an update was lost under {way}")
    return {"cores": (cpu_after - cpu_before) / 1e9 / (freed - began),
            "serve_ms": 1000 * (served - freed), "cpu_seconds": (cpu_at_end - cpu_at_arrival) / 1e9}


def rows_of(stage: Stage, scale: Scale, report: Report, edition: str) -> Iterator[list[object]]:
    stage.sql(TABLES)
    holder = stage.connect()
    waiters: list[Any] = []
    for count in scale.waiters:
        waiters += [stage.connect() for _ in range(count - len(waiters))]
        # A session's first wait loads and compiles code, which that of a pooled one does not.
        interleave(LOCKS, 1, partial(rush, stage, holder, waiters, 0))
        found = interleave(LOCKS, scale.long_rounds,
                           partial(rush, stage, holder, waiters, scale.wait_seconds))
        for way, one in found.items():
            cores, serve_ms, cpu = (report.note(f"rush.{edition}.{count}.{way}.{what}", figure)
                                    for what, figure in vars(one).items())
            yield [edition, count, way, f"{cores.median:.3f}", serve_ms, f"{cpu.median:.3f}"]


def rush_on_sqlite(server: Server, journal_mode: str, count: int, way: str) -> Any:
    """In a program of its own, because it forks."""
    command = [sys.executable, sqlite_rush.__file__, str(server.build / "sqlite/fence.so"),
               journal_mode, str(count), way]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)


def sqlite_rows(server: Server, scale: Scale, report: Report) -> Iterator[list[object]]:
    count = max(scale.waiters)
    for mode in ("wal", "delete") if scale.thorough else ("wal",):
        found = interleave(sqlite_rush.WAYS, scale.long_rounds,
                           partial(rush_on_sqlite, server, mode, count))
        plain, fence = vars(found["immediate"]), vars(found["fence_lock"])
        for kind in sqlite_rush.RUSHES:
            ms, cpu = f"{kind}_ms", f"{kind}_cpu_seconds"
            key = f"rush.sqlite.{count}.{mode}.{kind}.ms_ratio"
            yield [mode, count, kind, plain[ms], fence[ms], report.note(key, fence[ms] / plain[ms]),
                   plain[cpu].median, fence[cpu].median]


def run(server: Server, scale: Scale, report: Report) -> None:
    rows: list[list[object]] = []
    # A read of pg_locks costs more with a higher limit, so the other parts keep their server.
    with Server(conf=server.settings | {"max_connections": max(scale.waiters) + 20}) as own:
        for edition, make in ("extension", Stage), ("sql", SqlStage):
            with make(own) as stage:
                rows += rows_of(stage, scale, report, edition)
    report.table("Waiters that have written, behind one holder",
                 ("edition", "waiters", "lock", "cores while they wait", "ms to serve all",
                  "CPU seconds in all"), rows,
                 f"The holder commits {scale.wait_seconds} s after the last waiter began to wait."
                 " Each waiter then increments a counter and commits, with a flush.")
    report.table("SQLite: processes that begin a transaction at once",
                 ("journal mode", "processes", "connections", "BEGIN IMMEDIATE: ms to serve all",
                  "fence_lock", "ratio", "BEGIN IMMEDIATE: CPU seconds", "fence_lock"),
                 list(sqlite_rows(server, scale, report)),
                 "Each works for 2 ms, increments a counter and commits, with a flush."
                 " A new connection has not waited before.")
