"""Relies on when a hooked job is done in fencedb 0.7.0, and on the events that say so. It passes on
that release. Never change it.

    written_for_0_7_0_hooks.py DSN"""
import logging.handlers
import sys
from contextlib import suppress

import psycopg
from fencedb import Session, follow_owner
from psycopg_pool import ConnectionPool

DSN = sys.argv[1]
log = logging.handlers.BufferingHandler(1000)
logging.getLogger("fencedb").addHandler(log)


def events_of(key):
    fields = (getattr(record, "fence", {}) for record in log.buffer)
    return [one["event"] for one in fields if one.get("key") == key]


def run(statement):
    with pool.connection() as db:
        return db.execute(statement)


def catch_a_failure():
    run("INSERT INTO hooked VALUES (1)")
    with suppress(psycopg.errors.DivisionByZero):
        run("INSERT INTO hooked VALUES (1 / 0)")
    return "ran"


with Session(lambda: psycopg.connect(DSN), 60) as session, \
        follow_owner(ConnectionPool(DSN, min_size=1, open=False)) as pool:
    run("CREATE TABLE hooked(n int)")
    job = session.owning("app", "caught", tick=lambda: 1)(catch_a_failure)
    assert [job(), job()] == ["ran", None]
    assert events_of("caught") == ["done-despite-failure"]

    with pool.connection() as outer:
        job = session.owning("app", "outlasted", tick=lambda: 1)(outer.execute)
        outer.execute("SELECT 1")
        job("INSERT INTO hooked VALUES (2)")
        outer.rollback()
    assert events_of("outlasted") == ["not-done"]
    with session.once("app", "outlasted", 1) as owner:
        assert owner
    assert run("SELECT n FROM hooked").fetchall() == [(1,)]
print("done")
