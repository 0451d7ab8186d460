"""Ends a leader on a signal, even if its work replaces or swallows the signal's exception."""
import asyncio
import gc
import math
import threading
from collections.abc import Callable
from typing import Any

from ._clock import now
from ._logger import warn
from ._runtime import Runtime, cancellations, wake
from ._signals import LINGER, Interrupter

REASON = "SIGTERM ends the leader"  # the message of its cancellation


class Terminated(SystemExit):
    """Interrupts the work on SIGTERM, as KeyboardInterrupt does on SIGINT."""


class StepDown:
    """For one call of `lead` or `lead_async`."""

    def __init__(self, what: str, interrupter: Interrupter) -> None:
        self.what, self.interrupter = what, interrupter
        self.kind: type[BaseException] | None = None  # of the exception that the signal asks for
        self.sent_at = -math.inf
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

    def send_again(self) -> None:
        self.interrupter.interrupt(self.interrupt)

    def interrupt(self) -> None:
        if self.kind and not self.ended:
            raise self.kind

    def is_sent(self, one: object) -> bool:
        return type(one) is self.kind

    def is_dropped(self) -> bool:
        """Whether the signal's exception is gone, so that nothing can be handling it. No other test
        works for a greenlet or a task that is suspended in its clean-up."""
        gc.collect()  # an exception and its traceback are a cycle
        return not any(map(self.is_sent, gc.get_objects()))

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
            is_late = self.kind and now() >= self.sent_at + LINGER
            can_send = runtime.awaits or self.interrupter.can_interrupt()
            if is_late and can_send and self.is_dropped() and not self.ended:
                # First, because the process may exit as soon as the work is interrupted.
                warn("%s goes on after a signal, so it is interrupted again; let its work pass"
                     " the exception on, and clean up in a finally block", self.what)
                with self.ending:
                    if not self.ended:
                        self.send_again()
            await runtime.sleep(LINGER if is_late else 1, self.sleepers, lambda: self.ended)


class AsyncStepDown(StepDown):
    """Its exception is a cancellation, and one of the calling task counts as a signal too."""

    task: asyncio.Task[Any]  # that runs the terms

    def __init__(self, what: str) -> None:
        super().__init__(what, Interrupter())
        self.earlier_cancellations = cancellations()

    def send(self) -> None:
        self.task.get_loop().call_soon_threadsafe(self.interrupt)

    def send_again(self) -> None:
        self.send()

    def interrupt(self) -> None:
        if not self.ended:
            self.task.cancel(REASON)

    def is_sent(self, one: object) -> bool:
        return type(one) is asyncio.CancelledError and one.args == (REASON,)

    def cause(self) -> BaseException | None:
        asked = self.kind or cancellations() > self.earlier_cancellations
        return asyncio.CancelledError() if asked else None
