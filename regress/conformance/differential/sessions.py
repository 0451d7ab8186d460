"""Three sessions on one PostgreSQL database, whose statements can block or be terminated."""
import json
import select
import time

import psycopg
from program import wait_until
from psycopg import pq

NAMES = "ABC"
EVICT_AFTER_MS = 100
BLOCKED, TERMINATED = "blocked", "terminated"
# For a statement that has ended on the other edition.
LONGEST_WAIT_S = 10


class Sessions:
    def __init__(self, server, database, user):
        self.dsn = server.dsn(dbname=database, user=user)
        self.observer = server.connect(dbname=database)
        self.connections = {name: psycopg.connect(self.dsn, autocommit=True) for name in NAMES}
        self.pids = {name: one.info.backend_pid for name, one in self.connections.items()}
        self.running = {}  # a session: what its statement has answered so far

    def close(self):
        self.observer.execute("SELECT pg_terminate_backend(unnest(%s))", [[*self.pids.values()]])
        for connection in (self.observer, *self.connections.values()):
            connection.close()

    def ask(self, sql, *values):
        return self.observer.execute(sql, values).fetchone()[0]

    def reconnect(self, name):
        """Returns when the old backend has released its locks."""
        self.ask("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = %s"
                 " UNION ALL SELECT false", self.pids[name])
        self.connections[name].close()
        wait_until(lambda: not self.is_listed(name))
        self.running.pop(name, None)
        self.connections[name] = psycopg.connect(self.dsn, autocommit=True)
        self.pids[name] = self.connections[name].info.backend_pid

    def is_listed(self, name):
        return self.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s", self.pids[name])

    def status(self, name):
        return self.connections[name].pgconn.transaction_status

    def idle_in_transaction(self):
        return [name for name in NAMES if self.status(name) in (
            pq.TransactionStatus.INTRANS, pq.TransactionStatus.INERROR)]

    def wait_until_due(self, besides):
        """Until the next statement would evict the idle transactions at once, if at all."""
        pids = [self.pids[name] for name in self.idle_in_transaction() if name != besides]
        wait_until(lambda: not pids or not self.ask(
            "SELECT count(*) FROM pg_stat_activity WHERE pid = ANY (%s)"
            " AND state_change > clock_timestamp() - %s * interval '1 ms'",
            pids, EVICT_AFTER_MS + 3))

    def terminated(self):
        """A backend that has been signalled answers no further statement."""
        return {name for name in self.idle_in_transaction() if self.run(name, "") == TERMINATED}

    def run(self, name, sql):
        self.send(name, sql)
        return self.finish(name)

    def send(self, name, sql):
        self.running[name] = None
        try:
            self.connections[name].pgconn.send_query(sql.encode())
        except psycopg.OperationalError:
            self.running[name] = TERMINATED

    def has_ended(self, name, seconds=0.002):
        connection = self.connections[name].pgconn
        try:
            select.select([connection.socket], [], [], seconds)
            connection.consume_input()
            while not connection.is_busy():
                if (result := connection.get_result()) is None:
                    return True
                self.running[name] = answer_of(result)
        except psycopg.OperationalError:
            self.running[name] = TERMINATED
            return True
        # Not even after FATAL: until libpq has read the end, its status would show a live session.
        return False

    def finish(self, name, or_blocked=False):
        """The statement's answer, or BLOCKED. Unless or_blocked, that takes LONGEST_WAIT_S."""
        deadline = time.monotonic() + LONGEST_WAIT_S
        while not self.has_ended(name):
            if time.monotonic() > deadline or or_blocked and self.is_blocked(name):
                return BLOCKED
        return self.running.pop(name)

    def blockers(self, name):
        """The extension polls behind a claimant whose deadline comes before its own timeout."""
        pids = self.ask("""
            SELECT pg_blocking_pids(me) || ARRAY(
              SELECT l.pid FROM pg_stat_activity AS a JOIN pg_locks AS l ON l.pid <> me
              WHERE a.pid = me AND a.wait_event_type = 'Extension'
                AND l.locktype = 'advisory' AND l.mode = 'ExclusiveLock' AND l.granted)
            FROM CAST(%s AS integer) AS me""", self.pids[name])
        return {other for other in NAMES if self.pids[other] in pids}

    def is_blocked(self, name):
        """By a session that goes on only with a later step: one that has not been evicted, and is
        not itself waiting for this one."""
        def stays(other):
            if other in self.running:
                return name not in self.blockers(other) and bool(self.blockers(other))
            return self.run(other, "") != TERMINATED
        return any(map(stays, self.blockers(name))) and bool(self.blockers(name))

    def cancel(self, name):
        """The SQL edition can miss a cancel that coincides with one of its timeouts."""
        def is_cancelled():
            self.connections[name].cancel()
            return self.has_ended(name, 0.5)
        wait_until(is_cancelled)
        return self.running.pop(name)


def answer_of(result):
    """An SQLSTATE, a command tag, or the one value."""
    if result.status == pq.ExecStatus.FATAL_ERROR:
        code = (result.error_field(pq.DiagnosticField.SQLSTATE) or b"57P01").decode()
        return TERMINATED if code == "57P01" else code
    if result.status != pq.ExecStatus.TUPLES_OK:
        return (result.command_status or b"").decode()
    text = result.get_value(0, 0).decode()
    return json.loads(text) if text.startswith(("{", "[")) else text
