"""Tells work that hangs from work that goes on."""
import math
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from .._clock import now
from .._logger import describe, warn
from .._runtime import never

QUIET_LEASES = 10  # without max_stall, a longer time without progress is logged
MOST_CALLS = 12  # of a stack in the log
PACKAGE = __name__.rpartition("_lease.")[0]  # with a final dot; its own calls are not logged


class Progress:
    """Since when the work for one key has shown no progress. Any thread may restart it."""

    def __init__(self) -> None:
        self.restarted_at = now()
        self.waits: list[None] = []  # one for each `waiting` that is under way
        self.is_idle: Callable[[], bool] = never  # true while nothing runs that could hang
        self.worker: object = None  # the thread or task of a leader's or a shard's work
        self.stalled = False  # for good

    def restart(self) -> None:
        self.restarted_at = now()

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """All the time in the block is progress."""
        self.waits.append(None)
        try:
            yield
        finally:
            self.restart()
            self.waits.pop()

    def silence(self) -> float:
        return 0 if self.waits or self.is_idle() else now() - self.restarted_at


class StallWatch:
    """Applies a session's max_stall, which is None if the application has not set it."""

    def __init__(self, label: str, lease: float, max_stall: float | None) -> None:
        self.label, self.limit = label, max_stall or math.inf
        self.warn_after = math.inf if max_stall else QUIET_LEASES * lease

    def examine(self, progress: Progress, name: tuple[str, str], holder: object,
                may_warn: bool) -> None:
        """Call when the key's renewal is due."""
        if (silence := progress.silence()) >= self.limit and not progress.stalled:
            progress.stalled = True
            warn("%s stops renewing %s, whose work has stalled for %s s%s", self.label,
                 describe(*name), f"{silence:.1f}", whereabouts(progress.worker or holder))
        elif may_warn and silence >= self.warn_after:
            self.warn_after = 2 * silence
            warn("%s keeps %s, whose work has shown no progress for %s s; set max_stall to give up"
                 " the key of work that hangs, or to math.inf to end this warning%s", self.label,
                 describe(*name), f"{silence:.1f}", whereabouts(progress.worker or holder))


def whereabouts(reference: Any) -> str:
    """The innermost calls of a weakly referenced thread or task. Source lines may hold secrets."""
    worker, frames = reference and reference(), []
    if hasattr(worker, "get_coro"):  # get_stack gives only a task's outermost call
        call = worker.get_coro()
        while frame := getattr(call, "cr_frame", None):
            frames.append((frame, frame.f_lineno))
            call = call.cr_await
        frames.reverse()
    elif frame := sys._current_frames().get(getattr(worker, "ident", 0)):
        frames = list(traceback.walk_stack(frame))
    calls = [f"{one.f_code.co_name} ({one.f_code.co_filename}:{line})" for one, line in frames
             if not f"{one.f_globals.get('__package__')}.".startswith(PACKAGE)]
    return "; it is in " + ", called by ".join(calls[:MOST_CALLS]) if calls else ""
