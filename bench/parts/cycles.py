"""Many callers in one process vs advisory locks. CLIENTS='go node' and MEASURES=features select."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from statistics import median
from typing import Any

import psycopg
from cycle_programs import CLIENTS, LACKS, NAMESPACE, TABLE, Callers, installed, new_keys
from figure import Figure
from parts import trips
from parts.job import selected
from pgserver import Server
from report import Report
from scale import Scale
from stage import Stage

DELAY_MS, WORK_MS, MANY = 20, 500, 64
COUNTS = 1, 8, MANY
LINKS = {DELAY_MS: f"at {DELAY_MS} ms a round trip", 0: "without a relay"}
RATIOS = {"cycle_1": "1 caller", "cycle_8": "8 callers", "eight_ratio": "8 callers over 1",
          "new_8": "8 callers, on a new session", "lock_8": "8 callers, advisory locks",
          "cycle_work": f"{MANY} callers with {WORK_MS} ms of work",
          "lock_work": "the same, advisory locks", "work_ratio": "Fence over advisory locks",
          "logins": "Fence's logins for 100 of those cycles"}
FEATURES = {"cycle": "acquire and release", "once": "a job with `once`",
            "transaction": "a transaction", "hooked": "a statement through the hook",
            "append": "an append", "read": "a read of one entry", "put": "a put", "get": "a get"}
CROWDS = {"beside_1.polls": "polls during a free key's cycle, beside 100 waiters for one key",
          "beside_1.ms": "that cycle, ms",
          "beside_60.polls": "the same beside waiters for 60 keys",
          "beside_60.ms": "that cycle, ms",
          "hot": "polls and releases of 20 callers of one key",
          "silent": "seconds for a transaction after the idle connections fell silent"}
# Only the first message of a connection has this text.
LOGIN = f"database\0{Stage.database}"
Figures = Iterator[tuple[str, Any]]


def ratios(stage: Stage, _: str, command: trips.Command, scale: Scale) -> Figures:
    """A session opens connections while calls wait, and drivers prepare statements on each. So
    every figure but `new_8` follows the same load, which is not counted."""
    seconds = scale.wait_seconds / 3
    with Callers(stage, command, DELAY_MS) as callers:
        def warm_rate(kind: str, count: int) -> float:
            callers.rate(kind, count, seconds)
            return float(callers.rate(kind, count, seconds))

        yield "cycle_1", (one := warm_rate("cycle", 1))
        yield "new_8", callers.rate("cycle", 8, seconds)
        yield "cycle_8", (eight := callers.rate("cycle", 8, 2 * seconds))
        yield "eight_ratio", eight / one
        callers.rate("cycle", MANY, 0, WORK_MS)
        before = callers.count(LOGIN)
        cycles, took = callers.run("cycle", new_keys(MANY), 4 * seconds, WORK_MS)
        yield "cycle_work", cycles / took
        yield "logins", round(100 * (callers.count(LOGIN) - before) / cycles)
        callers.rate("lock", MANY, 0)
        yield "lock_8", warm_rate("lock", 8)
        yield "lock_work", (locks := callers.rate("lock", MANY, 2 * seconds, WORK_MS))
        yield "work_ratio", cycles / took / locks


def features(stage: Stage, client: str, command: trips.Command, scale: Scale) -> Figures:
    seconds = scale.wait_seconds / 8
    for delay in LINKS:
        with Callers(stage, command, delay) as callers:
            for kind in (kind for kind in FEATURES if kind not in LACKS.get(client, ())):
                if client == "java" and not delay:
                    callers.rate(kind, 8, 4 * seconds)  # The JVM compiles meanwhile.
                for count in COUNTS:
                    callers.rate(kind, count, seconds / 3)
                    yield f"{delay}ms.{kind}_{count}", callers.rate(kind, count, seconds)


def beside_waiters(stage: Stage, command: trips.Command, held: list[str], rounds: int) -> Figures:
    stage.sql("SELECT fence.try_fence_acquire(%s, unnest(%s::text[]), 3600000)", NAMESPACE, held)
    polls, times = [], []
    with Callers(stage, command, DELAY_MS) as callers:
        callers.ask(f"background 0 0 {' '.join(held)}")
        time.sleep(2)  # the waiters' first polls take no turns, and their pace settles
        for _ in range(rounds):
            before = callers.count("held")
            times.append(1000 / callers.rate("cycle", 1, 0))
            polls.append(callers.count("held") - before)
    yield f"beside_{len(set(held))}.polls", Figure(polls)
    yield f"beside_{len(set(held))}.ms", Figure(times)


def crowds(stage: Stage, client: str, command: trips.Command, scale: Scale) -> Figures:
    for held in new_keys(1, "held") * 100, new_keys(60, "held"):
        yield from beside_waiters(stage, command, held, scale.rounds)
    with Callers(stage, command, DELAY_MS) as callers:
        callers.count("cycler")  # the label, which only a poll has
        callers.run("cycle", new_keys(1) * 20, work_ms=3 * DELAY_MS)
        yield "hot", callers.count("cycler") + 20
        if client in ("python", "asyncio", "node"):  # as in a process that was frozen for a while
            callers.run("transaction", new_keys(1))
            callers.relay("silence")
            time.sleep(11)
            began = time.monotonic()
            callers.run("transaction", new_keys(1))
            yield "silent", time.monotonic() - began


def relay_slowdown(stage: Stage, rounds: int) -> float:
    """A round trip's time while MANY connections never pause, over its time for one connection."""
    def seconds(connection: psycopg.Connection[Any]) -> float:
        began = time.monotonic()
        for _ in range(rounds):
            connection.pgconn.exec_(b"SELECT")
        return time.monotonic() - began

    with trips.relayed(stage.dsn) as (relay, url), ExitStack() as opened:
        connections = [opened.enter_context(psycopg.connect(url)) for _ in range(MANY)]
        relay(f"delay {DELAY_MS}")
        with ThreadPoolExecutor(MANY) as threads:
            return median(threads.map(seconds, connections)) / seconds(connections[0])


