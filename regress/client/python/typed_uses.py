"""For mypy, and never run. Each ignored error must occur, or mypy reports its comment as unused."""
import sqlite3
from datetime import date
from typing import Any, assert_type

import psycopg
from fencedb import AsyncOwner, AsyncSession, Owner, Session, follow_owner, lead, lead_async
from psycopg.rows import dict_row
from psycopg_pool import AsyncConnectionPool, ConnectionPool

Tuples = psycopg.Connection[tuple[Any, ...]]
AsyncTuples = psycopg.AsyncConnection[tuple[Any, ...]]
Dicts = psycopg.Connection[dict[str, Any]]


def on_sqlite(owner: Owner[sqlite3.Connection]) -> int:
    return owner.epoch


def double(n: int) -> int:
    return 2 * n


async def epoch(owner: AsyncOwner[Any]) -> int:
    return owner.epoch


def with_threads(pool: ConnectionPool) -> None:
    assert_type(Session(psycopg.connect), Session[Tuples])
    assert_type(Session(pool.getconn), Session[Tuples])
    assert_type(Session(lambda: psycopg.connect(row_factory=dict_row)), Session[Dicts])
    assert_type(Session(lambda: sqlite3.connect("app.db")), Session[sqlite3.Connection])
    assert_type(Session[object](psycopg.connect), Session[object])
    assert_type(lead(psycopg.connect, "app", 1, lambda owner: owner.epoch), int | None)
    assert_type(lead(lambda: sqlite3.connect("app.db"), "app", 1, on_sqlite), int | None)
    with Owner(psycopg.connect, "app", 1) as owner, owner.transaction() as db:
        assert_type(db, Tuples)
        assert_type(owner.wrap(pool), ConnectionPool)
    assert_type(follow_owner(pool), ConnectionPool)
    session = Session(psycopg.connect)
    assert_type(session.owning("app", "{n}")(double)(1), int)
    assert_type(session.owning("app", "{n}", min_interval=1)(double)(n=1), int | None)
    assert_type(session.owning("app", "{n}", tick=date.today)(double)(n=1), int | None)
    with session.leader("app", 1) as leader, leader.use() as used:
        assert_type(used, Owner[Tuples])

    session.owning("app", "{n}", min_interval=1)(double)("1")  # type: ignore[arg-type]
    Session("dbname=app")  # type: ignore[call-overload]
    Session(psycopg.connect())  # type: ignore[call-overload]
    Session(sqlite3.connect)  # type: ignore[arg-type]
    Session(psycopg.connect, leese=30)  # type: ignore[call-overload]
    Owner(psycopg.connect, "app", 1.5)  # type: ignore[call-overload]
    lead(psycopg.connect, "app", 1, on_sqlite)  # type: ignore[misc]


async def with_asyncio(pool: AsyncConnectionPool) -> None:
    connect = psycopg.AsyncConnection.connect
    assert_type(AsyncSession(connect), AsyncSession[AsyncTuples])
    assert_type(AsyncSession(pool.getconn), AsyncSession[AsyncTuples])
    assert_type(await lead_async(connect, "app", 1, lambda owner: epoch(owner)), int | None)
    async with AsyncOwner(connect, "app", 1) as owner, owner.transaction() as db:
        assert_type(db, AsyncTuples)
        assert_type(owner.wrap(pool), AsyncConnectionPool)

    AsyncSession(psycopg.connect)  # type: ignore[arg-type]
    AsyncOwner(psycopg.connect, "app", 1)  # type: ignore[arg-type]
    await lead_async(connect, "app", 1, lambda owner: owner.epoch)  # type: ignore
