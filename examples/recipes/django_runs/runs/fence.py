"""Fence on the project's database, which is PostgreSQL or SQLite."""
# mypy: disable-error-code="import,misc,untyped-decorator"
import functools
import os
import sqlite3
from typing import Any

import fencedb
from django.core.management import CommandError
from django.db import connection, connections
from django.db.backends.signals import connection_created
from django.db.models.signals import post_migrate
from django.dispatch import receiver

ENABLED = os.environ.get("FENCE") != "off"  # off shows what happens with a lease alone


def connect() -> Any:
    settings = connection.settings_dict
    if connection.vendor == "sqlite":
        return sqlite3.connect(settings["NAME"])
    import psycopg
    return psycopg.connect(dbname=settings["NAME"])  # add HOST, USER and PASSWORD if you set them


@functools.cache
def session() -> fencedb.Session[Any]:
    """Holds all keys of this process, on two connections of its own."""
    return fencedb.Session(connect)


def call(function: str, *arguments: object) -> None:
    """Calls one of the SQL functions that need no owner, in Django's transaction."""
    if ENABLED or function == "fence_install":
        schema = "fence." if connection.vendor == "postgresql" else ""
        with connection.cursor() as cursor:
            cursor.execute(f"SELECT {schema}{function}({', '.join(['%s'] * len(arguments))})",
                           arguments)
            cursor.fetchall()


@receiver(connection_created)
def prepare_sqlite(connection: Any, **_: object) -> None:
    if connection.vendor == "sqlite":
        fencedb.load(connection.connection)


@receiver(post_migrate)
def repair_sqlite(using: str, **_: object) -> None:
    """Django changes a table on SQLite by rebuilding it, which drops Fence's triggers."""
    database = connections[using]
    if database.vendor == "sqlite" and "fence_meta_v1" in database.introspection.table_names():
        with database.cursor() as cursor:
            cursor.execute("SELECT fence_repair()").fetchall()
            cursor.execute("SELECT * FROM fence_doctor WHERE severity = 'error'")
            if errors := cursor.fetchall():
                raise CommandError(errors)
