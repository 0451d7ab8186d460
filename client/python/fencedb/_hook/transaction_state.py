"""One owner's part in one transaction of the application: its state, and what it means for a job.

docs/internals/hooks.md draws the states."""
import logging
from collections.abc import Callable
from enum import Enum, auto
from typing import Any, Protocol

from .._connection import statements as sql
from .._connection.postgresql import BROKEN, INERROR, INTRANS
from .._connection.transient_errors import (driver_error, ignoring_database_errors, refusal_in,
                                            sqlstate)
from .._errors import Refused, SetupError
from .._lease.release_queue import Message
from .._logger import describe
from .._runtime import Wait
from .._transaction.job_steps import JobSteps, Result, Step, as_text
from .._transaction.job_verdict import mark, not_done, verdict, warn_of_failure
from .._transaction.ownership import Ownership

# A job finds out by these violations, of a unique or an exclusion constraint, that its row exists.
DUPLICATES = "23505", "23P01"
# Only a write violates a constraint, or fails because its transaction is read-only.
OF_WRITES = "23", "25006"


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
    first_user: object  # This is the thread that the hook first saw on it.

    def status(self) -> int: ...

    def is_in_call(self) -> bool: ...

    def is_running_statement(self) -> bool: ...

    async def run(self, query: sql.Sql, *values: object) -> Any: ...


