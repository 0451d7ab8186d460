"""One owner's part in one transaction of the application, which may carry the mark of a job.

docs/internals/hooks.md draws the states."""
import logging
from enum import Enum, auto
from typing import Any, Protocol

from .._connection import statements as sql
from .._connection.transient_errors import (driver_error, ignoring_database_errors, refusal_in,
                                            sqlstate)
from .._errors import Refused, SetupError
from .._lease.job import Job
from .._lease.release_queue import Message
from .._logger import describe
from .._runtime import Wait
from .._transaction.ownership import Ownership
from .current_block import hook_has_failed

# With these classes of SQLSTATE, the database lacks Fence, or the role lacks the grant.
CANNOT_ASSERT = "3F", "42"


class State(Enum):
    UNASSERTED = auto()
    READ_ONLY = auto()  # The server has skipped the assertion, because nothing can be written.
    ASSERTED = auto()
    ENDING = auto()  # A rollback to a savepoint from before the assertion counts too.


class Connection(Protocol):
    """What a transaction needs of its HookedConnection."""

    wait: Wait | None
    first_user: object  # This is the thread that the hook first saw on it.

    def status(self) -> int: ...

    def is_in_call(self) -> bool: ...

    def is_running_statement(self) -> bool: ...

    async def run(self, query: sql.Sql, *values: object) -> Any: ...


class FencedTransaction:
    """Without a subclass, it is a transaction of `Owner.wrap`, which cannot outlast the block."""

    def __init__(self, connection: Connection, ownership: Ownership) -> None:
        self.connection, self.ownership, self.lease = connection, ownership, ownership.lease
        self.state = State.UNASSERTED
        self.has_run_statement = False  # One has succeeded since the assertion.
        # These were set after the assertion, and a rollback to any other savepoint undoes it.
        self._savepoints: list[object] = []
        self._refusal: Refused | None = None
        ownership.note_hooked_use()

    async def send_assertion(self) -> None:
        self.ownership.require_key()
        await self.connection.run(sql.ASSERT, *self.lease.me)
        self.lease.progress.restart()
        self.state = State.ASSERTED

    def is_read_only(self) -> bool:
        return self.state is State.READ_ONLY

    def begin_ending(self) -> None:
        if not self.is_read_only():
            self.state = State.ENDING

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
        """Follows a rollback to a savepoint. Returns False if that is older than the assertion."""
        while self._savepoints and self._savepoints[-1] != name:
            self._savepoints.pop()
        return bool(self._savepoints)

    async def before_commit(self) -> None:
        """It may raise, and the caller must then roll the transaction back."""
        self.begin_ending()

    def after_commit(self) -> None:
        self.lease.progress.restart()

    async def end(self) -> None:
        self.begin_ending()


class HookedTransaction(FencedTransaction):
    """A transaction of a current owner. It may outlast the block, and then marks its job."""

    def __init__(self, connection: Connection, ownership: Ownership) -> None:
        super().__init__(connection, ownership)
        self.pid = self.txid = 0
        self._job_to_mark: Job | None = None
        self.lease.sleepers.append(self._cancel_if_lost)
        ownership.hooked.add(self)

    def assertion(self) -> tuple[sql.Sql, tuple[object, ...]]:
        """Returns the statement and its values. Give its row to `note_answer`."""
        if self.ownership.session.pool.sqlite:
            raise self._in_another_database()
        return sql.ASSERT_IF_WRITABLE, self.lease.me

    def note_answer(self, row: Any) -> None:
        self.lease.progress.restart()
        if not row:
            self.state = State.READ_ONLY
            return
        self.state, self.pid, self.txid = State.ASSERTED, int(row[1]), int(row[2])
        self._cancel_if_lost()  # In a pipeline, the statement has been running meanwhile.

    async def after_assertion(self, error: BaseException | None) -> None:
        """Raises a better error, if the assertion has failed in the wrong database."""
        if self.is_read_only():
            await self.leave_owner()
        elif error and isinstance(refusal_in(error), Refused) and (
                await self.ownership.session.call_from_anywhere(self._is_owned,
                                                                self.connection.wait)):
            raise self._in_another_database() from None
        elif error and sqlstate(driver_error(error)).startswith(CANNOT_ASSERT):
            hook_has_failed(driver_error(error))

    async def send_assertion(self) -> None:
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
        return hook_has_failed(SetupError(
            f"{describe(*self.lease.name)} is owned in another database than this hooked"
            " connection's; connect the session to the same database, or run the statement in"
            " fencedb.unfenced()"))

    def _cancel_if_lost(self) -> None:
        """It never cancels an idle backend, where the signal could hit the next statement. Nor does
        it cancel a COMMIT, which would then report success without its synchronous standbys."""
        if (self.lease.error and self.state is State.ASSERTED
                and self.connection.is_running_statement() and not self.ownership.outlasted_in):
            self.ownership.session.releases.queue(
                Message(self.lease.name, sql.CANCEL_UNLESS_COMMIT, (self.pid, self.txid)))

    def take_mark(self, job: Job) -> bool:
        """Makes its COMMIT mark the job as done. Returns False if it is too late for that."""
        self._job_to_mark = job
        return self.state is not State.ENDING

    async def before_commit(self) -> None:
        # The state changes first, because another thread may be in `take_mark`.
        await super().before_commit()
        if job := self._job_to_mark:
            await job.mark(self.connection.run, self.lease)

    def after_commit(self) -> None:
        super().after_commit()
        job, self._job_to_mark = self._job_to_mark, None
        if job:
            job.warn_of_failure(self.lease)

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
