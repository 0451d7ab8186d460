"""One shard, from when a member has won it until it has drained."""
import asyncio
import math
from collections.abc import Callable
from typing import Any

from .._arguments import Duration, timeout_seconds
from .._clock import now
from .._errors import Refused
from .._lease.states import State
from .._runtime import wake
from .._transaction.ownership import Ownership
from .connection_limit import ConnectionLimit


class HeldShard:
    public: Any  # what the application sees

    def __init__(self, ownership: Ownership, shards: int, turns: ConnectionLimit,
                 watchers: list[Callable[[], object]]) -> None:
        self.ownership, self.session, self.lease = ownership, ownership.session, ownership.lease
        self.number, self.shards, self.watchers = int(self.lease.name[1]), shards, watchers
        self.turns = ownership.turns = turns
        self.stopped_at = math.inf
        self.users: set[object] = set()  # its work and its admissions
        self.lease.progress.is_idle = lambda: not self.users
        self.failed = False  # its work has raised an error
        self.stall_handled = False
        self.task: Any = None
        self.opening = self.session.runtime.Gate()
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
        if isinstance(error, asyncio.CancelledError):
            return bool(self.task and self.task.cancelling())
        return error is self.lease.error or bool(self.lease.error and isinstance(error, Refused))

    def admit(self, user: object) -> bool:
        if not self.users:  # or new admissions would hide work that hangs
            self.lease.progress.restart()
        self.users.add(user)  # before the test, so that a drain on another thread cannot miss it
        if self.is_stopping():
            self.forget(user)
        return user in self.users

    def dismiss(self, user: object) -> None:
        self.lease.progress.restart()
        self.forget(user)

    def forget(self, user: object) -> None:
        self.users.discard(user)
        if self.stopped_at < math.inf and self.lease.state is not State.INHERITED:
            wake(self.watchers)

    async def wait_for_stop(self, timeout: Duration | None) -> bool:
        await self.lease.wait(self.session.runtime, timeout_seconds(timeout), self.is_stopping)
        return self.is_stopping()
