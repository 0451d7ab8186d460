"""Limits how many transactions of a fleet are open at once, and so its connections."""
import threading
from contextlib import suppress
from contextvars import ContextVar

from .._clock import now
from .._connection import statements as sql
from .._connection.connection import first
from .._connection.pool import Pool
from .._lease.states import Lease
from .._logger import LONG_WAIT, describe, warn
from .._runtime import wake
from .._transaction.ownership import Ownership

last_turn: ContextVar[object] = ContextVar("fencedb_turn", default=object())


class ConnectionLimit:
    """First come, first served.

    Each taker maps to the token of its turn, or to None if it needs none."""

    def __init__(self, pool: Pool, name: str) -> None:
        self.pool, self.runtime, self.name = pool, pool.runtime, name
        self.holders: dict[Ownership, object] = {}
        self.line: dict[Ownership, object] = {}
        self.told = False  # of a long wait, since the line was last empty
        self.lock = threading.RLock()

    @property
    def most(self) -> int:
        """SQLite has one writer at a time, and its lock has no queue. After a join in an outage,
        the engine is known only later."""
        return 1 if self.pool.sqlite else 2

    async def take(self, taker: Ownership) -> None:
        """Raises the taker's loss. Call `give` afterwards, also after an error."""
        lease, tell_at = taker.lease, now() + LONG_WAIT
        lease.require()
        with self.lock:
            # A transaction inside another needs no turn, or two of them would wait for ever.
            if last_turn.get() in self.holders.values():
                self.holders.setdefault(taker, None)
                return
            last_turn.set(self.line.setdefault(taker, object()))
            self.pass_on()
        while taker not in self.holders:
            lease.require()
            with lease.progress.waiting():  # if anything hangs, it is another transaction
                if now() >= tell_at:
                    await self.tell(taker)
                await self.runtime.sleep(1, lease.sleepers,
                                         lambda: taker in self.holders or lease.error)

    async def tell(self, taker: Ownership) -> None:
        with self.lock:
            if self.told or taker not in self.line:
                return
            self.told = True
            leases = [holder.lease for holder, turn in self.holders.items() if turn]
        uses = [await self.use_by(lease, taker.lease) for lease in leases]
        warn("a call has been waiting for a connection for %s s, because the transactions of %s"
             " share %s: %s", LONG_WAIT, self.name, "two" if self.most == 2 else "one",
             "; ".join(uses))

    async def use_by(self, holder: Lease, waiter: Lease) -> str:
        """Names the holder's key, and what its transaction waits for if the server tells."""
        row = None
        if not self.pool.sqlite:
            with suppress(Exception):
                row = first(await self.pool.call(sql.WAITS_FOR, holder.name, waiter.loss))
        return f"one is used for {describe(*holder.name)}" + (f", where {row[0]}" if row else "")

    def give(self, taker: Ownership) -> None:
        with self.lock:
            self.line.pop(taker, None)
            self.holders.pop(taker, None)
            self.pass_on()

    def pass_on(self) -> None:
        while self.line and sum(map(bool, self.holders.values())) < self.most:
            taker = next(iter(self.line))
            self.holders[taker] = self.line.pop(taker)
            wake(taker.lease.sleepers)
        if not self.line:
            self.told = False

    def take_back(self) -> list[Ownership]:
        """Ends the transactions whose keys are gone, and returns their takers."""
        with self.lock:
            ended = [one for one in self.holders if one.lease.error]
            for taker in ended:
                taker.cut()
                self.give(taker)
        return ended
