"""Opens a session's connections, and says what a failure to do so means."""
import copy
import math

from .._clock import now
from .._errors import ConnectionLost
from .._runtime import GiveUp, Runtime, never
from .._timing import LONGEST_CONNECT_PAUSE, connect_pause, refusal_limit
from .connect_calls import SQLITE, ConnectCalls
from .connection import Connection
from .transient_errors import (GIVING_UP, connection_lost, is_disconnect, is_locked, is_of_database,
                               is_transient)

SET_TIMEOUT = "to pass a silent host sooner, set connect_timeout=2"


def repeated[Error: Exception](error: Error) -> Error:
    """A copy, because each caller gives its error a traceback."""
    other = copy.copy(error)
    other.__cause__ = error.__cause__
    return other


class Dialer:
    """Makes one attempt at a time, and pauses for longer after each failure."""

    def __init__(self, calls: ConnectCalls, runtime: Runtime, lease: float) -> None:
        self.calls, self.runtime, self.refusal_limit = calls, runtime, refusal_limit(lease)
        self.gate = runtime.Gate()
        self.has_connected = False  # the session has, so every failure is a ConnectionLost
        self.pause = self.next_at = 0.0
        self.failure = -math.inf, ConnectionLost("")  # when the last failed attempt began, and why
        self.refusals: tuple[float, float, ConnectionLost] | None = None  # first, last and why

    async def open(self, connection: Connection, limit: float, give_up: GiveUp,
                   asked_at: float) -> bool:
        """Returns False, and attaches nothing, if the database turns out to be SQLite."""
        end = now() + limit
        while not await self.gate.enter(min(limit, 0.25)):
            if now() >= end or give_up():
                raise self.timed_out(limit)
        try:
            began, error = self.failure
            if began > asked_at:  # callers that waited together share one attempt
                raise repeated(error)
            while now() < self.next_at and not give_up():
                await self.runtime.sleep(min(self.next_at - now(), 0.05), [], never)
            if not self.has_connected:  # the caller may not try again, so every host gets its time
                limit *= len(self.calls.hosts.options())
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
            db = await self.calls.outcome(limit, give_up)
            if db is None:
                raise self.timed_out(limit)
            if isinstance(db, Exception):
                raise self.explained(db)
            if db is not SQLITE:
                await self.attach(connection, db, limit)
                self.calls.hosts.note_connection(db)
        except ConnectionLost as error:
            if not give_up():
                self.pause = connect_pause(self.pause)
                self.next_at, self.failure = now() + self.pause, (began, repeated(error))
                self.count_refusal(self.failure[1])
            raise
        self.pause = self.next_at = 0
        self.failure, self.refusals = (-math.inf, self.failure[1]), None
        return db is not SQLITE

    async def open_file(self, connection: Connection) -> None:
        try:
            db = await self.calls.call({})
        except Exception as error:
            if not self.has_connected or is_locked(error):
                raise
            raise self.explained(error)
        await self.attach(connection, db, 0)

    async def attach(self, connection: Connection, db: object, limit: float) -> None:
        try:
            await connection.attach(db, limit)
        except BaseException as error:
            await connection.close()
            if (self.has_connected and is_of_database(error) and not is_locked(error)
                    and not isinstance(error, ConnectionLost)):
                raise connection_lost(error) from error
            raise

    def explained(self, error: Exception) -> Exception:
        """What to raise for an error of `connect`."""
        if not (self.has_connected or is_disconnect(error) or "Timeout" in type(error).__name__):
            return error
        lost = connection_lost(error)
        lost.__cause__ = error
        return lost

    def timed_out(self, limit: float) -> ConnectionLost:
        hosts = self.calls.hosts
        hint = [] if hosts.has_timeout() else [SET_TIMEOUT]
        return ConnectionLost("; ".join([
            f"no connection to the database within {limit:.3g} s",
            *(hosts.known_failures() or hint)]))

    def count_refusal(self, error: ConnectionLost) -> None:
        """Any other failure is a break, and so is a long time without attempts."""
        if is_transient(error) or error.__cause__ and not is_disconnect(error.__cause__):
            self.refusals = None
            return
        first, last, _ = self.refusals or (0, -math.inf, None)
        is_unbroken = now() - last < self.refusal_limit / 2 + self.calls.deadline
        self.refusals = first if is_unbroken else now(), now(), error

    def lasting_refusal(self, since: float) -> ConnectionLost | None:
        """The error that ends a call which began at `since`. Some programs get a new password only
        by a restart."""
        if refusals := self.refusals:
            first, last, error = refusals
            if last - max(first, since) >= self.refusal_limit:
                ending = repeated(error)
                ending.args = (f"{error}{GIVING_UP}",)
                return ending
        return None
