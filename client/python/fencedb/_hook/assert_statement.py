"""Asserts the current owners before each statement of the application, and follows its result."""
from collections.abc import Awaitable, Callable
from enum import Enum, auto
from functools import partial
from typing import Any

from .._connection import statements as sql
from .._connection.postgresql import BROKEN, IDLE, INERROR, INTRANS
from .._connection.transient_errors import driver_error, is_disconnect, is_of_database, sqlstate
from .._errors import ConnectionLost, FenceError, Refused, SetupError
from .._runtime import run_blocking
from .._transaction.application_drivers import OUTSIDE
from .._transaction.control import Kind, is_single_query
from .._transaction.of_owner import IGNORED, doubted
from .._transaction.ownership import Ownership
from .connection_state import HookedConnection
from .copies import IMPORTED_TWICE, is_in_foreign_block
from .current_block import hook_has_failed, raise_instead, refusal_of_skipped_job
from .pipeline_psycopg import Pipeline
from .transaction_state import FencedTransaction, HookedTransaction, State

MIXED = "send BEGIN, COMMIT, ROLLBACK and savepoints as statements of their own"
NO_OWNER = ("no owner is current, and follow_owner was given require_owner; give a thread"
            " fencedb.carry(function), or run the statement in fencedb.unfenced()")
NEEDS_UNFENCED = ("While an owner is current, each statement runs in a transaction. Run this one in"
                  " fencedb.unfenced().")


class Phase(Enum):
    """How far a call has come with a transaction that it must end."""

    NONE = auto()
    BEGUN = auto()  # The hook sends BEGIN for an autocommit statement.
    COMMIT_SENT = auto()  # If the connection breaks now, the outcome is unknown.


def is_of_driver(error: Exception) -> bool:
    """False for what a signal's handler has raised, such as a task's time limit."""
    cause = driver_error(error)
    return (is_of_database(cause) or isinstance(cause, ConnectionError)
            or type(cause).__module__.startswith(("asyncpg", "sqlalchemy")))


def through_hook[Result](
        connection: HookedConnection, query: Any, call: Callable[[], Result], cursor: Any = None,
        sender: Any = None) -> Result:
    if not connection.needs_hook():
        return call()
    return HookedCall(connection, query, cursor, sender).run(call)


