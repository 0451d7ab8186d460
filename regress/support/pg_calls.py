"""Claims and appends on PostgreSQL, as calls and as statements in the namespace 'n'."""
from typing import Any

from psycopg import Connection

# The setting was renamed in PostgreSQL 16.
FORCE_PARALLEL = """SELECT FROM pg_settings, set_config(name, 'on', {local})
    WHERE name IN ('force_parallel_mode', 'debug_parallel_query')"""


def owner(epoch: int) -> str:
    """The writer that claims at this epoch."""
    return f"00000000-0000-0000-0000-{epoch:012d}"


def claim(db: Connection[Any], namespace: str, key: str, epoch: int, writer: str) -> Any:
    return db.execute("SELECT fence.oplog_metadata_upsert(%s, %s, %s, %s)",
                      (namespace, key, epoch, writer)).fetchall()[0][0]


def append(db: Connection[Any], namespace: str, key: str, epoch: int | None,
           writer: str | None, idx: int, payload: bytes) -> Any:
    return db.execute("SELECT fence.fenced_append(%s, %s, %s, %s, %s, %s)",
                      (namespace, key, epoch, writer, idx, payload)).fetchall()[0][0]


def claim_sql(key: str, epoch: int, call: str = "oplog_metadata_upsert") -> str:
    return f"SELECT fence.{call}('n', '{key}', {epoch}, '{owner(epoch)}')"


def append_sql(key: str, epoch: int, idx: int, payload: str = "'p'") -> str:
    return f"SELECT fence.fenced_append('n', '{key}', {epoch}, '{owner(epoch)}', {idx}, {payload})"
