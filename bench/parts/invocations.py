"""A C++ runtime's invocations vs plain tables, and the library's other calls."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import contextlib
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import callgrind
import log_file
from load import cpu_ns
from parts.sql_edition import APP, SqlStage
from parts.trips import relayed, started, url_of
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from stage import Stage

SCHEMA = """
    CREATE TABLE plain_owner(namespace text, key text, epoch bigint, PRIMARY KEY (namespace, key));
    CREATE TABLE plain_entry(namespace text, key text, idx bigint, epoch bigint, payload bytea,
      PRIMARY KEY (namespace, key, idx));
    CREATE TABLE plain_value(namespace text, key text, name text, value bytea,
      PRIMARY KEY (namespace, key, name));
    CREATE TABLE plain_ledger(agent text, seq bigint, amount bigint, PRIMARY KEY (agent, seq));
    CREATE TABLE ledger(agent text, seq bigint, amount bigint, PRIMARY KEY (agent, seq));
    SELECT fence_protect('ledger', 'n', '["agent"]');
    INSERT INTO plain_owner VALUES """ + ", ".join(
        f"('n', '{agent:k>80}', 1)" for agent in range(64))
SPACE = "SELECT shard_space_create('calls', 16)"
SIDES = "peer", "fence"
TITLES = {"extension": "extension", "sql": "SQL edition", "sqlite": "SQLite"}
Program = Callable[[str], str]


@dataclass
class Site:
    url: str
    count: Callable[[str], int]  # of a table's rows
    stage: Any = None  # on PostgreSQL


@contextlib.contextmanager
def site_of(server: Server, edition: str) -> Iterator[Site]:
    if edition == "sqlite":
        with tempfile.TemporaryDirectory() as folder, contextlib.closing(log_file.connect(
                path := f"{folder}/file", str(server.build / "sqlite/fence.so"))) as db:
            db.executescript(
                f"PRAGMA journal_mode = WAL; SELECT fence_install(); {SCHEMA}; {SPACE}")
            yield Site(f"sqlite:{path}",
                       lambda table: db.execute(f"SELECT count(*) FROM {table}").fetchall()[0][0])
        return
    with (SqlStage if edition == "sql" else Stage)(server) as stage:
        # Fence's own keys are compared as bytes, so the peer's are too.
        schema = SCHEMA.replace(" text,", ' text COLLATE "C",')
        stage.sql(f"SET search_path = public, fence; {schema}")
        stage.sql(f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {APP};"
                  f" SELECT fence_grant_writer('{APP}', 'n')" if edition == "sql" else SPACE)
        yield Site(url_of(stage.dsn), lambda table: stage.value(f"SELECT count(*) FROM {table}"),
                   stage)


def server_cpu(server: Server) -> dict[str, int]:
    """The nanoseconds of each of its processes, by their ID."""
    found = {}
    for pid in Path(f"/proc/{server.pid()}/task/{server.pid()}/children").read_text().split():
        with contextlib.suppress(OSError):  # The pool has closed an idle connection.
            found[pid] = cpu_ns(pid)
    return found


def measure(server: Server, site: Site, program: Program, agents: int,
            times: int) -> dict[str, float]:
    """What one invocation costs. On SQLite, the CPU is that of the whole program."""
    def wal_flushes() -> int:
        program("SELECT pg_stat_force_next_flush()")
        return int(site.stage.wal()[0])

    before, flushed = (server_cpu(server), wal_flushes()) if site.stage else ({}, 0)
    seconds, cpu, trips, flushes = map(float, program(str(times)).split())
    if site.stage:
        cpu = sum(ns - before.get(pid, 0) for pid, ns in server_cpu(server).items()) / 1e9
        flushes = wal_flushes() - flushed
    count = agents * times
    return {"rate": count / seconds, "cpu_us": cpu * 1e6 / count, "trips": trips / count,
            "flushes": flushes / count}


def compare(server: Server, scale: Scale, report: Report, edition: str,
            agents: int) -> Iterator[list[object]]:
    times = max(2, round(scale.long_seconds * (100 if agents == 1 else 5)))
    with site_of(server, edition) as site, contextlib.ExitStack() as stack:
        programs = {side: stack.enter_context(started(
            server.build / "bench/invocations", site.url, side, agents)) for side in SIDES}
        for program in programs.values():
            program("10")
        found = interleave(SIDES, scale.long_rounds,
                           lambda side: measure(server, site, programs[side], agents, times))
        stored = {site.count(table) for table in ("ledger", "plain_ledger")}
        if stored != {agents * (10 + times * scale.long_rounds)}:
            raise RuntimeError(f"the ledgers have the wrong numbers of rows: {stored}")
    name, (peer, fence) = f"invocations.{edition}.{agents}", found.values()
    # Only a single connection can be told to report its flushes at once.
    knows_flushes = agents == 1 or not site.stage
    yield [TITLES[edition], agents, "peer", peer.rate, peer.cpu_us, "", peer.trips,
           peer.flushes if knows_flushes else ""]
    yield ["", "", "**Fence**", fence.rate, fence.cpu_us,
           report.note(f"{name}.cpu_ratio", fence.cpu_us / peer.cpu_us),
           report.note(f"{name}.trips", fence.trips),
           report.note(f"{name}.flushes", fence.flushes) if knows_flushes else ""]


def instructions(edition: str, side: str, server: Server) -> float:
    """The difference between 60 invocations and 20 holds neither the warm-up nor the marks."""
    with site_of(server, edition) as site, started(
            server.build / "bench/invocations", site.url, side, 1) as program:
        earlier = callgrind.dumps(server)
        for times in 20, 20, 60:
            program(str(times))
            program(f"SELECT {callgrind.MARK}()")
        _, short, long = map(callgrind.total, sorted(callgrind.dumps(server) - earlier))
    return float(long - short) / 40


def count_instructions(report: Report) -> None:
    with Server(conf=callgrind.SETTINGS) as server:
        server.stop()
        server.start(under=callgrind.command(server))
        peer, fence = (instructions("extension", side, server) for side in SIDES)
    report.table("One agent on the extension: the server's instructions for an invocation",
                 ("peer", "Fence", "ratio"),
                 [(peer, fence, report.note("invocations.instructions_ratio", fence / peer))])


def time_calls(server: Server, scale: Scale, report: Report, edition: str) -> None:
    rows: dict[str, list[object]] = {}
    with site_of(server, edition) as site:
        for size, times in (100, 20 * scale.rounds), (1 << 20, 10 + scale.rounds):
            for line in subprocess.check_output(
                    [server.build / "bench/runtime_calls", site.url, str(size), str(times)],
                    text=True).splitlines():
                name, call, plain = line.split("\t")
                rows.setdefault(name, []).extend([float(call), float(call) / float(plain)])
    report.table(f"The C++ library's calls on the {TITLES[edition]}",
                 ("call", "µs, 100 bytes", "vs plain SQL", "µs, 1 MiB", "vs plain SQL"),
                 [[name, *cells] for name, cells in rows.items()])


def time_slow_link(server: Server, report: Report) -> None:
    seconds = []
    for agents in 1, 32:
        with (site_of(server, "extension") as site, relayed(site.stage.dsn) as (relay, url),
              started(server.build / "bench/invocations", url, "fence", agents) as program):
            relay("delay 40")
            program("5")
            seconds.append(float(program("20").split()[0]))
    ratio = report.note("invocations.slow_link_ratio", seconds[1] / seconds[0])
    report.say(f"With 40 ms for a round trip, 32 agents take {ratio:.2f} times as long as one.")


def time_handover(server: Server, report: Report) -> None:
    with site_of(server, "extension") as site:
        joined, stopped = map(float, subprocess.check_output(
            [server.build / "bench/runtime_calls", site.url, "handover"]).split())
    report.say(f"A new executor has its share after {report.note('handover.join', joined):.1f} s,"
               f" and a stopped one's shards after {report.note('handover.stop', stopped):.1f} s.")


def run(server: Server, scale: Scale, report: Report) -> None:
    report.table(
        "An invocation: two entries, a status and a protected row",
        ("database", "agents", "design", "a second", "CPU µs", "ratio", "round trips", "flushes"),
        [row for edition in TITLES for agents in (1, 64)
         for row in compare(server, scale, report, edition, agents)],
        "Each of Fence's round trips is one commit. The peer commits twice for an invocation.")
    count_instructions(report)
    time_slow_link(server, report)
    time_handover(server, report)
    for edition in "extension", "sqlite":
        time_calls(server, scale, report, edition)
