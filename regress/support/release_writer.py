"""Builds the last release from its commit, and saves its scripts and fixtures.

scripts/freeze runs this. The release before it keeps only its stored data and its scripts."""
import contextlib
import gzip
import json
import lzma
import re
import shutil
import sqlite3
import subprocess
import tarfile
import time
from pathlib import Path
from typing import Any

import psycopg
import released_build
from pgserver import TOP, Server
from release import (CLIENT, LAST, LATER_QUERIES, PG, PG_QUERIES, PORTABLE, PORTABLE_QUERIES,
                     QUERIES, ROLES, SQLITE, VERSIONS, B, answers, command_flags, sqlite_interface,
                     state_files, store_pg_state)
from sql_edition import INSTALLER, SqlServer

BEFORE = VERSIONS[-2]


def record(folder: Path, version: str, facts: Any) -> None:
    text = json.dumps(facts, indent=1, ensure_ascii=False)
    (folder / f"{version}.json").write_text(text + "\n", encoding="utf-8")


def store_dump(folder: Path, version: str, dump: bytes) -> None:
    (folder / f"{version}.dump.xz").write_bytes(lzma.compress(dump))


def write_dump(server: Server, folder: Path, version: str) -> None:
    # Only recent minor versions of psql know \restrict.
    dump = re.sub(r"^\\(un)?restrict .*\n", "", server.run("pg_dump"), flags=re.M)
    store_dump(folder, version, dump.encode())


def write_portable(version: str, build: Path, folder: Path = PORTABLE) -> None:
    """The dump has the functions too, so it needs no script to restore."""
    with SqlServer(build=build) as server:
        server.sql("CREATE ROLE auditor")
        server.psql(INSTALLER, *state_files(PORTABLE, LAST))
        with psycopg.connect(server.dsn(), options="-c search_path=public,fence") as connection:
            record(folder, version, answers(connection, PORTABLE_QUERIES + LATER_QUERIES))
        write_dump(server, folder, version)


def has_new_format(server: Server) -> bool:
    server.sql("CREATE DATABASE earlier")
    server.sql(f"CREATE EXTENSION fence VERSION '{BEFORE}'", "earlier")
    earlier, own = (server.sql("SELECT fence.fence_capabilities()->>'format'", database)
                    for database in ("earlier", "fence"))
    server.sql("DROP DATABASE earlier")
    return bool(earlier != own)


def write_pg(version: str, build: Path) -> None:
    with Server(build=build) as server:
        server.sql(ROLES)
        store_pg_state(server, "fence", version)
        with psycopg.connect(server.dsn(), options="-c search_path=public,fence") as connection:
            record(PG, version, answers(connection, PG_QUERIES + LATER_QUERIES))
        write_dump(server, PG, version)
        # A cluster's archive takes 3 MB, so only a release with a new format gets one.
        if not has_new_format(server):
            return
        server.stop()
        with tarfile.open(PG / f"{version}-pg15.tar.xz", "w:xz") as archive:
            for path in sorted(server.data.iterdir()):
                if path.suffix not in (".conf", ".opts"):  # they name paths of this machine
                    archive.add(path, path.name)


def write_sqlite(version: str, build: Path) -> None:
    library, path = build / "sqlite/fence.so", SQLITE / f"{version}.db"
    shell = ["sqlite3", "-bail", "-cmd", f".load {library}", "-cmd", ".timeout 10000", str(path)]
    newest = max(int(script.stem.split("-")[-1]) for script in SQLITE.glob("make-format-*.sql"))
    subprocess.check_output([*shell, f".read {SQLITE}/make-format-{newest}.sql"], cwd=TOP)
    with contextlib.closing(sqlite3.connect(path, timeout=10)) as connection:
        # Only a waiter that is killed leaves its row.
        with subprocess.Popen([*shell, f"SELECT delegation_grant('docs', 'd2', '{B}', 100, 30000)"]
                              ) as waiter:
            deadline = time.monotonic() + 20
            while not connection.execute("SELECT 1 FROM fence_waiter_v1").fetchall():
                assert time.monotonic() < deadline, "the waiter does not wait"
                time.sleep(0.01)
            waiter.kill()
        builtin = sqlite_interface(sqlite3.connect(":memory:"))
        connection.enable_load_extension(True)
        connection.load_extension(str(library))
        interface = {name for name in sqlite_interface(connection) - builtin
                     if not name.startswith("account_total.")}
        record(SQLITE, version, {"answers": answers(connection, QUERIES + LATER_QUERIES),
                                 "interface": sorted(interface)})
    store_dump(SQLITE, version, subprocess.check_output([*shell, ".dump"]))


def write_client(version: str, build: Path) -> None:
    """These describe programs, which need only work with the next release."""
    for earlier in CLIENT.glob("[0-9]*"):
        earlier.unlink()
    record(CLIENT, version, command_flags(build / "client/fence"))


def write_scripts(version: str, build: Path) -> None:
    """The build reads only the last release's script, so the one before it becomes a fixture."""
    step = f"migrations/pg/fence--{BEFORE}--{version}.sql"
    (TOP / step).write_bytes(subprocess.check_output([build.parent / "scripts/expand-sql", step]))
    shutil.copy(build / f"pg/fence--{version}.sql", TOP / "migrations/pg")
    earlier = TOP / f"migrations/pg/fence--{BEFORE}.sql"
    (PG / f"{BEFORE}.sql.gz").write_bytes(gzip.compress(earlier.read_bytes(), 9, mtime=0))
    earlier.unlink()
    edition = (build / "fence.sql").read_bytes()
    (PORTABLE / f"{version}.sql.gz").write_bytes(gzip.compress(edition, 9, mtime=0))


def main() -> None:
    if (SQLITE / f"{LAST}.db").exists():
        raise SystemExit(f"the fixtures of {LAST} never change; scripts/freeze saves a new release")
    for target in "sqlite", "pg", "client-built":
        build = released_build.made(target).parent / "build"
    for write in write_sqlite, write_pg, write_portable, write_client, write_scripts:
        write(LAST, build)


if __name__ == "__main__":
    main()
