"""A leader that campaigns again after a loss, and steps down on a signal."""
from __future__ import annotations

import asyncio
import inspect
import math
import signal
import threading
from contextlib import contextmanager, suppress
from typing import Any, Awaitable, Callable, Iterator

from ._arguments import Duration, Key
from ._core import Core
from ._errors import Conflict, Refused, UnknownOutcome, is_disconnect
from ._owner import AsyncOwner, Base, Connection, Owner
from ._runtime import Result, Tasks, Threads, finish, log, now


class Terminated(SystemExit):
    """Interrupts the work on SIGTERM, as KeyboardInterrupt does on SIGINT."""


@contextmanager
def on_sigterm(stop: Callable[[], object]) -> Iterator[list[Any]]:
    """Yields a list that is filled by the signal. The application's own handler runs afterwards."""
    caught: list[Any] = []
    if threading.current_thread() is not threading.main_thread():
        yield caught
        return
    before = signal.getsignal(signal.SIGTERM) or signal.SIG_DFL

    def handle(*arguments: Any) -> None:
        if not caught:  # a repeat must not interrupt the release
            caught.extend(arguments)
            stop()
    signal.signal(signal.SIGTERM, handle)
    try:
        yield caught
    finally:
        if signal.getsignal(signal.SIGTERM) is handle:
            signal.signal(signal.SIGTERM, before)
        if caught and callable(before):
            before(*caught)


async def serve(owner: Base, work: Callable[[Any], Any]) -> tuple[bool, Any]:
    """One term. Returns whether the work ended while the key was owned, and its result."""
    awaits = owner._core.runtime.awaits
    try:
        result = work(owner)
        if inspect.isawaitable(result) != awaits:
            if inspect.iscoroutine(result):
                result.close()
            raise TypeError("use lead_async if work is an async function, and lead otherwise")
        result = await owner._core.runtime.result(result)
    except BaseException as error:
        await owner._leave(error)
        raise
    ended = owner._given_up or not owner.loss
    await owner._leave(None)
    return ended, result


async def reign(core: Core, kind: type[Base], namespace: str, key: Key,
                work: Callable[[Any], Any]) -> Any:
    if not callable(work) or inspect.iscoroutinefunction(work) and not core.runtime.awaits:
        raise TypeError("work must be a function; for an async one, use lead_async")
    try:
        while True:
            owner, began = kind._of(core, namespace, key), now()
            await core.acquire(owner, math.inf)
            try:
                ended, result = await serve(owner, work)
                if ended:
                    return result
            except Exception as error:
                if not (isinstance(error, (Refused, Conflict, UnknownOutcome))
                        or is_disconnect(error)) or core.forked:
                    raise
                if error is not owner._loss and not isinstance(error, Refused):
                    log.warning("%r campaigns again after an error: %s", owner, error)
            # Work that fails at once must not use up epochs at full speed.
            await core.runtime.sleep(began + 0.25 - now(), [], bool)
    finally:
        await core.close()


def lead(connect: Callable[[], Connection], namespace: str, key: Key,
         work: Callable[[Owner[Connection]], Result], *, lease: Duration = 30,
         label: str | None = None) -> Result | None:
    """Waits for the key and calls `work(owner)`. If the key or a connection is lost, it campaigns
    again once `work` has returned or raised that error. Otherwise it releases the key, and returns
    or raises what `work` did. The other arguments are those of Session.

    In the main thread, SIGTERM interrupts `work`, releases the key and returns None. SIGINT does
    the same, but raises KeyboardInterrupt."""
    def stop() -> None:
        raise Terminated
    core = Core(connect, Threads, lease, label, single=True)
    with on_sigterm(stop), suppress(Terminated):
        result: Result = finish(reign(core, Owner, namespace, key, work))
        return result
    return None


async def lead_async(connect: Callable[[], Awaitable[Connection]], namespace: str, key: Key,
                     work: Callable[[AsyncOwner[Connection]], Awaitable[Result]], *,
                     lease: Duration = 30, label: str | None = None) -> Result | None:
    """lead for asyncio. SIGTERM cancels `work`. Cancelling this call releases the key too."""
    core = Core(connect, Tasks, lease, label, single=True)
    task: asyncio.Task[Result] = asyncio.create_task(reign(core, AsyncOwner, namespace, key, work))
    with on_sigterm(lambda: task.get_loop().call_soon_threadsafe(task.cancel)) as caught:
        try:
            return await task
        except asyncio.CancelledError:
            if not caught:
                raise
    return None
