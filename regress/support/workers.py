"""The harness of the stress tests: a Crew starts Workers, a process each, and injects faults.

A worker repeats its `step` and notes what happened in a file, which outlasts a kill. A workload is
a subclass of Worker, and a fault is a function here. A test calls `run`, or `go`, faults of its own
and `stop`. It then checks the database and the notes, of which none may be "unexpected"."""
import contextlib
import json
import os
import pickle
import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

import psycopg
from databases import ERRORS, code_in, is_sql_edition, open_database
from program import Program, wait_until

LOST_CONNECTION = {"57P01", "57P02", "57P03", "none"}
OVERTIME = 120  # seconds that a run may wait for its `until`


class Worker:
    EXPECTED: set[str] = set()  # the codes with which a step may fail
    SPARED = False  # no fault but a server crash disturbs it
    db: Any = None

    def __init__(self, place: tuple[str, ...], folder: Path, seed: int, expected: set[str],
                 **options: Any) -> None:
        self.place, self.folder, self.seed, self.expected = place, folder, seed, expected
        self.random = random.Random(seed)
        self.orders: set[str] = set()
        vars(self).update(options)

    def step(self) -> None:
        raise NotImplementedError

    def failed(self, code: str) -> None:
        """Called after the rollback of a step that failed."""

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def note(self, what: str, *facts: Any) -> None:
        os.write(1, json.dumps([time.monotonic(), what, facts]).encode() + b"\n")

    def has_order(self, order: str) -> bool:
        with contextlib.suppress(BlockingIOError):
            self.orders.update((os.read(0, 4096).decode() or "end").splitlines())
        return order in self.orders

    def take_order(self, order: str) -> bool:
        found = self.has_order(order)
        self.orders.discard(order)
        return found

    def reach(self, point: str) -> None:
        """A pause point: see Crew.stop_at."""
        if self.take_order(f"stop {point}"):
            os.kill(os.getpid(), signal.SIGSTOP)

    def open(self) -> Any:
        """Another session."""
        engine, where, *rest = self.place
        name = "" if engine == "sqlite" else f" application_name=worker{self.seed}"
        return open_database((engine, where + name, *rest))

    def connect(self) -> None:
        self.db = self.open()

    def note_failure(self, error: Exception) -> str:
        code: str = code_in(error)
        self.note("failed", code)
        if code not in self.expected:
            self.note("unexpected", code, f"{type(self).__name__}: {error}")
        return code

    def run(self) -> None:
        os.set_blocking(0, False)
        self.note("ready")
        wait_until(lambda: self.has_order("go") or self.has_order("end"), OVERTIME)
        while not self.has_order("end"):
            try:
                if self.db is None:
                    self.connect()
                self.step()
            except ERRORS as error:
                code = self.note_failure(error)
                self.roll_back()
                self.failed(code)

    def roll_back(self) -> None:
        if self.db is None:
            time.sleep(0.01)  # leaves the CPU to the server's recovery
            return
        try:
            self.db.connection.rollback()
        except ERRORS:
            self.db = None


class Member(Program):
    """The process of a Worker."""

    def __init__(self, role: type[Worker], worker: Worker) -> None:
        self.role, self.seed = role, worker.seed
        saved = worker.folder / f"worker{worker.seed}.pickle"
        saved.write_bytes(pickle.dumps(worker))
        super().__init__([sys.executable, __file__, saved], saved.with_suffix(".notes"),
                         takes_orders=True)


class Note(NamedTuple):
    member: Member
    time: float  # of a clock that all processes share
    what: str
    facts: list[Any]


Fault = Callable[["Crew", Member], object]


