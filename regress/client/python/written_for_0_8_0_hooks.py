"""Relies on the warnings that the hooks of fencedb 0.8.0 added, and on its error for aiosqlite,
which only the newest libraries include. It passes on that release. Never change it.

    written_for_0_8_0_hooks.py DSN"""
import logging.handlers
import sys
from contextlib import suppress

import aiosqlite
import psycopg
from django.conf import settings
from django.db import IntegrityError, connection, transaction
from fencedb import Session, SetupError, follow_owner, load

DSN = sys.argv[1]
ADDRESS = psycopg.conninfo.conninfo_to_dict(DSN)
settings.configure(DATABASES={"default": {
    "ENGINE": "django.db.backends.postgresql", "NAME": ADDRESS.pop("dbname"), "OPTIONS": ADDRESS}})
log = logging.handlers.BufferingHandler(1000)
logging.getLogger("fencedb").addHandler(log)


def run(statement):
    with suppress(IntegrityError), connection.cursor() as cursor:
        return cursor.execute(statement).rowcount


follow_owner(connection)
run("CREATE TABLE hooked(n int UNIQUE CHECK (n > 0)); INSERT INTO hooked VALUES (1)")
with Session(lambda: psycopg.connect(DSN), 60) as session:
    for key, n in ("duplicate", 1), ("check", 0):
        for is_due in True, False:
            with session.once("app", key, 1) as owner:
                assert bool(owner) == is_due
                if owner:
                    assert run(f"INSERT INTO hooked VALUES ({n})") is None
    assert [(record.fence["event"], record.fence["key"]) for record in log.buffer] == [
        ("done-despite-failure", "check")]

    for statement, warnings in ("INSERT INTO hooked VALUES (2)", 0), ("DELETE FROM hooked", 1):
        log.flush()
        with transaction.atomic(), session.acquire("app", "callback"):
            transaction.on_commit(lambda: run(statement))
        assert sum("on_commit" in record.getMessage() for record in log.buffer) == warnings
    assert run("TABLE hooked") == 0

with suppress(SetupError):
    load(aiosqlite.connect(":memory:"))
    raise AssertionError("aiosqlite is accepted")
print("done")
