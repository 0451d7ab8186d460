"""How soon and how often a fleet's shards move, and what an idle fleet costs the server."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator

from load import cpu_ns
from parts.sql_edition import SqlStage
from pgserver import TOP, Server
from report import Report
from scale import Scale
from stage import Stage
from work import NAMESPACE

Owners = dict[str, tuple[str, int]]  # the label and epoch of each shard


class Fleet:
    def __init__(self, stage: Stage, shards: int, scale: Scale) -> None:
        self.stage, self.shards = stage, shards
        self.lease, self.warmup = (30, 10) if scale.thorough else (6, 2)  # the defaults, or less
        self.labels: list[str] = []  # oldest first
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, members: int = 1) -> None:
        """Starts a process with that many members."""
        labels = [f"m{len(self.processes) + number}" for number in range(members)]
        process = self.stage.enter_context(subprocess.Popen(
            [sys.executable, "-B", TOP / "bench/fleet_member.py", self.stage.dsn, NAMESPACE,
             *map(str, (self.shards, self.lease, self.warmup)), *labels], stdout=subprocess.PIPE,
            env={**os.environ, "PYTHONPATH": str(self.stage.server.build / "python-package")}))
        self.stage.callback(process.kill)
        assert process.stdout and process.stdout.readline()
        self.labels += labels
        self.processes |= dict.fromkeys(labels, process)

    def signal_oldest(self, number: int) -> None:
        self.processes[self.labels.pop(0)].send_signal(number)

    def replace_oldest(self) -> None:
        self.start()
        self.signal_oldest(signal.SIGTERM)

    def owners(self) -> Owners:
        return {key: (label, epoch) for key, label, epoch in self.stage.sql(
            "SELECT key, label, epoch FROM fence.fence_candidates"
            " WHERE namespace = %s AND position = 0 AND key < 'member'", NAMESPACE)}

    def settle(self) -> Owners:
        """Waits until the living members have every shard, and are balanced to within one."""
        deadline = time.monotonic() + 120
        while time.monotonic() < deadline:
            owners = self.owners()
            counts = Counter(label for label, _ in owners.values())
            shares = [counts[label] for label in self.labels]
            if sum(shares) == self.shards and max(shares) - min(shares) <= 1:
                return owners
            time.sleep(0.05)
        raise TimeoutError(f"the fleet did not settle: {counts}")

    def measure(self, *changes: Callable[[], None]) -> tuple[float, int, int]:
        """The seconds until the last change has settled, the moves, and the fewest possible."""
        before = self.settle()
        for change in changes:
            change()
            began = time.monotonic()
            self.settle()
            seconds = time.monotonic() - began
        time.sleep(3)  # a needless move would show within three polls
        after = self.settle()
        held = Counter(label for label, _ in before.values())
        orphans = sum(count for label, count in held.items() if label not in self.labels)
        return (seconds, sum(after[key][1] - epoch for key, (_, epoch) in before.items()),
                orphans or self.shards // len(self.labels))


def events(fleet: Fleet) -> Iterator[tuple[str, str, tuple[float, int, int]]]:
    """Each event's name and title, and what was measured."""
    for _ in range(4):
        fleet.start()
    yield "deploy", "rolling deploy of 4, each step", fleet.measure(*[fleet.replace_oldest] * 4)
    yield "join", "a fifth joins", fleet.measure(fleet.start)
    for name, number in (("term", signal.SIGTERM), ("kill", signal.SIGKILL),
                         ("freeze", signal.SIGSTOP)):
        yield name, number.name, fleet.measure(lambda: fleet.signal_oldest(number))


def idle_percent(stage: Stage, scale: Scale) -> float:
    """Of one core, for all the members' backends, during one lease."""
    fleet = Fleet(stage, 1024 if scale.thorough else 64, scale)
    fleet.start(50 if scale.thorough else 5)
    fleet.settle()
    time.sleep(fleet.lease / 3)  # until each has renewed, and so has all its connections
    pids = [pid for pid, in stage.sql("RESET SESSION AUTHORIZATION").connection.execute(
        "SELECT pid FROM pg_stat_activity WHERE datname = current_database()"
        " AND backend_type = 'client backend' AND pid <> pg_backend_pid()")]
    before, began = cpu_ns(*pids), time.monotonic()
    time.sleep(fleet.lease)
    percent: float = (cpu_ns(*pids) - before) / 1e7 / (time.monotonic() - began)
    return percent


def run(server: Server, scale: Scale, report: Report) -> None:
    moves, idle = [], []
    for edition, make in ("extension", Stage), ("sql", SqlStage):
        with make(server) as stage:
            for name, title, (seconds, made, fewest) in events(Fleet(stage, 64, scale)):
                report.note(f"fleets.{edition}.{name}.seconds", seconds)
                report.note(f"fleets.{edition}.{name}.extra_moves", made - fewest)
                moves.append([edition, title, seconds, made, fewest])
        with make(server) as stage:
            idle.append([edition, report.note(f"fleets.{edition}.idle_percent",
                                              idle_percent(stage, scale))])
    report.table("A fleet with 64 shards", ("edition", "event", "seconds", "moves", "fewest"),
                 moves, "Python members; default times at full scale. Each event ran once.")
    report.table("An idle fleet", ("edition", "percent of a core"), idle,
                 "At full scale, 50 members with 1,024 shards.")