class Crew(contextlib.ExitStack):
    """place: from places.py. roles: a Worker class for each process. faults: the seconds between
    two of each fault. tolerated: more codes that a step may fail with. The options become
    attributes of each worker."""

    def __init__(self, place: Any, folder: Path, roles: Iterable[type[Worker]],
                 faults: dict[Fault, float] | None = None, tolerated: Iterable[str] = (),
                 **options: Any) -> None:
        super().__init__()
        self.place, self.folder, self.faults, self.options = place, folder, faults or {}, options
        self.tolerated, self.random = set(tolerated), random.Random(1)
        self.injected: Counter[str] = Counter()
        self.thaws: dict[Member, float] = {}
        self.started: list[Member] = []
        self.seen: list[Note] = []
        self.members = [self.start(role) for role in roles]

    def start(self, role: type[Worker]) -> Member:
        expected = role.EXPECTED | self.tolerated
        if is_sql_edition(self.place) and not role.SPARED:
            expected.add("40001")  # how a superseded writer learns it above READ COMMITTED
        if crash in self.faults or (self.faults and not role.SPARED):
            expected |= LOST_CONNECTION
        self.started.append(Member(role, role(tuple(self.place), self.folder, len(self.started),
                                              expected, **self.options)))
        self.callback(self.started[-1].kill)
        return self.started[-1]

    def go(self) -> None:
        """They begin together, when all are ready."""
        wait_until(lambda: len(self.notes("ready")) == len(self.members))
        self.due = {fault: time.monotonic() + gap for fault, gap in self.faults.items()}
        for member in self.members:
            member.order("go")

    def stop(self) -> None:
        for member in self.members:
            member.order("end")
        for member in self.members:
            assert member.process.wait(OVERTIME) == 0, member.said()[-2000:]

    def run(self, seconds: float, until: Callable[[], object] = lambda: True) -> None:
        """Injects faults for that long, and then `until` holds or for OVERTIME."""
        self.go()
        self.disturb(seconds)
        deadline, pause = time.monotonic() + OVERTIME, 0.1
        while not until() and time.monotonic() < deadline:
            self.disturb(pause := min(2 * pause, 3))
        self.stop()

    def disturb(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while (now := time.monotonic()) < end:
            self.thaw(now)
            for fault in [fault for fault, when in self.due.items() if when <= now]:
                fault(self, self.random.choice([m for m in self.members if not m.role.SPARED]))
                self.injected[fault.__name__] += 1
                self.due[fault] = time.monotonic() + self.faults[fault]
            time.sleep(0.01)
        self.thaw(float("inf"))

    def thaw(self, due: float) -> None:
        for member in [member for member, when in self.thaws.items() if when <= due]:
            del self.thaws[member]
            member.thaw()

    @staticmethod
    def stop_at(member: Member, point: str) -> None:
        """Returns when the worker has stopped itself in Worker.reach(point)."""
        member.order(f"stop {point}")
        member.wait_until_stopped()

    def notes(self, what: str | None = None, since: float = 0) -> list[Note]:
        """Each worker's are in order."""
        for member in self.members:
            assert not member.process.poll(), member.said()[-2000:]
        for member in self.started:
            self.seen += [Note(member, *json.loads(line)) for line in member.new_lines()]
        return [note for note in self.seen if what in (None, note.what) and note.time > since]

    def wait_for(self, what: str) -> None:
        since = time.monotonic()
        wait_until(lambda: self.notes(what, since))

    def codes(self) -> Counter[str]:
        return Counter(note.facts[0] for note in self.notes("failed"))

    def ask(self, *statements: str) -> Any:
        """The rows of the last one. It waits for a server that is recovering."""
        def reach() -> Any:
            with contextlib.suppress(psycopg.OperationalError):
                return open_database(self.place, administrator=True)

        with contextlib.closing(wait_until(reach)) as db:
            return [db.rows(statement) for statement in statements][-1]

    def damage(self) -> Any:
        with contextlib.closing(open_database(self.place)) as db:
            return db.damage()


def freeze(crew: Crew, victim: Member) -> None:
    victim.process.send_signal(signal.SIGSTOP)
    crew.thaws.setdefault(victim, time.monotonic() + crew.random.choice([0.02, 0.05, 0.1, 0.5]))


def kill(crew: Crew, victim: Member) -> None:
    crew.thaws.pop(victim, None)
    victim.kill()
    crew.members[crew.members.index(victim)] = successor = crew.start(victim.role)
    successor.order("go")


def end_session(crew: Crew, victim: Member) -> None:
    crew.place.server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                          f" WHERE application_name = 'worker{victim.seed}'")


def crash(crew: Crew, _victim: Member) -> None:
    crew.place.server.restart("immediate")


if __name__ == "__main__":
    pickle.loads(Path(sys.argv[1]).read_bytes()).run()
