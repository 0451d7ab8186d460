"""Releases keys, leaves lines and cancels statements, in the background after a failure."""
from __future__ import annotations

import math
from typing import Any, Callable, NamedTuple

from .._connection import statements as sql
from .._connection.pool import Pool, twice
from .._errors import ConnectionLost, Locked, is_contention, is_misconfigured
from .._logger import describe, warn
from .._runtime import now, wake
from .failover_claim import end_failover_wait
from .states import Lease

# Namespace, key, epoch and writer for an owner. A campaign has no epoch.
Resignation = tuple[Any, ...]


class Cancel(NamedTuple):
    """Ends the statement of a transaction whose connection was cut, and so frees its locks."""

    namespace: str
    key: str
    pid: int
    txid: int


class Resigner:
    def __init__(self, pool: Pool, sleepers: list[Callable[[], object]]) -> None:
        self.pool, self.sleepers = pool, sleepers  # woken when the background has ended
        self.pending: dict[Resignation, Lease | None] = {}  # sent in this order
        self.failure: Exception | None = None  # of the background, until one is sent
        self.running = False
        self.until = math.inf

    async def release(self, lease: Lease, at_once: bool) -> bool:
        self.pending[lease.me] = lease
        return await self.resign(lease.me, at_once)

    def queue(self, who: Resignation) -> None:
        """Any thread may call it, even under asyncio. It is sent after the next `start`."""
        self.pending.setdefault(who)

    async def resign(self, who: Resignation, at_once: bool = True) -> bool:
        """False if it was left to the background."""
        self.queue(who)
        try:
            if at_once:
                await twice(lambda: self.send(who))
        except Exception as error:
            if not isinstance(error, Locked):
                self.pool.outage.report(f"give up {describe(*who[:2])}", error)
        finally:
            self.start()
        return who not in self.pending

    def start(self) -> None:
        if self.pending and not self.running:
            self.running = True
            self.pool.runtime.spawn(self.keep_sending)

    async def send(self, who: Resignation) -> None:
        pool, action, lease = self.pool, "give up", self.pending.get(who)
        query, values = sql.RELEASE if len(who) == 4 else sql.RESIGN, who
        if isinstance(who, Cancel):
            action, query, values = "cancel the statement of", sql.CANCEL, who[2:]
        try:
            connection = await pool.take(2)
            try:
                if lease and not pool.sqlite:
                    await end_failover_wait(connection, lease, 2)
                    lease.release_sent = True
                # The background can outwait this thread's own transaction.
                with connection.waiting_at_most(0.5 if pool.may_block_itself() else None):
                    await pool.run(connection, query, values, 2)
            finally:
                await pool.give(connection)
            pool.outage.end()
        except Exception as error:
            if isinstance(error, (ConnectionLost, Locked)) or is_contention(error):
                raise
            if is_misconfigured(error):  # it may last, so it must not hold up the others
                pool.outage.report(f"{action} {describe(*who[:2])}", error)
                self.pending[who] = self.pending.pop(who, lease)
                raise
            warn("could not %s %s: %s", action, describe(*who[:2]), error)
        self.failure = None
        self.pending.pop(who, None)

    async def keep_sending(self) -> None:
        while True:
            self.running = False  # before the test, so that no new entry is missed
            if not self.pending or now() >= self.until:
                return wake(self.sleepers)
            self.running = True
            try:
                for who in list(self.pending):
                    await twice(lambda: self.send(who))
            except Exception as error:
                self.failure = error
                await self.pool.runtime.sleep(0.1, [], bool)
