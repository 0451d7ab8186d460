"""One shard, from when a member has won it until it has drained, and the keys opened under it."""
from __future__ import annotations

import asyncio
import json
import math
from typing import Any, Callable

from .._arguments import Duration, Key, timeout_seconds
from .._connection import statements as sql
from .._errors import Contended, Refused, is_contention
from .._lease.states import State
from .._runtime import now, wake
from .._transaction.own import Transaction
from .._transaction.owner_calls import Ownership
from .connection_limit import Turns
from .roster import shard_of


class Tenure:
    shard: Any  # what the application sees

    def __init__(self, ownership: Ownership, shards: int, turns: Turns,
                 watchers: list[Callable[[], object]]) -> None:
        self.ownership, self.core, self.lease = ownership, ownership.core, ownership.lease
        self.number, self.shards, self.watchers = int(self.lease.name[1]), shards, watchers
        self.turns = ownership.turns = turns
        self.stopped_at = math.inf
        self.users: set[object] = set()  # its work and its admissions
        self.lease.clock.is_idle = lambda: not self.users
        self.failed = False  # its work has raised an error
        self.stall_handled = False
        self.task: Any = None
        self.opening = self.core.runtime.Gate()
        self.lease.sleepers.append(lambda: wake(watchers) if self.lease.error else None)

    def is_stopping(self) -> bool:
        return self.stopped_at < math.inf or bool(self.lease.loss())

    def stop(self) -> None:
        if self.stopped_at == math.inf:
            self.stopped_at = now()
            wake(self.lease.sleepers)
            wake(self.watchers)

    def has_caused(self, error: BaseException) -> bool:
        """Whether this error of the work only says that the shard or the event loop has ended."""
        if isinstance(error, asyncio.CancelledError):  # Python 3.10 cannot tell whose it is
            return bool(getattr(self.task, "cancelling", lambda: self.task)())
        return error is self.lease.error or bool(self.lease.error and isinstance(error, Refused))

    def admit(self, user: object) -> bool:
        if not self.users:  # or new admissions would hide work that hangs
            self.lease.clock.restart()
        self.users.add(user)  # before the test, so that a drain on another thread cannot miss it
        if self.is_stopping():
            self.forget(user)
        return user in self.users

    def dismiss(self, user: object) -> None:
        self.lease.clock.restart()
        self.forget(user)

    def forget(self, user: object) -> None:
        self.users.discard(user)
        if self.stopped_at < math.inf and self.lease.state is not State.INHERITED:
            wake(self.watchers)

    async def wait_for_stop(self, timeout: Duration | None) -> bool:
        await self.lease.wait(self.core.runtime, timeout_seconds(timeout), self.is_stopping)
        return self.is_stopping()

    async def open(self, namespace: str, key: Key, owner_of: Callable[[Ownership], Any]) -> Any:
        ownership = Ownership(self.core, namespace, key)
        ownership.turns = self.turns
        if namespace == self.lease.name[0]:
            raise ValueError("the fleet's namespace is for its shards; open keys in another one")
        if (number := shard_of(key, self.shards)) != self.number:
            raise ValueError(f"key {key!r} belongs to shard {number}, not to shard {self.number}")
        end = now() + self.core.pool.patience
        while not (owner := self.opened(ownership)):
            try:
                await self.open_once(ownership, owner_of)
            except Exception as error:
                # A frozen predecessor is in the way until it is evicted. A lease is another's.
                if now() >= end or not (is_contention(error) or isinstance(error, Contended)
                                        and not error.detail.get("remaining_ms")):
                    raise
                await self.core.runtime.sleep(0.05, [], bool)
            if ownership.lease.me:  # even if another thread has released it by now
                return ownership.lease.owner
        return owner

    def opened(self, ownership: Ownership) -> Any:
        self.ownership.require_key()
        lease = self.lease.opened.get(ownership.lease.name)
        return lease.owner if lease and not lease.error else None

    async def open_once(self, ownership: Ownership, owner_of: Callable[[Ownership], Any]) -> None:
        # The shard a second time, because the application may be in the shard's own transaction.
        opener = Ownership(self.core, *self.lease.name)
        opener.lease, opener.turns = self.lease, self.turns
        try:
            await self.turns.take(opener)  # first, since the holder of a turn may want the gate
            while not await self.opening.enter(1):
                self.lease.require()
            try:
                if not self.opened(ownership):
                    answer = await acquire_under(opener, ownership.lease.name)
                    ownership.last = ownership.stored = int(answer["last"] or 0)
                    ownership.lease.begin_under(self.lease, int(answer["epoch"]), answer["writer"],
                                                owner_of(ownership))
            finally:
                self.opening.leave()
        finally:
            opener.end_turn()


async def acquire_under(shard: Ownership, name: tuple[str, str]) -> Any:
    """Takes a key without a lease, in a transaction that has asserted its shard."""
    transaction = Transaction(shard, sql.BEGIN_READ_COMMITTED)
    connection = await transaction.begin()
    try:
        (answer,), = await connection.run(sql.OPEN, name, shard.core.pool.patience,
                                          shard.lease.loss)
    except BaseException as error:
        raise await transaction.abort(error)
    await transaction.commit()
    return json.loads(answer)
