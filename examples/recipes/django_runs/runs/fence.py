"""Fence's SQL functions through Django's connection, on PostgreSQL and SQLite."""
# mypy: disable-error-code="import,misc"
import os
from typing import Any

from django.db import connection
from django.db.backends.signals import connection_created
from django.dispatch import receiver

NOT_THE_OWNER = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF008"}


def call(function: str, *arguments: object) -> Any:
    if os.environ.get("FENCE") == "off" and function not in ("fence_install", "try_fence_acquire"):
        return None  # shows what happens with a lease alone
    schema = "fence." if connection.vendor == "postgresql" else ""
    marks = ", ".join(["%s"] * len(arguments))
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {schema}{function}({marks})", arguments)
        return cursor.fetchall()[0][0]


def code(error: Exception) -> str:
    """The error code from psycopg 3, psycopg2 or sqlite3."""
    cause = error.__cause__
    return getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None) or str(error)[:5]


@receiver(connection_created)
def prepare_sqlite(connection: Any, **_: object) -> None:
    if connection.vendor == "sqlite":
        import fencedb
        fencedb.load(connection.connection)
        # After a plain BEGIN, the write that follows an assertion can fail with SQLITE_BUSY.
        # From Django 5.1, set the option "transaction_mode" instead.
        connection._start_transaction_under_autocommit = (
            lambda: connection.cursor().execute("BEGIN IMMEDIATE"))
