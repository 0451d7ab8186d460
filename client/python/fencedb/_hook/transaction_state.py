"""One owner's part in one transaction of the application: its state, and what it means for a job.

UNASSERTED ─┬─▶ ASSERTED ─┬─▶ COMMITTING ───┬─▶ ENDED
            │             └─▶ ROLLING_BACK ─┤
            └─▶ READ_ONLY ──────────────────┘
"""
from __future__ import annotations

from enum import Enum, auto
from typing import Any, Protocol

from .._connection import statements as sql
from .._connection.postgresql import INERROR, INTRANS
from .._connection.transient_errors import (driver_error, ignoring_database_errors, refusal_in,
                                            sqlstate)
from .._errors import Refused, SetupError
from .._lease.release_queue import Message
from .._logger import describe
from .._runtime import Wait
from .._transaction.job_steps import JobSteps, Result, Step, as_text
from .._transaction.job_verdict import Verdict, mark, not_done, verdict
from .._transaction.ownership import Ownership


class State(Enum):
    UNASSERTED = auto()
    READ_ONLY = auto()  # The server has skipped the assertion, because nothing can be written.
    ASSERTED = auto()
    COMMITTING = auto()  # If the COMMIT or a check before it fails, ROLLING_BACK follows.
    ROLLING_BACK = auto()  # A rollback to a savepoint from before the assertion counts too.
    ENDED = auto()


class Connection(Protocol):
    """What a transaction needs of its HookedConnection."""

    wait: Wait | None

    def status(self) -> int: ...

    def is_in_call(self) -> bool: ...

    def is_running_statement(self) -> bool: ...

    async def run(self, query: sql.Sql, *values: object) -> Any: ...


class FencedTransaction:
    """What the hook and `Owner.wrap` have in common."""

    def __init__(self, connection: Connection, ownership: Ownership) -> None:
        self.connection, self.ownership, self.lease = connection, ownership, ownership.lease
        self.state = State.UNASSERTED
        # These were set after the assertion. A rollback to any other savepoint undoes it.
        self._savepoints: list[object] = []
        self._refusal: Refused | None = None
        ownership.note_hooked_use()

    async def send_assertion(self, at_commit: bool) -> None:
        raise NotImplementedError

    def is_read_only(self) -> bool:
        return self.state is State.READ_ONLY

    def is_ending(self) -> bool:
        return self.state in (State.COMMITTING, State.ROLLING_BACK)

    def _begin_ending(self, state: State) -> None:
        if not self.is_read_only():
            self.state = state

    def note_refusal(self, refusal: Refused) -> None:
        """The transaction lacks the refused statement, so it must not commit."""
        self._refusal = refusal

    def require_key(self) -> None:
        """Raises if the transaction must not commit."""
        if self._refusal:
            raise self._refusal
        if not (self.is_read_only() or self.ownership.outlasted_in):
            self.lease.require()

    def set_savepoint(self, name: object) -> None:
        self._savepoints.append(name)

    def release_savepoint(self, name: object) -> None:
        if self.return_to(name):
            self._savepoints.pop()

    def return_to(self, name: object) -> bool:
        """Forgets the later savepoints. Returns False if this one is older than the assertion."""
        while self._savepoints and self._savepoints[-1] != name:
            self._savepoints.pop()
        return bool(self._savepoints)

    def before_statement(self) -> None:
        """Call before a statement that does not control the transaction."""

    def after_error(self, error: BaseException) -> None:
        """Call when a statement or the COMMIT has failed."""

    async def before_commit(self) -> None:
        """It may raise, and the caller must then roll the transaction back."""
        self._begin_ending(State.COMMITTING)

    async def before_rollback(self, may_ask: bool) -> None:
        """`may_ask` is whether the connection can take a query."""
        self._begin_ending(State.ROLLING_BACK)

    def after_commit(self) -> None:
        self.lease.progress.restart()

    def after_unseen_end(self) -> None:
        """The connection has broken, or the application has gone past the hook to the driver."""

    async def end(self) -> None:
        self.state = State.ENDED


class WrappedTransaction(FencedTransaction):
    """A transaction of `Owner.wrap` is an ordinary step of a job, and cannot outlast the block."""

    async def send_assertion(self, at_commit: bool) -> None:
        self.ownership.require_key()
        if at_commit:  # It takes no step, because an empty transaction must not replace a failure.
            await self.connection.run(sql.ASSERT, *self.lease.me)
        else:
            await self.ownership.assert_with(self.connection.run)
        self.state = State.ASSERTED


