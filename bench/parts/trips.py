"""Round trips of each client's usual calls vs the bare driver, counted on the wire."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import os
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlencode

from parts.sql_edition import APP, SqlStage
from pgserver import TOP, Server
from psycopg.conninfo import conninfo_to_dict
from report import Report
from scale import Scale
from stage import Stage

# Each program of bench/trips/ takes a URL, makes the call that a line of its input names, and
# answers "ok", or "-" if its client has no such call. Its lease is too long to be renewed.
CALLS = {"bare_statement": "bare driver: one statement", "acquire": "acquire", "append": "append",
         "read": "read a short log",
         "bare_transaction": "bare driver: BEGIN, one statement, COMMIT",
         "transaction": "the owner's transaction with one statement",
         "asserted": "the application's, with an assertion", "release": "release"}
HOOKED_CALLS = {f"{call}_{owners}": f"{text}, {where}"
                for call, text in (("statement", "an autocommit statement"),
                                   ("transaction", "BEGIN, one statement, COMMIT"))
                for owners, where in enumerate(("no owner", "one owner", "two owners"))}
FRAMEWORKS = "django", "sqlalchemy", "asyncpg", "psycopg_pool"
NAMESPACE = "trips"
TABLE = "CREATE TABLE trip(n int); GRANT INSERT ON trip TO PUBLIC"
# The first rounds connect, and psycopg prepares a statement when it runs for the sixth time.
ROUNDS = 8
Command = Sequence[object]


def programs(build: Path, part: str = "trips", name: str = "calls") -> dict[str, Command]:
    python = ["env", f"PYTHONPATH={build}/python-package", sys.executable,
              TOP / f"bench/{part}/{name}.py"]
    return {"python": python, "asyncio": [*python, "--async"],
            "node": ["env", f"NODE_PATH={build}/node-pg/node_modules:{build}/node-package", "node",
                     TOP / f"bench/{part}/{name}.js"],
            "go": [TOP / "scripts/go", "run", TOP / f"bench/{part}/go/main.go"],
            "cpp": [build / "bench" / part]}


def installed_programs(build: Path, *part_and_name: str) -> dict[str, Command]:
    commands = programs(build, *part_and_name)
    if not (build / "node-pg/built").exists():
        del commands["node"]
    if subprocess.run([TOP / "scripts/go", "version"], capture_output=True).returncode != 0:
        del commands["go"]
    return commands


def hooked_programs(build: Path) -> dict[str, Command]:
    found: dict[str, Command] = {
        name: ["env", f"PYTHONPATH={build}/python-package", sys.executable,
               TOP / "bench/trips/hooked_calls.py", name] for name in FRAMEWORKS}
    if (build / "node-frameworks").exists():
        path = f"{build}/node-frameworks/node_modules:{build}/node-package"
        found["node"] = ["env", f"NODE_PATH={path}", "node", TOP / "bench/trips/hooked_calls.js"]
    return found


@contextmanager
def started(*command: object) -> Iterator[Callable[[str], str]]:
    """Yields a function that sends a line, unless it is empty, and reads a line."""
    with subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True, cwd=TOP) as process:
        def ask(line: str) -> str:
            assert process.stdin and process.stdout
            if line:
                print(line, file=process.stdin, flush=True)
            if not (answer := process.stdout.readline().strip()):
                raise RuntimeError(f"{command} has ended without an answer to {line!r}")
            return answer
        yield ask


def url_of(dsn: str, **changes: str) -> str:
    """The form that every driver reads."""
    address = conninfo_to_dict(dsn) | changes
    query = urlencode({name: address[name] for name in ("host", "port", "user")}, safe="/")
    return f"postgresql:///{address['dbname']}?{query}"


@contextmanager
def relayed(dsn: str) -> Iterator[tuple[Callable[[str], str], str]]:
    """Yields a function that gives orders to a relay, and the database's URL through it."""
    address = conninfo_to_dict(dsn)
    socket = os.path.join(str(address["host"]), f".s.PGSQL.{address['port']}")
    with started(sys.executable, TOP / "regress/support/proxy.py", socket) as relay:
        yield relay, url_of(dsn, port=relay(""))


def count(command: Command, dsn: str, calls: Iterable[str] = CALLS) -> dict[str, int]:
    """The round trips of each call that the program has, on connections that are warm."""
    with relayed(dsn) as (relay, url), started(*command, url) as program:
        found = {}
        for call in list(calls) * ROUNDS:
            before = int(relay("trips"))
            if program(call) == "ok":
                found[call] = int(relay("trips")) - before
        return found


def run(server: Server, scale: Scale, report: Report) -> None:
    tables = [("Round trips", installed_programs(server.build), CALLS)]
    if hooked := hooked_programs(server.build):
        tables.append(("Round trips with the hook", hooked, HOOKED_CALLS))
    else:
        report.say("The hook for Node needs `scripts/deps node-frameworks`.")
    for edition, title, kind in (("extension", "the extension", Stage),
                                 ("sql", "the SQL edition", SqlStage)):
        with kind(server) as stage:
            stage.sql(TABLE)
            if edition == "sql":
                stage.sql("SELECT fence.fence_grant_writer(%s, %s)", APP, NAMESPACE)
            for heading, columns, calls in tables:
                found = {name: count(one, stage.dsn, calls) for name, one in columns.items()}
                report.table(f"{heading} on {title}", ("call", *found), [
                    [text, *(report.note(f"trips.{edition}.{name}.{call}", trips[call])
                             if call in trips else "-" for name, trips in found.items())]
                    for call, text in calls.items()])
