"""SQLite, the PostgreSQL extension and the SQL edition behind one interface, for stress_driver.py.

Statements are written for PostgreSQL. The SQLite session translates them."""
import contextlib
import os
import sqlite3
from collections import namedtuple
from functools import partial

import log_file
import psycopg
import variant
from pgserver import Server
from sql_edition import APP, INSTALLER, SqlServer

ERRORS = (psycopg.Error, sqlite3.Error)
SCHEMA = ["CREATE TABLE work(key text NOT NULL, epoch bigint NOT NULL, idx bigint, payload bytea)",
          "CREATE INDEX work_key ON work(key, epoch)",
          """SELECT fence.fence_protect('work', 'stress', '["key"]')"""]
WRITTEN = """
    SELECT key, epoch, 'entry' AS kind, CAST(idx AS text) AS name, payload
      FROM fence.oplog_entries WHERE namespace = 'stress'
    UNION ALL SELECT key, epoch, 'value', name, value
      FROM fence.fenced_values WHERE namespace = 'stress'
    UNION ALL SELECT key, epoch, 'row', CAST(idx AS text), payload FROM work"""

# connect: opens a session, in any process. server: None on SQLite.
# conflicts: the engine's own error codes that a superseded writer may get.
Database = namedtuple("Database", "connect server conflicts", defaults=[None, frozenset()])


def code_of(error):
    """The error's code, or "none". A lost connection often has none."""
    if isinstance(error, psycopg.Error):
        return error.sqlstate or "none"
    return log_file.code_of(error) or "none"


class Session:
    def value(self, statement, *parameters):
        return self.execute(statement, *parameters).fetchone()[0]

    def call(self, function, *arguments):
        return self.value(f"SELECT fence.{function}('stress'{', %s' * len(arguments)})", *arguments)

    def older(self, key, epoch):
        """The payloads that earlier owners have left, with spaces between them."""
        return self.value(f"SELECT {self.JOINED_PAYLOADS} FROM ({WRITTEN}) AS written"
                          " WHERE key = %s AND epoch < %s", key, epoch) or ""

    def close(self):
        self.connection.close()


class Sqlite(Session):
    JOINED_PAYLOADS = "group_concat(payload, ' ')"

    def __init__(self, path, library, name="driver", claimant=False):
        # The busy handler sleeps, so three busy writers would leave a claimant few chances.
        self.connection = log_file.connect(path, library, busy_ms=0 if claimant else 10000)
        if claimant:
            self.execute("PRAGMA synchronous = NORMAL")

    def execute(self, statement, *parameters):
        for theirs, ours in (("fence.", ""), ("%s", "?"), ("BEGIN", "BEGIN IMMEDIATE")):
            statement = statement.replace(theirs, ours)
        while True:
            try:
                return self.connection.execute(statement, parameters)
            except sqlite3.OperationalError as error:
                if error.sqlite_errorcode & 0xFF != sqlite3.SQLITE_BUSY:
                    raise
                os.sched_yield()

    def append_many(self, owner, idxs, payloads):
        rows = ", ".join(["('stress', ?, ?, ?, ?, ?)"] * len(idxs))
        self.execute(f"INSERT INTO fenced_append VALUES {rows}",
                     *(value for entry in zip(idxs, payloads) for value in (*owner, *entry)))

    def damage(self):
        return self.execute("SELECT * FROM fence_verify WHERE severity = 'error'").fetchall()


class Extension(Session):
    JOINED_PAYLOADS = "string_agg(encode(payload, 'escape'), ' ')"

    def __init__(self, dsn, name="driver", claimant=False):
        self.connection = psycopg.connect(dsn, autocommit=True, application_name=name)
        if claimant:  # the time to plan older() would hide a write that is only just late
            self.execute("SET plan_cache_mode = force_generic_plan")

    def execute(self, statement, *parameters):
        return self.connection.execute(statement, parameters)

    def append_many(self, owner, idxs, payloads):
        self.execute("SELECT fence.fenced_append_many('stress', %s, %s, %s, %s::bigint[], %s)",
                     *owner, idxs, payloads)

    def damage(self):
        return self.execute("SELECT * FROM fence.fence_verify()"
                            " WHERE severity = 'error'").fetchall()


class SqlEdition(Extension):
    def __init__(self, dsn, name="driver", claimant=False):
        super().__init__(dsn, name, claimant)
        if claimant:  # this edition takes claims at no other level
            self.execute("SET default_transaction_isolation = 'read committed'")

    def damage(self):
        return []  # this edition has no fence_verify


def sqlite(path, library):
    connect = partial(Sqlite, path, library)
    with contextlib.closing(connect()) as session:
        for statement in ("PRAGMA journal_mode = WAL", "SELECT fence_install()", *SCHEMA):
            session.execute(statement)
    return Database(connect)


@contextlib.contextmanager
def postgresql(edition, conf, without=None):
    """A new server with the "extension" or the "sql" edition, which may lack a layer."""
    if edition == "extension":
        with Server(build=without and variant.pg_build(without), conf=conf) as server:
            server.sql(";".join(SCHEMA))
            yield Database(partial(Extension, server.dsn()), server)
    else:
        with SqlServer(build=without and variant.sql_build(without), conf=conf) as server:
            server.sql_as(INSTALLER, ";".join(SCHEMA))
            if delay := conf.get("fence.evict_after"):
                server.sql_as(INSTALLER, f"SELECT fence.fence_config('evict_after', {delay})")
            yield Database(partial(SqlEdition, server.dsn(user=APP)), server, {"40001"})
