"""What the leases of a session share. _session.py offers it with and without asyncio."""
import asyncio
import concurrent.futures
import math
import weakref
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any

from .._arguments import Duration, connection_count, label_text, lease_seconds, stall_seconds
from .._clock import now
from .._connection.pool import Pool
from .._connection.transient_errors import is_of_database, is_transient
from .._errors import ConnectionLost, ReadOnly, SetupError
from .._fork import after_fork, notice_fork
from .._runtime import GiveUp, Runtime, Wait, never, running_loop, wake
from .renewal import Renewal
from .stall_watch import StallWatch
from .states import Lease, Settings
from .waiters import Waiters

sessions: dict[int, weakref.ref[SessionState]] = {}
# The latest keys that were released inside a transaction of the application, which may still be
# open or roll back. Maps database, namespace and key to the holder, transaction ID and owner.
left_open: dict[tuple[Any, ...], tuple[object, int, tuple[Any, ...]]] = {}


def all_sessions() -> list[SessionState]:
    return [session for one in list(sessions.values()) if (session := one())]


def forget(number: int, renewal: Renewal, _: object) -> None:
    """A session that was dropped without keys must not leave its thread behind."""
    sessions.pop(number, None)
    renewal.dismiss()


def forget_parent() -> None:
    """After a fork, keys and connections remain the parent's, and each session starts afresh."""
    left_open.clear()
    for session in all_sessions():
        for lease in session.renewal.leases:
            lease.leave_to_parent()
        session.pool.leave_to_parent()
        if not session.closed:
            session.start_afresh()


after_fork.append(forget_parent)


class SessionState:
    def __init__(self, connect: Callable[[], Any], runtime: Runtime, lease: Duration,
                 label: str | None, max_stall: Duration | None, max_connections: int | None = None,
                 single: bool = False) -> None:
        self.runtime, self.seconds, self.given_label = runtime, lease_seconds(lease), label
        self.given_max_stall = stall_seconds(max_stall, self.seconds)
        self.max_stall = self.given_max_stall or math.inf
        self.create_pool = partial(Pool, connect, runtime, single, self.seconds,
                                   connection_count(max_connections))
        self.start_afresh()

    def start_afresh(self) -> None:
        self.label = label_text(self.given_label)
        self.pool = self.create_pool(self.label)
        self.renewal = Renewal(self.pool, self.seconds,
                               StallWatch(self.label, self.seconds, self.given_max_stall))
        self.releases = self.renewal.releases
        self.waiters = Waiters(most_turns=max(self.pool.slots.most_for_calls // 2, 1))
        self.releases.on_release = self.waiters.note_release
        self.opening = self.runtime.Gate()
        self.settings: Settings | None = None  # known once it has connected
        self.closed = False
        self.sleepers: list[Callable[[], object]] = []  # the campaigns and handles
        self.members: set[Any] = set()  # of fleets, until they have left
        self.handles: set[Any] = set()  # of leaders and periodic jobs, until they have stopped
        sessions[id(self)] = weakref.ref(self, partial(forget, id(self), self.renewal))

    def require_open(self) -> None:
        notice_fork()
        if self.closed:
            raise RuntimeError("the session is closed")

    async def connect(self, give_up: GiveUp = never) -> None:
        self.require_open()
        self.renewal.follow_loop()
        asked_at = now()
        while not await self.opening.enter(1):
            pass
        try:
            if not self.settings:
                await self.pool.open(asked_at, give_up)
                self.settings = Settings(self.seconds, self.label, self.pool.sqlite)
                self.renewal.start()
        finally:
            self.opening.leave()

    def outlasts(self, error: Exception, answered: bool) -> bool:
        """Whether a call that waits goes on. `answered` is whether one of its campaigns was."""
        if answered:
            return is_of_database(error)
        return is_transient(error) or isinstance(error, ConnectionLost) and bool(self.settings)

    def final(self, error: Exception) -> Exception:
        """What a caller gets for an error that is not tried again."""
        return error if self.settings or not isinstance(error, ReadOnly) else SetupError(str(error))

    async def open(self) -> None:
        try:
            await self.connect()
        except ReadOnly as error:
            raise self.final(error) from None

    async def give_up(self, lease: Lease, at_once: bool = True) -> bool:
        """False if the release was left to the background."""
        return not self.renewal.drop(lease) or await self.releases.release(lease, at_once)

    async def call_from_anywhere(self, call: Callable[[], Coroutine[Any, Any, Any]],
                                 wait: Wait | None) -> Any:
        """For a hook, which may run outside the session's event loop, or block it. Returns None if
        it cannot wait for the result."""
        if not (loop := self.renewal.loop):
            return await call()
        if wait and (loop is running_loop() or not loop.is_running()):
            return await wait(call())
        if loop.is_running():
            future = asyncio.run_coroutine_threadsafe(call(), loop)
            with suppress(concurrent.futures.TimeoutError, concurrent.futures.CancelledError):
                return future.result(0 if loop is running_loop() else self.pool.deadline)
        return None

    async def leave_all(self, members_and_handles: set[Any]) -> None:
        leaving = list(members_and_handles)
        for one in leaving:  # they drain side by side
            one.start_leaving()
        for one in leaving:
            await one.leave()

    def runs(self, handle: object) -> bool:
        """False if the handle has ended, or belongs to the parent process."""
        notice_fork()
        return handle in self.handles

    async def close(self) -> None:
        notice_fork()
        self.closed, reachable = True, True
        wake(self.sleepers)
        try:
            self.renewal.follow_loop()
            try:
                await self.leave_all(self.members | self.handles)
            finally:
                for lease in list(self.renewal.leases):
                    reachable &= await self.give_up(lease, at_once=reachable)
        finally:
            try:
                await self.renewal.stop()
            finally:
                await self.pool.close()
