"""With written_for_0_7_0_hooks.py, uses every public name that fencedb 0.7.0 added, and passes on
that release. Never change it.

    written_for_0_7_0.py sqlite|postgresql FILE|DSN"""
import asyncio
import logging.handlers
import queue
import sqlite3
import sys
import threading
from datetime import date

import psycopg
from fencedb import AsyncSession, Session

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]
DAY, MIDNIGHT = date(2027, 1, 31), 1801353600
records = queue.Queue()
logging.getLogger("fencedb").addHandler(logging.handlers.QueueHandler(records))
logging.getLogger("fencedb").setLevel(logging.INFO)


def connect():
    return sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE)


def logged(**fields):
    while True:
        record = records.get(timeout=60)
        if fields.items() <= getattr(record, "fence", {}).items():
            return record


def run_by_date(session):
    with session.once("bank", 70, DAY) as owner:
        assert owner
    ticks = iter([DAY, MIDNIGHT, MIDNIGHT + 1])
    job = session.owning("bank", 70, tick=lambda: next(ticks))(lambda: "ran")
    assert [job(), job(), job()] == [None, None, "ran"]
    assert logged(event="skipped", namespace="bank", key="70").levelno == logging.INFO

    ticks = iter([1, 2])
    job = session.owning("bank", 71, tick=lambda: next(ticks), min_interval="1w")(lambda: "ran")
    assert [job(), job()] == ["ran", None]

    with session.acquire("bank", 72):
        assert session.owning("bank", 72, tick=lambda: DAY)(lambda: "ran")() is None
    assert logged(event="skipped", key="72").levelno == logging.WARNING


def get_stuck(session):
    freed = threading.Event()
    with session.every("bank", 73, "1w", lambda owner, tick: freed.wait(60), max_hold=0.1) as job:
        assert job.is_stuck is False
        for _ in range(3):
            logged(event="abandoned", key="73")
        assert job.is_stuck is True
        freed.set()
    assert session.leader("bank", 74).is_stuck is False


async def with_asyncio():
    async def work(*_):
        return "ran"

    async with AsyncSession(lambda: psycopg.AsyncConnection.connect(WHERE), 60) as session:
        job = session.owning("bank", 75, tick=lambda: DAY)(work)
        assert [await job(), await job()] == ["ran", None]
        async with session.once("bank", 75, DAY) as owner:
            assert owner is None
        for handle in session.leader("bank", 76), session.every("bank", 77, "1w", work):
            assert handle.is_stuck is False


with Session(connect, 60) as patient, Session(connect, "300ms") as hasty:
    run_by_date(patient)
    get_stuck(hasty)
if not SQLITE:
    asyncio.run(with_asyncio())
print("done")
