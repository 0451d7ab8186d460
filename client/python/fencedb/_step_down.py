"""Ends a leader on a signal, even if its work replaces or swallows the signal's exception."""
from __future__ import annotations

import asyncio
import gc
import math
import threading
import weakref
from typing import Any, Callable

from ._clock import now
from ._logger import warn
from ._runtime import Runtime, never, wake
from ._signals import LINGER, Interrupter


class Terminated(SystemExit):
    """Interrupts the work on SIGTERM, as KeyboardInterrupt does on SIGINT."""


class Reason(str):
    """Travels in a signal's exception. Once it has been collected, nothing handles that any more.
    No other test works for a greenlet or a task that is suspended in its clean-up."""


class StepDown:
    """For one call of `lead` or `lead_async`."""

    def __init__(self, what: str, interrupter: Interrupter) -> None:
        self.what, self.interrupter = what, interrupter
        self.kind: type[BaseException] | None = None  # of the exception that the signal asks for
        self.sent_at = -math.inf
        self.reason: Callable[[], object] = never
        self.ended = False  # the leader is releasing its key, which nothing must interrupt
        self.ending = threading.Lock()  # so that no signal is sent after the handler is gone
        self.sleepers: list[Callable[[], object]] = []

    def on_sigterm(self) -> None:
        if now() >= self.sent_at + LINGER:  # a duplicate must not interrupt the clean-up
            self.kind, self.sent_at = Terminated, now()
            self.send()

    def on_sigint(self, *_: object) -> None:
        self.kind, self.sent_at = KeyboardInterrupt, now()
        if self.ended:
            raise KeyboardInterrupt
        self.send()

    def send(self) -> None:
        self.interrupter.from_handler(self.interrupt)

    def send_again(self) -> bool:
        return self.interrupter.interrupt(self.interrupt)

    def interrupt(self) -> None:
        if self.kind and not self.ended:
            self.reason = weakref.ref(reason := Reason("a signal"))
            self.throw(self.kind(), reason)

    def throw(self, error: BaseException, reason: Reason) -> None:
        vars(error)["_fence_reason"] = reason
        raise error

    def cause(self) -> BaseException | None:
        """What the leader ends with, once it has been told to."""
        return self.kind() if self.kind else None

    def check(self) -> None:
        if cause := self.cause():
            raise cause

    def end(self) -> None:
        self.ended = True
        with self.ending:
            wake(self.sleepers)

    async def watch(self, runtime: Runtime) -> None:
        """Interrupts work again that has dropped the exception and goes on."""
        while not self.ended:
            if is_late := bool(self.kind and now() >= self.sent_at + LINGER):
                gc.collect()  # an exception and its traceback are a cycle
                with self.ending:
                    is_sent = not self.ended and not self.reason() and self.send_again()
                if is_sent:
                    warn("%s goes on after a signal, so it is interrupted again; let its work pass"
                         " the exception on, and clean up in a finally block", self.what)
            await runtime.sleep(LINGER if is_late else 1, self.sleepers, lambda: self.ended)


class AsyncStepDown(StepDown):
    """Its exception is a cancellation, and one of the calling task counts as a signal too."""

    task: asyncio.Task[Any]  # that runs the terms

    def __init__(self, what: str) -> None:
        super().__init__(what, Interrupter())
        # Python 3.10 does not count a task's cancellations.
        self.cancellations = getattr(asyncio.current_task(), "cancelling", lambda: 0)
        self.earlier_cancellations = self.cancellations()

    def send(self) -> None:
        self.task.get_loop().call_soon_threadsafe(self.interrupt)

    def send_again(self) -> bool:
        self.send()
        return True

    def throw(self, error: BaseException, reason: Reason) -> None:
        self.task.cancel(reason)

    def cause(self) -> BaseException | None:
        asked = self.kind or self.cancellations() > self.earlier_cancellations
        return asyncio.CancelledError() if asked else None
