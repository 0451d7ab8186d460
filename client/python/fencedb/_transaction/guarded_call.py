"""What happens around one call of the application on a guarded connection."""
from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Any, Callable, Iterable

from .._connection import statements as sql
from .._connection.postgresql import BROKEN, IDLE, INERROR, INTRANS
from .._connection.transient_errors import driver_error, is_disconnect, is_of_database, sqlstate
from .._errors import ConnectionLost, FenceError, Refused, SetupError
from .._runtime import Result, finish
from .application_drivers import OUTSIDE
from .assertion import Assertion
from .control import Kind
from .copies import IMPORTED_TWICE, is_in_foreign_block
from .guard import Guard
from .of_owner import IGNORED, doubted
from .owner_calls import Ownership

MIXED = "send BEGIN, COMMIT, ROLLBACK and savepoints as statements of their own"
NO_OWNER = ("no owner is current, and follow_owner was given require_owner; give a thread"
            " fencedb.carry(function), or run the statement in fencedb.unfenced()")
NEEDS_UNFENCED = ("While an owner is current, each statement runs in a transaction. Run this one in"
                  " fencedb.unfenced().")


def guarded(guard: Guard, query: Any, call: Callable[[], Result]) -> Result:
    if not guard.is_needed():
        return call()
    with GuardedCall(guard, query):
        return call()


