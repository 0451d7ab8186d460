"""A leader that campaigns again after a loss, and steps down on a signal."""
from __future__ import annotations

import asyncio
import inspect
import math
from contextlib import suppress
from functools import partial
from typing import Any, Awaitable, Callable, overload

from ._arguments import Duration, Key
from ._async_owner import AsyncOwner
from ._clock import now
from ._connection.transient_errors import has_transient_cause, is_misconfigured
from ._errors import Conflict, Refused, UnknownOutcome
from ._lease.campaign import acquire
from ._lease.session_state import SessionState
from ._lease.states import State
from ._lease.stuck_work import Stuck, StuckWorkWatch
from ._logger import describe, summary, warn
from ._owner import AsyncPsycopg, Base, Connection, Owner, Psycopg
from ._runtime import Result, Tasks, Threads, finish, never
from ._signals import Interrupter, on_sigterm
from ._timing import TERM_INTERVAL
from ._transaction.of_application import leave
from ._transaction.owner_calls import Ownership

AGAIN = object()  # the result of a term after which the leader campaigns again


class Terminated(SystemExit):
    """Interrupts the work on SIGTERM, as KeyboardInterrupt does on SIGINT."""


def campaign(namespace: str, key: Key) -> str:
    return f"the campaign for {describe(namespace, str(key))}"


async def is_survivable(ownership: Ownership, error: Exception) -> bool:
    """Whether the leader campaigns again after this error of its work."""
    if isinstance(error, (Refused, Conflict, UnknownOutcome)) or has_transient_cause(error):
        return True
    if ownership.lease.state is State.RELEASED:
        return False
    answer = await ownership.probe()  # a refusal can hide in any error
    return has_transient_cause(answer) or ownership.lease.state is State.LOST or (
        is_misconfigured(error) and is_misconfigured(answer))  # not a mistake of the work's own


async def serve(ownership: Ownership, work: Callable[[], Any], interrupter: Interrupter) -> Any:
    """One term. Returns the work's result if it ended while the key was owned, and else AGAIN."""
    lease, survivable = ownership.lease, False
    try:
        try:
            result = await StuckWorkWatch(ownership.session, lease, interrupter).run(work)
        except BaseException as error:
            try:  # only possible before the release
                survivable = isinstance(error, Exception) and await is_survivable(ownership, error)
            finally:
                await leave(ownership, error)
            raise
        ended = lease.state is State.RELEASED or not lease.loss()
        await leave(ownership, None)
        return result if ended else AGAIN
    except Stuck as stuck:
        assert lease.error
        raise lease.error from stuck
    except Exception as error:
        if lease.state is State.INHERITED or not (
                survivable or await is_survivable(ownership, error)):
            raise
        if error is not lease.error and not isinstance(error, Refused):
            warn("campaigning again for %s after an error: %s", describe(*lease.name),
                 summary(error))
        return AGAIN


async def run_terms(session: SessionState, kind: type[Base], namespace: str, key: Key,
                    work: Callable[[Any], Any], max_hold: Duration | None,
                    interrupter: Interrupter) -> Any:
    if not callable(work) or inspect.iscoroutinefunction(work) and not session.runtime.awaits:
        raise TypeError("work must be a function; for an async one, use lead_async")
    has_led = False
    try:
        while True:
            ownership, began = Ownership(session, namespace, key, max_hold), now()
            ownership.lease.standing = True
            await acquire(ownership, math.inf, has_led)
            has_led = True
            result = await serve(ownership, partial(work, kind._of(ownership)), interrupter)
            if result is not AGAIN:
                return result
            if ownership.lease.state is State.INHERITED:
                raise RuntimeError("the campaign belongs to the parent process; call lead again")
            # Work that fails at once must not use up epochs at full speed.
            await session.runtime.sleep(began + TERM_INTERVAL - now(), [], never)
    finally:
        await session.close()


@overload
def lead(connect: Callable[[], Connection], namespace: str, key: Key,
         work: Callable[[Owner[Connection]], Result], *, lease: Duration = ...,
         label: str | None = ..., max_hold: Duration | None = ...,
         max_stall: Duration | None = ..., handle_signals: bool = ...) -> Result | None: ...


@overload
def lead(connect: Callable[[], Psycopg], namespace: str, key: Key,
         work: Callable[[Owner[Psycopg]], Result], *, lease: Duration = ...,
         label: str | None = ..., max_hold: Duration | None = ...,
         max_stall: Duration | None = ..., handle_signals: bool = ...) -> Result | None: ...


def lead(connect: Callable[[], Connection], namespace: str, key: Key,
         work: Callable[[Owner[Connection]], Result], *, lease: Duration = 30,
         label: str | None = None, max_hold: Duration | None = None,
         max_stall: Duration | None = None, handle_signals: bool = True) -> Result | None:
    """Waits for the database and the key, and calls `work(owner)` as the key's owner.

    When `work` ends, `lead` campaigns again in two cases: the key has been lost, or `work` has
    raised a transient error, such as a broken connection. Otherwise it releases the key, and
    returns the result of `work` or raises its error.

    In the main thread, SIGTERM interrupts `work`, releases the key and makes `lead` return None.
    SIGINT also interrupts `work` and releases the key, but raises KeyboardInterrupt.

    With `max_stall`, if `work` stays stuck after the key is lost, `lead` raises the loss, so that a
    supervisor can restart the process (see docs/guide/leases.md#stalls). To do so it must interrupt
    `work`, which needs the main thread and the SIGTERM handler of `lead`. Without them it logs an
    error, and goes on waiting for `work`.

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
        handle_signals: False leaves SIGTERM to the application.
    """
    def stop() -> None:
        raise Terminated
    session = SessionState(connect, Threads, lease, label, max_stall, single=True)
    interrupter = Interrupter()
    with on_sigterm(stop, handle_signals, campaign(namespace, key), "lead", interrupter):
        with suppress(Terminated):
            result: Result = finish(
                run_terms(session, Owner, namespace, key, work, max_hold, interrupter))
            return result
    return None


@overload
async def lead_async(connect: Callable[[], Awaitable[Connection]], namespace: str, key: Key,
                     work: Callable[[AsyncOwner[Connection]], Awaitable[Result]], *,
                     lease: Duration = ..., label: str | None = ...,
                     max_hold: Duration | None = ..., max_stall: Duration | None = ...,
                     handle_signals: bool = ...) -> Result | None: ...


@overload
async def lead_async(connect: Callable[[], Awaitable[AsyncPsycopg]], namespace: str, key: Key,
                     work: Callable[[AsyncOwner[AsyncPsycopg]], Awaitable[Result]], *,
                     lease: Duration = ..., label: str | None = ...,
                     max_hold: Duration | None = ..., max_stall: Duration | None = ...,
                     handle_signals: bool = ...) -> Result | None: ...


async def lead_async(connect: Callable[[], Awaitable[Connection]], namespace: str, key: Key,
                     work: Callable[[AsyncOwner[Connection]], Awaitable[Result]], *,
                     lease: Duration = 30, label: str | None = None,
                     max_hold: Duration | None = None, max_stall: Duration | None = None,
                     handle_signals: bool = True) -> Result | None:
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
    task: asyncio.Task[Result] = asyncio.create_task(
        run_terms(session, AsyncOwner, namespace, key, work, max_hold, Interrupter()))
    with on_sigterm(lambda: task.get_loop().call_soon_threadsafe(task.cancel), handle_signals,
                    campaign(namespace, key), "lead") as caught:
        try:
            return await task
        except asyncio.CancelledError:
            if not caught:
                raise
    return None
