"""Record locks: a key of its own for each test, the calls of those who want it, and a table whose
rows are changed under it only. Holders are numbers, of which owner() makes their UUIDs."""
import itertools
from typing import NamedTuple

import psycopg
from pgserver import Server
from scene import code_of, owner
from templates import RESET, copy_database, template

SCOPE = "locks"
DATABASES = itertools.count(1)
TABLE = f"""
    CREATE TABLE account (id text NOT NULL, part int NOT NULL, v text NOT NULL, PRIMARY KEY (id, part));
    SELECT fence.fence_protect('account', '{SCOPE}', '["id"]', by => 'delegation')"""


class Database:
    """Of a server, for who changes the membership, which ends all delegations: stands where a
    server does."""

    def __init__(self, server, installs_anew=False):
        self.server = server
        self.name = f"test_home{next(DATABASES)}"
        copy_database(server, "template1" if installs_anew else template(server), self.name)
        with self.connect() as session:
            session.execute("CREATE EXTENSION fence" if installs_anew else RESET)

    def sql(self, text):
        return self.server.sql(text, self.name)

    def dsn(self, **more):
        return self.server.dsn(dbname=self.name, **more)

    connect = Server.connect

    def drop(self):
        self.server.sql(f"DROP DATABASE {self.name} WITH (FORCE)", "postgres")


def make_table(server):
    if server.sql("SELECT to_regclass('account') IS NULL") == "t":
        server.sql(TABLE)


class Grant(NamedTuple):
    token: str
    remaining_ms: int
    recovery: bool
    home: str


def read(answer):
    return Grant(answer["token"], int(answer["remaining_ms"]), answer["recovery"], answer["home"])


def outcome(call, *arguments, **named):
    """What it answers, or the code of its refusal."""
    try:
        return call(*arguments, **named)
    except psycopg.Error as error:
        return code_of(error)


class Lock:
    """connection: what the calls go by that name no other; in autocommit."""

    def __init__(self, connection, key, scope=SCOPE):
        self.connection = connection
        self.key = key
        self.scope = scope
        self.name = f"'{scope}', '{key}'"

    def ask(self, sql, *values, by=None):
        return (by or self.connection).execute(sql, values).fetchone()[0]

    # ---- calls ---------------------------------------------------------------------

    def grant_sql(self, holder, lease_ms=60_000, wait_ms=0, **more):
        """more: request_id, node, membership_epoch."""
        named = "".join(f", {name} => '{value}'" for name, value in more.items())
        return f"SELECT fence.delegation_grant({self.name}, '{owner(holder)}', {lease_ms}, {wait_ms}{named})"

    def grant(self, holder, lease_ms=60_000, wait_ms=0, by=None, **more):
        return read(self.ask(self.grant_sql(holder, lease_ms, wait_ms, **more), by=by))

    def renew(self, holder, token, lease_ms=60_000, by=None):
        return read(self.ask(f"SELECT fence.delegation_renew({self.name}, %s, %s, %s)", owner(holder), token,
                             lease_ms, by=by))

    def release_sql(self, holder, token):
        return f"SELECT fence.delegation_release({self.name}, '{owner(holder)}', '{token}')"

    def release(self, holder, token, by=None):
        return self.ask(self.release_sql(holder, token), by=by)

    def recall(self, by=None):
        return self.ask(f"SELECT fence.delegation_recall({self.name})", by=by)

    def accept(self, holder, token, by=None):
        return self.ask(f"SELECT fence.delegation_accept({self.name}, %s, %s)", owner(holder), token, by=by)

    def assert_sql(self, holder, token):
        return f"SELECT fence.delegation_assert({self.name}, '{owner(holder)}', '{token}')"

    # ---- the protected table -------------------------------------------------------

    def write_sql(self, value, part=1):
        return (f"INSERT INTO account VALUES ('{self.key}', {part}, '{value}')"
                " ON CONFLICT (id, part) DO UPDATE SET v = EXCLUDED.v")

    def stage(self, holder, token, value, by):
        """A write in a transaction that stays open."""
        by.execute("BEGIN")
        by.execute(self.assert_sql(holder, token))
        by.execute(self.write_sql(value))

    def write(self, holder, token, value, by=None):
        """The same, committed."""
        by = by or self.connection
        with by.transaction():
            by.execute(self.assert_sql(holder, token))
            by.execute(self.write_sql(value))

    def value(self, by=None):
        row = (by or self.connection).execute("SELECT v FROM account WHERE id = %s", [self.key]).fetchone()
        return row and row[0]

    # ---- what the server says ------------------------------------------------------

    def holder(self):
        """(fingerprint, newest token, whether it is asked back), or None."""
        return self.connection.execute("SELECT holder, token, recalled FROM fence.delegations"
                                       " WHERE scope = %s AND key = %s", [self.scope, self.key]).fetchone()

    def is_held_by(self, holder, token):
        found = self.holder()
        return found is not None and found[:2] == (self.fingerprint(holder), token)

    def fingerprint(self, holder):
        return self.ask("SELECT fence.fence_fingerprint(%s)", owner(holder))

    def pending(self, holder):
        """The tokens that the holder should give back."""
        found = self.connection.execute("SELECT token FROM fence.delegation_pending(%s)"
                                        " WHERE scope = %s AND key = %s", [owner(holder), self.scope, self.key])
        return [token for token, in found]

    def waiters(self):
        """Their processes."""
        found = self.connection.execute("SELECT pid FROM fence.delegation_waiters WHERE scope = %s AND key = %s",
                                        [self.scope, self.key])
        return {pid for pid, in found}

    def stored(self, column):
        return self.ask(f"SELECT {column} FROM fence_internal.delegation WHERE scope = %s AND key = %s",
                        self.scope, self.key)
