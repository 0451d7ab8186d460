"""CPU time and memory of every call and view, at a usual size and at ten times that."""
import contextlib
import os
from collections.abc import Iterable, Iterator
from typing import Any

from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from scaling_calls import CALLS, Call
from scaling_worlds import PgWorld, SqliteWorld, World

USUAL = {"entries": 2000, "keys": 2000, "namespaces": 100, "held": 300, "released": 500,
         "executors": 25, "tables": 20}
ENGINES = {"PostgreSQL": PgWorld, "SQLite": SqliteWorld}
# A deeper index or a colder cache stays below FLAT, and a sort below LINEAR.
FLAT, LINEAR, FLAT_KB = 1.6, 15, 512
# Few, because most cycles leave something behind, which makes the sizes more alike.
MOST_TIMES = 8
VERDICTS = ("**should be flat**", "**above linear**", "as its job")


def judge(ratio: float, more_kb: float, allowed: bool) -> str:
    """Empty if it is flat."""
    if ratio <= FLAT and more_kb <= FLAT_KB:
        return ""
    return VERDICTS[0 if not allowed else 1 if ratio > LINEAR else 2]


def measure(call: Call, worlds: dict[str, World], scale: Scale) -> Iterator[tuple[object, ...]]:
    """A row of the report for each verdict."""
    memory = {name: world.memory_kb(call) for name, world in worlds.items()}
    # The first cycle fills the caches, and tells how many fit into a round.
    times = {name: max(1, min(MOST_TIMES, int(scale.seconds * 5e4 / (1 + world.cpu_us(call, 1)))))
             for name, world in worlds.items()}

    def rounds(names: Iterable[str], count: int) -> Any:
        return interleave(names, count, lambda name: {"us": worlds[name].cpu_us(call, times[name])})

    found = rounds(worlds, min(3, scale.long_rounds))
    usual = found.pop("usual").us
    growth: dict[str, list[str]] = {}
    for dimension, larger in found.items():
        ratio, more_kb = (larger.us / usual).median, memory[dimension] - memory["usual"]
        allowed = dimension in call.grows.split()
        if ratio > (LINEAR if allowed else FLAT):  # among a thousand ratios, some are by chance
            again = rounds(["usual", dimension], scale.long_rounds)
            ratio = min(ratio, (again[dimension].us / again["usual"].us).median)
        if verdict := judge(ratio, more_kb, allowed):
            more = f" (+{more_kb:,.0f} kB)" if more_kb > FLAT_KB else ""
            growth.setdefault(verdict, []).append(f"{dimension} {ratio:.1f}{more}")
    for verdict, where in growth.items():
        yield verdict, call.label, usual.median, ", ".join(where)


def sizes(scale: Scale) -> dict[str, dict[str, int]]:
    if scale.rows < USUAL["keys"]:  # only to show that it runs
        few = dict.fromkeys(USUAL, 8)
        return {"usual": few, "keys": few | {"keys": 80}}
    return {"usual": USUAL} | {name: USUAL | {name: 10 * size} for name, size in USUAL.items()}


@contextlib.contextmanager
def on_one_core() -> Iterator[None]:
    """A call costs twice as much if its backend has to wake up on another core than the client."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


def run(_server: Server, scale: Scale, report: Report) -> None:
    # A server of its own, without flushes: only CPU time counts.
    with on_one_core(), Server(conf={"autovacuum": "off", "jit": "off"}) as server:
        server.sql("CREATE ROLE tenant LOGIN; CREATE ROLE guest")
        for title, kind in ENGINES.items():
            calls = [call for call in CALLS if call.engine in ("", kind.engine)]
            with contextlib.ExitStack() as stack:
                worlds: dict[str, World] = {name: stack.enter_context(kind(server, name, size))
                                            for name, size in sizes(scale).items()}
                rows = [row for call in calls for row in measure(call, worlds, scale)]
            report.note(f"scaling.{kind.engine}.calls", len(calls))
            report.note(f"scaling.{kind.engine}.unexpected",
                        len({row[1] for row in rows if row[0] != VERDICTS[-1]}))
            report.table(f"{title}: what grows, of {len(calls)} calls and queries",
                         ("verdict", "call", "usual µs", "CPU ratio at ten times the"),
                         sorted(rows, key=lambda row: VERDICTS.index(row[0])))
    report.say("Usual sizes: " + ", ".join(f"{name} {size:,}" for name, size in USUAL.items())
               + ".\nheld and released count record locks and as many leases. Flat is a ratio of at"
               f" most {FLAT}\nand at most {FLAT_KB} kB more memory.")
