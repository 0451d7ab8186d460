#!/usr/bin/env python3
"""Runs the due tasks in the table schedule while this process is the leader.

Start several: one leads and the others wait. A leader that is paused for longer than its lease
is replaced. When it resumes, its next write is refused and it waits with the others.
"""
import argparse
import contextlib
import time
import uuid
from typing import Any

import psycopg

CAMPAIGN = "SELECT fence.fence_campaign('services', 'scheduler', %s, %s, %s)"
RUN_DUE = """
    WITH due AS (
      UPDATE schedule SET due = clock_timestamp() + every
      WHERE due < clock_timestamp() RETURNING task)
    INSERT INTO run(task, term) SELECT task, %s FROM due"""

# Another process leads, or the database is a copy (ZF007). Other refusals are bugs.
LOST = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF009"}


def lead(conn: psycopg.Connection[Any], name: str, lease_ms: int, term: int, writer: str) -> None:
    me = ("services", "scheduler", term, writer)
    print(f"{name} leads, term {term}", flush=True)
    try:
        while True:
            conn.execute("SELECT fence.fence_renew(%s, %s, %s, %s, %s)", (*me, lease_ms))
            with conn.transaction():  # COMMIT checks the assertion again
                conn.execute("SELECT fence.fence_assert(%s, %s, %s, %s)", me)
                conn.execute(RUN_DUE, [term])
            time.sleep(0.1)
    except psycopg.DatabaseError as error:
        if error.sqlstate not in LOST:
            raise
        print(f"{name}: term {term} is over:", error.sqlstate, error.diag.message_primary,
              flush=True)
    finally:
        conn.execute("SELECT fence.fence_release(%s, %s, %s, %s)", me)


def campaign(conn: psycopg.Connection[Any], name: str, lease_ms: int) -> tuple[int, str]:
    """Polls, because a statement that waits would hold back VACUUM in the whole database."""
    writer = str(uuid.uuid4())
    while True:
        [(got,)] = conn.execute(CAMPAIGN, [writer, lease_ms, name])
        if got["owned"]:
            return int(got["epoch"]), writer
        time.sleep(0.2)


def serve(name: str, conninfo: str, lease_ms: int) -> None:
    while True:
        try:
            with psycopg.connect(conninfo, autocommit=True) as conn:
                while True:
                    lead(conn, name, lease_ms, *campaign(conn, name, lease_ms))
        except psycopg.OperationalError as error:
            print(f"{name} is reconnecting:", error.sqlstate or "connection lost", flush=True)
            time.sleep(1)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--lease", type=float, default=10, help="lease duration in seconds")
parser.add_argument("name")
parser.add_argument("conninfo")
options = parser.parse_args()
with contextlib.suppress(KeyboardInterrupt):
    serve(options.name, options.conninfo, int(options.lease * 1000))
