"""The time from a fault to the next committed write, and stale writes, beside other leaders.

RECOVERY_FAULTS='kill hang' selects faults. bench/README.md has the method."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import contextlib
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lock_services import Etcd
from pgserver import TOP, Server
from recovery_faults import FAULTS, Fault
from recovery_site import INTERRUPTED, Site
from recovery_teams import BOUND, Contestant, Result, Team
from report import Report
from scale import Scale

Commands = dict[str, list[object]]  # by client, and by peer
Results = dict[Contestant, Result]
PROGRAMS = TOP / "bench/recovery"
CLIENTS = {"python": "Python", "node": "Node", "go": "Go"}
EDITIONS = {"extension": "extension", "sql": "SQL edition"}
KINDS = {"leader": "leader", "fleet": "fleet", "quiet": "quiet leader"}
PEERS = {"advisory": "advisory lock", "checked": "lease table", "etcd": "etcd election",
         "unchecked": "lease table, unchecked"}
AT_ONCE = 6  # faults, each with about 30 processes
LONGEST = ("hang", "long", "silent")  # these start first
STARTING = threading.Lock()  # leaves a core for the faults that are being measured


def find_commands(build: Path, report: Report) -> Commands:
    commands: Commands = dict.fromkeys(PEERS, [sys.executable, PROGRAMS / "peer.py"])
    commands["python"] = [sys.executable, PROGRAMS / "with_fence.py"]
    if (build / "node/built").exists() or (build / "node-pg/built").exists():
        commands["node"] = ["node", PROGRAMS / "with_fence.js"]
    program = build / "bench/recovery_go"
    built = subprocess.run([TOP / "scripts/go", "build", "-o", program,
                            PROGRAMS / "go/main.go"], check=False)
    if built.returncode != 77:  # there is no Go
        built.check_returncode()
        commands["go"] = [program]
    if not shutil.which("etcd"):
        del commands["etcd"]
    if missing := [title for name, title in (CLIENTS | PEERS).items() if name not in commands]:
        report.say(f"Not installed, so left out: {', '.join(missing)}.")
    return commands


def play(name: str, build: Path, lease: int, commands: Commands, logs: Path) -> Results:
    fault = FAULTS[name]
    contestants = [Contestant(kind, client, edition) for kind in fault.targets
                   for client in CLIENTS if client in commands for edition in fault.editions]
    contestants += [Contestant(peer) for peer in PEERS if fault.peers and peer in commands]
    variables = {"PYTHONPATH": str(build / "python-package"), "ETCD_PORT": str(Etcd.port),
                 # Otherwise each of some hundred processes would compile the client.
                 "PYTHONPYCACHEPREFIX": str(build / "bench/pycache"), "PYTHONDONTWRITEBYTECODE": "",
                 "NODE_PATH": os.pathsep.join(str(build / folder) for folder in (
                     "node-package", "node/node_modules", "node-pg/node_modules"))}
    teams: list[Team] = []
    with Site(build, lease) as site:
        site.callback(lambda: (logs / f"{name}.log").write_text("".join(
            f"== {team.contestant.name} {label}\n{program.said()}"
            for team in teams for label, program in team.programs.items())))
        with STARTING:
            site.start(fault.standbys)
            fault.prepare(site)
            teams += [Team(site, one, fault.members, fault.shards) for one in contestants]
            for team in teams:
                team.start(commands[team.contestant.client or team.contestant.kind], variables)
        for team in teams:
            team.settle()
        results = fault.strike(site, teams)
    return dict(zip(contestants, results))


def is_missed(fault: Fault, one: Contestant, result: Result) -> bool:
    target = fault.targets.get(one.kind)
    return target is not None and (result.seconds is None or round(result.seconds, 1) > target)


def cell(fault: Fault, found: Results, contestants: Iterable[Contestant]) -> str:
    """The slowest of these contestants, and all their stale writes."""
    results = {one: found[one] for one in contestants if one in found}
    if not results:
        return ""
    times = [result.seconds for result in results.values() if result.seconds is not None]
    text = "never" if len(times) < len(results) else f"{max(times):.1f}"
    if any(is_missed(fault, *pair) for pair in results.items()):
        text = f"**{text}, missed**"
    stale = sum(result.stale for result in results.values())
    return f"{text}, **{stale} stale**" if stale else text


def note_figures(found: dict[str, Results], report: Report) -> None:
    for name, results in found.items():
        for one, result in results.items():
            report.note(f"recovery.{name}.{one.name}.stale", result.stale)
            if result.seconds is not None:
                report.note(f"recovery.{name}.{one.name}.seconds", result.seconds)
    own = [result for results in found.values() for one, result in results.items() if one.edition]
    report.note("recovery.stale", sum(result.stale for result in own))
    report.say(f"Healthy processes of Fence that exited: {sum(result.exits for result in own)}.")


def tell(found: dict[str, Results], lease: int, report: Report) -> None:
    columns = [(client, edition) for edition in EDITIONS for client in CLIENTS]
    report.table(
        "Recovery: seconds until the next committed write",
        ("fault", "Fence leader", "Fence fleet", *PEERS.values()),
        [[FAULTS[name].title,
          *(cell(FAULTS[name], results, [one for one in results if one.kind == kind])
            for kind in ("leader", "fleet", *PEERS))]
         for name, results in found.items() if FAULTS[name].peers],
        f"The lease and max_stall are {lease} s; titles and targets are for 30 s. \"Never\" means"
        f" not in {BOUND * lease} s. Fence's columns show the slowest client and edition. After a"
        " fault of the server, times count from when it takes writes again.")
    rows: list[list[object]] = [
        [FAULTS[name].title, KINDS[kind], target or "",
         *(cell(FAULTS[name], results, [Contestant(kind, *column)]) for column in columns)]
        for name, results in found.items() for kind, target in FAULTS[name].targets.items()]
    if "restart" in found:
        fleets = [found["restart"].get(Contestant("fleet", *column)) for column in columns]
        rows.append(["shards of 12 that the restart moved", "fleet", 2,
                     *(fleet.moved if fleet else "" for fleet in fleets)])
    report.table("Recovery of each client", (
        "fault", "of a", "target", *(f"{CLIENTS[client]}, {EDITIONS[edition]}"
                                     for client, edition in columns)), rows)


def run(server: Server, scale: Scale, report: Report) -> None:
    names = os.environ.get("RECOVERY_FAULTS", "").split() or list(FAULTS)
    if unknown := set(names) - set(FAULTS):
        raise ValueError(f"RECOVERY_FAULTS has {unknown}; the faults are {', '.join(FAULTS)}")
    lease = 30 if scale.thorough else 6
    commands = find_commands(server.build, report)
    logs = report.folder / "recovery"
    logs.mkdir(exist_ok=True)
    with Etcd.server() if "etcd" in commands else contextlib.nullcontext():
        pool = ThreadPoolExecutor(AT_ONCE)
        try:
            plays = {name: pool.submit(play, name, server.build, lease, commands, logs)
                     for name in sorted(names, key=lambda name: name not in LONGEST)}
            found = {name: plays[name].result() for name in names}
        finally:
            INTERRUPTED.set()
            pool.shutdown(cancel_futures=True)
            INTERRUPTED.clear()
    note_figures(found, report)
    tell(found, lease, report)
