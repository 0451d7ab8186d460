"""A job under `once` vs an advisory lock. CLIENTS='django pg' and MEASURES='trips time' select."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import os
import tempfile
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import callgrind
from figure import Figure
from job_programs import CLIENTS, TABLES, WRITES, Program, line, program, units
from parts import trips
from parts.sql_edition import SqlStage
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from stage import Stage

DELAY_MS = 1
SHAPES = "autocommit", "transactions"
# The clients whose hook sends the assertion with the statement. The targets for time are theirs.
PIPELINED = "django", "sqlalchemy", "pg", "prisma"
# These runtimes compile a function fully only after some thousand calls.
COMPILING = "pg", "prisma", "jdbc"
EDITIONS = "extension", "sql"
# By variant: the program's mode, the job's guard, and the edition of its database.
VARIANTS = {"lock": ("plain", "lock", "extension"), "extension": ("hooked", "once", "extension"),
            "sql": ("hooked", "once", "sql")}
HEADER = "client", "job", "advisory lock", "extension", "SQL edition"
RATIOS = "extension, ratio", "SQL edition, ratio"
# After a job of so many writes, the drivers have prepared and the server has settled on its plans.
WARM_UP = 12
# What a job takes beyond one of so many writes leaves out taking and releasing the key.
SHORT = 2
Programs = dict[str, Program]
Ask = Callable[[str], str]


@contextmanager
def databases(server: Server) -> Iterator[dict[str, str]]:
    """Yields the connection string of each edition."""
    with Stage(server) as extension, SqlStage(server) as sql:
        for stage in extension, sql:
            stage.sql(TABLES)
        yield {"extension": extension.dsn, "sql": sql.dsn}


class Runner(ExitStack):
    """A variant's program behind a relay, on warm connections."""

    def __init__(self, command: Program, variant: str, dsns: dict[str, str]) -> None:
        super().__init__()
        mode, self.guard, edition = VARIANTS[variant]
        self.relay, url = self.enter_context(trips.relayed(dsns[edition]))
        self.ask = self.enter_context(trips.started(*command(mode, url)))
        for shape in SHAPES * 3:
            self.run(shape, WARM_UP)

    def run(self, shape: str, writes: int) -> dict[str, float]:
        job = line(self.guard, shape, writes)
        before, began = int(self.relay("trips")), time.perf_counter()
        cpu_ms = float(self.ask(job))
        return {"ms": 1000 * (time.perf_counter() - began), "cpu_ms": cpu_ms,
                "trips": int(self.relay("trips")) - before}


def runners(server: Server, programs: Programs) -> Iterator[tuple[str, dict[str, Runner]]]:
    with databases(server) as dsns:
        for client, command in programs.items():
            with ExitStack() as started:
                yield client, {name: started.enter_context(Runner(command, name, dsns))
                               for name in VARIANTS}


def row(report: Report, client: str, shape: str, what: str, found: dict[str, Any]) -> list[Any]:
    key = f"job.{client}.{shape}"
    return [CLIENTS[client][0], shape,
            *(report.note(f"{key}.{name}.{what}", found[name]) for name in VARIANTS),
            *(report.note(f"{key}.{name}.{what}_ratio", found[name] / found["lock"])
              for name in EDITIONS)]


def note_worst(report: Report, what: str) -> None:
    """Notes the highest median of a figure among the clients and their jobs, for its target."""
    if found := [value for key, value in report.figures.items() if key.endswith(f".{what}")
                 and key.startswith(tuple(f"job.{client}." for client in PIPELINED))]:
        report.note(f"job.{what}", max(found))


def count_trips(server: Server, programs: Programs, scale: Scale, report: Report) -> None:
    rows = []
    for client, variants in runners(server, programs):
        for shape in SHAPES:
            whole = {name: one.run(shape, scale.job_writes)["trips"]
                     for name, one in variants.items()}
            more = {name: whole[name] - one.run(shape, SHORT)["trips"]
                    for name, one in variants.items()}
            statements = len(units("autocommit", scale.job_writes - SHORT))
            # The session's own calls vary by one or two with the time that a job takes.
            added = round((max(more[name] for name in EDITIONS) - more["lock"]) / statements, 2)
            rows.append([*row(report, client, shape, "trips", whole)[:len(HEADER)],
                         report.note(f"job.{client}.{shape}.added_trips", added)])
    note_worst(report, "added_trips")
    report.table("A job: round trips", (*HEADER, "added to a statement"), rows,
                 "The last column leaves out taking and releasing the key.")


def instructions_of(server: Server, ask: Ask, job: str) -> int:
    """Those that the application's backend has run since the last call, this job included."""
    before = callgrind.dumps(server)
    ask(job)
    ask(f"bare;SELECT {callgrind.MARK}()")
    [dump] = callgrind.dumps(server) - before
    return int(callgrind.total(dump))


