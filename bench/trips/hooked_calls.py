"""Calls under follow_owner, for the part `trips`:  hooked_calls.py FRAMEWORK URL

A call is "statement" or "transaction", and the number of current owners, as in "statement_1"."""
# Neither the package nor the frameworks are on the path that mypy searches.
# mypy: disable-error-code=import
import asyncio
import os
import sys
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

import fencedb
import psycopg
from psycopg.conninfo import conninfo_to_dict

INSERT = "INSERT INTO trip VALUES (1)"
Insert = Callable[[bool], None]  # is told whether to use a transaction


def with_django(url: str, opened: ExitStack) -> Insert:
    import django
    from django.conf import settings
    from django.db import connection, transaction
    address = conninfo_to_dict(url)
    settings.configure(DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql", "NAME": address["dbname"], "OPTIONS": address}})
    django.setup()
    fencedb.follow_owner(connection)

    def insert(atomic: bool) -> None:
        with transaction.atomic() if atomic else ExitStack(), connection.cursor() as cursor:
            cursor.execute(INSERT)
    return insert


def with_sqlalchemy(url: str, opened: ExitStack) -> Insert:
    from sqlalchemy import create_engine
    engines = [fencedb.follow_owner(create_engine(url.replace(":", "+psycopg:", 1), **options))
               for options in ({"isolation_level": "AUTOCOMMIT"}, {})]

    def insert(atomic: bool) -> None:
        with engines[atomic].begin() as db:
            db.exec_driver_sql(INSERT)
    return insert


def with_asyncpg(url: str, opened: ExitStack) -> Insert:
    from sqlalchemy.ext.asyncio import create_async_engine
    url = url.replace(":", "+asyncpg:", 1)
    engines = [fencedb.follow_owner(create_async_engine(url, **options))
               for options in ({"isolation_level": "AUTOCOMMIT"}, {})]
    loop = asyncio.new_event_loop()

    async def insert(atomic: bool) -> None:
        async with engines[atomic].begin() as db:
            await db.exec_driver_sql(INSERT)
    return lambda atomic: loop.run_until_complete(insert(atomic))


def with_pool(url: str, opened: ExitStack) -> Insert:
    from psycopg_pool import ConnectionPool
    pool = opened.enter_context(ConnectionPool(url, min_size=1, kwargs={"autocommit": True}))
    fencedb.follow_owner(pool)

    def insert(atomic: bool) -> None:
        with pool.connection() as db, ExitStack() as inside:
            if atomic:
                inside.enter_context(db.transaction())
            db.execute(INSERT)
    return insert


def main(framework: str, url: str) -> None:
    with ExitStack() as opened:
        insert = {"django": with_django, "sqlalchemy": with_sqlalchemy, "asyncpg": with_asyncpg,
                  "psycopg_pool": with_pool}[framework](url, opened)
        session = opened.enter_context(fencedb.Session(partial(psycopg.connect, url), lease=3600))
        owners = [session.acquire("trips", f"{os.getpid()}/{n}") for n in range(2)]
        for call in sys.stdin:
            kind, current = call.split("_")
            with ExitStack() as blocks:
                for owner in owners[:int(current)]:
                    blocks.enter_context(owner.use())
                insert(kind == "transaction")
            print("ok", flush=True)


main(*sys.argv[1:])
