"""Calls as the owner of one key. _owner.py and _async_owner.py offer them."""
import math
import os
from collections.abc import Sequence
from functools import partial
from typing import Any

from .._arguments import Duration, timeout_seconds
from .._clock import now
from .._connection import statements as sql
from .._connection.connection import ENDED, Connection, first
from .._connection.pool import twice
from .._connection.transient_errors import is_disconnect, refusal_in
from .._errors import Conflict, ConnectionLost, FenceError, Refused
from .._lease.candidate import Candidate
from .._lease.own_traces import outlasted
from .._lease.release_queue import Message
from .._lease.states import State
from .._runtime import Wait
from .._timing import renewal_pause
from .application_drivers import Joined
from .ended_early import was_closed


def require_transaction(connection: Connection) -> None:
    if was_closed(connection):
        raise FenceError(ENDED)
    if connection.is_broken():
        raise ConnectionLost("the connection of this transaction broke")
    if not connection.in_transaction():
        raise FenceError(ENDED)


class Ownership(Candidate):
    connection: Connection | None = None  # It has the owner's own open transaction.
    joined: Sequence[Joined] = ()  # These are the last from `assert_on`, and any still open.
    has_asked_for_successor = False
    turns: Any = None  # In a fleet, this is its ConnectionLimit.
    cancel: Message | None = None  # It cancels the owner's last transaction, if that `may_cancel`.
    repeat_until = -math.inf  # It is set when a job's work returns.
    _was_hooked = False

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.hooked: set[Any] = set()  # Each HookedTransaction is here while it is open.

    def note_hooked_use(self) -> None:
        self._was_hooked = True

    def has_asserted_for_application(self) -> bool:
        """Whether an error of the application's own connections may be caused by a loss."""
        return self._was_hooked or bool(self.joined)

    def has_joined(self, txid: int) -> bool:
        """Whether that transaction was the last to be given to `assert_on`, or is still open."""
        return any(one.xid == txid for one in self.joined)

    async def leave_release_to_hook(self) -> None:
        """Ends the renewals. The last hooked transaction to end then releases the key."""
        self.outlasted_in = os.getpid()
        self.session.renewal.drop(self.lease)
        outlasted.set((*(one for one in outlasted.get() if one.outlasted_in), self))
        if not self.hooked:  # Another thread has just ended the last one.
            self.outlasted_in = None
            await self.session.releases.release(self.lease, at_once=True)

    async def release_if_outlasted(self, wait: Wait | None) -> None:
        if not self.hooked and self.outlasted_in == os.getpid():
            self.outlasted_in = None
            await self.session.call_from_anywhere(
                partial(self.session.releases.release, self.lease, at_once=True), wait)

    def may_cancel(self) -> bool:
        """Whether a cut also cancels the statement on PostgreSQL, which would not notice it."""
        pool = self.session.pool
        return not pool.sqlite and bool(self.turns or pool.slots.limited or self.is_limited())

    def is_limited(self) -> bool:
        """Whether the application has asked that work which hangs be ended."""
        return min(self.session.max_stall, self.max_hold) < math.inf

    def cut(self) -> None:
        if connection := self.connection:
            connection.cut()
            self.session.pool.slots.replace(connection)
            if self.is_limited():
                connection.interrupt()
            if self.cancel:
                self.session.releases.queue(self.cancel)

    async def give_up_in_use(self) -> None:
        """Gives the key up, and ends the call that another thread or task is in."""
        must_tell = self.session.renewal.drop(self.lease)
        self.cut()
        if must_tell:  # On SQLite, that call may keep the write lock.
            await self.session.releases.release(self.lease, at_once=not self.session.pool.sqlite)

    def require_key(self) -> None:
        self.lease.require()
        self.session.renewal.follow_loop()

    async def wait_for_loss(self, timeout: Duration | None) -> FenceError | None:
        self.session.renewal.follow_loop()
        await self.lease.wait(self.session.runtime, timeout_seconds(timeout), self.lease.loss)
        return self.lease.loss()

    async def call(self, query: sql.Sql, *values: object) -> Any:
        """Returns the rows. It runs in the owner's transaction, if that is open."""
        self.require_key()
        pool, lease = self.session.pool, self.lease
        try:
            if connection := self.connection:
                require_transaction(connection)  # Otherwise the call would commit by itself.
                return await connection.run(query, values, pool.deadline)
            return await twice(lambda: pool.call(query, values, lease.loss))
        except FenceError as error:
            raise lease.error if lease.error and is_disconnect(error) else self.noted(error)

    async def ask(self, query: sql.Sql, *values: object) -> Any:
        return first(await self.call(query, *values))

    async def ask_at_end(self, query: sql.Sql, *values: object) -> Any:
        """Like the pool's `ask`, for the end of the work. After a lost connection, it repeats the
        statement until `repeat_until`, while the key is owned."""
        session, lease = self.session, self.lease

        def give_up() -> bool:
            return now() >= self.repeat_until or bool(lease.loss())
        call = partial(session.pool.call, query, values)
        attempt = twice(call)
        while True:
            try:
                return first(await attempt)
            except ConnectionLost:
                await lease.wait(session.runtime, renewal_pause(session.seconds), give_up)
                if give_up():
                    raise
            attempt = call(give_up)

    async def check(self) -> None:
        await self.call(sql.CHECK, *self.lease.me)

    def end_turn(self) -> None:
        if self.turns and self.lease.state is not State.INHERITED:
            self.turns.give(self)

    def noted(self, error: Exception) -> Exception:
        return self.lease.lose(error) if isinstance(error, (Refused, Conflict)) else error

    async def probe(self) -> Exception | None:
        """Asks the database whether the key is lost. Returns the refusal, or why it cannot ask."""
        pool, lease = self.session.pool, self.lease
        # Unlike a check, a renewal waits for the commit of a transaction that has evicted us.
        query, values = ((sql.CHECK, lease.me) if pool.sqlite else
                         (sql.RENEW, (*lease.me, lease.shortest_ms())))
        try:
            if self.outlasted_in:  # The lease counts as released, but not yet in the database.
                await pool.ask(query, *values)
            else:
                self.require_key()
                await twice(lambda: pool.call(query, values, lease.loss))
        except Exception as error:
            return self.noted(error)
        return None

    async def explain(self, error: Exception) -> Exception:
        """Returns the refusal behind an error of an asserted transaction, or that error."""
        if refusal := refusal_in(error):
            refusal.__suppress_context__ = True  # The driver's error can quote a line of COPY.
            error = refusal
        if isinstance(error, Refused) and self.lease.name == (error.detail.get("namespace"),
                                                              error.detail.get("key")):
            self.lease.lose(error)
        elif is_disconnect(error) or isinstance(error, ConnectionError):
            answer = await self.probe()  # The usual cause is an eviction.
            if isinstance(loss := answer if self.outlasted_in else self.lease.error, Refused):
                return loss
        return error