def count_instructions(_: Server, programs: Programs, scale: Scale, report: Report) -> None:
    writes = scale.job_writes if scale.thorough else WARM_UP
    shapes, rows = (*SHAPES, "reads"), []
    with Server(conf=callgrind.SETTINGS) as server, databases(server) as dsns:
        server.stop()
        server.start(under=callgrind.command(server))
        for client, command in programs.items():
            found: dict[str, dict[str, float]] = {shape: {} for shape in shapes}
            for name, (mode, guard, edition) in VARIANTS.items():
                with trips.started(*command(mode, trips.url_of(dsns[edition]))) as ask:
                    for shape in SHAPES:
                        instructions_of(server, ask, line(guard, shape, WARM_UP))
                    for shape in shapes:
                        short, long = (instructions_of(server, ask, line(guard, shape, count))
                                       for count in (SHORT, SHORT + writes))
                        found[shape][name] = (long - short) * WRITES / writes / 1e6
            rows += [row(report, client, shape, "instructions", found[shape]) for shape in shapes]
    report.table("A job: millions of server instructions", (*HEADER, *RATIOS), rows,
                 f"Those of its statements, counted for {writes} writes and scaled to {WRITES}."
                 " The job `reads` has only the reads, in autocommit.")


def time_jobs(server: Server, programs: Programs, scale: Scale, report: Report) -> None:
    tables: dict[str, list[list[Any]]] = {"ms": [], "cpu_ms": []}
    for client, variants in runners(server, programs):
        for one in variants.values():
            one.run("autocommit", scale.job_writes)  # Node and Java compile meanwhile.
            one.relay(f"delay {DELAY_MS}")
        for shape in SHAPES:
            found = interleave(variants, scale.long_rounds,
                               lambda name: variants[name].run(shape, scale.job_writes))
            for what, rows in tables.items():
                rows.append(row(report, client, shape, what,
                                {name: getattr(one, what) for name, one in found.items()}))
    for edition in EDITIONS:
        note_worst(report, f"transactions.{edition}.ms_ratio")
    report.table(f"A job: elapsed ms at {DELAY_MS} ms of delay", (*HEADER, *RATIOS), tables["ms"])
    report.table("A job: ms of the client's CPU", (*HEADER, *RATIOS), tables["cpu_ms"])


def compare_cpu(plain: Ask, hooked: Ask, job: str, rounds: int) -> list[Figure]:
    found = interleave([plain, hooked], rounds, lambda ask: {"cpu_ms": float(ask(job))})
    return [one.cpu_ms for one in found.values()]


def time_unowned(server: Server, programs: Programs, scale: Scale, report: Report) -> None:
    rows = []
    with databases(server) as dsns:
        server.sql(f"ALTER DATABASE {Stage.database} SET synchronous_commit = off")
        url = trips.url_of(dsns["extension"])
        for client, command in programs.items():
            # Short rounds tell a few percent apart on a machine whose speed wavers by more.
            jobs = {shape: (line("bare", shape, WARM_UP), 12 * scale.rounds) for shape in SHAPES}
            if client == "jdbc":
                jobs["million_values"] = "bare;scan", 3 * scale.rounds
            with (trips.started(*command("plain", url)) as plain,
                  trips.started(*command("hooked", url)) as hooked):
                hooked(line("once", "autocommit", SHORT))  # From now on, Node tracks the owner.
                for shape, (job, rounds) in jobs.items():
                    compare_cpu(plain, hooked, job, 2 * rounds if client in COMPILING else 1)
                    bare, with_hook = compare_cpu(plain, hooked, job, rounds)
                    ratio = report.note(f"job.{client}.{shape}.unowned_ratio", with_hook / bare)
                    rows.append([CLIENTS[client][0], shape, bare, with_hook, ratio])
    report.table("The hook without an owner: ms of the client's CPU",
                 ("client", "job", "plain", "hooked", "ratio"), rows,
                 f"The job has {WARM_UP} writes here.")


MEASURES = {"trips": count_trips, "instructions": count_instructions, "time": time_jobs,
            "unowned": time_unowned}


def selected(variable: str, names: Collection[str]) -> list[str]:
    wanted = os.environ.get(variable, "").split() or list(names)
    if unknown := set(wanted) - set(names):
        raise ValueError(f"{variable} has {min(unknown)!r}, which is none of: {' '.join(names)}")
    return wanted


def run(server: Server, scale: Scale, report: Report) -> None:
    measures, programs = selected("MEASURES", MEASURES), {}
    with tempfile.TemporaryDirectory() as folder:
        for client in selected("CLIENTS", CLIENTS):
            title, needed, group = CLIENTS[client]
            if (server.build / needed).exists():
                programs[client] = program(client, server.build, Path(tempfile.mkdtemp(dir=folder)))
            else:
                report.say(f"The job in {title} needs `scripts/deps {group}`.")
        for name in measures if programs else ():
            MEASURES[name](server, programs, scale, report)
