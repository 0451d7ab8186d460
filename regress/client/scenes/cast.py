"""What the actor of each client has, and how to start it."""
import sys

import released_build
import variant
from go_programs import TESTS, compile_with, go_program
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
# Starting a JVM costs several times as much as one of these scenes.
LONG_WITH_JAVA = "test_many_callers", "test_connections", "test_trouble", "test_comparison"
# For `make check`, which builds neither better-sqlite3 nor Go's race detector.
QUICK = {"python": "sqlite", "python_async": "sql", "node": "postgresql", "cpp": "postgresql",
         "go_pq": "sql"}
# A thread of Python cannot be interrupted by another one.
WITHOUT_CANCEL = {"python"}
# `go` has pgx 5 and the race detector, and `go_pool` also uses that driver's OpenDBFromPool.
PGX = {"go", "go_pgx4", "go_pool"}
GO = {*PGX, "go_pq"}


def out_of_rotation(module):
    """The clients with which only `make check-all` runs that module's scenes."""
    resting = {"go_pq", "go_pgx4", "go_pool"}
    if module not in SCENES_OF_ASYNCIO:
        resting.add("python_async")
    if module in LONG_WITH_JAVA:
        resting.add("java")
    return resting


def parts_of(client):
    """A stage whose actors each name their client may have none."""
    return HAS[client.partition("@")[0]] if client else ALL


def command_of(client):
    """The command, and the variables that it needs. NAME@last is the client of the last release."""
    if client.endswith("@last"):
        return released_command(client.removesuffix("@last"))
    if client == "node":
        return ["node", "--expose-gc", CLIENTS / "node/actor.js"], {
            "NODE_PATH": node_path(or_only_pg=True)}
    if client in ("go", "go_pool"):
        return [go_program("actor")], {"GO_DRIVER": "pgx" if client == "go" else "pgxpool",
                                       "GORACE": "halt_on_error=1"}
    if client == "go_pgx4":
        return [go_program("actor", "pgx4")], {"GO_DRIVER": "pgx"}
    if client == "go_pq":
        return [go_program("actor", "pq")], {"GO_DRIVER": "pq"}
    if client == "java":
        mutant = variant.built("java-mutant").glob("*.java")  # only in a build of patched_client.py
        return java_command("fencedb.Actor", CLIENTS / "java/actor", *mutant), {}
    if client == "cpp":
        return [variant.built("regress/scene_actor")], {}
    flags = ["--async"] if client == "python_async" else []
    return ([sys.executable, CLIENTS / "python/actor.py", *flags],
            {"PYTHONPATH": str(variant.built("python-package"))})


def released_command(client):
    """Python's and Node's packages lack their SQLite library, which takes a minute to build."""
    if client == "cpp":
        return [released_build.made("build/regress/scene_actor")], {}
    if client in GO:
        top = released_build.tree("mkdir", "-p", "build")
        compile_with("race", "build", f"-modfile={TESTS}/go.mod", "-o", top / "build/actor",
                     "./actor", module=top / "regress/client/go")
        return [top / "build/actor"], {"GO_DRIVER": "pq" if client == "go_pq" else "pgx"}
    folder = "build/node-sources"  # Node finds a package by the name of its folder.
    top = released_build.tree("sh", "-c", f"[ -d {folder} ] || (mkdir -p {folder}"
                              f" && cp -r client/node {folder}/fencedb)")
    if client == "java":
        return java_command("fencedb.Actor", top / "regress/client/java/actor",
                            top / "client/java/core/src/main/java", with_client=False), {}
    command, variables = command_of(client)
    return ([str(word).replace(str(CLIENTS), f"{top}/regress/client") for word in command],
            {"PYTHONPATH": str(top / "client/python"),
             "NODE_PATH": f"{top / folder}:{variables.get('NODE_PATH')}"})


def use_sqlite_library(monkeypatch, path):
    """The actors that start from now on load it, instead of their own."""
    for name in "FENCE_EXTENSION", "ACTOR_SQLITE_LIBRARY":
        monkeypatch.setenv(name, str(path))
