"""One run of a scheduled job, and what its work has done that bears on whether it is done.

docs/reference/clients.md has the rule, under "When a job is done"."""
import asyncio
import logging
from datetime import UTC, datetime
from typing import Any

from .._connection.statements import FINISH, Run
from .._errors import FenceError
from .._logger import describe
from .._runtime import running_loop
from .states import Lease

Answer = dict[str, Any]
# A job finds out by these violations, of a unique or an exclusion constraint, that its row exists.
DUPLICATES = "23505", "23P01"
DATES = range(1_000_080_000, 253_402_300_800, 86_400)  # These are the midnights from 2001 to 9999.
CANCELLED = ("its task was cancelled, so the work may have stopped halfway; let CancelledError"
             " leave the work, or call finish if the job is done all the same")
STALE = ("no statement has succeeded since a StaleObject refused a save; load the object inside the"
         " block, and save it again")
UNFINISHED = "the transaction given to finish has not committed; a retry must call finish again"


def describe_tick(tick: int) -> str:
    date = f" ({datetime.fromtimestamp(tick, UTC):%Y-%m-%d})" if tick in DATES else ""
    return f"tick {tick}{date}"


class Job:
    def __init__(self, tick: int | None, interval_ms: int | None) -> None:
        self.tick, self.interval_ms = tick, interval_ms
        self.run = ""  # This is what fence_once has returned for fence_finish.
        self.has_called_finish = False  # That call may have failed, or been rolled back.
        self.why_due = ""  # This is the first cause, with its remedy.
        self.lacks_stale_save = False  # No hooked statement has succeeded since a StaleObject.
        self.wrapped: set[Any] = set()  # These connections are on loan from `Owner.wrap`.
        self._failure = ""  # This is the SQLSTATE for the warning.
        self._task: asyncio.Task[Any] | None = None
        self._cancellations = 0

    def begin(self) -> None:
        """Call in the task that has acquired the key."""
        if task := asyncio.current_task() if running_loop() else None:
            self._task, self._cancellations = task, task.cancelling()

    def keep_due(self, why: str) -> None:
        self.why_due = self.why_due or why

    def note_failure(self, sqlstate: str) -> None:
        if sqlstate and sqlstate not in DUPLICATES:
            self._failure = sqlstate

    def note_return(self) -> None:
        """An asyncio.timeout inside the work has withdrawn its cancellation by now."""
        if self._task and self._task.cancelling() > self._cancellations:
            self.keep_due(CANCELLED)
        if self.lacks_stale_save:
            self.keep_due(STALE)

    async def mark(self, run: Run, lease: Lease) -> None:
        """After `finish` it only asks, and raises unless that transaction has committed."""
        if not (await run(FINISH, *lease.me, self.run,
                          "failed" if self.has_called_finish else ""))[0]:
            raise self.not_done(UNFINISHED)

    def warn_of_failure(self, lease: Lease) -> None:
        """Call when the run is done."""
        if self._failure and not self.has_called_finish:
            lease.log(logging.WARNING, "done-despite-failure",
                      "%s of %s is done, although a statement failed with %s; to have a run"
                      " repeated, let the error leave the work",
                      self.describe(), describe(*lease.name), self._failure)

    def not_done(self, why: str) -> FenceError:
        return FenceError(f"{self.describe()} is not done, because {why}")

    def describe(self) -> str:
        return "the run" if self.tick is None else describe_tick(self.tick)