class GuardedCall:
    """A context manager around the driver's call. `query` is its SQL, or a Control."""

    def __init__(self, guard: Guard, query: Any) -> None:
        self.guard, self.blocks = guard, guard.blocks()
        self.kind, self.savepoint, self.is_mixed = guard.classify(query)
        self.began = False  # a transaction for this call alone
        self.is_committing = False
        self.ending: list[Assertion] = []

    def __enter__(self) -> None:
        finish(self.__aenter__())

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        finish(self.__aexit__(kind, error, traceback))

    async def __aenter__(self) -> None:
        self.guard.calls += 1
        try:
            await self.before()
        except BaseException as error:
            await self.conclude(error)
            raise
        self.guard.running += 1

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self.guard.running -= 1
        if (isinstance(error, GeneratorExit) and self.kind is Kind.STATEMENT
                and self.guard.status() == INTRANS):
            error = None  # a stream was closed early, but its statement had succeeded
        try:
            if error is None:
                await self.after()
        except BaseException as failure:
            await self.conclude(failure)
            raise
        await self.conclude(error)

    def assertions(self) -> list[Assertion]:
        return list(self.guard.assertions.values())

    def unasserted(self) -> list[Ownership]:
        return list(dict.fromkeys(block.ownership for block in self.blocks
                                  if block.ownership not in self.guard.assertions))

    async def before(self) -> None:
        guard, kind = self.guard, self.kind
        if kind in (Kind.ROLLBACK, Kind.ROLLBACK_TO) or (guard.failed_under_owner
                                                         and guard.status() == IDLE):
            guard.failed_under_owner = False
        if self.is_mixed:
            self.kind = Kind.STATEMENT
            raise FenceError(MIXED)
        for one in self.assertions():
            if guard.status() == IDLE:
                one.after_unseen_end()
                await one.end()
            elif one.is_skipped and kind in (Kind.SETTING, Kind.RELEASE, Kind.ROLLBACK_TO):
                await one.end()  # each of these can make the transaction writable again
        if kind is Kind.COMMIT:
            await self.before_commit()
            guard.commits += 1
        elif kind in (Kind.ROLLBACK, Kind.ROLLBACK_TO):
            guard.rollbacks += kind is Kind.ROLLBACK
            await self.before_rollback(one for one in self.assertions() if kind is Kind.ROLLBACK
                                       or not one.return_to(self.savepoint))
        elif kind not in (Kind.BEGIN, Kind.SETTING, Kind.RELEASE):
            await self.before_statement()

    async def before_statement(self) -> None:
        guard, kind = self.guard, self.kind
        if is_in_foreign_block():
            raise SetupError(IMPORTED_TWICE)
        if kind is Kind.STATEMENT and guard.lacks_owner():
            raise Refused(NO_OWNER)
        if self.unasserted():
            await guard.settle()
        autocommits = guard.status() == IDLE and guard.autocommits()
        if kind in (Kind.ROLE, Kind.SAVEPOINT) if autocommits else kind is Kind.PIPELINE:
            return
        for block in self.blocks:
            block.require()
        if guard.never_commits():  # an assertion would keep the key until the test ends
            for one in self.unasserted():
                await one.session.call_from_anywhere(one.check, guard.wait)
        elif kind is not Kind.LOCK:
            if autocommits and self.blocks:
                self.began = True
                await guard.begin()
            await self.assert_owners()
            for assertion in self.assertions():
                assertion.statements += kind is Kind.STATEMENT

    async def assert_owners(self, at_commit: bool = False) -> None:
        guard = self.guard
        for ownership in self.unasserted():
            assertion = guard.assertion_class(guard, ownership)
            try:
                await assertion.send(at_commit)
                await guard.settle()
                if guard.status() == IDLE:  # the SQL edition would not object
                    raise FenceError(OUTSIDE)
            except BaseException:
                await assertion.end()
                raise

    async def before_commit(self) -> None:
        guard = self.guard
        await guard.settle()
        if (status := guard.status()) == IDLE or not (self.blocks or guard.has_owned_transaction()):
            return
        if status == BROKEN:  # the with statements of psycopg would end without an error
            raise ConnectionLost("the connection of this transaction broke")
        for one in self.assertions():
            one.require()
        for block in self.blocks:
            if block.ownership not in guard.assertions:
                block.require()
        if status == INERROR:  # every driver would report a success
            raise FenceError(IGNORED)
        await self.assert_owners(at_commit=True)
        self.ending = self.assertions()
        for one in self.ending:
            await one.before_commit()
        self.is_committing = True

    async def before_rollback(self, ending: Iterable[Assertion], may_ask: bool = True) -> None:
        self.ending = list(ending)
        for one in self.ending:
            try:
                await one.before_rollback(may_ask)
            except Exception as error:  # the rollback must still be sent
                cause = driver_error(error)
                if not (is_of_database(cause) or sqlstate(cause) or is_disconnect(cause)):
                    raise

    async def after(self) -> None:
        guard = self.guard
        guard.note_result(None)
        if self.began:
            await self.before_commit()
            if self.is_committing:
                await guard.run(sql.COMMIT)
        if self.is_committing:
            await guard.settle()
            for one in self.ending:
                one.after_commit()
        for one in self.assertions():
            if self.kind is Kind.SAVEPOINT:
                one.savepoints.append(self.savepoint)
            elif self.kind is Kind.RELEASE and one.return_to(self.savepoint):
                one.savepoints.pop()

    async def conclude(self, error: BaseException | None) -> None:
        """Raises what the application should get instead of `error`, if anything."""
        try:
            if error is not None:
                await self.after_error(error)
            if isinstance(error, Exception):
                explained = await self.explain(error)
                if isinstance(explained, Refused):
                    self.remember(explained)
                if explained is not error:
                    raise explained
        finally:
            self.guard.calls -= 1
            for one in self.ending:  # at once, because a release can be interrupted
                self.guard.assertions.pop(one.ownership, None)
            for one in self.ending:
                await one.end()

    async def after_error(self, error: BaseException) -> None:
        guard = self.guard
        guard.note_result(error)
        if self.kind in (Kind.ROLLBACK, Kind.ROLLBACK_TO):
            return
        for ownership in self.unasserted():
            ownership.attempt()
        for one in self.assertions():
            one.note_error(error)
        if not self.began and self.kind is not Kind.COMMIT:
            guard.failed_under_owner |= bool(self.blocks) and guard.status() == INERROR
            return
        guard.failed_under_owner = False
        if sqlstate(driver_error(error)) in ("25001", "2D000") and hasattr(error, "add_note"):
            error.add_note(NEEDS_UNFENCED)
        try:
            await self.before_rollback(self.assertions(), may_ask=isinstance(error, Exception))
            with suppress(Exception):
                await guard.roll_back()
        finally:
            # The application would take its next statements for committed.
            if self.began and guard.status() != IDLE:
                guard.discard()

    async def explain(self, error: Exception) -> Exception:
        owners = [one.ownership for one in self.assertions() if not one.is_skipped]
        owners += [block.ownership for block in self.blocks if block.ownership not in owners]
        broke = is_disconnect(error) or isinstance(error, ConnectionError)
        for one in owners:
            if broke:
                loss = await one.session.call_from_anywhere(partial(one.explain, error),
                                                            self.guard.wait)
                if isinstance(loss, Refused):
                    return doubted(loss) if self.is_committing else loss
            elif sqlstate(driver_error(error)) != "57014":
                error = await one.explain(error)  # it asks nothing
            elif one.lease.error and not one.outlasted_in:  # the loss has cancelled it
                return one.lease.error
        return error

    def remember(self, refusal: Refused) -> None:
        """For the lost owner's block and those inside it. An enclosing block may handle it."""
        is_inside = False
        for block in self.blocks:
            if is_inside := is_inside or block.ended or bool(block.ownership.lease.error):
                block.refusal = block.refusal or refusal
                if assertion := self.guard.assertions.get(block.ownership):
                    assertion.refusal = refusal