class HookedCall:
    """A context manager around one call of the driver. `query` is its SQL, or a Control.
    `cursor` is the one that will have its result, and `sender` the function that is to send it."""

    def __init__(self, connection: HookedConnection, query: Any, cursor: Any = None,
                 sender: Any = None) -> None:
        self.connection, self.blocks = connection, connection.blocks()
        self.query, self.cursor, self.sender = query, cursor, sender
        self.kind, self.savepoint, self.is_mixed = connection.classify(query)
        self.phase = Phase.NONE
        self.ending: list[FencedTransaction] = []  # These end with this call.
        self.pipeline: Pipeline | None = None
        self.pipelined: list[HookedTransaction] = []  # Their assertions travel in that pipeline.
        self.has_concluded = False

    def run[Result](self, call: Callable[[], Result]) -> Result:
        try:
            with self:
                return call()
        except BaseException:
            self.give_up_if_interrupted()
            raise

    async def run_async[Result](self, call: Callable[[], Awaitable[Result]]) -> Result:
        try:
            async with self:
                return await call()
        except BaseException:
            self.give_up_if_interrupted()
            raise

    def give_up_if_interrupted(self) -> None:
        """A signal's handler can raise between any two steps of this class. The hook then cannot
        tell what the open transaction has asserted, or who will commit it."""
        if not self.has_concluded:
            self.connection.end_call(self)
            if self.pipeline:
                self.pipeline.remove()
            if self.connection.status() != IDLE:
                self.connection.discard()

    def __enter__(self) -> None:
        run_blocking(self.__aenter__())

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        run_blocking(self.__aexit__(kind, error, traceback))

    async def __aenter__(self) -> None:
        self.connection.begin_call(self, self.kind)
        try:
            await self.before()
        except BaseException as error:
            await self.conclude(error)
            raise
        self.connection.begin_statement(self, self.kind)

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self.connection.end_statement(self)
        if (isinstance(error, GeneratorExit) and self.kind is Kind.STATEMENT
                and self.connection.status() == INTRANS):
            error = None  # A stream was closed early, but its statement had succeeded.
        try:
            if self.pipeline:
                await self.after_pipeline(self.pipeline, error)
            if error is None:
                await self.after()
        except BaseException as failure:
            await self.conclude(failure)
            raise
        await self.conclude(error)

    def unasserted(self) -> list[Ownership]:
        return list(dict.fromkeys(block.ownership for block in self.blocks
                                  if not self.connection.transaction_of(block.ownership)))

    def blame_hook[Error: BaseException](self, error: Error) -> Error:
        """A job may catch any error of `Owner.wrap`, whose connections name no jobs."""
        return hook_has_failed(error) if self.connection.jobs() else error

    async def before(self) -> None:
        connection, kind = self.connection, self.kind
        if self.is_mixed:
            self.kind = Kind.STATEMENT
            raise self.blame_hook(FenceError(MIXED))
        # Each of these can make a transaction writable again, so it must assert anew.
        may_be_writable = kind in (Kind.SETTING, Kind.RELEASE, Kind.ROLLBACK_TO)
        for one in connection.transactions():
            if connection.status() == IDLE or one.is_read_only() and may_be_writable:
                await connection.end_transactions([one])
        if kind is Kind.COMMIT:
            await self.before_commit()
        elif kind in (Kind.ROLLBACK, Kind.ROLLBACK_TO):
            self.before_rollback([one for one in connection.transactions()
                                  if kind is Kind.ROLLBACK or not one.return_to(self.savepoint)])
        elif kind not in (Kind.BEGIN, Kind.SETTING, Kind.RELEASE):
            await self.before_statement()

    async def before_statement(self) -> None:
        connection, kind = self.connection, self.kind
        if is_in_foreign_block():
            raise self.blame_hook(SetupError(IMPORTED_TWICE))
        if kind is Kind.STATEMENT and (refusal := refusal_of_skipped_job()):
            raise self.blame_hook(refusal)
        if kind is Kind.STATEMENT and connection.lacks_owner():
            raise Refused(NO_OWNER)
        if self.unasserted():
            await connection.settle()
        autocommits = connection.status() == IDLE and connection.autocommits()
        if autocommits and kind in (Kind.ROLE, Kind.SAVEPOINT):
            return  # A transaction of the hook's would change what these do.
        if not autocommits and kind is Kind.PIPELINE:
            return  # Its first statement asserts, and the application commits.
        for block in self.blocks:
            block.require()
        if connection.never_commits():  # An assertion would keep the key until the test ends.
            for one in self.unasserted():
                await one.session.call_from_anywhere(one.check, connection.wait)
        elif kind is not Kind.LOCK:
            if autocommits and self.blocks:
                self.phase = Phase.BEGUN
            if db := self.connection_for_pipeline():
                self.begin_pipeline(db)
            else:
                if self.phase is Phase.BEGUN:
                    await connection.begin()
                await self.assert_owners()

    async def assert_owners(self) -> None:
        connection = self.connection
        for ownership in self.unasserted():
            transaction = connection.transaction_class(connection, ownership)
            try:
                connection.add_transaction(transaction)
                await transaction.send_assertion()
                await connection.settle()
                if connection.status() == IDLE:  # The SQL edition may not object to that.
                    raise FenceError(OUTSIDE)
            except BaseException:
                await connection.end_transactions([transaction])
                raise

    def connection_for_pipeline(self) -> Any:
        if self.kind is not Kind.STATEMENT or not (owners := self.unasserted()):
            return None
        if any(one.session.pool.sqlite for one in owners):
            return None
        db = self.connection.to_pipeline(self.cursor, self.sender)
        return db if db and is_single_query(self.query, db) else None

    def begin_pipeline(self, db: Any) -> None:
        for ownership in self.unasserted():
            self.pipelined.append(HookedTransaction(self.connection, ownership))
            self.connection.add_transaction(self.pipelined[-1])
        assertions = [(*one.assertion(), one.note_answer) for one in self.pipelined]
        self.pipeline = Pipeline(db, assertions, commits=self.phase is Phase.BEGUN)
        self.pipeline.install()

    def unanswered(self) -> list[FencedTransaction]:
        return [one for one in self.pipelined if one.state is State.UNASSERTED]

    async def after_pipeline(self, pipeline: Pipeline, error: BaseException | None) -> None:
        if pipeline.has_sent_commit:
            self.phase = Phase.COMMIT_SENT
        unanswered = self.unanswered()
        assert error or not unanswered, "psycopg has sent a statement past its connection's wait"
        for one in self.pipelined:  # The server has skipped those after the one that failed.
            await one.after_assertion(error if one in unanswered[:1] else None)

    async def before_commit(self) -> None:
        connection = self.connection
        await connection.settle()
        status = connection.status()
        if status == IDLE or not (self.blocks or connection.has_owned_transaction()):
            return
        if status == BROKEN:  # The with statements of psycopg would end without an error.
            raise ConnectionLost("the connection of this transaction broke")
        for one in connection.transactions():
            one.require_key()
        for block in self.blocks:
            if not connection.transaction_of(block.ownership):
                block.require()
        if status == INERROR:  # Every driver would report the rollback as a success.
            raise FenceError(IGNORED)
        await self.assert_owners()
        self.ending = connection.transactions()
        for one in self.ending:
            await one.before_commit()
        self.phase = Phase.COMMIT_SENT

    def before_rollback(self, ending: list[FencedTransaction]) -> None:
        self.ending = ending
        for one in ending:
            one.begin_ending()

    async def after(self) -> None:
        connection = self.connection
        connection.note_result(None)
        for block in self.blocks:
            block.ownership.lease.progress.restart()
        if self.kind is Kind.STATEMENT:
            for job in connection.jobs():
                job.lacks_stale_save = False
        if self.phase is Phase.BEGUN:
            await self.commit_own_transaction()
        elif self.pipeline and self.pipeline.commits:
            self.ending = connection.transactions()
            for one in self.ending:  # If a job has ended meanwhile, its mark follows the COMMIT.
                await one.before_commit()
        if self.phase is Phase.COMMIT_SENT:
            await connection.settle()
            for one in self.ending:
                one.after_commit()
        for one in connection.transactions():
            if self.kind is Kind.STATEMENT:
                one.has_run_statement = True
            elif self.kind is Kind.SAVEPOINT:
                one.set_savepoint(self.savepoint)
            elif self.kind is Kind.RELEASE:
                one.release_savepoint(self.savepoint)

    async def commit_own_transaction(self) -> None:
        await self.before_commit()
        if self.phase is Phase.COMMIT_SENT:
            await self.connection.run(sql.COMMIT)

    async def conclude(self, error: BaseException | None) -> None:
        """Raises what the application should get instead of `error`, if anything."""
        explained = error
        try:
            if self.pipeline:
                self.pipeline.remove()
            if error is not None:
                await self.connection.end_transactions(self.unanswered())
                await self.after_error(error)
            if isinstance(error, Exception):
                explained = await self.explain(error)
                if isinstance(explained, Refused):
                    self.remember(explained)
        finally:
            self.connection.end_call(self)
            await self.connection.end_transactions(self.ending)
        self.has_concluded = True
        raise_instead(explained, error)

    async def after_error(self, error: BaseException) -> None:
        connection = self.connection
        connection.note_result(error)
        if self.kind in (Kind.ROLLBACK, Kind.ROLLBACK_TO):
            return
        for job in connection.jobs():
            job.note_failure(sqlstate(driver_error(error)))
        if self.phase is not Phase.NONE or self.kind is Kind.COMMIT:
            await self.roll_back(error)
        elif self.blocks:
            connection.note_error_under_owner()

    async def roll_back(self, error: BaseException) -> None:
        """Ends a transaction that this call should have committed."""
        connection = self.connection
        connection.forget_abort()
        if sqlstate(driver_error(error)) in ("25001", "2D000"):
            self.blame_hook(error).add_note(NEEDS_UNFENCED)
        try:
            self.before_rollback(connection.transactions())
            await connection.roll_back()
        except Exception as failure:
            if not is_of_driver(failure):
                raise
        finally:
            # An application in autocommit would take its next statements for committed.
            if self.kind is not Kind.COMMIT and connection.status() != IDLE:
                connection.discard()

    async def explain(self, error: Exception) -> Exception:
        """Returns the loss that has caused the error, or the error itself."""
        owners = [one.ownership for one in self.connection.transactions() if not one.is_read_only()]
        owners += [block.ownership for block in self.blocks if block.ownership not in owners]
        broke = is_disconnect(error) or isinstance(error, ConnectionError)
        for one in owners:
            if broke:
                loss = await one.session.call_from_anywhere(partial(one.explain, error),
                                                            self.connection.wait)
                if isinstance(loss, Refused):
                    return doubted(loss) if self.phase is Phase.COMMIT_SENT else loss
            elif sqlstate(driver_error(error)) != "57014":
                # This needs no event loop, because only a broken connection causes a query.
                error = await one.explain(error)
            elif one.lease.error and not one.outlasted_in:  # The loss has cancelled the statement.
                return one.lease.error
        return error

    def remember(self, refusal: Refused) -> None:
        """Makes the lost owner's block, and those inside it, raise the refusal at their end. An
        enclosing block may handle it."""
        is_inside = False
        for block in self.blocks:
            if is_inside := is_inside or block.ended or bool(block.ownership.lease.error):
                block.note_refusal(refusal)
                if transaction := self.connection.transaction_of(block.ownership):
                    transaction.note_refusal(refusal)
