"""Runs locking/: fence_lock as an application calls it, without a client of Fence.

For each line with a lease, a program begins a transaction, locks the wallet, reads it and prints
"holds". At the next line, it stores one cent more and commits."""
import contextlib
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from java_programs import java_command, jdbc_url
from node_modules import generate_prisma, newest_node
from places import NOT_ON_SQLITE
from pooler import Pooler
from program import LONGEST
from psycopg.conninfo import conninfo_to_dict

HERE = Path(__file__).parent / "locking"
SCHEMA = HERE.parents[1] / "client/node/hooked/schema.prisma"
IN_GATE = [("django", "sql", "direct"), ("prisma", "postgresql", "pgbouncer"),
           ("jdbc", "sql", "pgbouncer")]
COMBINATIONS = [(framework, engine, route) for framework in ("django", "prisma", "jdbc")
                for engine in ("postgresql", "sql") for route in ("direct", "pgbouncer")]


@pytest.fixture(name="cents")
def wallet(database):
    """The table is unprotected, so that only the lock can prevent a lost update."""
    database.rows("CREATE TABLE wallet AS SELECT 0 AS cents")
    return lambda: database.rows("SELECT cents FROM wallet")[0][0]


def command_of(framework, folder):
    if framework == "jdbc":
        return java_command("Locking", HERE / "Locking.java")
    if framework == "django":
        return [sys.executable, HERE / "with_django.py"]
    node = newest_node(folder)
    generate_prisma(node, Path(shutil.copy(SCHEMA, folder)))
    return [node, shutil.copy(HERE / "with_prisma.js", folder)]


@pytest.fixture(name="programs")
def three_programs(framework, route, place, start, tmp_path):
    command, where = command_of(framework, tmp_path), conninfo_to_dict(place[1])
    pooled = route == "pgbouncer"
    with Pooler(place.server, connections=3) if pooled else contextlib.nullcontext() as pooler:
        dsn = pooler.dsn(where["user"], where["dbname"]) if pooled else place[1]
        variables = {f"PG{name.upper()}": value for name, value in conninfo_to_dict(dsn).items()}
        variables |= {"PGDATABASE": where["dbname"],
                      "JDBC_URL": jdbc_url(dsn) + "&prepareThreshold=0" * pooled}
        programs = [start(*command, environment=variables, takes_orders=True) for _ in range(3)]
        assert [program.answer() for program in programs] == ["ready"] * 3
        yield programs


def request(program, idle=0):
    assert program.ask(60000) == "holds"
    time.sleep(idle)
    return program.ask("commit")


@pytest.mark.newest
@pytest.mark.expects_in_log("fence terminated process")
@pytest.mark.parametrize("framework, engine, route", [
    pytest.param(*one, marks=() if one in IN_GATE else pytest.mark.long) for one in COMBINATIONS])
def test_idle_holders_commit_and_a_frozen_one_is_evicted_after_its_lease(programs, cents):
    with ThreadPoolExecutor(3) as threads:  # Each idles for longer than evict_after.
        assert list(threads.map(request, programs, [1.5] * 3)) == ["committed"] * 3
    assert cents() == 3

    frozen, *rivals = programs
    began = time.monotonic()
    assert frozen.ask(2500) == "holds"
    frozen.freeze()
    assert request(rivals[0]) == "committed"
    assert time.monotonic() - began >= 2.5
    assert request(rivals[1]) == "committed"
    frozen.thaw()
    assert frozen.ask("commit").startswith("failed:")
    assert cents() == 5


@pytest.mark.long(but="postgresql")
@NOT_ON_SQLITE
def test_the_lock_and_an_update_in_one_autocommit_string_lose_no_increment(place, cents, start):
    threads, rounds = 4, 10
    program = start(*java_command("Locking", HERE / "Locking.java"), threads, rounds,
                    environment={"JDBC_URL": jdbc_url(place[1])})
    assert program.process.wait(4 * LONGEST) == 0
    assert cents() == threads * rounds
