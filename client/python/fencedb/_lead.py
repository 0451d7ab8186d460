"""A leader that campaigns again after a loss or a failure of its work."""
import asyncio
import inspect
import logging
import math
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, overload

from ._arguments import Duration, Key
from ._async_owner import AsyncOwner
from ._clock import now
from ._connection.transient_errors import has_transient_cause, is_of_database
from ._current import unless_generator
from ._errors import Conflict, ConnectionLost, Refused, UnknownOutcome
from ._hook.current_block import Block
from ._hook.end_of_block import end_ownership
from ._lease.campaign import acquire
from ._lease.session_state import SessionState
from ._lease.states import Lease, State
from ._lease.stuck_work import Stuck, StuckWorkWatch
from ._lease.work_pause import NO_PAUSE, doubled_pause, has_full_disk, kept_pause
from ._logger import describe, summary
from ._owner import AsyncPsycopg, Base, Owner, Psycopg
from ._runtime import Tasks, Threads, never, run_blocking
from ._signals import interrupter_of_caller, may_handle_signals, on_sigint, on_sigterm
from ._step_down import AsyncStepDown, StepDown, Terminated
from ._timing import TERM_INTERVAL, fleet_interval
from ._transaction.ownership import Ownership

AGAIN = object()  # the result of a term after which the leader campaigns again


def campaign(namespace: str, key: Key) -> str:
    return f"the campaign for {describe(namespace, str(key))}"


async def is_survivable(ownership: Ownership, error: Exception) -> bool:
    """Whether this error of the work is no fault of the work's own."""
    if isinstance(error, (Refused, Conflict, ConnectionLost, UnknownOutcome)) or (
            has_transient_cause(error)):
        return True
    if ownership.lease.state is State.RELEASED:
        return False
    answer = await ownership.probe()  # a refusal can hide in any error, and so can an outage
    if answer and not is_of_database(answer):
        raise answer
    return answer is not None


def is_news(lease: Lease, error: Exception) -> bool:
    """A loss has its own event."""
    return error is not lease.error and not isinstance(error, Refused)