class HookedTransaction(FencedTransaction):
    """A transaction of a current owner. The application's reads come this way too, so for a job it
    matters whether the transaction has written."""

    def __init__(self, connection: Connection, ownership: Ownership) -> None:
        super().__init__(connection, ownership)
        self.pid = self.txid = 0
        self._statements = 0
        self._first_error = ""  # This is the SQLSTATE, if the only statement or its COMMIT failed.
        self._step = ""
        self._earlier: list[Step] = []  # These steps of the job had ended when this one began.
        self._replaces_earlier = True
        self._job_to_mark: JobSteps | None = None
        ownership.hooked.add(self)
        self.lease.sleepers.append(self._cancel_if_lost)

    async def send_assertion(self, at_commit: bool) -> None:
        job, session, me = self.ownership.job, self.ownership.session, self.lease.me
        if session.pool.sqlite:
            raise self._in_another_database()
        steps = job.steps() if job else []
        try:
            row = await (self.connection.run(sql.STEP_IF_WRITABLE, *me, as_text(steps)) if job
                         else self.connection.run(sql.ASSERT_IF_WRITABLE, *me))
        except Exception as error:
            if isinstance(refusal_in(error), Refused) and await session.call_from_anywhere(
                    self._is_owned, self.connection.wait):
                raise self._in_another_database() from None
            raise
        self.lease.progress.restart()
        if not row:
            self.state = State.READ_ONLY
            return await self.leave_owner()
        self.state, (self.pid, self.txid, answer) = State.ASSERTED, row
        if job:
            self._step, *still_open = answer.split()
            self._earlier = [step for step in steps
                             if set(step.text.split()).isdisjoint(still_open)]

    async def _is_owned(self) -> bool:
        with ignoring_database_errors():
            return bool(await self.ownership.session.pool.ask(sql.CHECK, *self.lease.me))
        return False

    def _in_another_database(self) -> SetupError:
        return SetupError(f"{describe(*self.lease.name)} is owned in another database than this"
                          " hooked connection's; connect the session to the same database, or run"
                          " the statement in fencedb.unfenced()")

    def _cancel_if_lost(self) -> None:
        """It never cancels an idle backend, where the signal could hit the next statement. Nor does
        it cancel a COMMIT, which would then report success without its synchronous standbys."""
        if (self.lease.error and self.state is State.ASSERTED
                and self.connection.is_running_statement() and not self.ownership.outlasted_in):
            self.ownership.session.releases.queue(
                Message(self.lease.name, sql.CANCEL, (self.pid, self.txid)))

    def _undecided_job(self) -> JobSteps | None:
        job = self.ownership.job
        return job if job and self._step and not job.has_called_finish else None

    async def may_have_written(self, run: sql.Run) -> bool:
        if self._statements == 1 and self._first_error.startswith("23"):
            return False  # A lone violation is the usual way to find out that a row exists.
        # An aborted transaction has lost the locks that would tell.
        return self.connection.status() != INTRANS or bool(
            (await run(sql.HAS_WRITTEN, self.pid))[0])

    def before_statement(self) -> None:
        self._statements += 1

    def after_error(self, error: BaseException) -> None:
        if self._statements == 1:
            self._first_error = self._first_error or sqlstate(driver_error(error))

    def take_mark(self, job: JobSteps) -> bool:
        """Makes its COMMIT mark the job as done. Returns False if the job cannot end that way."""
        job.add(Step(Result.COMMITTED, self._step), replacing=self._earlier)
        self._job_to_mark = job
        return not (self.is_ending() or self.connection.status() == INERROR
                    or verdict(job) is Verdict.DUE)

    async def before_commit(self) -> None:
        # The state changes first, because another thread may be in `take_mark`.
        await super().before_commit()
        if job := self._job_to_mark:
            if not await mark(job, self.connection.run, self.lease.me):
                raise not_done(job)
        elif (job := self._undecided_job()) and job.may_have_failed(self._earlier):
            self._replaces_earlier = await self.may_have_written(self.connection.run)

    async def before_rollback(self, may_ask: bool) -> None:
        await super().before_rollback(may_ask)
        if not (job := self._undecided_job()):
            return
        if job.has(Result.FAILED) and len(self.ownership.hooked) == 1:
            return  # A further failure would change nothing.
        has_written = True
        try:
            if may_ask:
                has_written = await self.may_have_written(self.connection.run)
        finally:
            if has_written:
                job.attempt()

    def after_commit(self) -> None:
        super().after_commit()
        if (job := self._undecided_job()) and self._replaces_earlier:
            job.add(Step(Result.COMMITTED, self._step), replacing=self._earlier)

    def after_unseen_end(self) -> None:
        if job := self._undecided_job():
            job.add(Step(Result.UNSEEN, self._step))

    async def end(self) -> None:
        await super().end()
        await self.leave_owner()

    async def leave_owner(self) -> None:
        """From now on, the end of the owner's block does not depend on this transaction."""
        try:
            self.ownership.hooked.remove(self)
        except KeyError:
            return
        self.lease.sleepers.remove(self._cancel_if_lost)
        await self.ownership.release_if_outlasted(self.connection.wait)
