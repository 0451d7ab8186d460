"""The connections of a session, which are opened on demand and again after they broke."""
from __future__ import annotations

import gc
import threading
import weakref
from typing import Any, Awaitable, Callable, Sequence

from .._clock import now
from .._errors import ConnectionLost, Locked
from .._runtime import GiveUp, Result, Runtime, never
from .._timing import call_deadline
from .connect_calls import ConnectCalls
from .connection import Connection, first
from .dial import Dialer
from .outage import Outage
from .postgresql import PostgresConnection
from .sqlite import SqliteConnection
from .statements import Sql
from .transient_errors import is_locked, is_transient

# For each SQLite file, a test of whether this thread has a transaction open that may be writing it.
writing = threading.local()
MOST_SPARE = 2  # connections that stay open after a burst of transactions


async def twice(call: Callable[[], Awaitable[Result]]) -> Result:
    """An idle connection may have been closed unnoticed, so a new one gets a chance."""
    try:
        return await call()
    except ConnectionLost as error:
        if not is_transient(error):
            raise
    return await call()


class Pool:
    """On PostgreSQL, calls share `main`, and a transaction borrows a spare connection, or `main` if
    the session is for a `single` key. sqlite3 binds a connection to its thread, so each has one."""

    def __init__(self, connect: Callable[[], Any], runtime: Runtime, single: bool, lease: float,
                 label: str) -> None:
        self.runtime, self.single, self.deadline = runtime, single, call_deadline(lease)
        self.main: Connection = PostgresConnection(runtime)
        self.renewing: Connection = PostgresConnection(runtime)
        self.calls = ConnectCalls(connect, runtime, self.deadline, (self.main, self.renewing))
        self.dialer = Dialer(self.calls, runtime, lease)
        self.gate = runtime.Gate()
        self.spare: list[Connection] = []
        self.local = threading.local()
        self.files: weakref.WeakSet[SqliteConnection] = weakref.WeakSet()
        self.outage = Outage(label)
        self.sqlite = self.closed = False
        self.place = ""
        self.answered_at = 0.0

    def create(self) -> Connection:
        if not self.sqlite:
            return PostgresConnection(self.runtime)
        self.files.add(connection := SqliteConnection())
        return connection

    async def open(self, asked_at: float, give_up: GiveUp) -> None:
        """Opens both connections, so that an owner never lacks one to renew on."""
        try:
            if not self.sqlite and not await self.dialer.open(self.renewing, self.deadline, give_up,
                                                              asked_at):
                self.sqlite = True
                self.renewing = self.create()  # the thread that renews opens it
            await self.give(await self.take(0, give_up))
        except BaseException:
            await self.renewing.close()
            raise
        self.dialer.has_connected = True

    async def prepare(self, connection: Connection, limit: float, give_up: GiveUp = never,
                      asked_at: float | None = None) -> None:
        """Connects if necessary. Without `asked_at`, it is for a renewal."""
        if isinstance(connection, PostgresConnection) and connection.db:
            if connection.in_transaction():
                await connection.settle(limit)
        if connection.db is None:
            if self.sqlite:
                await self.dialer.open_file(connection)
            elif asked_at is None:
                await self.dialer.open_for_renewals(connection, limit)
            else:
                await self.dialer.open(connection, limit, give_up, asked_at)
            self.place = self.place or connection.place
            self.outage.host = connection.host

    async def take(self, limit: float = 0, give_up: GiveUp = never,
                   lend: bool = False, spare: bool = False) -> Connection:
        """Returns an open connection, to `give` back. After an error, nothing was sent. To `lend`
        is for a transaction, and `spare` for a call that must not hold up those on `main`."""
        connection, limit, asked_at = None, limit or self.deadline, now()
        if self.sqlite:
            if not (connection := getattr(self.local, "connection", None)):
                connection = self.local.connection = self.create()
            elif connection.busy:  # in a transaction, or interrupted by a signal handler
                connection = None
        elif self.single or not (lend or spare):
            while not await self.gate.enter(limit):
                if now() - self.answered_at >= limit or give_up():
                    raise ConnectionLost("the database did not answer another call in time")
            if self.main.busy:  # as above
                self.gate.leave()
            else:
                connection = self.main
        if connection is None:
            try:
                connection = self.spare.pop()
            except IndexError:
                connection = self.create()
        connection.busy = True
        try:
            if connection.db is None or connection.in_transaction():
                await self.prepare(connection, limit, give_up, asked_at)
        except BaseException:
            await self.give(connection)
            raise
        connection.lent = lend
        if lend and connection is self.main:
            self.gate.leave()
        return connection

    async def give(self, connection: Connection) -> None:
        gated = connection is self.main and not connection.lent
        try:
            if self.closed or (
                    connection is not getattr(self.local, "connection", None) if self.sqlite
                    else connection is not self.main and len(self.spare) >= MOST_SPARE):
                await connection.close()
        finally:
            connection.busy = connection.lent = False
            if gated:
                self.gate.leave()
        if connection.db:
            self.answered_at = now()
            if connection is not self.main and not self.sqlite:
                self.spare.append(connection)

    def note_writing(self, is_open: Callable[[], object]) -> None:
        """This thread may hold the SQLite file's write lock for as long as `is_open()`."""
        vars(writing)[self.place] = is_open

    def may_block_itself(self) -> bool:
        is_open = vars(writing).get(self.place)
        return bool(is_open and is_open())

    def advised(self, error: Exception) -> Exception:
        """Only the busy timeout tells a deadlock from a wait: the thread's open transaction may be
        a later one, which has no lock."""
        return Locked() if is_locked(error) and self.may_block_itself() else error

    async def run(self, connection: Connection, query: Sql, values: Sequence[object],
                  limit: float = 0, give_up: GiveUp = never) -> Any:
        try:
            return await connection.run(query, values, limit or self.deadline, give_up)
        except Exception as error:
            if not query.writes or (advice := self.advised(error)) is error:
                raise
        raise advice

    async def call(self, query: Sql, values: Sequence[object], give_up: GiveUp = never) -> Any:
        connection = await self.take(0, give_up)
        try:
            return await self.run(connection, query, values, 0, give_up)
        finally:
            await self.give(connection)

    async def ask(self, query: Sql, *values: object) -> Any:
        """Returns the first row of a statement that is safe to repeat."""
        return first(await twice(lambda: self.call(query, values)))

    async def close(self) -> None:
        """A connection that is in use is closed when it is given back."""
        self.closed = True
        self.calls.drop_late()
        own, self.local = getattr(self.local, "connection", None), threading.local()
        spare, self.spare = self.spare, []
        for connection in own, *spare:
            if connection and not connection.busy:
                await connection.close()
        if await self.gate.enter(0):
            try:
                if not self.main.busy:
                    await self.main.close()
            finally:
                self.gate.leave()

    def leave_to_parent(self) -> None:
        """After a fork. psycopg itself never closes a connection of another process."""
        vars(writing).clear()
        for connection in list(self.files):
            connection.leave_to_parent()
        if self.files:
            gc.collect()
