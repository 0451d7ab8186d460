"""An owner's own transaction, with its silent rollbacks and unknown outcomes."""
from collections.abc import Sequence
from contextlib import suppress
from enum import Enum, auto
from typing import Any

from .._connection import statements as sql
from .._connection.connection import ENDED, Connection, first
from .._connection.pool import twice
from .._connection.postgresql import INTRANS, PostgresConnection
from .._connection.transient_errors import (driver_error, is_disconnect, is_interrupted, is_locked,
                                            sqlstate)
from .._errors import Conflict, ConnectionLost, FenceError, Refused, UnknownOutcome
from .._lease.release_queue import Message
from .._lease.states import Lease, State
from .._timing import commit_deadline
from .ended_early import CommitWatch, final_after_commit, was_closed
from .ownership import Ownership, require_transaction

IGNORED = "the transaction was rolled back after an ignored error"


def doubted(refusal: Exception) -> Refused:
    copy = Refused(str(refusal), getattr(refusal, "code", None), getattr(refusal, "detail", None))
    copy.in_doubt = True
    return copy


def in_doubt(lease: Lease, error: BaseException, appended: bool) -> BaseException:
    """Returns what to raise if a commit got no reply, and `error` followed."""
    if isinstance(error, Refused):
        return doubted(lease.lose(error))
    unknown = UnknownOutcome("the commit was not confirmed, so it may or may not have happened")
    if appended:  # The log's end is unknown, so the next append could pass for a repeat.
        lease.lose(unknown)
    return unknown if isinstance(error, Exception) else error


class Outcome(Enum):
    """How an owner's transaction has failed, and so what it has stored."""

    ROLLED_BACK = auto()  # Nothing is stored.
    DISCONNECTED = auto()  # The connection broke before the COMMIT, so nothing is stored.
    INTERRUPTED = auto()  # A signal or a cancellation came before the COMMIT, so nothing is stored.
    ENDED_EARLY = auto()  # The application has ended the transaction, and may have committed.
    IN_DOUBT = auto()  # The COMMIT was sent, and not answered.


