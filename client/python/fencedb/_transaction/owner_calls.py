"""Calls as the owner of one key. _owner.py and _async_owner.py offer them."""
from __future__ import annotations

import math
from typing import Any

from .._arguments import Duration, Key, key_text, seconds, text, timeout_seconds
from .._connection import statements as sql
from .._connection.connection import ENDED, Connection, first
from .._connection.pool import twice
from .._connection.statements import Run, Sql
from .._errors import (Conflict, ConnectionLost, FenceError, Refused, UnknownOutcome, is_disconnect,
                       refusal_in)
from .._fleet.connection_limit import Turns
from .._lease.job import Job
from .._lease.release_queue import Cancel
from .._lease.session_state import Core
from .._lease.states import Lease, State
from .._logger import describe
from .._runtime import now
from .application_drivers import Joined


def doubted(refusal: Exception) -> Refused:
    copy = Refused(str(refusal), getattr(refusal, "code", None), getattr(refusal, "detail", None))
    copy.in_doubt = True
    return copy


def require_transaction(connection: Connection) -> None:
    if connection.is_broken():
        raise ConnectionLost("the connection of this transaction broke")
    if not connection.in_transaction():
        raise FenceError(ENDED)


class Ownership:
    def __init__(self, core: Core, namespace: str, key: Key, max_hold: Duration | None = None,
                 job: Job | None = None) -> None:
        self.core, self.lease = core, Lease(text("namespace", namespace), key_text(key))
        self.max_hold = seconds("max_hold", max_hold)
        self.job = job  # under `once`, until the run is done
        self.last = 0  # the idx at which the key's log ends
        # An idx that is surely stored. An append in a transaction may be undone with its savepoint.
        self.stored = 0
        self.connection: Connection | None = None  # of its own open transaction
        self.joined: list[Joined] = []  # the application's last transaction, and any still open
        self.wrapped = False
        self.turns: Turns | None = None  # in a fleet
        self.cancel: Cancel | None = None  # for its last transaction, if that `may_cancel`

    async def begin(self, epoch: int, writer: str, last: object, sent: float) -> None:
        """Call when a statement that was sent at the time `sent` has won the key."""
        core, me = self.core, (*self.lease.name, epoch, writer)
        if now() - sent >= core.seconds / 3:  # too little of the lease may be left, or none began
            sent = now()
            await core.pool.ask(sql.RENEW, *me, core.keeper.lease_ms)
        core.require_open()
        assert core.terms
        self.last = self.stored = int(str(last or 0))
        # Through this reference, a held key also keeps a session alive that nothing else refers to.
        self.lease.on_cut = self.cut
        self.lease.begin(me, core.terms, core.runtime.me(), self.max_hold, sent)
        core.keeper.add(self.lease)

    def may_cancel(self) -> bool:
        """Whether a cut also cancels the statement on PostgreSQL, which would not notice it."""
        return not self.core.pool.sqlite and bool(self.turns or self.is_limited())

    def is_limited(self) -> bool:
        """Whether the application has asked that work which hangs be ended."""
        return min(self.core.max_stall, self.max_hold) < math.inf

    def cut(self) -> None:
        if connection := self.connection:
            connection.cut()
            if self.is_limited():
                connection.interrupt()
            if self.cancel:
                self.core.keeper.resigner.queue(self.cancel)

    async def give_up_in_use(self) -> None:
        """Gives the key up, and ends the call that another thread or task is in."""
        keeper = self.core.keeper
        must_tell = keeper.drop(self.lease)
        self.cut()
        if must_tell:  # on SQLite, that call may keep the write lock
            await keeper.resigner.release(self.lease, at_once=not self.core.pool.sqlite)

    async def give_up(self, at_once: bool = True) -> None:
        await self.core.keeper.give_up(self.lease, at_once)

    def require_key(self) -> None:
        self.lease.require()
        self.core.keeper.follow_loop()

    async def wait_for_loss(self, timeout: Duration | None) -> FenceError | None:
        self.core.keeper.follow_loop()
        await self.lease.wait(self.core.runtime, timeout_seconds(timeout), self.lease.loss)
        return self.lease.loss()

    async def call(self, query: Sql, *values: object) -> Any:
        """Returns the rows. It runs in the owner's transaction, if that is open."""
        self.require_key()
        pool, lease = self.core.pool, self.lease
        try:
            if connection := self.connection:
                require_transaction(connection)  # or the call would commit by itself
                return await connection.run(query, values, pool.patience)
            return await twice(lambda: pool.call(query, values, lease.loss))
        except FenceError as error:
            raise lease.error if lease.error and is_disconnect(error) else self.noted(error)

    async def ask(self, query: Sql, *values: object) -> Any:
        return first(await self.call(query, *values))

    async def check(self) -> None:
        await self.call(sql.CHECK, *self.lease.me)

    def attempt(self) -> None:
        """Call before anything that can keep a transaction from reaching its assertion."""
        if self.job:
            self.job.attempt()

    async def assert_with(self, run: Run) -> None:
        await (self.job.step(run, self.lease.me) if self.job else run(sql.ASSERT, *self.lease.me))
        self.lease.clock.restart()

    async def append(self, payload: bytes) -> int:
        if self.connection or not self.turns:
            return await self.append_now(payload)
        try:  # like a transaction, or busy writers would keep the fleet's own calls out
            await self.turns.take(self)
            return await self.append_now(payload)
        finally:
            self.end_turn()

    def end_turn(self) -> None:
        if self.turns and self.lease.state is not State.INHERITED:
            self.turns.give(self)

    async def append_now(self, payload: bytes) -> int:
        pool, lease, idx = self.core.pool, self.lease, self.last + 1
        values = lease.me + (idx, payload)
        if self.connection:
            await self.call(sql.APPEND, *values)
            self.last = idx
            lease.clock.restart()
            return idx
        if pool.sqlite:
            await self.core.keeper.make_way()
        self.require_key()
        try:  # a failure to connect leaves no doubt about the entry
            connection = await pool.take(0, lease.loss, spare=bool(self.turns))
        except ConnectionLost as error:
            raise lease.error or error
        try:
            try:
                await pool.run(connection, sql.APPEND, values, 0, lease.loss)
            finally:
                await pool.give(connection)
        except ConnectionLost:
            try:
                self.require_key()  # the database stores a repeat only once
                await pool.call(sql.APPEND, values, lease.loss)
            except BaseException as error:
                raise self.in_doubt(error, appended=True) from None
        except Exception as error:
            raise self.noted(error)
        except BaseException as error:
            raise self.in_doubt(error, appended=True)
        self.last = self.stored = idx
        lease.clock.restart()
        return idx

    async def require_end(self, from_idx: int) -> None:
        """Call when the log has no entry from `from_idx` on. Only a trim may have removed any."""
        stored, name = self.stored, self.lease.name
        if max(from_idx, 1) <= stored and not await self.ask(sql.TRIMMED, *name, stored, stored):
            await self.check()  # the key may have been deleted
            raise FenceError(f"the log of {describe(*name)} was not read up to idx {stored}, which"
                             " was stored; send reads to the primary, and run fence_doctor there")

    def noted(self, error: Exception) -> Exception:
        return self.lease.lose(error) if isinstance(error, (Refused, Conflict)) else error

    def in_doubt(self, error: BaseException, appended: bool) -> BaseException:
        """What to raise if a commit got no reply, and `error` followed."""
        if isinstance(error, Refused):
            return doubted(self.lease.lose(error))
        unknown = UnknownOutcome("the commit was not confirmed, so it may or may not have happened")
        if appended:  # the log's end is unknown, and the next append could pass for a repeat
            self.lease.lose(unknown)
        return unknown if isinstance(error, Exception) else error

    async def probe(self) -> Exception | None:
        """Asks the database whether the key is lost. Returns the refusal, or why it cannot ask."""
        pool, lease = self.core.pool, self.lease
        # Unlike a check, a renewal waits for the commit of a transaction that has evicted us.
        query, values = ((sql.CHECK, lease.me) if pool.sqlite else
                         (sql.RENEW, (*lease.me, lease.shortest_ms())))
        try:
            self.require_key()
            await twice(lambda: pool.call(query, values, lease.loss))
        except Exception as error:
            return self.noted(error)
        return None

    async def explain(self, error: Exception) -> Exception:
        """The refusal behind an error of a transaction that asserted the key, or that error."""
        if refusal := refusal_in(error):
            refusal.__suppress_context__ = True  # the driver's error can quote a line of COPY
            error = refusal
        if isinstance(error, Refused) and self.lease.name == (error.detail.get("namespace"),
                                                              error.detail.get("key")):
            self.lease.lose(error)
        elif is_disconnect(error) or isinstance(error, ConnectionError):
            await self.probe()  # the usual cause is eviction
            if isinstance(self.lease.error, Refused):
                return self.lease.error
        return error
