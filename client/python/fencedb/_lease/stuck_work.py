"""Calls a leader's work, and under max_stall ends it if it outlasts the loss of its key."""
import asyncio
import inspect
import logging
import math
import threading
from collections.abc import Callable
from typing import Any

from .._clock import now
from .._current import unfenced
from .._logger import describe, log
from .._runtime import Tasks, wake
from .._signals import Interrupter
from .._timing import loss_after
from .session_state import SessionState
from .states import Lease


class Stuck(BaseException):
    """Leaves work that does not end. Its traceback says where, and `lead` raises the loss."""


class StuckWorkWatch:
    """For one term. It watches from a thread or task of its own."""

    def __init__(self, session: SessionState, lease: Lease, interrupter: Interrupter,
                 is_of_handle: bool) -> None:
        self.session, self.lease, self.is_of_handle = session, lease, is_of_handle
        self.is_limited = session.max_stall < math.inf
        self.runtime, self.interrupter = session.runtime, interrupter
        self.ended = self.abandoned = self.cancelled = self.is_wrong_kind = False
        self.stuck: Stuck | None = None  # once it has been raised in the work
        self.was_logged = False
        self.task: asyncio.Task[Any] | None = None  # of the work
        self.ending = threading.Lock()  # so that no signal is sent after the work has ended

    def is_stuck(self) -> bool:
        return self.was_logged and not self.ended

    async def run(self, work: Callable[[], Any]) -> Any:
        if not self.is_limited and not self.is_of_handle:
            return await self.call(work)
        try:
            with unfenced():  # a log handler may write to the database
                self.runtime.spawn(self.watch)
            in_task = self.runtime.awaits and self.is_limited
            return await (self.call_in_task(work) if in_task else self.call(work))
        finally:
            with self.ending:
                self.ended = True
            wake(self.lease.sleepers)
            if self.stuck:  # the work may have replaced or swallowed it
                raise self.stuck

    async def call(self, work: Callable[[], Any]) -> Any:
        self.lease.holder = self.lease.progress.worker = self.runtime.me()
        result = work()
        if inspect.isawaitable(result) != self.runtime.awaits:
            if inspect.iscoroutine(result):
                result.close()
            self.is_wrong_kind = True
            raise TypeError("use lead_async if work is an async function, and lead otherwise")
        return await self.runtime.result(result)

    async def call_in_task(self, work: Callable[[], Any]) -> Any:
        """Like `call`, but it can leave the work behind."""
        outcome: list[Any] = [None, asyncio.CancelledError()]  # if it never starts

        async def call() -> None:
            try:
                outcome[:] = await self.call(work), None
            except BaseException as error:  # SystemExit would end the loop before the release
                outcome[1] = error

        task = self.task = Tasks.spawn(call)
        task.add_done_callback(lambda _: wake(self.lease.sleepers))
        forwarded = False
        while not task.done():
            if self.abandoned:
                raise Stuck
            try:
                await Tasks.sleep(1, self.lease.sleepers, task.done)
            except asyncio.CancelledError as cancellation:
                if not (forwarded := task.cancel(*cancellation.args)):
                    raise
        result, error = outcome
        if isinstance(error, asyncio.CancelledError) and self.cancelled and not forwarded:
            self.lease.require()
        if error is not None:
            raise error
        return result

    async def watch(self) -> None:
        if not await self.becomes_stuck():
            return
        if self.task:
            self.cancelled = self.task.cancel()
        while self.is_of_handle and await self.outlasts(self.session.seconds):
            self.was_logged = True
            log(logging.ERROR, "the work for %s has not ended since the key was lost; this process"
                " campaigns again when it ends", describe(*self.lease.name))
        if not await self.outlasts(self.session.seconds):
            return
        log(logging.ERROR, "the work for %s has not ended since the key was lost, so this process"
            " cannot lead again; restart it", describe(*self.lease.name))
        self.abandoned = True
        wake(self.lease.sleepers)
        # Python misses a signal that comes just before a blocking call, so it is repeated.
        while self.interrupt() and await self.outlasts(self.session.seconds):
            pass

    async def becomes_stuck(self) -> bool:
        session, lease = self.session, self.lease
        await lease.wait(self.runtime, math.inf, lambda: self.ended or lease.loss())
        # Work may go on after its own release. After a loss, it has until the lease can expire.
        if not lease.lost or not await self.outlasts(session.seconds - loss_after(session.seconds)):
            return False
        if not lease.superseded:
            await session.releases.release(lease, at_once=False)
            # Work that waits for the database is not at fault, and a restart would not help it.
            # On SQLite, the work itself may hold the lock that the release needs.
            while session.releases.is_releasing(lease) and not session.pool.sqlite:
                if not await self.outlasts(session.renewal.pause):
                    return False
        return await self.outlasts(0 if lease.progress.stalled or not self.is_limited
                                   else session.max_stall)

    async def outlasts(self, seconds: float) -> bool:
        """Whether the work still runs after that time."""
        end = now() + seconds
        while not self.ended and now() < end:
            await self.runtime.sleep(min(end - now(), 1), self.lease.sleepers, lambda: self.ended)
        return not self.ended

    def interrupt(self) -> bool:
        def leave_work() -> None:
            if not self.ended:
                self.stuck = Stuck()
                raise self.stuck
        with self.ending:
            return not self.ended and self.interrupter.interrupt(leave_work)
