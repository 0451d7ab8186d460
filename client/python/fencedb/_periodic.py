"""The periodic job behind `Session.every`: its ticks, its retries, and runs that hang."""
import logging
import math
import threading
from functools import partial
from typing import Any

from ._background import Background
from ._clock import now
from ._connection import statements as sql
from ._connection.transient_errors import has_transient_cause
from ._errors import ConnectionLost, Contended, Refused, UnknownOutcome
from ._hook.current_block import Block
from ._hook.end_of_block import end_ownership
from ._lease.job import Job, describe_tick
from ._lease.session_state import SessionState
from ._lease.stall_watch import whereabouts
from ._lease.work_pause import NO_PAUSE
from ._logger import describe, summary
from ._runtime import wake
from ._skips import log_not_due, log_skip
from ._timing import MOST_ABANDONED_RUNS, job_pause
from ._transaction.ownership import Ownership


class Run:
    """One attempt at a tick, whose period ends at the time `end`."""

    def __init__(self, ownership: Ownership, tick: int, end: float) -> None:
        self.ownership, self.lease, self.tick, self.end = ownership, ownership.lease, tick, end
        self.name = f"{describe_tick(tick)} of {describe(*self.lease.name)}"
        self.ended = False


class Periodic(Background):
    def __init__(self, session: SessionState, name: tuple[str, str], work: Any, period: int,
                 max_hold: float) -> None:
        super().__init__(session, name, work)
        self.period, self.max_hold = period, max_hold
        self.tick: int | None = None
        self.failures = 0  # So many runs of that tick have failed in this process.
        self.abandoned: set[Run] = set()  # These runs are still alive.
        self.handover = threading.Lock()  # A run must not end while it is being abandoned.

    def is_stuck(self) -> bool:
        return len(self.abandoned) >= MOST_ABANDONED_RUNS

    async def take_turn(self) -> float:
        await self.sleep(math.inf, lambda: self.is_stopping() or not self.is_stuck())
        if self.is_stopping():
            return now()
        run = await self.next_run()
        try:
            answer = await self.campaign(run.ownership, run.end)
        except Contended as busy:
            log_skip(run.ownership, f"its period ended during the wait ({busy})")
            return run.end
        self.pause = NO_PAUSE
        if answer["owned"]:
            return await self.attempt(run)
        # A process that was paused during its campaign has merely asked for an old tick.
        if answer.get("state") in ("done", "overtaken"):
            log_not_due(run.ownership, answer, warn_if_overtaken=now() < run.end)
        return run.end

    async def next_run(self) -> Run:
        await self.session.open()
        clock_ms: int = (await self.session.pool.ask(sql.CLOCK))[0]
        if (tick := clock_ms // 1000 // self.period * self.period) != self.tick:
            self.tick, self.failures = tick, 0
        ownership = Ownership(self.session, *self.name, self.max_hold, Job(tick, None))
        return Run(ownership, tick, now() + tick + self.period - clock_ms / 1000)

    async def attempt(self, run: Run) -> float:
        """Returns when the next campaign is due."""
        self.runtime.spawn(partial(self.watch, run))
        try:
            await self.call_as_owner(run)
            return run.end
        except Exception as error:
            if run in self.abandoned:
                self.log_failure(run, error, " after it was abandoned")
                return run.end
            due = self.count_failure(run)
            self.log_failure(run, error, f", so the job pauses for {max(due - now(), 0):.1f} s")
            return due
        finally:
            with self.handover:
                run.ended = True
                self.abandoned.discard(run)
            wake(run.lease.sleepers)
            wake(self.session.sleepers)

    async def call_as_owner(self, run: Run) -> None:
        owner, run.lease.progress.worker = self.owner, self.runtime.me()
        try:
            async with Block(run.ownership, owner):
                await self.call_work(owner, run.tick)
        except BaseException as error:
            await end_ownership(run.ownership, error)
            raise
        await end_ownership(run.ownership, None)

    def count_failure(self, run: Run) -> float:
        """Returns when the next campaign is due."""
        self.failures += 1
        return min(now() + job_pause(self.session.seconds, self.failures), run.end)

    def log_failure(self, run: Run, error: Exception, sequel: str) -> None:
        if run.lease.lost and isinstance(error, Refused):  # A loss has its own event.
            return
        is_transient = isinstance(error, (ConnectionLost, UnknownOutcome)) or (
            has_transient_cause(error))
        run.lease.log(logging.WARNING if is_transient else logging.ERROR, "work-failed",
                      "%s has failed%s: %s", run.name, sequel, summary(error),
                      exc_info=None if is_transient else error)

    async def watch(self, run: Run) -> None:
        """It has a thread or task of its own, because the run may hang."""
        lease, began, end = run.lease, now(), run.end

        def is_lost() -> bool:  # Work may go on after its own release.
            return bool(lease.loss() and lease.lost)
        while True:
            await self.sleep(end, lambda: run.ended or is_lost(), lease.sleepers)
            if run.ended or is_lost():
                break
            lease.log(logging.WARNING, "overrun", "%s has outlasted its period, and has run for %s"
                      " s; the next tick waits for it, unless max_hold ends it", run.name,
                      f"{now() - began:.1f}")
            end += self.period * (1 + (now() - end) // self.period)
        await self.sleep(now() + self.session.seconds, lambda: run.ended, lease.sleepers)
        await self.abandon(run)

    async def abandon(self, run: Run) -> None:
        """Leaves the run on its thread or task, and goes on with a new one."""
        with self.handover:
            if run.ended:
                return
            self.abandoned.add(run)
            stuck_task, self.ownership = self.task, None
            self.spawn(self.count_failure(run))
        run.lease.log(logging.ERROR, "abandoned", "abandoned %s, which has not ended since its key"
                      " was lost%s; %s", run.name, whereabouts(run.lease.progress.worker),
                      "this process runs the job no more until an abandoned run ends, so restart it"
                      if self.is_stuck() else "later runs go on")
        if stuck_task:
            stuck_task.cancel()
        if not self.session.closed:  # After a restart, the database may still count its lease.
            await run.ownership.give_up(at_once=False)
