#!/usr/bin/env python3
"""Runs the shell commands in the table job, one at a time, and stores their outcomes.

You can run any number of workers. If one is paused for longer than its lease, another takes over
its job. When the paused worker resumes, its outcome is refused and it takes the next job.
"""
import argparse
import contextlib
import os
import subprocess
import time
from datetime import timedelta
from typing import Any

import psycopg

# One statement dequeues a job and acquires its key, so either both happen or neither. The job's
# row decides who is next, so the key needs no lease of its own.
TAKE = """
    UPDATE job SET attempt = attempt + 1, taken_until = clock_timestamp() + %s
    WHERE id = (SELECT id FROM job
                WHERE taken_until < clock_timestamp() AND NOT EXISTS (
                  SELECT FROM job_outcome AS o
                  WHERE o.job_id = job.id AND (o.state = 'done' OR o.attempt >= 3))
                ORDER BY id LIMIT 1 FOR NO KEY UPDATE SKIP LOCKED)
    RETURNING id, attempt, command, fence.fence_acquire('jobs', id, lease_ms => 0)"""
# FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
IS_DONE = """
    WITH on_primary AS (SELECT 1 FROM job_outcome WHERE job_id = %s AND state = 'done')
    SELECT * FROM on_primary FOR SHARE"""
EXTEND = "UPDATE job SET taken_until = clock_timestamp() + %s WHERE id = %s AND attempt = %s"
FINISH = """
    INSERT INTO job_outcome(job_id, attempt, state, output) VALUES (%s, %s, %s, %s)
    ON CONFLICT (job_id) DO UPDATE SET attempt = excluded.attempt, state = excluded.state,
      output = excluded.output, since = clock_timestamp()"""

# Another worker owns the job, or the database is a copy (ZF007). Other refusals are bugs.
LOST = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF009"}


def work(conn: psycopg.Connection[Any], lease: timedelta, job: int, attempt: int, command: str,
         owner: dict[str, str]) -> None:
    # The previous attempt could still commit between the snapshot of TAKE and its acquire.
    if conn.execute(IS_DONE, [job]).fetchone():
        return
    me = ("jobs", job, int(owner["epoch"]), owner["writer"])
    process = subprocess.Popen(command, shell=True, text=True, errors="replace",
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                               env={**os.environ, "JOB_ATTEMPT": str(attempt)})
    try:
        while True:  # no transaction is open while the command runs
            try:
                output, _ = process.communicate(timeout=lease.total_seconds() / 3)
                break
            except subprocess.TimeoutExpired:
                conn.execute("SELECT fence.fence_check(%s, %s, %s, %s)", me)
                conn.execute(EXTEND, [lease, job, attempt])
        state = "failed" if process.returncode else "done"
        with conn.transaction():  # COMMIT checks the assertion again
            conn.execute("SELECT fence.fence_assert(%s, %s, %s, %s)", me)
            conn.execute(FINISH, [job, attempt, state, output])
        print(f"job {job}: attempt {attempt} is {state}", flush=True)
    except psycopg.DatabaseError as error:
        if error.sqlstate not in LOST:
            raise
        print(f"job {job}: attempt {attempt} is refused:", error.sqlstate, error.diag.message_primary,
              flush=True)
    finally:
        process.kill()


def serve(conninfo: str, lease: timedelta) -> None:
    while True:
        try:
            # In autocommit, a frozen worker never holds the lock on a job's row.
            with psycopg.connect(conninfo, autocommit=True) as conn:
                while True:
                    if taken := conn.execute(TAKE, [lease]).fetchone():
                        work(conn, lease, *taken)
                    else:
                        time.sleep(0.1)
        except psycopg.OperationalError as error:  # an unfinished job is taken again later
            print("reconnecting:", error.sqlstate or "connection lost", flush=True)
            time.sleep(1)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--lease", type=float, default=30, help="lease duration in seconds")
parser.add_argument("conninfo")
options = parser.parse_args()
with contextlib.suppress(KeyboardInterrupt):
    serve(options.conninfo, timedelta(seconds=options.lease))
