"""The connections of a session, which are opened on demand and again after they broke."""
import gc
import logging
import math
import threading
import weakref
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from .._clock import now
from .._errors import ConnectionLost, Locked
from .._logger import LONG_WAIT, log_event, warn
from .._runtime import Detached, GiveUp, Runtime, never
from .._timing import (GROWTH_PAUSE, IDLE_LIMIT, PING_AFTER, PING_DEADLINE, QUEUE_NOTICE,
                       call_deadline, growth_pause_after_break)
from .connect_calls import ConnectCalls
from .connection import Connection, first
from .dial import Dialer
from .outage import Outage
from .postgresql import PostgresConnection
from .slots import Request, Slots
from .sqlite import SqliteConnection
from .statements import PING, Sql
from .transient_errors import ignoring_database_errors, is_locked, is_transient

# For each SQLite file, a test of whether this thread has a transaction open that may be writing it.
writing = threading.local()


async def twice[Result](call: Callable[[], Awaitable[Result]]) -> Result:
    """An idle connection may have been closed unnoticed, so a new one gets a chance."""
    try:
        return await call()
    except ConnectionLost as error:
        if not is_transient(error):
            raise
    return await call()


class Pool:
    """On PostgreSQL, `slots` says who gets which connection. If the session is for a `single` key,
    a transaction borrows that of the calls. sqlite3 binds a connection to its thread, so each has
    one."""

    def __init__(self, connect: Callable[[], Any], runtime: Runtime, single: bool, lease: float,
                 max_connections: int | None, label: str) -> None:
        self.runtime, self.single, self.deadline = runtime, single, call_deadline(lease)
        self.slots = Slots(runtime, max_connections)
        self.main = self.slots.main
        self.renewing: Connection = PostgresConnection(runtime)
        self.calls = ConnectCalls(connect, runtime, self.deadline, (self.main, self.renewing))
        self.dialer = Dialer(self.calls, runtime, lease)
        # For `grow`, so that it neither delays another attempt nor takes its connection.
        self.further = Dialer(ConnectCalls(connect, runtime, self.deadline, self.calls.first_two),
                              runtime, lease)
        self.further.calls.hosts = self.calls.hosts
        self.local = threading.local()
        self.files: weakref.WeakSet[SqliteConnection] = weakref.WeakSet()
        self.outage = Outage(label)
        self.sqlite = self.closed = False
        self.place = ""
        self.answered_at = 0.0
        self.broke_at = self.grow_at = self.grow_for_calls_at = self.keep_at = -math.inf
        self.pause_after_break = growth_pause_after_break(lease)
        self.growing: Detached | None = None
        self.interrupted: set[Connection] = set()  # whose calls have ended before their statements
        self.told = False  # of a long wait, since the line was last empty
        self.has_told_of_queue = single  # The session of one key has no max_connections.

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
        await self.settle(connection, limit)
        if connection.db is None:
            if self.sqlite:
                await self.dialer.open_file(connection)
            elif asked_at is None:
                await self.open_for_renewals(connection, limit)
            else:
                await self.dialer.open(connection, limit, give_up, asked_at)
            self.place = self.place or connection.place
            self.outage.host = connection.host

    async def open_for_renewals(self, connection: Connection, limit: float) -> None:
        """From a failure until the next login, the further connections give way. The server may be
        full, and a pooler need not say so."""
        try:
            await self.dialer.open_for_renewals(connection, limit)
        except ConnectionLost:
            self.keep_at = now() + GROWTH_PAUSE
            await self.close_idle(self.slots.shared)
            raise
        self.stop_giving_way()

    def stop_giving_way(self) -> None:
        self.keep_at = -math.inf
        self.slots.wake_next()

    def is_refused(self) -> bool:
        return now() < max(self.grow_at, self.keep_at)

    async def take(
            self, limit: float = 0, give_up: GiveUp = never, lend: bool = False,
            spare: bool = False, waiting: Callable[[], AbstractContextManager[object]] = nullcontext
    ) -> Connection:
        """Returns an open connection, to `give` back. After an error, nothing was sent. To `lend`
        is for a transaction, whose wait for a connection runs inside `waiting`. A fleet, which has
        a limit of its own, takes a `spare` one."""
        limit, asked_at = limit or self.deadline, now()
        if self.sqlite:
            return await self.take_file(lend)
        request = Request(self.slots.caller(), self.single or not (lend or spare), spare)
        try:
            await self.settle_interrupted(limit)
            self.slots.join(request, self.is_refused())
            if not (connection := self.slots.serve(request)):
                with waiting():
                    connection = await self.wait_in_line(request, limit, give_up)
            connection.busy = True
            self.slots.leave_line(request)
            self.told &= bool(self.slots.line)
            await self.ping_if_stale(connection)
            logs_in = lend and not connection.db
            try:
                await self.prepare(connection, limit, give_up, asked_at)
            except ConnectionLost:
                if give_up() or not self.slots.can_wait(request):
                    raise
                self.grow_at = now() + GROWTH_PAUSE
                self.slots.free_all_of(request)
                return await self.take(limit, give_up, lend, spare, waiting)
            if logs_in:  # so an earlier failure may have been an outage
                self.grow_at = -math.inf
            connection.lent = lend
            if lend and connection is self.main:  # calls no longer wait for it
                self.slots.wake_next()
            return connection
        except BaseException:
            self.slots.leave_line(request)
            self.slots.free_all_of(request)
            if self.closed:
                await self.close_idle(self.slots.all())
            raise

    async def take_file(self, lend: bool) -> Connection:
        connection: Connection | None = getattr(self.local, "connection", None)
        if not connection:
            connection = self.local.connection = self.create()
        elif connection.busy:  # in a transaction, or interrupted by a signal handler
            connection = self.create()
        connection.busy = True
        try:
            await self.prepare(connection, 0)
        except BaseException:
            await self.give(connection)
            raise
        connection.lent = lend
        return connection

    async def wait_in_line(self, request: Request, limit: float, give_up: GiveUp) -> Connection:
        """A call waits while the database answers others, and a transaction until `give_up()`."""
        began = now()
        while not (connection := self.slots.serve(request)):
            if request.takes_main:
                if now() >= began + limit and (now() >= self.answered_at + limit or give_up()):
                    raise ConnectionLost("the database did not answer another call in time")
                if now() >= began + QUEUE_NOTICE:
                    self.tell_of_queue()
            elif give_up():
                raise ConnectionLost("no connection was free while the key was owned")
            elif now() >= began + LONG_WAIT and not self.told:
                self.told = True
                warn("a transaction has been waiting for a connection for %s s, because all are in"
                     " use and %s; shorten the session's transactions, or allow more connections",
                     LONG_WAIT, f"max_connections is {self.slots.most_shared + 2}"
                     if self.slots.limited else "a further login has failed")
            if request in self.slots.line[:1] and self.may_grow():
                self.growing = Detached(self.grow)
                await self.growing.start(self.runtime)
            await self.runtime.sleep(0.25, request.sleepers, lambda: self.slots.serve(request))
        return connection

    def tell_of_queue(self) -> None:
        """While the connection is being opened, or in an outage, more of them would not help."""
        if not self.has_told_of_queue and self.main.db and self.outage.began is None:
            self.has_told_of_queue = True
            log_event(logging.WARNING, "calls-queued", {"label": self.outage.label},
                      "a call has waited %s s for a connection behind other calls of this session;"
                      " if many callers share the session, raise max_connections",
                      f"{QUEUE_NOTICE:g}")

    def may_grow(self) -> bool:
        in_outage = self.dialer.pause and now() < self.dialer.next_at + GROWTH_PAUSE
        return (self.slots.has_room() and (not self.growing or self.growing.ended)
                and self.needs_growth() and not in_outage)

    def needs_growth(self) -> bool:
        # Without its synchronous standby, the server keeps the backend of each call that has hung.
        for_calls = self.slots.limited and now() >= self.grow_for_calls_at
        unserved = sum(not one.connection and (for_calls or not one.takes_main)
                       for one in self.slots.line[:])
        return not (self.is_refused() or self.closed) and unserved > self.slots.count_idle()

    async def grow(self) -> None:
        """Opens further connections while there is a line. Nobody depends on any of them."""
        while self.needs_growth() and (
                connection := self.slots.claim_closed(Request(), self.slots.shared)):
            try:
                if not connection.db:  # or a transaction has opened it just before the claim
                    await self.further.attempt(connection, self.deadline, lambda: self.closed)
                    connection.idle_since = now()
            except Exception:
                self.grow_at = now() + GROWTH_PAUSE
            finally:
                self.slots.free(connection)
        if self.closed:
            await self.close()

    async def settle_interrupted(self, limit: float) -> None:
        """Keeps a statement from overtaking an interrupted one on another connection."""
        for connection in list(self.interrupted):
            request, end = Request(self.slots.caller()), now() + limit
            try:
                while connection in self.interrupted and now() < end:
                    if not self.slots.claim(request, [connection]):  # its user settles it
                        await self.runtime.sleep(0.005, [], never)
                    else:
                        await self.settle(connection, limit)
            finally:
                self.slots.free_all_of(request)

    async def settle(self, connection: Connection, limit: float) -> None:
        if isinstance(connection, PostgresConnection) and connection.db:
            if connection.in_transaction():
                await connection.settle(limit)
        self.interrupted.discard(connection)

    async def ping_if_stale(self, connection: Connection) -> None:
        """A connection that was dropped in silence would cost its call a whole deadline."""
        if (connection.idle_since > max(now() - PING_AFTER, self.broke_at) or not connection.db
                or connection.in_transaction()):
            return
        sent = now()
        with ignoring_database_errors():
            await connection.run(PING, (), PING_DEADLINE)
            return
        await connection.close()
        await self.close_idle(self.slots.all(), since=sent)

    async def give(self, connection: Connection) -> None:
        try:
            connection.idle_since = now()
            if connection.is_broken():
                self.broke_at = now()
                if not connection.lent:
                    self.grow_for_calls_at = now() + self.pause_after_break
            else:
                self.answered_at = now()
                if not self.sqlite and connection.in_transaction():
                    self.interrupted.add(connection)
            if not self.keeps(connection):
                await connection.close()
        finally:
            connection.busy = connection.lent = False
            self.slots.free(connection)
        if self.closed:  # perhaps just now, when this one was still in use
            await self.close_idle(self.slots.all())

    def keeps(self, connection: Connection) -> bool:
        if self.sqlite:
            return not self.closed and connection is getattr(self.local, "connection", None)
        if connection not in self.slots.all():  # it has been replaced
            return False
        return not (now() < self.keep_at and connection in self.slots.shared)

    async def close_idle(self, connections: list[Connection], since: float = math.inf) -> None:
        request = Request(self.slots.caller())
        for connection in connections:
            if connection.db and connection.idle_since <= since:
                try:
                    if self.slots.claim(request, [connection]):
                        await connection.close()
                finally:
                    self.slots.free_all_of(request)

    async def close_surplus(self) -> None:
        with suppress(Exception):  # of the application's pool, which must not end the renewals
            await self.close_idle(self.slots.shared + self.slots.spare, since=now() - IDLE_LIMIT)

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
        self.further.calls.drop_late()
        own, self.local = getattr(self.local, "connection", None), threading.local()
        if own and not own.busy:
            await own.close()
        await self.close_idle(self.slots.all())

    def leave_to_parent(self) -> None:
        """After a fork. psycopg itself never closes a connection of another process."""
        vars(writing).clear()
        for connection in list(self.files):
            connection.leave_to_parent()
        if self.files:
            gc.collect()