class FencedTransaction:
    """What the hook and `Owner.wrap` have in common."""

    def __init__(self, connection: Connection, ownership: Ownership) -> None:
        self.connection, self.ownership, self.lease = connection, ownership, ownership.lease
        self.state = State.UNASSERTED
        self._has_changed_rows = False
        # These were set after the assertion, and a rollback to any other savepoint undoes it. Each
        # has the value of `_has_changed_rows` to which a rollback returns.
        self._savepoints: list[tuple[object, bool]] = []
        self._refusal: Refused | None = None
        ownership.note_hooked_use()

    @staticmethod
    def note_unasserted_error(ownership: Ownership, error: BaseException) -> None:
        """Call when a statement has failed before its transaction asserted this owner."""
        ownership.attempt()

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
        self._savepoints.append((name, self._has_changed_rows))

    def release_savepoint(self, name: object) -> None:
        if self._forget_savepoints_after(name):
            self._savepoints.pop()

    def return_to(self, name: object) -> bool:
        """Follows a rollback to a savepoint. Returns False if that is older than the assertion."""
        if is_later := self._forget_savepoints_after(name):
            _, self._has_changed_rows = self._savepoints[-1]
        return is_later

    def _forget_savepoints_after(self, name: object) -> bool:
        while self._savepoints and self._savepoints[-1][0] != name:
            self._savepoints.pop()
        return bool(self._savepoints)

    def before_statement(self) -> None:
        """Call before a statement that does not control the transaction."""

    def after_statement(self, has_changed_rows: Callable[[], bool],
                        may_hide_write: Callable[[], bool]) -> None:
        """Call when such a statement has succeeded while the owner was current."""

    def after_error(self, error: BaseException, is_write: Callable[[], bool]) -> None:
        """Call when a statement or the COMMIT has failed."""

    def note_left_open(self) -> None:
        """Call before the rollback, if the application gives up the connection without an end."""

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
        self._may_hide_write = False  # Only its locks can tell what one of its statements has done.
        # It is the first SQLSTATE since a statement or a rollback to a savepoint succeeded.
        self._error: str | None = None
        self._failure = Result.FORGIVABLE  # This is what a rollback of its writes means for a job.
        self._step = ""
        # A write here makes up for these steps: those that had ended when this one began, and the
        # failure of one of its own statements.
        self._earlier: list[Step] = []
        self._replaces_earlier = True
        self._job_to_mark: JobSteps | None = None
        self.lease.sleepers.append(self._cancel_if_lost)
        ownership.hooked.add(self)

    @staticmethod
    def note_unasserted_error(ownership: Ownership, error: BaseException) -> None:
        if ownership.job:
            ownership.job.fail(Result.FORGIVABLE, sqlstate(driver_error(error)))

    def assertion(self) -> tuple[sql.Sql, tuple[object, ...]]:
        """Returns the statement and its values. Give its row to `note_answer`."""
        if self.ownership.session.pool.sqlite:
            raise self._in_another_database()
        if not (job := self.ownership.job):
            return sql.ASSERT_IF_WRITABLE, self.lease.me
        self._earlier = job.steps()
        # The database is asked which steps are still open, and the hook has seen the others end.
        unseen = as_text(step for step in self._earlier if step.result is Result.UNSEEN)
        return sql.STEP_IF_WRITABLE, (*self.lease.me, unseen)

    def note_answer(self, row: Any) -> None:
        self.lease.progress.restart()
        if not row:
            self.state = State.READ_ONLY
            return
        self.state, self.pid, self.txid = State.ASSERTED, int(row[1]), int(row[2])
        if row[0]:  # Only a job's assertion has an answer.
            self._step, *still_open = row[0].split()
            self._earlier = [step for step in self._earlier
                             if set(step.text.split()).isdisjoint(still_open)]
        self._cancel_if_lost()  # In a pipeline, the statement has been running meanwhile.

    async def after_assertion(self, error: BaseException | None) -> None:
        """Raises a better error, if the assertion has failed in the wrong database."""
        if self.is_read_only():
            await self.leave_owner()
        elif error and isinstance(refusal_in(error), Refused) and (
                await self.ownership.session.call_from_anywhere(self._is_owned,
                                                                self.connection.wait)):
            raise self._in_another_database() from None

    async def send_assertion(self, at_commit: bool) -> None:
        query, values = self.assertion()
        try:
            self.note_answer(await self.connection.run(query, *values))
        except Exception as error:
            await self.after_assertion(error)
            raise
        await self.after_assertion(None)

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
                Message(self.lease.name, sql.CANCEL_UNLESS_COMMIT, (self.pid, self.txid)))

    def _undecided_job(self) -> JobSteps | None:
        job = self.ownership.job
        return job if job and self._step and not job.has_called_finish else None

    def _is_lone_duplicate(self) -> bool:
        return self._statements == 1 and self._error in DUPLICATES

    async def _may_have_written(self, run: sql.Run) -> bool:
        if self._is_lone_duplicate():
            return False
        # An aborted transaction has lost the locks that would tell.
        if self._has_changed_rows or self.connection.status() != INTRANS:
            return True
        holds_write_lock = bool((await run(sql.HAS_WRITTEN, self.pid))[0])
        self._has_changed_rows |= holds_write_lock and self._may_hide_write
        return holds_write_lock

    def note_locks(self, row: Any) -> None:
        """Takes the text of a pipeline's answer to HAS_WRITTEN."""
        self._has_changed_rows |= row[0] == "t"

    def _note_failure(self, job: JobSteps) -> None:
        job.fail(self._failure, self._error or "")

    def _note_commit(self, job: JobSteps) -> None:
        job.add(Step(Result.COMMITTED, self._step), replacing=self._earlier)
        if self._has_changed_rows:
            job.has_committed_write = True

    def return_to(self, name: object) -> bool:
        if is_contained := super().return_to(name):
            self._error = None
        return is_contained

    def before_statement(self) -> None:
        self._statements += 1

    def after_statement(self, has_changed_rows: Callable[[], bool],
                        may_hide_write: Callable[[], bool]) -> None:
        self._error = None
        if self._step and not self._has_changed_rows:
            self._has_changed_rows = has_changed_rows()
        if self._step and self.ownership.lacks_write() and not self._has_changed_rows:
            self._may_hide_write = self._may_hide_write or may_hide_write()

    def after_error(self, error: BaseException, is_write: Callable[[], bool]) -> None:
        """A failed write is recorded at once, because a savepoint may let its transaction go on."""
        code = sqlstate(driver_error(error))
        self._error = self._error or code
        job = self.ownership.job
        if job and code not in DUPLICATES and (code.startswith(OF_WRITES) or is_write()):
            others = [step for step in self._earlier if step.result is not Result.FORGIVABLE]
            self._earlier = [*others, job.fail(Result.FORGIVABLE, self._error)]

    def note_left_open(self) -> None:
        """Unless it has seen an error, the application may believe that its writes are stored."""
        if self.connection.status() == INTRANS:
            self._failure = Result.FAILED

    async def must_carry_mark(self, job: JobSteps) -> bool:
        """Call if it is open when the job's work returns."""
        if self.connection.is_in_call():
            return True
        if self.connection.status() == INERROR:
            if self._is_lone_duplicate():
                return False
            if job.has_committed_write:
                self._note_failure(job)
                return False
        return await self._may_have_written(self.ownership.ask_at_end) or self.is_ending()

    def take_mark(self, job: JobSteps) -> bool:
        """Makes its COMMIT mark the job as done. Returns False if the job cannot end that way."""
        job.note_return()
        self._note_commit(job)
        self._job_to_mark = job
        return not (self.is_ending() or self.connection.status() == INERROR
                    or verdict(job).is_due())

    async def before_commit(self) -> None:
        # The state changes first, because another thread may be in `take_mark`.
        await super().before_commit()
        if job := self._job_to_mark:
            if not await mark(job, self.lease, self.connection.run):
                raise not_done(job)
        elif job := self._undecided_job():
            # Only a transaction that has written makes up for one that may have failed. After a
            # pipeline's COMMIT, its locks can no longer be asked for.
            has_written = self._has_changed_rows
            if self.connection.status() == INTRANS and (
                    job.needs_write_after(self._earlier)
                    or self._may_hide_write and self.ownership.lacks_write()):
                has_written = await self._may_have_written(self.connection.run)
            if job.results_of(self._earlier) - {Result.COMMITTED}:
                self._replaces_earlier = has_written

    async def before_rollback(self, may_ask: bool) -> None:
        await super().before_rollback(may_ask)
        if not (job := self._undecided_job()):
            return
        if may_ask and self._is_lone_duplicate():  # An interruption always counts as a failure.
            return
        has_failed = True
        try:
            if self._failure is Result.FORGIVABLE and self._is_verdict_settled(job):
                has_failed = self._has_changed_rows or self._error is not None
            elif may_ask:
                has_failed = await self._may_have_written(self.connection.run)
        finally:
            if has_failed:
                self._note_failure(job)

    def _is_verdict_settled(self, job: JobSteps) -> bool:
        """Whether a further caught failure would change no verdict, so that it needs no query.
        Another open transaction could make up for the earlier failures, but not for this one."""
        is_alone = len(self.ownership.hooked) == 1
        return job.has_committed_write or (is_alone and verdict(job).is_due())

    def after_commit(self) -> None:
        super().after_commit()
        if job := self._job_to_mark:
            self._job_to_mark = None
            warn_of_failure(job, self.lease)
        elif (job := self._undecided_job()) and self._replaces_earlier:
            self._note_commit(job)

    def after_unseen_end(self) -> None:
        if not (job := self._undecided_job()):
            return
        if self._error is not None and self.connection.status() == BROKEN:
            self._note_failure(job)
        else:
            job.add(Step(Result.UNSEEN, self._step))

    async def end(self) -> None:
        await super().end()
        job, self._job_to_mark = self._job_to_mark, None
        # A `finish` in an earlier transaction may have marked the job already.
        if job and (not job.has_called_finish or self.ownership.has_joined(self.txid)):
            self.lease.log(logging.WARNING, "not-done", "%s of %s stays due, because the"
                           " transaction that outlasted its block is not known to have committed",
                           job.describe(), describe(*self.lease.name))
        await self.leave_owner()

    async def leave_owner(self) -> None:
        """From now on, the end of the owner's block does not depend on this transaction."""
        try:
            self.ownership.hooked.remove(self)
        except KeyError:
            return
        self.lease.sleepers.remove(self._cancel_if_lost)
        await self.ownership.release_if_outlasted(self.connection.wait)