class Terms:
    """Runs the work of one term after another, and decides what follows its errors."""

    def __init__(self, session: SessionState, step_down: StepDown, retry: bool) -> None:
        if not isinstance(retry, bool):
            raise TypeError(f"retry must be True or False, not {type(retry).__name__}")
        self.session, self.step_down, self.retry = session, step_down, retry
        self.interval, self.pause = fleet_interval(session.seconds), NO_PAUSE
        self.callers_error = sys.exc_info()[1]  # if `lead` was called while it is handled
        self.watch: StuckWorkWatch | None = None  # It belongs to the latest term.

    async def run(self, kind: type[Base], namespace: str, key: Key, work: Callable[[Any], Any],
                  max_hold: Duration | None, handle_signals: bool) -> Any:
        session, step_down, has_led = self.session, self.step_down, False
        if not callable(work) or inspect.iscoroutinefunction(work) and not session.runtime.awaits:
            raise TypeError("work must be a function; for an async one, use lead_async")
        try:
            if handle_signals and may_handle_signals():
                session.runtime.spawn(partial(step_down.watch, session.runtime))
            while True:
                ownership, began = Ownership(session, namespace, key, max_hold), now()
                ownership.lease.standing = True
                await acquire(ownership, math.inf, has_led)
                has_led = True
                step_down.check()
                owner = kind._of(ownership)
                result = await self.serve(ownership, owner, partial(work, owner))
                if result is not AGAIN:
                    return result
                step_down.check()
                if ownership.lease.state is State.INHERITED:
                    raise RuntimeError("the campaign belongs to the parent process;"
                                       " call lead again")
                # Work that fails at once must not use up epochs at full speed.
                await session.runtime.sleep(max(began + TERM_INTERVAL, self.pause[1]) - now(), [],
                                            never)
        finally:
            step_down.end()
            await session.close()

    async def serve(self, ownership: Ownership, owner: Base, work: Callable[[], Any]) -> Any:
        """One term. Returns the work's result if it ended while the key was owned, or AGAIN."""
        lease, began, survivable = ownership.lease, now(), False
        watch = self.watch = StuckWorkWatch(self.session, lease, self.step_down.interrupter,
                                            ownership.is_of_handle)
        try:
            try:
                async with Block(ownership, owner):
                    result = await self.call(watch, work)
            except BaseException as error:
                try:  # only possible before the release
                    survivable = isinstance(error, Exception) and await is_survivable(ownership,
                                                                                      error)
                finally:
                    await end_ownership(ownership, error)
                raise
            ended = lease.state is State.RELEASED or not lease.loss()
            await end_ownership(ownership, None)
            self.pause = NO_PAUSE
            return result if ended else AGAIN
        except Stuck as stuck:
            assert lease.error
            raise lease.error from stuck
        except Exception as error:
            if lease.state is State.INHERITED or watch.is_wrong_kind:
                raise
            # A handle logs every error, also the refusal of a key that its work has acquired.
            is_of_other_key = isinstance(error, Refused) and not lease.lost and (
                error is not lease.error)
            pauses = has_full_disk(error) or ownership.is_of_handle and is_of_other_key
            if not (pauses or survivable or await is_survivable(ownership, error)):
                if not (pauses := self.retry):
                    raise
            if not ownership.is_of_handle:
                self.raise_replaced_exit(error)
            self.pause = kept_pause(self.pause, began, self.interval)
            if pauses:
                self.pause = doubled_pause(self.pause, self.interval)
                lease.log(logging.ERROR, "work-failed",
                          "campaigning again for %s in %s s, after an error: %s",
                          describe(*lease.name), f"{self.pause[0] * self.interval:.3g}",
                          summary(error), exc_info=error)
            elif is_news(lease, error):
                lease.log(logging.WARNING, "work-failed", "campaigning again for %s after an error:"
                          " %s", describe(*lease.name), summary(error))
            return AGAIN

    async def call(self, watch: StuckWorkWatch, work: Callable[[], Any]) -> Any:
        """Calls the work, whose clean-up may replace a signal's exception, as psycopg's does."""
        try:
            return unless_generator(await watch.run(work))
        except Exception as error:
            if not (cause := self.step_down.cause()):
                raise
            if is_news(watch.lease, error):
                watch.lease.log(logging.WARNING, "work-failed", "the work for %s failed while it"
                                " was being stopped: %s", describe(*watch.lease.name),
                                summary(error))
            raise cause from error
        finally:
            if self.step_down.cause():
                self.step_down.end()

    def raise_replaced_exit(self, error: BaseException | None) -> None:
        """The application's own handler of a signal has raised it, unknown to StepDown."""
        seen = [self.callers_error]
        while error and error not in seen:
            if isinstance(error, (KeyboardInterrupt, SystemExit)):
                raise error
            seen.append(error)
            error = error.__context__


@overload
def lead[Connection, Result](
        connect: Callable[[], Connection], namespace: str, key: Key,
        work: Callable[[Owner[Connection]], Result], *, lease: Duration = ...,
        label: str | None = ..., max_hold: Duration | None = ..., max_stall: Duration | None = ...,
        handle_signals: bool = ..., retry: bool = ...) -> Result | None: ...


@overload
def lead[Result](
        connect: Callable[[], Psycopg], namespace: str, key: Key,
        work: Callable[[Owner[Psycopg]], Result], *, lease: Duration = ..., label: str | None = ...,
        max_hold: Duration | None = ..., max_stall: Duration | None = ...,
        handle_signals: bool = ..., retry: bool = ...) -> Result | None: ...


