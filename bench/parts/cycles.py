"""Short leases on a slow link vs advisory locks, and beside waiters. CLIENTS='go node' selects."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import os
import time
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

from figure import Figure
from parts import trips
from pgserver import Server
from report import Report
from scale import Scale
from stage import Stage

# Each program of bench/cycles/ takes a URL and a limit on its session's connections, or 0. For a
# line KIND WORK CYCLES KEY..., it starts a caller for each word KEY, and answers when they have
# ended. A cycle takes the key, runs a transaction if WORK is `write`, and releases the key. KIND is
# `fence`, `bare` for an advisory lock, or `background`, which is `fence` but answers at once.
FAR_MS, NEAR_MS, LIMIT = 100, 10, 9
WORKS = {"empty": "acquire and release", "write": "acquire, one transaction and release"}
RATES = {"bare_1": "1 key, bare driver", "fence_1": "1 key", "fence_16": "16 keys",
         "bare_8": f"bare driver on {LIMIT - 1} connections",
         "limited_16": f"16 keys, at most {LIMIT} connections",
         "ratio": "that over the bare driver"}
CROWDS = {"beside_1.polls": "polls during a free key's cycle, beside 100 waiters for one key",
          "beside_1.ms": "that cycle, ms",
          "beside_60.polls": "the same beside waiters for 60 keys",
          "beside_60.ms": "that cycle, ms",
          "hot": "polls and releases of 20 callers of one key",
          "silent": "seconds for a cycle after the idle connections fell silent"}
Figures = Iterator[tuple[str, Any]]


def keys(prefix: str, count: int) -> list[str]:
    return [f"{prefix}-{number}" for number in range(count)]


class Callers(ExitStack):
    """A program behind a relay that delays each round trip."""

    def __init__(self, stage: Stage, command: trips.Command, limit: int = 0) -> None:
        super().__init__()
        self.relay, url = self.enter_context(trips.relayed(stage.dsn))
        self.ask = self.enter_context(trips.started(*command, url, limit))
        self.relay(f"delay {NEAR_MS}")
        self.seconds("fence", "write", 1, ["first"])

    def seconds(self, kind: str, work: str, cycles: int, names: list[str]) -> float:
        began = time.monotonic()
        self.ask(f"{kind} {work} {cycles} {' '.join(names)}")
        return time.monotonic() - began

    def rate(self, kind: str, work: str, cycles: int, count: int) -> float:
        self.relay(f"delay {NEAR_MS}")
        self.seconds(kind, work, trips.ROUNDS, keys(kind, count))
        self.relay(f"delay {FAR_MS}")
        return count * cycles / self.seconds(kind, work, cycles, keys(kind, count))

    def count(self, text: str) -> int:
        return int(self.relay(f"count {text}"))


def rates(stage: Stage, command: trips.Command, has_limit: bool, cycles: int) -> Figures:
    for work in WORKS:
        with Callers(stage, command) as callers:
            for kind in "bare", "fence":
                yield f"{work}.{kind}_1", callers.rate(kind, work, cycles, 1)
            yield f"{work}.fence_16", callers.rate("fence", work, max(cycles // 3, 1), 16)
            yield f"{work}.bare_8", (bare := callers.rate("bare", work, 2 * cycles, LIMIT - 1))
        if has_limit:
            with Callers(stage, command, LIMIT) as callers:
                yield f"{work}.limited_16", (limited := callers.rate("fence", work, cycles, 16))
            yield f"{work}.ratio", limited / bare


def beside_waiters(stage: Stage, command: trips.Command, held: list[str], rounds: int) -> Figures:
    stage.sql("SELECT fence.try_fence_acquire(%s, unnest(%s::text[]), 3600000)", trips.NAMESPACE,
              held)
    polls, times = [], []
    with Callers(stage, command) as callers:
        callers.seconds("background", "empty", 1, held)
        time.sleep(2)  # the waiters' first polls take no turns, and their pace settles
        for _ in range(rounds):
            before = callers.count("held")
            times.append(1000 * callers.seconds("fence", "empty", 1, ["free"]))
            polls.append(callers.count("held") - before)
    yield f"beside_{len(set(held))}.polls", Figure(polls)
    yield f"beside_{len(set(held))}.ms", Figure(times)


def crowds(stage: Stage, command: trips.Command, pings: bool, rounds: int) -> Figures:
    for held in ["held"] * 100, keys("held", 60):
        yield from beside_waiters(stage, command, held, rounds)
    with Callers(stage, command) as callers:
        callers.count("cycler")  # the label, which only a poll has
        callers.seconds("fence", "write", 1, ["hot"] * 20)
        yield "hot", callers.count("cycler") + 20
        if pings:  # as in a process that was frozen between two requests
            callers.relay("silence")
            time.sleep(11)
            yield "silent", callers.seconds("fence", "write", 1, ["free"])


def run(server: Server, scale: Scale, report: Report) -> None:
    commands, found = trips.installed_programs(server.build, "cycles", "callers"), {}
    for name in os.environ.get("CLIENTS", "").split() or commands:
        with Stage(server) as stage:
            stage.sql(trips.TABLE)
            found[name] = dict([
                *rates(stage, commands[name], name != "cpp", scale.long_rounds),
                *crowds(stage, commands[name], name not in ("go", "cpp"), scale.rounds)])
    tables = [(f"Cycles a second at {FAR_MS} ms a round trip: {title}", f"{work}.", RATES)
              for work, title in WORKS.items()]
    for title, prefix, rows in *tables, (f"A busy session at {NEAR_MS} ms", "", CROWDS):
        report.table(title, ("", *found), [
            [text, *(report.note(f"cycles.{name}.{prefix}{row}", figures[prefix + row])
                     if prefix + row in figures else "-" for name, figures in found.items())]
            for row, text in rows.items()])
