"""One owner's part in one transaction of a guarded connection."""
from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

from .._connection import statements as sql
from .._connection.postgresql import INTRANS
from .._connection.transient_errors import (driver_error, ignoring_database_errors, refusal_in,
                                            sqlstate)
from .._errors import FenceError, Refused, SetupError
from .._lease.release_queue import Message
from .._logger import describe
from .job_steps import JobSteps, words
from .owner_calls import Ownership

if TYPE_CHECKING:
    from .guard import Guard


class Assertion:
    """As it stands, it is for `Owner.wrap`, where each transaction is a step of the job."""

    is_skipped = False  # because the transaction is read-only

    def __init__(self, guard: Guard, ownership: Ownership) -> None:
        self.guard, self.ownership, self.lease = guard, ownership, ownership.lease
        self.savepoints: list[object] = []  # set since. A rollback to any other one undoes it.
        self.statements = 0
        self.refusal: Refused | None = None  # of a statement that the transaction now lacks
        self.first_error = ""  # the SQLSTATE, if the first statement or its COMMIT has failed
        guard.assertions[ownership], ownership.wrapped = self, True

    async def send(self, at_commit: bool) -> None:
        self.ownership.require_key()
        if at_commit:  # no step, because an empty transaction would make up for a failed one
            await self.guard.run(sql.ASSERT, *self.lease.me)
        else:
            await self.ownership.assert_with(self.guard.run)

    def require(self) -> None:
        """Raises if the transaction must not commit."""
        if self.refusal:
            raise self.refusal
        if not (self.is_skipped or self.ownership.outlasted_in):
            self.lease.require()

    def return_to(self, savepoint: object) -> bool:
        """Forgets the later savepoints. False if this one is older than the assertion."""
        while self.savepoints and self.savepoints[-1] != savepoint:
            self.savepoints.pop()
        return bool(self.savepoints)

    def note_error(self, error: BaseException) -> None:
        if self.statements == 1:
            self.first_error = self.first_error or sqlstate(driver_error(error))

    async def before_commit(self) -> None:
        """May raise, to have the transaction rolled back."""

    async def before_rollback(self, may_ask: bool = True) -> None:
        """`may_ask` is whether the connection can take a query."""

    def after_commit(self) -> None:
        self.lease.progress.restart()

    def after_unseen_end(self) -> None:
        """The connection has broken, or the application has gone past the guard to the driver."""

    async def end(self) -> None:
        if self.guard.assertions.get(self.ownership) is self:
            self.guard.assertions.pop(self.ownership, None)


class CurrentAssertion(Assertion):
    """Of a current owner. The application's reads come this way too, so for a job it matters
    whether the transaction has written."""

    def __init__(self, guard: Guard, ownership: Ownership) -> None:
        super().__init__(guard, ownership)
        self.pid = self.txid = 0
        self.step = ""
        self.earlier: list[object] = []  # the job's steps that had ended when this one began
        self.is_ending = False
        self.counts = True  # whether its commit makes up for the earlier steps
        self.marks: JobSteps | None = None  # the job that is done when this transaction commits
        ownership.assertions.add(self)
        self.lease.sleepers.append(self.cancel_if_lost)

    async def send(self, at_commit: bool) -> None:
        job, session, me = self.ownership.job, self.ownership.session, self.lease.me
        if session.pool.sqlite:
            raise self.in_another_database()
        steps = job.steps.copy() if job else {}
        try:
            row = await (self.guard.run(sql.STEP_IF_WRITABLE, *me, words(steps)) if job
                         else self.guard.run(sql.ASSERT_IF_WRITABLE, *me))
        except Exception as error:
            if isinstance(refusal_in(error), Refused) and await session.call_from_anywhere(
                    self.is_owned, self.guard.wait):
                raise self.in_another_database() from None
            raise
        self.lease.progress.restart()
        if not row:
            self.is_skipped = True
            return await self.detach()
        self.pid, self.txid, answer = row
        if job:
            self.step, *still_open = answer.split()
            self.earlier = [entry for entry, step in steps.items()
                            if set(step.split()).isdisjoint(still_open)]

    async def is_owned(self) -> bool:
        with ignoring_database_errors():
            return bool(await self.ownership.session.pool.ask(sql.CHECK, *self.lease.me))
        return False

    def in_another_database(self) -> SetupError:
        return SetupError(f"{describe(*self.lease.name)} is owned in another database than this"
                          " hooked connection's; connect the session to the same database, or run"
                          " the statement in fencedb.unfenced()")

    def cancel_if_lost(self) -> None:
        """Never an idle backend, where the signal could hit the next statement. Never a COMMIT,
        which would then report success without its synchronous standbys."""
        if (self.lease.error and self.txid and self.guard.running and not self.is_ending
                and not self.ownership.outlasted_in):
            self.ownership.session.releases.queue(
                Message(self.lease.name, sql.CANCEL, (self.pid, self.txid)))

    def undecided_job(self) -> JobSteps | None:
        job = self.ownership.job
        return job if job and self.step and not job.finished else None

    async def has_written(self, run: sql.Run) -> bool:
        if self.statements == 1 and self.first_error.startswith("23"):
            return False  # the usual way to find out that a row exists
        # An aborted transaction has lost the locks that would tell.
        return self.guard.status() != INTRANS or bool((await run(sql.HAS_WRITTEN, self.pid))[0])

    async def before_commit(self) -> None:
        self.is_ending = True  # before `marks` is read, which the block's end may be setting
        if self.marks:
            if not await self.marks.conclude(self.guard.run, self.lease.me):
                raise FenceError(self.marks.why_not_done())
        elif (job := self.undecided_job()) and job.may_have_failed(self.earlier):
            self.counts = await self.has_written(self.guard.run)

    async def before_rollback(self, may_ask: bool = True) -> None:
        self.is_ending = True
        if not (job := self.undecided_job()):
            return
        is_moot = job.has_failed() and len(self.ownership.assertions) == 1
        has_written = not is_moot
        try:
            if may_ask and not is_moot:
                has_written = await self.has_written(self.guard.run)
        finally:
            if has_written:
                job.attempt()

    def after_commit(self) -> None:
        super().after_commit()
        if (job := self.undecided_job()) and self.counts:
            job.replace(self.earlier, self.step)

    def after_unseen_end(self) -> None:
        if job := self.undecided_job():
            job.steps[object()] = self.step  # the database knows how it ended

    async def end(self) -> None:
        await super().end()
        await self.detach()

    async def detach(self) -> None:
        """The last transaction that outlasts the owner's block releases the key."""
        ownership = self.ownership
        try:
            ownership.assertions.remove(self)
        except KeyError:
            return
        self.lease.sleepers.remove(self.cancel_if_lost)
        if not ownership.assertions and ownership.outlasted_in == os.getpid():
            ownership.outlasted_in = None
            await ownership.session.call_from_anywhere(
                partial(ownership.session.releases.release, self.lease, at_once=True),
                self.guard.wait)
