"""Releases keys, leaves lines and cancels statements, in the background after a failure."""
import math
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from .._clock import now
from .._connection import statements as sql
from .._connection.pool import Pool, twice
from .._connection.transient_errors import is_contention, is_of_database, one_line
from .._errors import ConnectionLost, Locked, Refused
from .._logger import describe, warn
from .._runtime import never, wake
from .._timing import RELEASE_DEADLINE, RELEASE_PAUSE
from .failover_claim import end_failover_wait
from .states import Lease


class Message(NamedTuple):
    """A RELEASE, a CANCEL, or a RESIGN, which ends a campaign whether or not it has won the key."""

    name: tuple[str, ...]  # namespace and key
    query: sql.Sql
    values: tuple[Any, ...]


def release_of(me: tuple[Any, ...]) -> Message:
    return Message(me[:2], sql.RELEASE, me)


class ReleaseQueue:
    def __init__(self, pool: Pool, seconds: float, sleepers: list[Callable[[], object]]) -> None:
        self.pool, self.sleepers = pool, sleepers  # woken when the background has ended
        self.pending: dict[Message, Lease | None] = {}  # sent in this order
        self.senders: dict[Message, object] = {}  # the thread or task that is sending each
        self.watchers: list[Callable[[], object]] = []  # woken when one of those has finished
        self.on_release: Callable[[tuple[str, ...]], object] = lambda name: None
        self.seconds = seconds  # of a lease
        self.rejected_at: dict[Message, float] = {}  # when the database first failed to run it
        self.failure: Exception | None = None  # of the background, until one is sent
        self.running = False
        self.until = math.inf

    async def release(self, lease: Lease, at_once: bool) -> bool:
        self.pending[release_of(lease.me)] = lease
        return await self.deliver(release_of(lease.me), at_once)

    def is_releasing(self, lease: Lease) -> bool:
        return release_of(lease.me) in self.pending

    def queue(self, message: Message) -> None:
        """Any thread may call it, even under asyncio. It is sent after the next `start`."""
        self.pending.setdefault(message)

    async def submit(self, message: Message, at_once: bool = True) -> bool:
        """False if it was left to the background."""
        self.queue(message)
        return await self.deliver(message, at_once)

    async def deliver(self, message: Message, at_once: bool) -> bool:
        try:
            if at_once:
                await twice(lambda: self.send(message))
        except Exception as error:
            if not is_of_database(error):
                raise
            if not isinstance(error, Locked):
                self.pool.outage.failed(self, error)
        finally:
            self.start()
        return message not in self.pending

    def start(self) -> None:
        if not self.pending:
            self.pool.outage.forget(self)
        elif not self.running and self.unattended():
            self.running = True
            self.pool.runtime.spawn(self.keep_sending)

    def unattended(self) -> list[Message]:
        return [one for one in list(self.pending) if one not in self.senders]

    def keep_resigning(self, who: tuple[str, ...], unanswered_at: float) -> None:
        """A poll whose connection was closed may yet win, even after a resignation or a release.
        So this resigns for a lease, ever less often."""
        began, end = now(), unanswered_at + max(self.seconds, self.pool.deadline)

        async def resign() -> None:
            while now() < end:
                await self.pool.runtime.sleep(max(RELEASE_PAUSE, (now() - began) / 4), [], never)
                if Message(who[:2], sql.RESIGN, who) not in self.pending:
                    with suppress(Exception):
                        await self.pool.call(sql.RESIGN, who)
        if began < end:
            self.pool.runtime.spawn(resign)

    async def send(self, message: Message) -> None:
        """If another thread or task is sending it, this waits a while for that one instead."""
        me, end = self.pool.runtime.me(), now() + RELEASE_DEADLINE
        try:
            while self.senders.setdefault(message, me) != me:
                if now() >= end or self.pool.may_block_itself():
                    return
                await self.pool.runtime.sleep(end - now(), self.watchers,
                                              lambda: message not in self.senders)
            if message in self.pending:
                await self.send_now(message)
        finally:
            if self.senders.get(message) == me:
                self.senders.pop(message, None)
                wake(self.watchers)
                if self.until < math.inf:  # the session is closing, and waits for this
                    wake(self.sleepers)

    async def send_now(self, message: Message) -> None:
        pool, lease = self.pool, self.pending.get(message)
        sent = False
        try:
            connection = await pool.take(RELEASE_DEADLINE)
            try:
                if lease and not pool.sqlite:
                    await end_failover_wait(connection, lease, RELEASE_DEADLINE)
                    lease.release_sent = True
                # The background can outwait this thread's own transaction.
                with connection.waiting_at_most(0.5 if pool.may_block_itself() else None):
                    await pool.run(connection, message.query, message.values, RELEASE_DEADLINE)
            finally:
                await pool.give(connection)
            sent = True
        except Exception as error:
            if isinstance(error, (ConnectionLost, Locked)) or is_contention(error):
                raise
            if self.is_worth_repeating(message, error):
                # The error may last, so it must not hold up the others.
                self.pending[message] = self.pending.pop(message, lease)
                raise
            if lease:
                lease.log_not_released(one_line(error))
            else:
                action = "cancel the statement of" if message.query is sql.CANCEL else "give up"
                warn("could not %s %s: %s", action, describe(*message.name), one_line(error))
        if sent and lease:
            lease.log_released()
            self.keep_resigning((*lease.name, lease.me[3]), lease.unanswered_at)
        self.failure = None
        self.pending.pop(message, None)
        self.rejected_at.pop(message, None)
        if sent and message.query is sql.RELEASE:
            self.on_release(message.name)
        if sent and not self.pending:
            pool.outage.succeeded(self)

    def is_worth_repeating(self, message: Message, error: Exception) -> bool:
        """A lease after the first such error, nothing is left that others would wait for."""
        if is_of_database(error) and (message.query is sql.CANCEL or isinstance(error, Refused)):
            return False
        return now() < self.rejected_at.setdefault(message, now()) + self.seconds

    async def keep_sending(self) -> None:
        while True:
            self.running = False  # before the test, so that no new entry is missed
            if not (messages := self.unattended()) or now() >= self.until:
                for lease in map(self.pending.get, messages):
                    if lease and lease.release_unlogged:
                        lease.log_not_released(one_line(self.failure) if self.failure
                                               else "the session has closed")
                self.pool.outage.forget(self)
                return wake(self.sleepers)
            self.running = True
            try:
                for message in messages:
                    await twice(lambda: self.send(message))
            except Exception as error:
                if is_of_database(error) and not (isinstance(error, Locked)
                                                  or is_contention(error)):
                    self.pool.outage.failed(self, error)
                self.failure = error
                await self.pool.runtime.sleep(RELEASE_PAUSE, [], never)
