"""A new database for one comparison, so that none inherits the tables of another."""
import contextlib
import itertools
import json
from typing import Any

import psycopg
from load import Load
from variants import SCHEMA
from work import NAMESPACE, PAYLOAD_BYTES, PREFIX, WRITER, key_in_sql, key_of

PAYLOAD = f"repeat('x', {PAYLOAD_BYTES})::bytea"
KEYS = 32
CHUNK = 5000
# The server settles on a plan after five times.
WARM_UP = 8


def chunks(items):
    return (items[start:start + CHUNK] for start in range(0, len(items), CHUNK))


def wal_usage(connection: psycopg.Connection[Any]) -> Any:
    """(flushes, bytes) of the server's WAL, that session's included."""
    flushes = ("wal_sync" if connection.info.server_version < 180000 else
               "(SELECT sum(fsyncs)::bigint FROM pg_stat_io WHERE object = 'wal' AND context = 'normal')")
    connection.execute("SELECT pg_stat_force_next_flush()")
    return connection.execute(f"SELECT {flushes}, wal_bytes::bigint FROM pg_stat_wal").fetchone()


class Stage(contextlib.ExitStack):
    """variants: names; each gets a table like that of Fence's entries, with the same rows in it.
    The database stays until the next stage is made."""
    database = "bench"

    def __init__(self, server, variants=(), entries=300):
        super().__init__()
        self.server, self.dsn = server, server.dsn(dbname=self.database)
        with psycopg.connect(server.dsn(), autocommit=True) as other:
            other.execute(f"DROP DATABASE IF EXISTS {self.database} (FORCE)")
            other.execute(f"CREATE DATABASE {self.database}")
        self.session = self.connect()
        self.install()
        self.tables = [name for name in variants if name != "fence"]
        self.first_idxs = itertools.count(10**9, 10**9)  # each Load appends above those before it
        if variants:
            self.make_logs(entries)

    def install(self) -> None:
        self.sql("SET synchronous_commit = off; CREATE EXTENSION fence")

    def connect(self):
        return self.enter_context(contextlib.closing(psycopg.connect(self.dsn, autocommit=True)))

    def sql(self, text, *values):
        return self.session.execute(text, values or None, prepare=False)

    def value(self, text, *values):
        return self.sql(text, *values).fetchone()[0]

    def make_logs(self, entries):
        self.sql(SCHEMA)
        for table in self.tables:
            self.sql(f"CREATE TABLE {table}(LIKE fence_internal.entry INCLUDING ALL)")
        keys = [key_of(number) for number in range(KEYS)]
        self.claim(keys)
        self.sql("INSERT INTO owner SELECT %s, unnest(%s::text[]), 1, %s", NAMESPACE, keys, WRITER)
        self.fill(range(KEYS), range(entries))

    def claim(self, keys, epoch=1):
        for some in chunks(keys):
            self.sql("SELECT fence.oplog_metadata_upsert_many(%s, %s, %s) IS NULL", NAMESPACE,
                     json.dumps([{"key": key, "epoch": epoch} for key in some]), WRITER)

    def fill(self, numbers, idxs, prefix=PREFIX, epoch=1):
        """These entries for each of these keys, in every table and in one order."""
        for some in chunks(numbers):
            row = f"generate_series({idxs.start}, {idxs.stop - 1}), {epoch}, '{NAMESPACE}', {key_in_sql('n', prefix)}, {PAYLOAD}"
            keys = f"FROM generate_series({some.start}, {some.stop - 1}) AS n"
            self.sql("INSERT INTO fence.fenced_append(idx, epoch, namespace, key, payload, writer)"
                     f" SELECT {row}, '{WRITER}' {keys}")
            for table in self.tables:
                self.sql(f"INSERT INTO {table} SELECT {row} {keys}")

    def load(self, work, clients=1):
        """Warm, and with synchronous_commit off. Sessions of its own: those of a floor never load Fence."""
        load = Load(self.server.build / "bench/load", self.dsn, clients, next(self.first_idxs))
        self.callback(load.close)
        load.sql("SET synchronous_commit = off")
        load.prepare(work)
        load.run(times=WARM_UP)
        return load

    def loads(self, works, clients=1):
        return {name: self.load(work, clients) for name, work in works.items()}

    def wal(self):
        """(flushes, bytes) of the server, as far as its sessions have reported them."""
        return wal_usage(self.session)
