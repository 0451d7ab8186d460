"""See ../test_programs.py: migrate.py DRIVER"""
import asyncio
import os
import sys

import fencedb

SCRIPT = fencedb.sql_edition()
PREPARE, REPORT, CLAIM, APPEND = map(os.getenv, ("PREPARE", "REPORT", "CLAIM", "APPEND"))


def with_psycopg(module):
    db = module.connect("")
    cursor = db.cursor()
    for end in db.rollback, db.commit:
        cursor.execute(PREPARE)
        cursor.execute(SCRIPT)
        cursor.execute(REPORT)
        print(*cursor.fetchone())
        end()
        cursor.execute(REPORT)
        print(*cursor.fetchone())
    db.commit()
    db.autocommit = True
    cursor.execute(CLAIM)
    try:
        cursor.execute(APPEND.replace("?", "%s"), ["late"])
    except module.Error as error:
        print(error.diag.sqlstate)


async def with_asyncpg(module):
    db = await module.connect()
    for end in "rollback", "commit":
        transaction = db.transaction()
        await transaction.start()
        await db.execute(PREPARE)
        await db.execute(SCRIPT)
        print(*await db.fetchrow(REPORT))
        await getattr(transaction, end)()
        print(*await db.fetchrow(REPORT))
    await db.execute(CLAIM)
    try:
        await db.fetchval(APPEND.replace("?", "$1"), "late")  # asks for one row only
    except module.PostgresError as error:
        print(error.sqlstate)


def with_alembic():
    from alembic.migration import MigrationContext
    from alembic.operations import Operations
    from sqlalchemy import create_engine, exc, text

    db = create_engine("postgresql://", future=True).connect()
    op = Operations(MigrationContext.configure(db))
    for end in db.rollback, db.commit:
        op.execute(PREPARE)
        op.execute(SCRIPT)
        print(*db.execute(text(REPORT)).one())
        end()
        print(*db.execute(text(REPORT)).one())
    db.commit()
    db.execution_options(isolation_level="AUTOCOMMIT").execute(text(CLAIM))
    try:
        db.scalar(text(APPEND.replace("?", ":payload")), {"payload": "late"})
    except exc.DBAPIError as error:
        print(error.orig.diag.sqlstate)


if sys.argv[1] == "alembic":
    with_alembic()
elif sys.argv[1] == "asyncpg":
    asyncio.run(with_asyncpg(__import__("asyncpg")))
else:
    with_psycopg(__import__(sys.argv[1]))
