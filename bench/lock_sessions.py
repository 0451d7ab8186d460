"""Ways to lock a name with PostgreSQL, by the server's wire protocol alone: what
psycopg adds to it would cost more than many a lock. lock() is False where another has the name and the
server does not let one wait."""
import json
import uuid

import psycopg
from stage import wal_usage


class Session:
    statements = {}  # name -> text
    polls = False    # who waits has to ask again and again

    def __init__(self, dsn):
        self.connection = psycopg.connect(dsn, autocommit=True)
        self.me = str(uuid.uuid4())
        self.requests = 0
        for name, text in self.statements.items():
            self.connection.pgconn.prepare(name.encode(), text.encode())

    def run(self, name, *values):
        """The first column of the first row; None: there is no row."""
        self.requests += 1
        found = self.connection.pgconn.exec_prepared(name.encode(), [value.encode() for value in values])
        if found.error_message:
            raise RuntimeError(found.error_message.decode())
        return found.get_value(0, 0).decode() if found.ntuples else None

    def usage(self):
        """(flushes, bytes of WAL) of the server, this session's included."""
        return wal_usage(self.connection)

    def processes(self):
        return [self.connection.info.backend_pid]


class Delegation(Session):
    title = "Fence: grant, release"
    statements = {
        "lock": "SELECT fence.delegation_grant('bench', $1, $2, 300000, 10000)->>'token'",
        "renew": "SELECT fence.delegation_renew('bench', $1, $2, $3, 300000)->>'token'",
        "unlock": "SELECT fence.delegation_release('bench', $1, $2, $3)",
        "begin": "BEGIN",
        "assert": "SELECT fence.delegation_assert('bench', $1, $2, $3)",
        "write": "UPDATE protected SET value = value + 1 WHERE key = $1",
        "write plainly": "UPDATE plain SET value = value + 1 WHERE key = $1",
        "commit": "COMMIT"}
    token = ""

    def lock(self, name):
        self.token = self.run("lock", name, self.me)
        return True

    def renew(self, name):
        self.token = self.run("renew", name, self.me, self.token)

    def unlock(self, name):
        self.run("unlock", name, self.me, self.token)

    def write(self, name):
        self.run("begin")
        self.run("assert", name, self.me, self.token)
        self.run("write", name)
        self.run("commit")

    def write_plainly(self, name):
        self.run("begin")
        self.run("write plainly", name)
        self.run("commit")


class Acquire(Session):
    title = "Fence: acquire, release"
    statements = {"lock": "SELECT fence.fence_acquire('bench', $1, 300000, 10000)",
                  "renew": "SELECT fence.fence_renew('bench', $1, $2, $3, 300000)",
                  "unlock": "SELECT fence.fence_release('bench', $1, $2, $3)"}
    owner = "", ""

    def lock(self, name: str) -> bool:
        lease = json.loads(self.run("lock", name))
        self.owner = lease["epoch"], lease["writer"]
        return True

    def renew(self, name: str) -> None:
        self.run("renew", name, *self.owner)

    def unlock(self, name: str) -> None:
        self.run("unlock", name, *self.owner)


class Advisory(Session):
    title = "pg_advisory_lock, pg_advisory_unlock"
    statements = {"lock": "SELECT pg_advisory_lock(hashtext($1))",
                  "unlock": "SELECT pg_advisory_unlock(hashtext($1))"}

    def lock(self, name):
        self.run("lock", name)
        return True

    def unlock(self, name):
        self.run("unlock", name)


class Table(Session):
    title = "lock table: UPDATE, UPDATE"
    statements = {
        "lock": "UPDATE lock SET owner = $2, until = now() + interval '30 s'"
                " WHERE name = $1 AND (owner IS NULL OR until < now()) RETURNING 1",
        "renew": "UPDATE lock SET until = now() + interval '30 s' WHERE name = $1 AND owner = $2 RETURNING 1",
        "unlock": "UPDATE lock SET owner = NULL WHERE name = $1 AND owner = $2"}
    polls = True

    def lock(self, name):
        return self.run("lock", name, self.me) is not None

    def renew(self, name: str) -> None:
        if self.run("renew", name, self.me) is None:
            raise RuntimeError(f"the lease on {name} was lost")

    def unlock(self, name):
        self.run("unlock", name, self.me)


class RowLock(Session):
    title = "BEGIN, SELECT … FOR UPDATE, COMMIT"
    statements = {"begin": "BEGIN", "lock": "SELECT 1 FROM lock_row WHERE name = $1 FOR UPDATE",
                  "commit": "COMMIT"}

    def lock(self, name):
        self.run("begin")
        self.run("lock", name)
        return True

    def unlock(self, _):
        self.run("commit")
