#!/usr/bin/env python3
"""Runs the due tasks in the table schedule while this process is the leader.

Start several: one leads and the others wait. A leader that is paused for longer than its lease
is replaced. When it resumes, its next write is refused and it waits with the others.
"""
import argparse
import contextlib
import json
import os
import sqlite3
import time

# A short wait, because Python handles Ctrl-C only between statements.
ACQUIRE = "SELECT try_fence_acquire('services', 'scheduler', ?, 1000)"
TAKE_DUE = """
    UPDATE schedule SET due = julianday('now') + every / 86400.0
    WHERE due < julianday('now') RETURNING task"""

# Another process leads, or the file is an older copy (ZF007). Other refusals are bugs.
LOST = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF009"}


def lead(db: sqlite3.Connection, name: str, lease_ms: int, term: int, writer: str) -> None:
    me = ("services", "scheduler", term, writer)
    print(f"{name} leads, term {term}", flush=True)
    try:
        while True:
            db.execute("SELECT fence_renew(?, ?, ?, ?, ?)", (*me, lease_ms)).fetchall()
            with db:
                db.execute("BEGIN IMMEDIATE")
                db.execute("SELECT fence_assert(?, ?, ?, ?)", me).fetchall()
                for task, in db.execute(TAKE_DUE).fetchall():
                    db.execute("INSERT INTO run(task, term) VALUES (?, ?)", (task, term))
            time.sleep(0.1)
    except sqlite3.DatabaseError as error:
        if str(error)[:5] not in LOST:
            raise
        print(f"{name}: term {term} is over:", str(error).partition(";")[0], flush=True)
    finally:
        with contextlib.suppress(sqlite3.OperationalError):  # A busy file must not hide Ctrl-C.
            db.execute("SELECT fence_release(?, ?, ?, ?)", me).fetchall()


def serve(name: str, path: str, lease_ms: int) -> None:
    db = sqlite3.connect(path, timeout=lease_ms / 1000)
    db.enable_load_extension(True)
    db.load_extension(os.environ.get("FENCE_EXTENSION", "fence"))
    while True:
        try:
            got = json.loads(db.execute(ACQUIRE, [lease_ms]).fetchall()[0][0])
            if got["owned"]:
                lead(db, name, lease_ms, int(got["epoch"]), got["writer"])
        except sqlite3.OperationalError as error:
            if not error.sqlite_errorname.startswith("SQLITE_BUSY"):
                raise
            print("the file is busy", flush=True)  # for a whole lease, so any term is over


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--lease", type=float, default=10, help="lease duration in seconds")
parser.add_argument("name")
parser.add_argument("file")
options = parser.parse_args()
with contextlib.suppress(KeyboardInterrupt):
    serve(options.name, options.file, int(options.lease * 1000))
