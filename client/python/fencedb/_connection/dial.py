"""Opens a session's connections with the application's `connect`."""
import inspect
import math
from contextlib import suppress
from typing import Any, Callable

from .._clock import now
from .._errors import ConnectionLost
from .._runtime import GiveUp, Runtime, Threads, never, wake
from .._timing import LONGEST_CONNECT_PAUSE, connect_pause
from .connection import Connection, is_a
from .postgresql import discard
from .transient_errors import is_disconnect


def timed_out(limit: float) -> ConnectionLost:
    return ConnectionLost(f"no connection to the database within {limit:.3g} s")


def in_full(error: Exception) -> str:
    """psycopg 3.1 drops libpq's words up to the first colon, which may name the wrong setting."""
    words = getattr(getattr(error, "pgconn", None), "error_message", b"")
    if words and str(error).startswith("connection is bad: "):
        return str(words.decode(errors="replace").strip())
    return str(error)


class Dialer:
    """Makes one attempt at a time, and pauses for longer after each failure."""

    def __init__(self, connect: Callable[[], Any], runtime: Runtime,
                 first_two: tuple[Connection, Connection]) -> None:
        if not callable(connect) or hasattr(connect, "cursor") and not isinstance(connect, type):
            raise TypeError("connect must be a function that returns a new connection")
        self.connect, self.runtime, self.first_two = connect, runtime, first_two
        self.gate = runtime.Gate()
        self.pause = self.next_at = 0.0
        self.failure = -math.inf, ConnectionLost("")  # when the last failed attempt began, and why

    async def open(self, connection: Connection, limit: float, give_up: GiveUp,
                   asked_at: float) -> bool:
        """Returns False, and attaches nothing, if the database turns out to be SQLite."""
        end = now() + limit
        while not await self.gate.enter(min(limit, 0.25)):
            if now() >= end or give_up():
                raise timed_out(limit)
        try:
            began, error = self.failure
            if began > asked_at:  # callers that waited together share one attempt
                raise type(error)(str(error))
            while now() < self.next_at and not give_up():
                await self.runtime.sleep(min(self.next_at - now(), 0.05), [], never)
            return await self.attempt(connection, limit, give_up)
        finally:
            self.gate.leave()

    async def open_for_renewals(self, connection: Connection, limit: float) -> None:
        """A lease cannot wait for a pause or an attempt that hangs. Renewals pace themselves."""
        entered = await self.gate.enter(min(limit / 2, LONGEST_CONNECT_PAUSE))
        try:
            await self.attempt(connection, limit, never)
        finally:
            if entered:
                self.gate.leave()

    async def attempt(self, connection: Connection, limit: float, give_up: GiveUp) -> bool:
        began = now()
        try:
            if (db := await self.dial(limit, give_up)) is not None:
                await self.attach(connection, db, limit)
        except ConnectionLost as error:
            if not give_up():
                self.pause = connect_pause(self.pause)
                self.next_at, self.failure = now() + self.pause, (began, type(error)(str(error)))
            raise
        self.pause = self.next_at = 0
        self.failure = -math.inf, self.failure[1]
        return db is not None

    async def open_file(self, connection: Connection) -> None:
        await self.attach(connection, await self.call_connect(), 0)

    async def attach(self, connection: Connection, db: Any, limit: float) -> None:
        try:
            await connection.attach(db, limit)
        except BaseException:
            await connection.close()
            raise

    async def call_connect(self) -> Any:
        db, awaits = self.connect(), self.runtime.awaits
        if inspect.isawaitable(db) != awaits:
            if inspect.iscoroutine(db):
                db.close()
            elif is_a(db, "psycopg", "Connection"):
                await discard(Threads, db)
            raise TypeError("use AsyncSession, AsyncOwner or lead_async if connect returns an"
                            " awaitable, and Session, Owner or lead otherwise")
        db = await self.runtime.result(db)
        if db is not None and any(db is one.db for one in self.first_two):
            raise TypeError("connect must return a new connection each time it is called")
        if is_a(db, "psycopg", "AsyncConnection" if awaits else "Connection") or (
                not awaits and is_a(db, "sqlite3", "Connection")):
            return db
        with suppress(Exception):
            await self.runtime.result(db.close())  # a pool's proxy goes back to its pool
        raise TypeError("connect must return a new connection of psycopg 3 or sqlite3, or one from"
                        f" psycopg_pool's getconn, not {type(db).__name__}; to write through"
                        " another driver or an ORM, pass its connection to owner.assert_on")

    async def dial(self, limit: float, give_up: GiveUp) -> Any:
        """Calls `connect` in the background, since it may hang. Returns None if it is SQLite's."""
        ends: list[Any] = []  # the first entry decides: a connection, an error, or our giving up
        sleepers: list[Callable[[], object]] = []

        async def attempt() -> None:
            db = None
            try:
                db = await self.call_connect()
                if is_a(db, "sqlite3", "Connection"):
                    db = db.close()
                ends.append(db)
            except Exception as error:
                ends.append(ConnectionLost(f"no connection to the database: {in_full(error)}")
                            if is_disconnect(error) or "Timeout" in type(error).__name__ else error)
            wake(sleepers)
            if db and ends[0] is not db:
                await discard(self.runtime, db)

        task: Any = self.runtime.spawn(attempt)
        end = now() + limit
        try:
            while not ends and now() < end and not give_up():
                await self.runtime.sleep(min(end - now(), 0.25), sleepers, lambda: ends)
        except BaseException as error:
            ends.append(error)
            if is_a(ends[0], "psycopg", "Connection", "AsyncConnection"):
                await discard(self.runtime, ends[0])
            raise
        finally:
            ends.append(timed_out(limit))
            if task and isinstance(ends[0], BaseException):
                task.cancel()
        if isinstance(ends[0], BaseException):
            raise ends[0]
        return ends[0]
