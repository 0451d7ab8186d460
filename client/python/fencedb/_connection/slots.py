"""Decides which connection to PostgreSQL a call or a transaction gets, and when.

A slot is a Connection, whether or not it is open. Nothing here takes a lock, because a signal
handler may release a key at any point: a claim is one step, and only the first in the line acts."""
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from contextvars import ContextVar

from .._runtime import Runtime, wake
from .connection import Connection
from .postgresql import PostgresConnection

enclosing: ContextVar[tuple[Request, ...]] = ContextVar("fencedb_transactions", default=())


class Request:
    def __init__(self, caller: object = None, takes_main: bool = False,
                 never_waits: bool = False) -> None:
        self.caller, self.takes_main = caller, takes_main
        self.may_exceed = self.never_waits = never_waits
        self.sleepers: list[Callable[[], object]] = []
        self.connection: Connection | None = None  # until it is given back


class Slots:
    def __init__(self, runtime: Runtime, max_connections: int | None) -> None:
        self.runtime = runtime
        self.limited = bool(max_connections)
        self.most_for_calls = max_connections - 2 if max_connections else 0  # besides `main`
        self.most_shared = self.most_for_calls or sys.maxsize
        self.main: Connection = PostgresConnection(runtime)  # kept for calls
        self.shared: list[Connection] = []  # by transactions, and under a limit by calls too
        self.spare: list[Connection] = []  # for transactions that exceed the limit
        self.users: dict[Connection, Request] = {}
        self.line: list[Request] = []

    def caller(self) -> object:
        """Only a thread can ask again in the middle of a request, from a signal handler."""
        return object() if self.runtime.awaits else self.runtime.me()

    def claim(self, request: Request, among: Iterable[Connection]) -> Connection | None:
        """Takes the first that is free, so that the last ones fall idle."""
        for connection in among:
            if self.users.setdefault(connection, request) is request:
                request.connection = connection
                return connection
        return None

    def claim_open(self, request: Request, among: list[Connection]) -> Connection | None:
        return self.claim(request, (one for one in among if one.db))

    def claim_closed(self, request: Request, among: list[Connection]) -> Connection | None:
        most = self.most_shared if among is self.shared else sys.maxsize
        while not self.claim(request, (one for one in among if not one.db)) and len(among) < most:
            among.append(PostgresConnection(self.runtime))
            del self.shared[self.most_shared:]  # two threads may have added the last one
        return request.connection

    def claim_at_once(self, request: Request) -> Connection | None:
        may_share = not (self.limited and self.line)
        return (may_share and self.claim_open(request, self.shared)
                or self.claim_open(request, self.spare)
                or may_share and self.claim_closed(request, self.shared)
                or self.claim_closed(request, self.spare))

    def join(self, request: Request, is_refused: bool) -> None:
        """If a further login `is_refused` lately, transactions wait as they do under a limit."""
        if not request.takes_main:
            # A transaction inside another must not wait, or two of them would wait for ever.
            outer = [one for one in enclosing.get() if one.connection]
            request.never_waits |= bool(outer)
            request.may_exceed = request.never_waits or not (self.limited or is_refused)
            enclosing.set((*outer, request))
        if not request.may_exceed:
            self.line.insert(0 if self.is_used_by_caller() else len(self.line), request)

    def serve(self, request: Request) -> Connection | None:
        """Returns the request's connection, or None if it must go on waiting."""
        if request.connection:
            return request.connection
        user = self.users.get(self.main)
        if request.may_exceed or request.takes_main and user and (
                self.main.lent or user.caller == request.caller):
            return self.claim_at_once(request)
        if request is self.first_call() and self.claim(request, [self.main]):
            return self.main
        may_share = request in self.line[:1] and (self.limited or not request.takes_main)
        if may_share and not self.claim_open(request, self.shared):
            # With no connection to wait for, a transaction must learn why none can be opened.
            if not (request.takes_main or any(one.db or one.busy for one in self.shared)):
                self.claim_closed(request, self.shared)
        return request.connection

    def can_wait(self, request: Request) -> bool:
        """Whether a transaction that could not log in has an open connection to wait for."""
        return (not (request.takes_main or request.never_waits)
                and any(one.db for one in self.shared))

    def leave_line(self, request: Request) -> None:
        with suppress(ValueError):
            self.line.remove(request)
        self.wake_next()

    def free(self, connection: Connection) -> None:
        if request := self.users.pop(connection, None):
            request.connection = None
        self.wake_next()

    def free_all_of(self, request: Request) -> None:
        """It also finds a claim that the exception of a signal handler has interrupted."""
        for connection, user in self.users.copy().items():
            if user is request:
                connection.busy = connection.lent = False
                self.free(connection)

    def replace(self, connection: Connection) -> None:
        """For one that was cut. Its transaction's work may hang, and never give it back."""
        with suppress(ValueError):
            self.shared[self.shared.index(connection)] = PostgresConnection(self.runtime)
            self.wake_next()

    def wake_next(self) -> None:
        for request in {*self.line[:1], self.first_call()}:
            if request:
                wake(request.sleepers)

    def first_call(self) -> Request | None:
        return next((one for one in self.line[:] if one.takes_main), None)

    def is_used_by_caller(self) -> bool:
        """Whether a signal handler has interrupted a call, for which it must then not wait."""
        me = self.caller()
        return any(one and one.caller == me for one in (self.users.get(self.main), *self.line))

    def has_room(self) -> bool:
        return sum(bool(one.db) or one in self.users for one in self.shared) < self.most_shared

    def count_idle(self) -> int:
        return sum(bool(one.db) and one not in self.users for one in self.shared)

    def all(self) -> list[Connection]:
        return [self.main, *self.shared, *self.spare]