# Each has its function, and the rows of its tables.
MEASURES = {
    "ratios": (ratios, {f"Cycles a second at {DELAY_MS} ms a round trip": RATIOS}),
    "features": (features, {
        f"Calls a second, by the number of callers, {title}": {
            f"{delay}ms.{kind}_{count}": f"{text}, {count}"
            for kind, text in FEATURES.items() for count in COUNTS}
        for delay, title in LINKS.items()}),
    "crowds": (crowds, {f"A busy session at {DELAY_MS} ms a round trip": CROWDS})}


def run(server: Server, scale: Scale, report: Report) -> None:
    commands, clients = installed(server.build), selected("CLIENTS", CLIENTS)
    for client in (client for client in clients if client not in commands):
        report.say(f"The callers in {CLIENTS[client]} need its tools and `scripts/deps ci`.")
    everything = scale.thorough or "MEASURES" in os.environ
    for name in selected("MEASURES", MEASURES) if everything else ["ratios"]:
        (measure, tables), found = MEASURES[name], {}
        for client in filter(commands.__contains__, clients):
            with Stage(server) as stage:
                stage.sql(TABLE)
                found[client] = dict(measure(stage, client, commands[client], scale))
        for title, rows in tables.items():
            report.table(title, ("", *map(CLIENTS.get, found)), [
                [text, *(report.note(f"cycles.{client}.{row}", figures[row])
                         if row in figures else "-" for client, figures in found.items())]
                for row, text in rows.items()])
    with Stage(server) as stage:
        slowdown = report.note("cycles.relay_slowdown", relay_slowdown(stage, 5 * scale.rounds))
    report.say(f"With {MANY} busy connections, a round trip through the relay took {slowdown:.2f}"
               " times as long as with one.")
