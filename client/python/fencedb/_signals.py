"""Signals, for a leader and for a member of a fleet."""
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from ._logger import warn

LINGER = 5  # seconds for which a signal may take effect, before Fence says that it has not


class Interrupter:
    """Lets another thread run a function in the main thread, through the handler of on_sigterm."""

    handler: object = None
    action: Callable[[], object] | None = None

    def can_interrupt(self) -> bool:
        """Any other handler would take the signal for a request to stop."""
        return bool(self.handler and signal.getsignal(signal.SIGTERM) is self.handler
                    and hasattr(signal, "pthread_kill"))

    def interrupt(self, action: Callable[[], object]) -> bool:
        if not self.can_interrupt():
            return False
        self.action = action
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)
        return True

    def from_handler(self, action: Callable[[], object]) -> None:
        """Like `interrupt`, for a signal's handler."""
        action()


class GreenletInterrupter(Interrupter):
    """Raises the function's exception in the greenlet that made this object.

    Under gevent, a signal's handler runs in any greenlet, and a thread's ident is an address, on
    which pthread_kill hangs."""

    def __init__(self, gevent: Any) -> None:
        self.current, self.greenlet = gevent.getcurrent, gevent.getcurrent()
        self.loop = gevent.get_hub().loop

    def can_interrupt(self) -> bool:
        return True

    def interrupt(self, action: Callable[[], object]) -> bool:
        def in_hub() -> None:
            try:
                action()
            except BaseException as error:
                self.greenlet.throw(error.with_traceback(None))
        self.loop.run_callback_threadsafe(in_hub)  # it also wakes a hub that a signal found asleep
        return True

    def from_handler(self, action: Callable[[], object]) -> None:
        if self.current() is self.greenlet:  # it may never yield to the hub
            action()
        else:
            self.interrupt(action)


def interrupter_of_caller() -> Interrupter:
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_module_patched("threading"):
        return GreenletInterrupter(sys.modules["gevent"])
    return Interrupter()


def may_handle_signals() -> bool:
    return threading.current_thread() is threading.main_thread()


@contextmanager
def on_sigint(handle: Callable[..., object], wanted: bool) -> Iterator[None]:
    """Replaces only Python's own handler."""
    default = signal.default_int_handler
    if wanted and may_handle_signals() and signal.getsignal(signal.SIGINT) is default:
        signal.signal(signal.SIGINT, handle)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGINT) is handle:
            signal.signal(signal.SIGINT, default)


@contextmanager
def on_sigterm(stop: Callable[[], object], wanted: bool, what: str, call: str,
               interrupter: Interrupter | None = None) -> Iterator[list[Any]]:
    """Calls `stop` for each signal, and yields a list that the first one fills. The application's
    own handler runs afterwards."""
    caught: list[Any] = []
    if not wanted or not may_handle_signals():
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
        else:
            caught[:] = caught or arguments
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
