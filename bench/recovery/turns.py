"""The work of every contestant in Python. The programs in Node and Go follow the same protocol:

    PROGRAM NAME KIND LABEL LEASE_SECONDS SHARDS

A program finds the database through PGHOST and the like. While it owns a shard, it calls the
function NAME(shard, term, label) in a transaction once a second. A leader owns shard 0. `term` is
the time at which the work began.

After the input line `between` or `inside`, the next turn prints `paused SHARD` and waits for the
line `go`: before it begins its transaction, or before it commits. When that turn has ended in any
way, it prints `resumed`."""
import os
import sys
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

import psycopg

NAME, KIND, LABEL = sys.argv[1:4]
LEASE, SHARDS = map(int, sys.argv[4:])
Connection = psycopg.Connection[Any]

pauses: list[str] = []
go = threading.Event()


def read_orders() -> None:
    # Not sys.stdin, whose lock a daemon thread must not hold when the interpreter exits.
    for line in open(0, "rb", buffering=0, closefd=False):
        if line == b"go\n":
            go.set()
        else:
            pauses.append(line.decode().strip())
    os._exit(0)


def start() -> None:
    threading.Thread(target=read_orders, daemon=True).start()
    os.write(1, b"ready\n")


def take_turn(transaction: Callable[[], AbstractContextManager[Connection]], shard: int,
              term: float) -> None:
    try:
        place = pauses.pop()
    except IndexError:
        place = ""

    def pause(here: str) -> None:
        if here == place:
            os.write(1, f"paused {shard}\n".encode())
            go.wait()

    try:
        pause("between")
        with transaction() as db:
            db.execute(f"SELECT {NAME}(%s, %s, %s)", [shard, term, LABEL])
            pause("inside")
    finally:
        if place:
            os.write(1, b"resumed\n")
