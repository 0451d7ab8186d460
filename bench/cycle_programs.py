"""The programs of bench/cycles/, each with many callers on one session with default settings.

A program takes a URL. For a line KIND MS WORK_MS KEY..., it starts a caller for each word KEY. The
callers begin together, and each repeats its step until MS have passed, at least once. The answer is
the seconds until the last one has ended, and then each caller's number of steps. A program ends at
its first error, which includes a key that is lost after the work, and a wrong result of a read.

    lock        takes an advisory lock on a pool of ten, sleeps WORK_MS, and unlocks it
    cycle       acquires the key, sleeps WORK_MS, and releases it
    once        is the same as a job, with the next tick
    background  is `cycle`, but the program answers "ok" at once

For the steps of OWNED, each caller acquires its key first, and that time does not count."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import itertools
import shutil
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

import java_programs
from parts import trips
from pgserver import TOP
from stage import Stage

NAMESPACE = "cycles"
# The table is protected, so each of its rows was written by the owner of its key.
TABLE = f"""CREATE TABLE written(key text NOT NULL);
    SELECT fence.fence_protect('written', '{NAMESPACE}', '["key"]')"""
OWNED = "transaction", "hooked", "append", "read", "put", "get"
CLIENTS = {"python": "Python", "asyncio": "asyncio", "node": "Node", "go": "Go", "java": "Java",
           "cpp": "C++"}
LACKS = {"go": {"hooked"}, "cpp": {"hooked"}, "java": set(OWNED) - {"hooked"}}

OF_KEYS = f"WHERE namespace = '{NAMESPACE}' AND key = ANY(%s)"
EPOCHS = f"SELECT key, epoch FROM fence.oplog_status {OF_KEYS}"
ROWS = "SELECT key, count(*) FROM written WHERE key = ANY(%s) GROUP BY key"
# Each query gives the number of steps that the database has seen for each key.
STEPS = {"cycle": EPOCHS, "once": EPOCHS, "transaction": ROWS, "hooked": ROWS,
         "append": f"SELECT key, length FROM fence.oplog_status {OF_KEYS}",
         "put": f"SELECT key, encode(value, 'escape')::int FROM fence.fenced_values {OF_KEYS}"}
SERIALS = itertools.count()


def installed(build: Path) -> dict[str, trips.Command]:
    """The command of each client whose language and libraries this machine has."""
    commands: dict[str, trips.Command] = trips.installed_programs(build, "cycles", "callers")
    if (build / "jvm/jdbc").exists() and shutil.which("javac"):
        commands["java"] = java_programs.java_command(
            "Callers", TOP / "bench/cycles/Callers.java", options=["-XX:TieredStopAtLevel=4"])
    return {name: commands[name] for name in CLIENTS if name in commands}


def new_keys(count: int, prefix: str = "key") -> list[str]:
    return [f"{prefix}-{next(SERIALS)}" for _ in range(count)]


def check(stage: Stage, kind: str, steps: Counter[str]) -> None:
    """Raises RuntimeError unless the database has seen these steps, and every key is free again."""
    keys = list(steps)
    if kind in STEPS and (seen := dict(stage.sql(STEPS[kind], keys))) != steps:
        raise RuntimeError(f"the callers of `{kind}` counted {steps}, but the database has {seen}")
    if held := stage.sql(f"SELECT key FROM fence.fence_leases {OF_KEYS}", keys).fetchall():
        raise RuntimeError(f"the callers of `{kind}` have not released {held}")


class Callers(ExitStack):
    """A new process. With a delay, a relay adds those milliseconds to each of its round trips."""

    def __init__(self, stage: Stage, command: trips.Command, delay_ms: int) -> None:
        super().__init__()
        self.stage, url = stage, trips.url_of(stage.dsn)
        if delay_ms:
            self.relay, url = self.enter_context(trips.relayed(stage.dsn))
            self.relay(f"delay {delay_ms}")
        if command[0] == "java":
            url = java_programs.jdbc_url(url)
        self.ask = self.enter_context(trips.started(*command, url))
        self.run("cycle", new_keys(1))

    def run(self, kind: str, keys: list[str], seconds: float = 0,
            work_ms: int = 0) -> tuple[int, float]:
        """Returns the number of steps, which it has checked, and their seconds. The keys must be
        new, and only a cycle's may repeat."""
        took, *counts = self.ask(f"{kind} {1000 * seconds:.0f} {work_ms} {' '.join(keys)}").split()
        steps: Counter[str] = Counter()
        for key, count in zip(keys, counts, strict=True):
            steps[key] += int(count)
        check(self.stage, kind, steps)
        return steps.total(), float(took)

    def rate(self, kind: str, callers: int, seconds: float, work_ms: int = 0) -> float:
        """The steps a second of callers with different keys."""
        steps, took = self.run(kind, new_keys(callers), seconds, work_ms)
        return steps / took

    def count(self, text: str) -> int:
        """How many requests have had that text in them, since the first such call."""
        return int(self.relay(f"count {text}"))
