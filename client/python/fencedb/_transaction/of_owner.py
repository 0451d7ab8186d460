"""An owner's own transaction, with its silent rollbacks and unknown outcomes."""
from collections.abc import Sequence
from contextlib import suppress
from enum import Enum, auto
from typing import Any

from .._connection import statements as sql
from .._connection.connection import ENDED, Connection, first
from .._connection.pool import twice
from .._connection.postgresql import PostgresConnection
from .._connection.transient_errors import (driver_error, ignoring_database_errors, is_disconnect,
                                            is_interrupted, is_locked, sqlstate)
from .._errors import Conflict, ConnectionLost, FenceError, Refused, UnknownOutcome
from .._lease.release_queue import Message
from .._lease.states import Lease, State
from .._timing import commit_deadline
from .ended_early import CommitWatch, final_after_commit, was_closed
from .ownership import Ownership, require_transaction

IGNORED = "the transaction was rolled back after an ignored error"
REFUSED_BY_COMMIT_HOOK = 531  # This is SQLITE_CONSTRAINT_COMMITHOOK.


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
        # Unless that savepoint is released, the extension refuses the connection's later commits.
        self.must_close = False

    async def begin(self) -> Connection:
        ownership = self.ownership
        if ownership.connection:
            raise RuntimeError("transactions of one owner cannot be nested; use a savepoint")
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
            if ownership.may_cancel() or self.checked and not self.pool.sqlite:
                _, pid, txid = await self.begin_with(sql.ASSERT_WITH_BACKEND, *self.lease.me)
                self.txid = txid if self.checked else None
                if ownership.may_cancel():
                    ownership.cancel = Message(self.lease.name, sql.CANCEL, (pid, txid))
            else:
                await self.begin_with(sql.ASSERT, *self.lease.me)
                if self.checked:
                    await self.lend_file()
        except ConnectionLost:
            ownership.connection = None
            await self.pool.give(self.connection)
            raise
        self.lease.progress.restart()

    async def lend_file(self) -> None:
        """After some errors SQLite rolls back by itself. The work's next statement would then
        commit without an assertion."""
        await self.connection.run(sql.SAVEPOINT, (), 0)
        self.has_savepoint = self.must_close = True
        try:
            await self.connection.run(sql.LEND, (), 0)
        except FenceError as error:
            if error.code != "ZF010":  # Extensions before 0.11.0 lack the setting.
                raise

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
            if close or self.must_close:
                await self.connection.close()
            await self.pool.give(self.connection)
        finally:
            self.ownership.end_turn()

    async def commit(self) -> None:
        connection, sent = self.connection, False
        try:
            self.ownership.require_key()
            require_transaction(connection)
            if await self.has_lost_savepoint():
                raise FenceError(ENDED)
            sent = True
            if not await connection.commit(commit_deadline(self.lease.settings.seconds),
                                           self.lease.loss, self.txid):
                sent = False
                await connection.run(sql.CHECK, self.lease.me, self.pool.deadline)
                raise FenceError(IGNORED)
        except BaseException as error:
            raise await self.abort(error, sent)
        self.ownership.connection = None
        self.lease.progress.restart()
        await self.give_back()

    async def has_lost_savepoint(self) -> bool:
        """Releases the savepoint if there is one, which ends the loan."""
        had_savepoint, self.has_savepoint = self.has_savepoint, False
        if had_savepoint:
            try:
                await self.connection.run(sql.RELEASE_SAVEPOINT, (), 0)
            except Exception as error:
                if "no such savepoint" in str(error):
                    return True
                raise
            self.must_close = False
        return False

    async def unless_ended_early(self, error: Exception) -> Exception:
        """Returns the error, or one that says that the transaction had ended before it."""
        with ignoring_database_errors():
            if not self.connection.is_broken() and await self.has_lost_savepoint():
                if getattr(driver_error(error), "sqlite_errorcode", 0) == REFUSED_BY_COMMIT_HOOK:
                    (ended := FenceError(ENDED)).__cause__ = error
                    return ended
                # After other errors than a lock, SQLite itself may have rolled back.
                return final_after_commit(error) if is_locked(driver_error(error)) else error
        return final_after_commit(error) if self.watch and self.watch.may_have_committed else error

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
        if not commit_sent:
            error = await self.unless_ended_early(error)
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
        if outcome is Outcome.INTERRUPTED and ownership.cancel:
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
