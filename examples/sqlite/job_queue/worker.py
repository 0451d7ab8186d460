#!/usr/bin/env python3
"""Runs the shell commands in the table job, one at a time, and stores their outcomes.

You can run any number of workers. If one is paused for longer than its lease, another takes over
its job. When the paused worker resumes, its outcome is refused and it takes the next job.
"""
import argparse
import contextlib
import json
import os
import sqlite3
import subprocess
import time

# One statement dequeues a job and acquires its key, so either both happen or neither. The job's
# row decides who is next, so the key needs no lease of its own.
TAKE = """
    UPDATE job SET attempt = attempt + 1, taken_until = julianday('now') + ? / 86400.0
    WHERE id = (SELECT id FROM job
                WHERE taken_until < julianday('now') AND NOT EXISTS (
                  SELECT 1 FROM job_outcome AS o
                  WHERE o.job_id = job.id AND (o.state = 'done' OR o.attempt >= 3))
                ORDER BY id LIMIT 1)
    RETURNING id, attempt, command, fence_acquire('jobs', id, 0)"""
EXTEND = "UPDATE job SET taken_until = julianday('now') + ? / 86400.0 WHERE id = ? AND attempt = ?"
FINISH = """
    INSERT INTO job_outcome(job_id, attempt, state, output) VALUES (?, ?, ?, ?)
    ON CONFLICT (job_id) DO UPDATE SET attempt = excluded.attempt, state = excluded.state,
      output = excluded.output"""

# Another worker owns the job, or the file is an older copy (ZF007). Other refusals are bugs.
LOST = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF009"}


def work(db: sqlite3.Connection, lease: float, job: int, attempt: int, command: str,
         acquired: str) -> None:
    owner = json.loads(acquired)
    me = ("jobs", job, int(owner["epoch"]), owner["writer"])
    process = subprocess.Popen(command, shell=True, text=True, errors="replace",
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                               env={**os.environ, "JOB_ATTEMPT": str(attempt)})
    try:
        while True:  # no transaction is open while the command runs
            try:
                output, _ = process.communicate(timeout=lease / 3)
                break
            except subprocess.TimeoutExpired:
                with db:
                    db.execute("SELECT fence_check(?, ?, ?, ?)", me).fetchall()
                    db.execute(EXTEND, (lease, job, attempt))
        state = "failed" if process.returncode else "done"
        with db:
            db.execute("BEGIN IMMEDIATE")
            db.execute("SELECT fence_assert(?, ?, ?, ?)", me).fetchall()
            db.execute(FINISH, (job, attempt, state, output))
        print(f"job {job}: attempt {attempt} is {state}", flush=True)
    except sqlite3.DatabaseError as error:
        if str(error)[:5] not in LOST:
            raise
        print(f"job {job}: attempt {attempt} is refused:", str(error).partition(";")[0], flush=True)
    finally:
        process.kill()


def serve(path: str, lease: float) -> None:
    db = sqlite3.connect(path, timeout=lease)
    db.enable_load_extension(True)
    db.load_extension(os.environ.get("FENCE_EXTENSION", "fence"))
    while True:
        try:
            with db:
                taken = db.execute(TAKE, [lease]).fetchall()
            if taken:
                work(db, lease, *taken[0])
            else:
                time.sleep(0.1)
        except sqlite3.OperationalError as error:
            if not error.sqlite_errorname.startswith("SQLITE_BUSY"):
                raise
            print("the file is busy", flush=True)  # for a whole lease: the job is taken again


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--lease", type=float, default=30, help="lease duration in seconds")
parser.add_argument("file")
options = parser.parse_args()
with contextlib.suppress(KeyboardInterrupt):
    serve(options.file, options.lease)
