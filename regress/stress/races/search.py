"""Runs two calls, A and B, in every schedule. See docs/internals/testing.md."""
import itertools
import uuid
from collections import Counter
from typing import Iterator, Optional

from pgserver import Server
from stress.races.backend import Backend
from stress.races.calls import (CALLS, FINAL_STATE, NOTES, ONLY_IN_AUTOCOMMIT, STATES, WRITERS,
                                statement)
from stress.races.outcomes import Outcome, Pair, comparable

SCHEDULES = {
    1: "A pauses. B runs until it ends or waits. A resumes.",
    2: "B reaches its commit. A pauses. B commits. A resumes.",
    3: "A pauses. B reaches its commit. A resumes before B commits."}


class Race(AssertionError):
    """The outcome of two calls is that of no serial order."""


class Search:
    """Searches from one state. `counts` has the numbers of schedules and of harmless outcomes."""

    def __init__(self, server: Server, target: str, state: str) -> None:
        self.target, self.state = target, state
        self.counts: Counter[str] = Counter()
        self.trace: list[tuple[str, str]] = []
        self.db = server.connect()
        self.db.execute(NOTES)
        self.sessions = {name: Backend(name, server, self.db, self.trace) for name in "AB"}
        self.writers = {self.db.execute("SELECT fence_fingerprint(%s)", [writer]).fetchall()[0][0]:
                        name for name, writer in WRITERS.items()}
        self.namespaces = self.prepare_keys()

    def close(self) -> None:
        for session in self.sessions.values():
            session.close()
        self.db.close()

    def prepare_keys(self) -> Iterator[str]:
        """Prepares many at a time, so that their leases expire together."""
        while True:
            names = [uuid.uuid4().hex for _ in range(60)]
            for call in STATES[self.state]:
                self.db.execute(f"{statement(call, 'ns')} FROM unnest(%s::text[]) AS ns", [names])
            if self.state == "expired":
                self.db.execute("SELECT pg_sleep(0.11)")
            yield from names

    def begin(self, calls: dict[str, str]) -> None:
        self.namespace = next(self.namespaces)
        self.trace.clear()
        for name, call in calls.items():
            sql = statement(CALLS[call], f"'{self.namespace}'", name)
            in_block = self.target == "block" and call not in ONLY_IN_AUTOCOMMIT
            self.sessions[name].prepare(f"BEGIN; {sql}; COMMIT" if in_block else sql)

    def finish(self, names: str) -> None:
        """These sessions take turns, each until it must wait."""
        while any(self.sessions[name].at != "end" for name in names):
            for name in names:
                self.sessions[name].run()

    def outcome(self, calls: dict[str, str]) -> Outcome:
        state = self.db.execute(FINAL_STATE, {"ns": self.namespace}).fetchall()[0][0]
        if "writer" in state:
            state["writer"] = self.writers.get(state["writer"], "random")
        return Outcome({name: comparable(call, self.sessions[name].answer)
                        for name, call in calls.items()}, state)

    def run_serially(self, calls: dict[str, str]) -> Outcome:
        self.begin(calls)
        for name in calls:
            self.finish(name)
        return self.outcome(calls)

    def check_pause_points(self, call: str, changes_state: bool) -> None:
        """Without them, the search would run only serial orders, and pass."""
        needed = {"lock", "table", "commit"} if changes_state else {"table"}
        missed = needed - {point.partition(":")[0] for _, point in self.trace}
        assert not missed, f"{call} reached no pause point of the kinds {sorted(missed)}"

    def interleave(self, schedule: int, point: int) -> bool:
        """Returns whether A got as far as that point."""
        a, b = self.sessions.values()
        reached = (schedule != 2 or b.run("commit")) and a.run(point)
        if reached:
            b.run("commit" if schedule == 3 else None)
            # If B cannot get to its commit here, schedule 3 would only repeat schedule 1.
            if ("B", "commit") not in self.trace:
                self.same_as_first.add(point)
        self.finish("AB")
        return reached

    def check_outcome(self, pair: Pair) -> None:
        got = self.outcome(pair.calls)
        self.counts["schedules"] += 1
        if pair.is_serial(got):
            return
        for me, other in itertools.permutations("AB"):
            began = [name for name, _ in self.trace].index(me)
            if known := pair.harmless(got, me, other, (other, "commit") in self.trace[:began]):
                self.counts[known] += 1
                return
        raise Race(f"no serial order has this outcome\ngot:      {got}\n"
                   f"A then B: {pair.serial['AB']}\nB then A: {pair.serial['BA']}")

    def describe(self, pair: Pair, schedule: int, point: int) -> str:
        steps = [f"  {name} {' '.join(at.split())[:90]}" for name, at in self.trace[:200]]
        own = [step[4:] for step in steps if step.startswith("  A")]
        return "\n".join([
            f"state: {self.state}", *(f"{name}: {one.sql}" for name, one in self.sessions.items()),
            f"pause point {point}: {''.join(own[point - 1:point])}",
            f"schedule {schedule}: {SCHEDULES[schedule]}", *steps, "To run only this:",
            f"FENCE_RACE='{' '.join(pair.calls.values())} {schedule} {point}'"
            " build/python/bin/python3 -m pytest 'regress/stress/races/test_races.py::"
            f"test_every_pair[{self.target}-{self.state}]'"])

    def run(self, a: str, b: str, only_schedule: Optional[int] = None,
            only_point: Optional[int] = None) -> None:
        """Takes two names of CALLS, and raises Race at their first wrong outcome."""
        pair = Pair(self.target, {"A": a, "B": b}, {})
        for order in "", "AB", "BA", "B", "A":
            pair.serial[order] = self.run_serially({name: pair.calls[name] for name in order})
        # A note is the caller's own write, for which Fence takes no lock.
        before, after = ({**pair.serial[order].state, "notes": 0} for order in ("", "A"))
        self.check_pause_points(a, after != before)
        if all(one.state == pair.serial[""].state for one in pair.serial.values()):
            return
        self.same_as_first: set[int] = set()
        for schedule in [only_schedule] if only_schedule else SCHEDULES:
            for point in [only_point] if only_point else itertools.count(1):
                if schedule == 3 and point in self.same_as_first:
                    continue
                self.begin(pair.calls)
                try:
                    reached = self.interleave(schedule, point)
                    assert reached or not only_point, "A did not reach the pause point"
                    self.check_outcome(pair)
                except AssertionError as error:
                    raise type(error)(f"{error}\n{self.describe(pair, schedule, point)}") from None
                if not reached:
                    break
