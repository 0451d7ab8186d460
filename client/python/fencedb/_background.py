"""The thread or task behind a leader's or a periodic job's handle, from its start to its stop."""
import asyncio
import inspect
import logging
import math
from collections.abc import Callable
from functools import partial
from typing import Any

from ._async_owner import AsyncOwner
from ._clock import now
from ._connection.transient_errors import is_transient
from ._current import only_within, unless_generator
from ._errors import ConnectionLost
from ._hook.adapter_django import close_old_connections
from ._lead import Terms
from ._lease.campaign import acquire
from ._lease.session_state import SessionState
from ._lease.work_pause import NO_PAUSE, doubled_pause
from ._logger import describe, log_event, summary, warn
from ._owner import Owner
from ._runtime import cancellations, wake
from ._signals import Interrupter
from ._step_down import StepDown
from ._timing import TERM_INTERVAL, fleet_interval
from ._transaction.ownership import Ownership

STOP_TIMEOUT = 10  # seconds
WRONG_WORK = "work must be an async function under AsyncSession, and a plain one under Session"


class Background:
    def __init__(self, session: SessionState, name: tuple[str, str], work: Any) -> None:
        self.session, self.runtime, self.name, self.work = session, session.runtime, name, work
        self.interval, self.pause = fleet_interval(session.seconds), NO_PAUSE
        self.ownership: Ownership | None = None  # from the start of its latest campaign
        self.owner: Any = None  # of its latest term or run
        self.stopped_at = math.inf
        self.ended = False
        self.worker = object()  # It stands for the thread or task that campaigns.
        self.task: Any = None  # under asyncio

    def start(self) -> None:
        self.session.require_open()
        self.runtime.loop()  # under asyncio, it raises if no loop runs
        self.session.handles.add(self)
        self.spawn(now())

    def spawn(self, due: float) -> None:
        """Starts a thread or task whose first campaign is `due`. It replaces any earlier one."""
        worker = self.worker = object()
        with only_within(()):
            self.task = self.runtime.spawn(partial(self.run, worker, due))
        if self.task:  # it can be cancelled before its first line
            self.task.add_done_callback(lambda _: self.end(worker))

    def end(self, worker: object) -> None:
        if worker is self.worker:
            self.ended = True
            self.session.handles.discard(self)
            wake(self.session.sleepers)

    def is_stopping(self) -> bool:
        return self.stopped_at < math.inf or self.session.closed

    def is_stuck(self) -> bool:
        """Whether work that does not end keeps it from campaigning."""
        raise NotImplementedError

    async def run(self, worker: object, due: float) -> None:
        def has_ended() -> bool:
            return self.is_stopping() or worker is not self.worker
        try:
            while True:
                await self.sleep(due, has_ended)
                if has_ended():
                    return
                began = now()
                try:
                    due = await self.take_turn()
                except Exception as error:
                    due = began if self.is_stopping() else self.report(error)
                due = max(began + TERM_INTERVAL, due)
        finally:
            self.end(worker)

    async def take_turn(self) -> float:
        """One campaign, and the work if it wins. Returns when the next one is due."""
        raise NotImplementedError

    def report(self, error: Exception) -> float:
        """For an error of the campaign. Returns when to try again."""
        session = self.session
        if isinstance(error, ConnectionLost) or is_transient(error):
            session.pool.outage.failed(self, error)
            session.pool.outage.forget(self)  # the next campaign's answer ends the outage
            return now() + self.interval
        self.pause = doubled_pause(self.pause, self.interval)
        log_event(logging.ERROR, "work-failed",
                  {"label": session.label, "namespace": self.name[0], "key": self.name[1]},
                  "the campaign for %s has failed, and begins again in %s s: %s",
                  describe(*self.name), f"{self.pause[0] * self.interval:.3g}", summary(error),
                  exc_info=error)
        return self.pause[1]

    async def sleep(self, until: float, done: Callable[[], object],
                    sleepers: list[Callable[[], object]] | None = None) -> None:
        """It checks `done` each second, and when `sleepers` or else the session's are woken."""
        sleepers = self.session.sleepers if sleepers is None else sleepers
        while now() < until and not done():  # timers stand still while the machine is suspended
            await self.runtime.sleep(min(until - now(), 1), sleepers, done)

    async def campaign(self, ownership: Ownership, until: float) -> dict[str, Any]:
        self.ownership, ownership.is_of_handle = ownership, True
        answer = await acquire(ownership, until - now(), give_up=self.is_stopping)
        if answer["owned"] and (self.is_stopping() or now() >= until):
            await ownership.give_up()
            return {"owned": False}
        if answer["owned"]:
            self.owner = AsyncOwner._of(ownership) if self.runtime.awaits else Owner._of(ownership)
        return answer

    async def call_work(self, owner: object, *arguments: object) -> None:
        await close_old_connections(self.runtime.awaits)
        try:
            result = self.work(owner, *arguments)
            if inspect.isawaitable(result) != self.runtime.awaits:
                if inspect.iscoroutine(result):
                    result.close()
                raise TypeError(WRONG_WORK)
            unless_generator(await self.runtime.result(result))
        except (SystemExit, asyncio.CancelledError) as error:
            # A task that it awaited may have been cancelled, and not this one.
            if self.runtime.awaits and (isinstance(error, SystemExit) or cancellations()):
                raise
            raise RuntimeError(f"the work has raised {error!r}") from error  # it would go unseen
        finally:
            await close_old_connections(self.runtime.awaits)

    def start_leaving(self) -> None:
        if self.stopped_at == math.inf:
            self.stopped_at = now()
            wake(self.session.sleepers)
            self.on_stop()

    def on_stop(self) -> None:
        """Tells the work that the handle is stopping."""

    async def leave(self, timeout: float = STOP_TIMEOUT) -> None:
        """The key is released after the work has ended, or else after `timeout`."""
        if not self.session.runs(self):
            return
        if self.ownership and self.ownership.lease.progress.worker == self.runtime.me():
            self.stopped_at = now()  # the work cannot wait for itself
            return
        self.start_leaving()
        try:
            await self.sleep(self.stopped_at + timeout, lambda: self.ended)
        finally:
            if not self.ended:
                await self.end_by_force(timeout)

    async def end_by_force(self, timeout: float) -> None:
        self.session.handles.discard(self)
        if self.task:
            self.task.cancel()
        if self.ownership and self.ownership.lease.me:
            warn("releasing %s, whose work has not ended within %s s of its stop",
                 describe(*self.name), f"{timeout:g}")
            await self.ownership.give_up_in_use()


class Leading(Background):
    def __init__(self, session: SessionState, name: tuple[str, str], work: Any) -> None:
        super().__init__(session, name, work)
        self.terms = Terms(session, StepDown(describe(*name), Interrupter()), retry=True)

    def is_stuck(self) -> bool:
        return bool(self.terms.watch and self.terms.watch.is_stuck())

    async def take_turn(self) -> float:
        ownership = Ownership(self.session, *self.name)
        ownership.lease.standing = True
        if (await self.campaign(ownership, math.inf))["owned"]:
            self.terms.pause = self.pause  # Failed campaigns and failed work share one pause.
            await self.terms.serve(ownership, self.owner,
                                   self.runtime.as_work(partial(self.lead, ownership)))
            self.pause = self.terms.pause
        return self.pause[1]

    async def lead(self, ownership: Ownership) -> None:
        if self.work:
            await self.call_work(self.owner)
        lease = ownership.lease
        with lease.progress.waiting():
            await lease.wait(self.runtime, math.inf, lambda: self.is_stopping() or lease.loss())

    def on_stop(self) -> None:
        if self.task:
            self.task.cancel()
        elif self.ownership:
            self.ownership.lease.stop("the leader was stopped")
