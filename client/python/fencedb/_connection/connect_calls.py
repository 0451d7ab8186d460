"""Calls the application's `connect` in the background, since it may hang."""
import inspect
import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from .._clock import now
from .._current import unfenced
from .._extension import NO_AIOSQLITE, is_of_aiosqlite
from .._runtime import GiveUp, Runtime, Threads, wake
from .._timing import hanging_connect_pause
from .connection import HOOKED, Connection, is_a
from .hosts import Hosts, Options
from .postgresql import discard

SQLITE = object()  # stands for a connection of sqlite3, which only its own thread may use
MOST_LATE = 2  # connections that wait for an attempt


class Call:
    def __init__(self) -> None:
        self.began = math.inf
        self.has_served = False
        self.task: Any = None  # under asyncio
        self.error: Exception | None = None
        self.awaited = self.wanted = True

    def cancel(self) -> None:
        self.wanted = False
        if self.task and not self.task.get_loop().is_closed():
            self.task.cancel()


class ConnectCalls:
    """A connection serves whichever attempt waits for one, so a late one serves the next."""

    def __init__(self, connect: Callable[[], Any], runtime: Runtime, deadline: float,
                 first_two: tuple[Connection, Connection]) -> None:
        if not callable(connect) or hasattr(connect, "cursor") and not isinstance(connect, type):
            raise TypeError("connect must be a function that returns a new connection")
        self.connect: Callable[..., Any] = connect
        self.runtime, self.deadline, self.first_two = runtime, deadline, first_two
        self.hosts = Hosts(connect, deadline)
        self.running: set[Call] = set()
        self.hanging: set[Call] = set()  # in `connect`, and begun since it last gave a connection
        self.arrived: list[Any] = []
        self.sleepers: list[Callable[[], object]] = []

    async def call(self, options: Options) -> Any:
        db, awaits = self.connect(**options), self.runtime.awaits
        if is_of_aiosqlite(db) and not awaits:
            raise TypeError(NO_AIOSQLITE)
        if inspect.isawaitable(db) != awaits:
            if inspect.iscoroutine(db):
                db.close()
            elif is_a(db, "psycopg", "Connection"):
                await discard(Threads, db)
            raise TypeError("use AsyncSession, AsyncOwner or lead_async if connect returns an"
                            " awaitable, and Session, Owner or lead otherwise")
        db = await self.runtime.result(db)
        if hooked := getattr(db, HOOKED, None):
            hooked.remove()
        if db is not None and any(db is one.db for one in self.first_two):
            raise TypeError("connect must return a new connection each time it is called")
        if is_a(db, "psycopg", "AsyncConnection" if awaits else "Connection") or (
                not awaits and is_a(db, "sqlite3", "Connection")):
            return db
        with suppress(Exception):
            await self.runtime.result(db.close())  # a pool's proxy goes back to its pool
        if is_of_aiosqlite(db):
            raise TypeError(NO_AIOSQLITE)
        raise TypeError("connect must return a new connection of psycopg 3 or sqlite3, or one from"
                        f" psycopg_pool's getconn, not {type(db).__name__}; to write through"
                        " another driver or an ORM, pass its connection to owner.assert_on")

    async def outcome(self, limit: float, give_up: GiveUp) -> Any:
        """Returns a connection, SQLITE, the error of `connect`, or None if nothing came in time.
        What it raises comes from elsewhere, such as a signal handler."""
        call, end = Call(), now() + limit
        try:
            while True:
                with suppress(IndexError):
                    return self.arrived.pop()
                if call.error or now() >= end or give_up():
                    return call.error
                if call.has_served:  # another attempt
                    call = Call()
                if call.began == math.inf and now() >= self.next_call_at():
                    call.began = now()
                    with unfenced():  # `connect` may use a hooked connection
                        call.task = self.runtime.spawn(partial(self.run, call))
                await self.runtime.sleep(min(end - now(), 0.25), self.sleepers,
                                         lambda: self.arrived or call.error or call.has_served)
        except BaseException:
            call.cancel()
            raise
        finally:
            call.awaited = False
            wake(self.sleepers)

    def next_call_at(self) -> float:
        """Their number has no limit, because only a new call can find a changed address."""
        began = [call.began for call in self.hanging.copy()]
        return max(began, default=-math.inf) + hanging_connect_pause(len(began))

    async def run(self, call: Call) -> None:
        self.running.add(call)
        self.hanging.add(call)
        try:
            db = await self.hosts.try_each(self.hosts.options(), self.call)
            self.hanging.clear()
            if is_a(db, "sqlite3", "Connection"):
                db.close()
                db = SQLITE
            await self.offer(call, db)
            call.has_served = True
        except Exception as error:
            call.error = error
        finally:
            self.hanging.discard(call)
            self.running.discard(call)
            wake(self.sleepers)

    async def offer(self, call: Call, db: Any) -> None:
        """Keeps the connection until an attempt takes it, or none is likely to."""
        pool = getattr(db, "_pool", None)  # of psycopg_pool, whose other users may be waiting
        end = now() + (0 if pool or len(self.arrived) >= MOST_LATE else self.deadline)

        def is_over() -> bool:
            return db not in self.arrived or not call.awaited and (not call.wanted or now() >= end)
        self.arrived.append(db)
        try:
            wake(self.sleepers)
            while not is_over():
                await self.runtime.sleep(0.25, self.sleepers, is_over)
        finally:
            with suppress(ValueError):  # an attempt has taken it
                self.arrived.remove(db)
                if db is not SQLITE:
                    await (self.runtime.result(pool.putconn(db)) if pool
                           else discard(self.runtime, db))

    def drop_late(self) -> None:
        """Ends what no attempt waits for. Later attempts still work."""
        for call in self.running.copy():
            if not call.awaited:
                call.cancel()
        wake(self.sleepers)
