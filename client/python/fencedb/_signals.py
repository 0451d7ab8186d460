"""SIGTERM, for a leader and for a member of a fleet."""
from __future__ import annotations

import signal
import threading
from contextlib import contextmanager
from typing import Any, Callable, Iterator

from ._logger import warn

LINGER = 5  # seconds after SIGTERM until a process that still runs is told why it does no work


class Interrupter:
    """Lets another thread run a function in the main thread, through the handler of on_sigterm."""

    handler: object = None
    action: Callable[[], object] | None = None

    def interrupt(self, action: Callable[[], object]) -> bool:
        """False if it cannot. Any other handler would take the signal for a request to stop."""
        if not (self.handler and signal.getsignal(signal.SIGTERM) is self.handler
                and hasattr(signal, "pthread_kill")):
            return False
        self.action = action
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)
        return True


@contextmanager
def on_sigterm(stop: Callable[[], object], wanted: bool, what: str, call: str,
               interrupter: Interrupter | None = None) -> Iterator[list[Any]]:
    """Yields a list that is filled by the signal. The application's own handler runs afterwards."""
    caught: list[Any] = []
    if not wanted or threading.current_thread() is not threading.main_thread():
        yield caught
        return
    before, ended = signal.getsignal(signal.SIGTERM) or signal.SIG_DFL, False

    def handle(*arguments: Any) -> None:
        if interrupter and (action := interrupter.action):
            interrupter.action = None
            action()
        elif ended:  # a call that began later and ended later has put this handler back
            signal.signal(signal.SIGTERM, before)
            signal.raise_signal(signal.SIGTERM)
        elif not caught:  # a repeat must not interrupt the release
            caught.extend(arguments)
            stop()
    if interrupter:
        interrupter.handler = handle
    signal.signal(signal.SIGTERM, handle)
    try:
        yield caught
    finally:
        ended = True
        if signal.getsignal(signal.SIGTERM) is handle:
            signal.signal(signal.SIGTERM, before)
        if caught:
            timer = threading.Timer(LINGER, warn, (
                "SIGTERM ended %s, but the process still runs; exit when %s returns, or pass"
                " handle_signals=False and handle the signal yourself", what, call))
            timer.daemon = True
            timer.start()
            if callable(before):
                before(*caught)
