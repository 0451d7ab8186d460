"""What the actor of each client has, and how to start it."""
import sys

import released_build
import variant
from go_programs import DEBIANS_GO, go_program, newest_program
from java_programs import java_command
from node_modules import node_path

CLIENTS = variant.TOP / "regress/client"
# What a client may have beside leaders, jobs and leases on PostgreSQL, with the verbs of each part.
PARTS = {"sqlite": [], "logs": ["append", "read"], "values": ["get", "put", "trim", "snapshot"],
         "fleets": ["join", "wait", "leave", "shards", "shard_of", "locate", "admit", "open"]}
ALL = set(PARTS)
# Those with SQLite come first, so that a rotation over them meets all three engines.
HAS = {"python": ALL, "node": ALL, "cpp": ALL - {"fleets"}, "go": ALL,
       "python_async": ALL - {"sqlite"}, "go_pq": ALL - {"sqlite"}, "go_pgx4": ALL,
       "go_pool": ALL - {"sqlite"}, "java": set()}
# asyncio runs the same coroutines as the threaded client. These scenes test what differs.
SCENES_OF_ASYNCIO = "test_stalls", "test_fleet_shards", "test_ownership", "test_errors"
# For `make check`, which builds neither better-sqlite3 nor Go's race detector.
QUICK = {"python": "sqlite", "python_async": "sql", "node": "postgresql", "cpp": "postgresql",
         "go_pq": "sql"}
# A thread of Python cannot be interrupted by another one.
WITHOUT_CANCEL = {"python"}
# `go` has the newest drivers, `go_pool` pgx 5's OpenDBFromPool, and the others Debian's drivers.
PGX = {"go", "go_pgx4", "go_pool"}
GO = {*PGX, "go_pq"}


def out_of_rotation(module):
    """The clients with which only `make check-all` runs that module's scenes."""
    always = {"go_pq", "go_pgx4", "go_pool"}
    return always if module in SCENES_OF_ASYNCIO else always | {"python_async"}


def parts_of(client):
    """A stage whose actors each name their client may have none."""
    return HAS[client.partition("@")[0]] if client else ALL


def command_of(client, sqlite=True):
    """The command, and the variables that it needs. NAME@VERSION is the client of a release,
    which takes a minute longer to build if it is to work on SQLite."""
    if "@" in client:
        return released_command(*client.split("@"), sqlite)
    if client == "node":
        return ["node", "--expose-gc", CLIENTS / "node/actor.js"], {
            "NODE_PATH": node_path(or_only_pg=True)}
    if client in ("go", "go_pool"):
        return [newest_program("actor")], {"GO_DRIVER": "pgx" if client == "go" else "pgxpool",
                                           "GORACE": "halt_on_error=1"}
    if client == "go_pgx4":
        return [go_program("actor", "actor", "build")], {"GO_DRIVER": "pgx"}
    if client == "go_pq":
        return [go_program("actor", "pq_actor", "build", "-tags=only_pq")], {"GO_DRIVER": "pq"}
    if client == "java":
        mutant = variant.built("java-mutant").glob("*.java")  # only in a build of patched_client.py
        return java_command("fencedb.Actor", CLIENTS / "java/actor", *mutant), {}
    if client == "cpp":
        return [variant.built("regress/scene_actor")], {}
    flags = ["--async"] if client == "python_async" else []
    return ([sys.executable, CLIENTS / "python/actor.py", *flags],
            {"PYTHONPATH": str(variant.built("python-package"))})


def released_package(language, version, sqlite):
    """The folder that holds its package fencedb."""
    if sqlite:
        return released_build.made(version, f"build/{language}-package/fencedb").parent
    source = {"python": "client/python/fencedb", "node": "client/node"}[language]
    folder = f"build/{language}-sources"
    return released_build.tree(version, "sh", "-c", f"[ -d {folder} ] || (mkdir -p {folder}"
                               f" && cp -r {source} {folder}/fencedb)") / folder


def released_command(client, version, sqlite):
    if client == "cpp":
        return [released_build.made(version, "build/regress/scene_actor")], {}
    if client.startswith("go"):
        top = released_build.tree(version, "env", f"GO={DEBIANS_GO}/go", "scripts/go", "build",
                                  "-o", "build/actor", "./regress/client/go/actor")
        return [top / "build/actor"], {"GO_DRIVER": "pq" if client == "go_pq" else "pgx"}
    command, variables = command_of(client)
    package = released_package(client.removesuffix("_async"), version, sqlite)
    top = package.parents[1]
    return ([str(word).replace(str(CLIENTS), f"{top}/regress/client") for word in command],
            {"PYTHONPATH": str(package), "NODE_PATH": f"{package}:{variables.get('NODE_PATH')}"})