def lead[Connection, Result](
        connect: Callable[[], Connection], namespace: str, key: Key,
        work: Callable[[Owner[Connection]], Result], *, lease: Duration = 30,
        label: str | None = None, max_hold: Duration | None = None,
        max_stall: Duration | None = None, handle_signals: bool = True, retry: bool = False
) -> Result | None:
    """Waits for the database and the key, and calls `work(owner)` as the key's owner.

    When `work` ends, `lead` campaigns again if the key has been lost. It does so too if `work` has
    raised a transient error, such as a broken connection, or any error while the key cannot be
    checked. After a full disk it first pauses, as with `retry`. Otherwise it releases the key, and
    returns the result of `work` or raises its error.

    Once one campaign has been answered, no error of the database ends the wait for the key, except
    logins that are refused for ten leases.

    In the main thread, SIGTERM interrupts `work`, releases the key and makes `lead` return None.
    SIGINT also interrupts `work` and releases the key, but raises KeyboardInterrupt. Both hold
    even if `work` replaces the signal's exception. Work that drops it and goes on is interrupted
    again every 5 seconds.

    With `max_stall`, if `work` stays stuck after the key is lost, `lead` raises the loss, so that a
    supervisor can restart the process (see docs/guide/stalls.md). To do so it must interrupt
    `work`, which needs gevent, or the main thread and the SIGTERM handler of `lead`. Without them
    it logs an error, and goes on waiting for `work`.

    Args:
        connect: Returns a new psycopg 3 or sqlite3 connection each time it is called.
        namespace: The group of keys, 1 to 255 bytes. It need not be created first.
        key: The key to own, 1 to 1,024 bytes.
        work: Gets the owner, and is called each time that this process becomes the leader.
        lease: Seconds for which each renewal keeps other processes out, 0.1 to 86,400.
        label: Names this process to others, in up to 255 bytes. None means `host:pid`.
        max_hold: Seconds after which the renewals of each term end, even if the work is healthy.
            None means no limit.
        max_stall: Seconds without progress after which the key is no longer renewed. None means no
            limit. `Session` has the rules.
        handle_signals: False leaves SIGTERM and SIGINT to the application.
        retry: True outlasts any Exception of `work`: `lead` releases the key, logs the error,
            pauses, and campaigns again. The pause doubles from 2 to 32 seconds, and is shorter in
            proportion for a lease under 10 seconds. It starts afresh after work that has returned,
            or has run for as long as the longest pause.
    """
    session = SessionState(connect, Threads, lease, label, max_stall, single=True)
    step_down = StepDown(campaign(namespace, key), interrupter_of_caller())
    terms = Terms(session, step_down, retry)
    with on_sigterm(step_down.on_sigterm, handle_signals, step_down.what, "lead",
                    step_down.interrupter), on_sigint(step_down.on_sigint, handle_signals):
        with suppress(Terminated):
            result: Result = run_blocking(
                terms.run(Owner, namespace, key, work, max_hold, handle_signals))
            return result
    return None


@overload
async def lead_async[Connection, Result](
        connect: Callable[[], Awaitable[Connection]], namespace: str, key: Key,
        work: Callable[[AsyncOwner[Connection]], Awaitable[Result]], *, lease: Duration = ...,
        label: str | None = ..., max_hold: Duration | None = ..., max_stall: Duration | None = ...,
        handle_signals: bool = ..., retry: bool = ...) -> Result | None: ...


@overload
async def lead_async[Result](
        connect: Callable[[], Awaitable[AsyncPsycopg]], namespace: str, key: Key,
        work: Callable[[AsyncOwner[AsyncPsycopg]], Awaitable[Result]], *, lease: Duration = ...,
        label: str | None = ..., max_hold: Duration | None = ..., max_stall: Duration | None = ...,
        handle_signals: bool = ..., retry: bool = ...) -> Result | None: ...


async def lead_async[Connection, Result](
        connect: Callable[[], Awaitable[Connection]], namespace: str, key: Key,
        work: Callable[[AsyncOwner[Connection]], Awaitable[Result]], *, lease: Duration = 30,
        label: str | None = None, max_hold: Duration | None = None,
        max_stall: Duration | None = None, handle_signals: bool = True, retry: bool = False
) -> Result | None:
    """`lead` for asyncio. SIGTERM cancels `work`.

    Cancelling this call releases the key too. So to run it as a task beside a server, pass
    `handle_signals=False`, and cancel the task when the server stops.

    With `max_stall`, `work` runs as a separate task, which is cancelled if it is stuck after a
    loss. If that task has not ended a lease later, this call raises the loss and leaves the task
    behind.

    Args:
        connect: Returns an awaitable of a new psycopg.AsyncConnection each time it is called.
    """
    session = SessionState(connect, Tasks, lease, label, max_stall, single=True)
    step_down = AsyncStepDown(campaign(namespace, key))
    task: asyncio.Task[Result] = asyncio.create_task(Terms(session, step_down, retry).run(
        AsyncOwner, namespace, key, work, max_hold, handle_signals))
    step_down.task = task
    with on_sigterm(step_down.on_sigterm, handle_signals, step_down.what, "lead") as caught:
        try:
            return await task
        except asyncio.CancelledError:
            if not caught:
                raise
    return None