class OwnTransaction:
    connection: Connection

    def __init__(self, ownership: Ownership, opening: sql.Sql | None = None) -> None:
        self.ownership, self.lease, self.pool = ownership, ownership.lease, ownership.session.pool
        self.opening, self.last_at_begin = opening, ownership.last
        # With these, the commit notices if the application has begun another transaction.
        self.checked = not opening
        self.txid: int | None = None
        self.watch: CommitWatch | None = None
        self.has_savepoint = False  # On SQLite, a savepoint takes the place of the ID.

    async def begin(self) -> Connection:
        ownership = self.ownership
        if ownership.connection:
            raise RuntimeError("transactions of one owner cannot be nested; use a savepoint")
        ownership.attempt()
        try:
            if ownership.turns:
                await ownership.turns.take(ownership)
            await ownership.session.renewal.make_way()
            await twice(self.borrow)
        except BaseException as error:
            if ownership.connection:
                raise await self.abort(error)
            ownership.end_turn()
            raise (self.lease.error or error) if isinstance(error, ConnectionLost) else error
        if self.checked and not self.pool.sqlite:
            self.watch = CommitWatch(self.connection.db)
        return self.connection

    async def borrow(self) -> None:
        """Takes a connection, begins and asserts. After ConnectionLost it can be repeated."""
        ownership = self.ownership
        ownership.require_key()
        self.connection = ownership.connection = await self.pool.take(
            0, self.lease.loss, lend=True, spare=bool(ownership.turns),
            waiting=self.lease.progress.waiting)
        try:
            if ownership.may_cancel():
                pid, txid = await self.begin_with_backend()
                ownership.cancel = Message(self.lease.name, sql.CANCEL, (pid, txid))
                self.txid = txid if self.checked else None
            elif self.checked and not self.pool.sqlite and not ownership.job:
                _, self.txid = await self.begin_with(sql.ASSERT_WITH_ID, *self.lease.me)
            else:
                self.txid = await ownership.assert_with(self.begin_with)
                if self.checked and self.pool.sqlite:
                    await self.connection.run(sql.SAVEPOINT, (), 0)
                    self.has_savepoint = True
        except ConnectionLost:
            ownership.connection = None
            await self.pool.give(self.connection)
            raise
        self.lease.progress.restart()

    async def begin_with_backend(self) -> Any:
        """Begins and asserts, and returns the IDs of the server's process and the transaction."""
        if not self.ownership.job:
            return (await self.begin_with(sql.ASSERT_WITH_BACKEND, *self.lease.me))[1:]
        await self.ownership.assert_with(self.begin_with)
        return first(await self.connection.run(sql.BACKEND, (), self.pool.deadline,
                                               self.lease.loss))

    async def begin_with(self, query: sql.Sql, *values: object) -> Any:
        """Returns the first row of the transaction's first statement."""
        ownership, connection = self.ownership, self.connection
        begin = self.opening or sql.begin(connection.db)
        if not isinstance(connection, PostgresConnection):
            await self.pool.run(connection, begin, (), 0, self.lease.loss)
            self.pool.note_writing(lambda: connection.lent and connection.in_transaction())
            return await ownership.ask(query, *values)
        ownership.require_key()
        try:
            return first(await connection.run(query, values, self.pool.deadline, self.lease.loss,
                                              (begin, ())))
        except FenceError as error:
            raise ownership.noted(error)

    async def give_back(self, close: bool = False) -> None:
        try:
            if self.watch:
                self.watch.remove()
            if close:
                await self.connection.close()
            await self.pool.give(self.connection)
        finally:
            self.ownership.end_turn()

    async def commit(self, beside_hook: bool = False) -> None:
        """`beside_hook` is whether a job can have failures that a write here would forgive."""
        connection, sent = self.connection, False
        try:
            self.ownership.require_key()
            require_transaction(connection)
            if self.checked and self.pool.sqlite:
                await self.release_savepoint()
            has_written = beside_hook and self.ownership.lacks_write() and await self.has_written()
            sent = True
            if not await connection.commit(commit_deadline(self.lease.settings.seconds),
                                           self.lease.loss, self.txid):
                sent = False
                await connection.run(sql.CHECK, self.lease.me, self.pool.deadline)
                raise FenceError(IGNORED)
        except BaseException as error:
            raise await self.abort(error, sent)
        if has_written and self.ownership.job:
            self.ownership.job.has_committed_write = True
        self.ownership.connection = None
        self.lease.progress.restart()
        await self.give_back()

    async def has_written(self) -> bool:
        connection = self.connection
        if self.pool.sqlite or connection.db.pgconn.transaction_status != INTRANS:
            return False
        return bool(first(await connection.run(sql.HAS_WRITTEN, (0,), self.pool.deadline,
                                               self.lease.loss))[0])

    async def may_have_committed(self, error: BaseException) -> bool:
        """Whether the application has committed. On SQLite only a lock tells, because after other
        errors SQLite itself may have rolled back."""
        if self.has_savepoint and is_locked(driver_error(error)):
            try:
                await self.release_savepoint()
            except Exception as missing:
                return str(missing) == ENDED
        return bool(self.watch and self.watch.may_have_committed)

    async def release_savepoint(self) -> None:
        self.has_savepoint = False
        try:
            await self.connection.run(sql.RELEASE_SAVEPOINT, (), 0)
        except Exception as error:
            if "no such savepoint" in str(error):
                raise FenceError(ENDED) from None
            raise

    async def diagnose(self, error: BaseException,
                       commit_sent: bool) -> tuple[Outcome, BaseException]:
        """Also returns the error, or one that invites no retry if writes may be stored."""
        connection = self.connection
        if closed := was_closed(connection):
            await connection.close()
        if not isinstance(error, Exception):
            return Outcome.IN_DOUBT if commit_sent else Outcome.INTERRUPTED, error
        if connection.is_broken() and is_disconnect(error):
            if closed or self.watch and self.watch.may_have_committed:
                return Outcome.ENDED_EARLY, FenceError(ENDED)
            return Outcome.IN_DOUBT if commit_sent else Outcome.DISCONNECTED, error
        if not commit_sent and await self.may_have_committed(error):
            error = final_after_commit(error)
        has_ended = isinstance(error, FenceError) and str(error).startswith(ENDED)
        return Outcome.ENDED_EARLY if has_ended else Outcome.ROLLED_BACK, error

    async def abort(self, cause: BaseException, commit_sent: bool = False) -> BaseException:
        """Rolls the transaction back, and returns what to raise for the error that ended it."""
        ownership = self.ownership
        if self.lease.state is State.INHERITED:
            return cause
        appended = ownership.last != self.last_at_begin
        ownership.connection, ownership.last = None, self.last_at_begin
        outcome, error = await self.diagnose(cause, commit_sent)
        if outcome is Outcome.ENDED_EARLY:
            ownership.attempt()  # Its step may be stored, although its later writes are not.
        elif outcome is Outcome.INTERRUPTED and ownership.cancel:
            # Its statement would run on with its locks.
            ownership.session.releases.queue(ownership.cancel)
        await self.roll_back(cause)
        if outcome is Outcome.ENDED_EARLY and appended:
            await self.find_end_of_log()
        if isinstance(error, Exception):
            if self.lease.error and is_interrupted(error):
                return self.lease.error
            if outcome in (Outcome.DISCONNECTED, Outcome.IN_DOUBT) and not isinstance(error,
                                                                                      FenceError):
                error = ConnectionLost(f"no connection to the database: {error}")
            error = await ownership.explain(error)
            if appended and isinstance(error, Conflict) and self.lease.name == (
                    error.detail.get("namespace"), error.detail.get("key")):
                self.lease.lose(error)  # The next append could pass for a repeat.
        return in_doubt(self.lease, error, appended) if outcome is Outcome.IN_DOUBT else error

    async def roll_back(self, cause: BaseException) -> None:
        connection = self.connection
        try:
            # After a refused COMMIT no transaction is open, and the server would log a warning.
            if (isinstance(cause, Exception) and not connection.is_broken()
                    and connection.in_transaction()):
                with suppress(Exception):
                    await connection.run(sql.ROLLBACK, (), self.pool.deadline, self.lease.loss)
        finally:
            is_read_only = sqlstate(cause) == "25006"  # The server may be a former primary.
            await self.give_back(close=connection.is_broken() or connection.in_transaction()
                                 or is_read_only)

    async def find_end_of_log(self) -> None:
        """The application may have committed appends, and the next could pass for a repeat."""
        try:
            last, = await self.pool.ask(sql.LAST, *self.lease.name)
            self.ownership.last = int(last or 0)
        except Exception:
            self.lease.lose(UnknownOutcome("the end of the key's log is unknown"))


async def run_alone(ownership: Ownership, query: sql.Sql, values: Sequence[object],
                    answers: list[Any]) -> None:
    """Runs one statement in an asserted transaction. It adds the answer even if COMMIT fails."""
    transaction = OwnTransaction(ownership, sql.BEGIN_READ_COMMITTED)
    connection = await transaction.begin()
    try:
        (answer,), = await connection.run(query, values, transaction.pool.deadline,
                                          ownership.lease.loss)
    except BaseException as error:
        raise await transaction.abort(error)
    answers.append(answer)
    await transaction.commit()
