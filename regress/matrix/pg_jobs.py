"""Makes a cell's calls from pg_cron's background workers, in place of a client's session.

pg_cron starts a job once a minute, or when the server starts. So all workers start with the server,
and each waits for an advisory lock of its own. Then it calls a procedure that is written for it."""
import re

from matrix.pg_cell import Answers, Ended, Session
from pghost import is_running
from pgserver import DATABASE, USER
from program import wait_until

MOST_JOBS = 200  # pg_cron runs no more than any of these three limits allows
# The scheduler's own commits must not wait for a standby.
SETTINGS = {"shared_preload_libraries": "pg_cron", "cron.use_background_workers": "on",
            "cron.max_running_jobs": MOST_JOBS, "max_worker_processes": MOST_JOBS + 5,
            "max_connections": MOST_JOBS, "synchronous_commit": "local"}
# The loop ends when the test has connected and taken the lock.
COMMAND = """DO $$ BEGIN
  WHILE pg_try_advisory_lock_shared(%1$s) LOOP
    PERFORM pg_advisory_unlock_shared(%1$s), pg_sleep(0.02);
  END LOOP;
  PERFORM pg_advisory_xact_lock_shared(%1$s);
  CALL job();
END $$"""
# The scheduler reads one worker's messages at a time, so the answers come from the server's log.
ANSWERS_IN_LOG = f"ALTER DATABASE {DATABASE} SET log_min_messages = notice"
# For statements that PL/pgSQL can run too, and whose results are notices.
CONTEXTS = "procedure", "loop", "deferred_trigger"


class Jobs:
    """Serves `count` runs after each start of the server. `restart` restarts it."""

    def __init__(self, host, count, restart, user=USER):
        self.host, self.count, self.restart, self.user = host, count, restart, user
        self.keeper, self.turns = Session(host), None

    def __enter__(self):
        self.host.sql(f"""{ANSWERS_IN_LOG}; CREATE EXTENSION IF NOT EXISTS pg_cron;
            DELETE FROM cron.job_run_details;
            INSERT INTO cron.job(schedule, command, nodeport, database, username)
              SELECT '@reboot', format($f${COMMAND}$f$, i), 0, '{DATABASE}', '{self.user}'
              FROM generate_series(1, {self.count}) AS i""", "postgres")
        self.restart()
        self.take_locks()
        return self

    def __exit__(self, *_):
        try:
            self.wait_for_end("succeeded", "failed")
        finally:
            self.keeper.close()
            self.host.sql("DELETE FROM cron.job", "postgres")

    def wait_for_end(self, *statuses):
        """Ends the unused workers, and waits until each job has one of these statuses.

        A job that fails can show as succeeded for a moment: the scheduler records that for each
        notice of a worker that has exited, before it reads the error."""
        def have_ended():
            self.keeper.succeed("SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                                " WHERE backend_type = 'pg_cron'")
            found = self.host.sql("SELECT status FROM cron.job_run_details", "postgres").split()
            return len(found) >= self.count and {*found} <= {*statuses}
        wait_until(have_ended)

    def take_locks(self):
        self.keeper.close()
        self.keeper.succeed(f"SELECT pg_advisory_lock(generate_series(1, {self.count}))")
        wait_until(lambda: len(self.waiting()) == self.count, 120)
        self.turns = enumerate(self.waiting(), 1)

    def waiting(self):
        return self.keeper.succeed("SELECT pid FROM pg_locks WHERE locktype = 'advisory'"
                                   " AND NOT granted ORDER BY objid").results

    def run(self, messages):
        """Each message is a transaction. pg_cron commits the last, after reporting the job done."""
        turn, pid = next(self.turns)
        body = "; COMMIT; ".join(one[5:-1].decode() for one in messages)
        self.keeper.succeed("CREATE OR REPLACE PROCEDURE job() LANGUAGE plpgsql"
                            f" AS $job$ BEGIN {body}; END $job$")
        with self.host.log_file.open() as log:
            log.seek(0, 2)
            self.keeper.succeed(f"SELECT pg_advisory_unlock({turn})")
            wait_until(lambda: not is_running(pid))
            lines = re.findall(rf"\[{pid}\] (\w+) (\w+):  (.*)", log.read())
        answers = Answers([], [], [])
        for code, severity, message in lines:
            if (code, severity) == ("08007", "LOG"):  # a job's result is its status, not a notice
                raise Ended(Answers([], [(code, message)], []))
            answers.add(severity, code, message)
        return answers

    def leaves_no_lock(self):
        """The worker has exited."""

    def close(self):
        """The next run has another worker anyway."""
