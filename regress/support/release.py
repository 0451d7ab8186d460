"""The frozen releases, and how a test compares a database with what a release read from it."""
import gzip
import itertools
import json
import lzma
import re
import sqlite3
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest
from pgserver import TOP, Server

PG, SQLITE, CLIENT, PORTABLE = (TOP / f"regress/{suite}/fixtures"
                                for suite in ("pg", "sqlite", "client", "portable"))
# Each frozen release has one step, which leads to the version after it.
VERSIONS = sorted((step.name.split("--")[1] for step in TOP.glob("migrations/pg/fence--*--*.sql")),
                  key=lambda version: [int(number) for number in version.split(".")])
LAST = VERSIONS[-1]
# These releases have today's formats, so Fence serves their data before its upgrade too.
SERVED = VERSIONS[VERSIONS.index("0.4.0"):]
A, B = "aaaaaaaa-0000-4000-8000-000000000001", "bbbbbbbb-0000-4000-8000-000000000002"
ROLES = "CREATE ROLE app; CREATE ROLE auditor"

# Columns are named, so that a later release may add some. None depends on the clock.
QUERIES = [
    "SELECT namespace, key, epoch, writer FROM oplog_metadata",
    "SELECT namespace, key, epoch, writer, first_idx, last_idx, length, deleted FROM oplog_status",
    "SELECT namespace, key, idx, epoch, payload FROM oplog_entries",
    "SELECT namespace, key, name, epoch, value FROM fenced_values WHERE name <> 'fence.finished'",
    "SELECT namespace, mode, identical_repeat, shard_space, floor FROM fence_namespaces",
    "SELECT relation, namespace, key_columns, key, by, subscriber FROM fence_protected",
    "SELECT space, shard, epoch, executor, writer, address FROM shard_assignments",
    "SELECT space, executor, writer, address, shards FROM executors",
    "SELECT membership_current()",
    "SELECT id, v FROM job",
]
PG_QUERIES = [*QUERIES, "SELECT role, namespace, may_write FROM fence_grants"]
PORTABLE_QUERIES = [
    *(query for query in PG_QUERIES if not re.search("shard_assign|executors|membership", query)),
    "SELECT namespace, key, epoch, writer FROM fence_leases"]
# These are empty without the state of the later releases.
LATER_QUERIES = [
    "SELECT namespace, key, label, epoch FROM fence_candidates WHERE position = 0",
    "SELECT relation, columns, inserts, mode FROM fence_protected_settings",
    "SELECT namespace, key, seq, cause, epoch, label, next_epoch FROM fence_history"
    " WHERE seq IS NOT NULL"]


def marked(versions: Iterable[str | None]) -> list[Any]:
    """The versions as a test's parameters, of which the releases before the last are long."""
    return [pytest.param(one, marks=pytest.mark.long if one in VERSIONS[:-1] else ())
            for one in versions]


def answers(connection: Any, queries: Iterable[str]) -> dict[str, list[str]]:
    """The sorted rows of each query, as text. The connection is one of either engine."""
    return {query: sorted(map(repr, connection.execute(query).fetchall())) for query in queries}


def recorded(folder: Path, version: str) -> Any:
    return json.loads((folder / f"{version}.json").read_text(encoding="utf-8"))


def unpack_dump(folder: Path, version: str, into: Path) -> Path:
    """Writes the release's dump as plain SQL into that folder, and returns its path."""
    path = into / f"{version}.sql"
    path.write_bytes(lzma.decompress((folder / f"{version}.dump.xz").read_bytes()))
    return path


def create_extension(server: Server, version: str | None) -> str:
    """Returns the statement that installs this release, or today's version for None.

    The package installs only the last release, so this gives the server the scripts of the others,
    and the steps between them."""
    if version is None:
        return "CREATE EXTENSION fence"
    folder = server.own["sharedir"] / "extension"
    scripts = {f"fence--{path.stem}": gzip.decompress(path.read_bytes())
               for path in PG.glob("*.sql.gz")}
    for step in map("fence--{0[0]}--{0[1]}.sql".format, itertools.pairwise(VERSIONS)):
        scripts[step] = (TOP / "migrations/pg" / step).read_bytes()
    for name in scripts.keys() - {path.name for path in folder.iterdir()}:
        (folder / name).write_bytes(scripts[name])
        (folder / name).chmod(0o644)
    return f"CREATE EXTENSION fence VERSION '{version}'"


def archived(version: str) -> str:
    """The release whose cluster stands for this one's: the latest up to it that has an archive."""
    return [one for one in VERSIONS[:VERSIONS.index(version) + 1]
            if (PG / f"{one}-pg15.tar.xz").exists()][-1]


def catalog(server: Server, database: str, *options: str) -> list[str]:
    """Every definition, comment and privilege, and which tables pg_dump includes. Only this mode
    of pg_dump shows the members of an extension; the OIDs and counters in it are left out."""
    dump: str = server.run("pg_dump", "--schema-only", "--binary-upgrade", *options, database)
    noise = (r"--|\\|SET relfrozenxid|WHERE oid = '\d+'"
             r"|SELECT pg_catalog.(setval|binary_upgrade_(set_next|create_empty))"
             r"|.* SET \(pg_attver=")  # only a minor release older than the fixture's prints it
    lines = [line for line in dump.splitlines() if not re.match(noise, line)]
    # The order in which roles were granted a privilege means nothing.
    runs = itertools.groupby(lines, lambda line: line.startswith("GRANT "))
    dumped: list[str] = server.sql(
        "SELECT extversion, relation::regclass::text, condition FROM pg_extension,"
        " unnest(extconfig, extcondition) AS dumped(relation, condition)"
        " WHERE extname = 'fence' ORDER BY 2", database).splitlines()
    return [line for grants, run in runs for line in (sorted(run) if grants else run)] + dumped


def sqlite_interface(connection: sqlite3.Connection) -> set[str]:
    """Each function with its number of arguments, and each column of a view or virtual table."""
    return {name for name, in connection.execute(
        "SELECT name || '/' || narg FROM pragma_function_list UNION"
        " SELECT t.name || '.' || c.name FROM (SELECT name FROM pragma_module_list"
        "  WHERE name GLOB 'fence*' OR name GLOB 'oplog*' OR name GLOB 'delegation*' UNION"
        "  SELECT name FROM sqlite_schema WHERE type = 'view') t, pragma_table_xinfo(t.name) c")}


def command_flags(fence: Path) -> dict[str, list[str]]:
    """For each subcommand, the flags that its help lists, as `-d, --url URL`."""
    def help_of(*words: str) -> str:
        return subprocess.check_output([fence, *words, "--help"], text=True)

    return {name: re.findall(r"^  (-\w, --[\w-]+(?: [A-Z]+\b)?)", help_of(name), re.M)
            for name in re.findall(r"^  ([a-z]+) ", help_of(), re.M)}


def state_files(folder: Path, version: str | None) -> list[str]:
    """The arguments with which psql stores the state of a release, or what all releases share."""
    versions = VERSIONS[:VERSIONS.index(version) + 1] if version else []
    paths = [folder / "make-state.sql", *(PG / f"make-state-{one}.sql" for one in versions)]
    return [f"--file={path}" for path in paths if path.exists()]


def store_pg_state(server: Server, database: str, version: str | None) -> None:
    server.output([server.bindir / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-d", database,
                   *state_files(PG, version)], env=server.environment())
