"""A block: the code in which an owner is current."""
from collections.abc import Awaitable, Callable
from typing import Any

from .._clock import now
from .._connection import statements as sql
from .._connection.transient_errors import ignoring_database_errors
from .._current import Scope, scopes, visible_scopes
from .._errors import FenceError, Refused
from .._lease.job import Job
from .._lease.session_state import SessionState
from .._logger import describe, escape, summary, warn_once
from .._runtime import Tasks, run_blocking
from .._timing import RELEASE_DEADLINE
from .._transaction.ownership import Ownership

MOST_FLUSHES = 100  # SQLAlchemy's commit has the same limit for each Session.


class KeyScope(Scope):
    """The with statement of a key. Once ended, it refuses its tasks until they own the key anew."""

    def __init__(self, ownership: Ownership) -> None:
        self.ownership, self.ended = ownership, False

    def replaces(self, outer: Scope) -> bool:
        return isinstance(outer, (type(self), Skipped)) and outer.ended and (
            not Block.are_followed or outer.ownership.lease.name == self.ownership.lease.name)


class Skipped(KeyScope):
    """The with statement of a job that is not due. Python cannot keep its block from running."""

    def __enter__(self) -> None:
        self.enter()

    def __exit__(self, *_: object) -> None:
        self.ended = True
        self.leave()


class Block(KeyScope):
    are_followed = False  # It becomes true when this process calls follow_owner.

    def __init__(self, ownership: Ownership, owner: Any = None) -> None:
        super().__init__(ownership)
        self.owner = owner
        self.refusal: Refused | None = None
        # These functions send what an ORM has held back. Each is told whether it may await.
        self.flushes: dict[object, Callable[[bool], Awaitable[None]]] = {}

    def holds(self, session: SessionState, name: tuple[str, str]) -> bool:
        """Whether it owns that key of the session's database, which may not be known yet."""
        return not self.ended and self.ownership.lease.name == name and (
            session.pool.place in ("", self.ownership.session.pool.place))

    def note_refusal(self, refusal: Refused) -> None:
        """The block raises its first refusal at its end, even if its code has swallowed that."""
        self.refusal = self.refusal or refusal

    def require(self) -> None:
        lease = self.ownership.lease
        if self.ended and not lease.lost:
            raise Refused(f"the block of {describe(*lease.name)} has ended; finish this work inside"
                          " the block, or start it in fencedb.unfenced()")
        lease.require()

    async def end(self, error: BaseException | None, awaits: bool) -> BaseException | None:
        """Returns what the block raises, where its code has raised `error`."""
        try:
            left = MOST_FLUSHES * len(self.flushes)
            while self.flushes and not (error or self.refusal):
                if (left := left - 1) < 0:
                    raise FenceError("each flush at the block's end has made further changes;"
                                     " look for a listener that adds objects after a flush")
                await self.flushes.popitem()[1](awaits)
        except BaseException as failure:
            error = failure
        self.ended = True
        self.flushes.clear()
        if not self.leave() and Block.are_followed:
            warn_once(f"a block in namespace '{self.ownership.lease.name[0]}' ended in another"
                      " context than it began in, so the code in between may not have been fenced",
                      "do not yield inside a block in a synchronous dependency or streamed response"
                      " of FastAPI")
        if not self.refusal or error is not None and not isinstance(error, Exception):
            return error
        if not isinstance(error, Refused):
            error = self.refusal
        try:
            await self.ownership.session.call_from_anywhere(self.name_successor,
                                                            Tasks.result if awaits else None)
        except BaseException as interruption:  # The caller must still release the key.
            return interruption
        return error

    async def name_successor(self) -> None:
        """A paused owner learns of its loss from the clock, which does not say who followed."""
        ownership, end = self.ownership, now() + RELEASE_DEADLINE
        if not ownership.lease.lost or ownership.has_asked_for_successor:
            return
        ownership.has_asked_for_successor = True
        with ignoring_database_errors():
            for label, epoch in await ownership.session.pool.call(
                    sql.SUCCESSOR, ownership.lease.me[:3] * 2, lambda: now() >= end):
                for error in filter(None, {self.refusal, ownership.lease.error}):
                    error.args = (f"{error}; {describe(*ownership.lease.name)} went to"
                                  f" {escape(label or 'another owner')} at epoch {epoch}",)

    async def close(self, error: BaseException | None, awaits: bool) -> None:
        raise_instead(await self.end(error, awaits), error)

    async def __aenter__(self) -> None:
        self.enter()

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self.close(error, self.ownership.session.runtime.awaits)


def raise_instead(final: BaseException | None, error: BaseException | None) -> None:
    if final is not None and final is not error:
        raise final


def current_blocks() -> list[Block]:
    """Returns the blocks inside the innermost `unfenced`. The outermost comes first."""
    return [one for one in visible_scopes() if isinstance(one, Block)]


def current_jobs() -> list[Job]:
    return [job for block in current_blocks() if (job := block.ownership.job)]


def hook_has_failed[Error: BaseException](error: Error) -> Error:
    """Takes the error of a statement that would run in `unfenced`. It keeps the current jobs due,
    because a job that catches it would otherwise be done without that statement's work."""
    for job in current_jobs():
        job.keep_due(f"the hook has failed one of its statements ({summary(error)}); correct that,"
                     " or run the statement in fencedb.unfenced()")
    return error


def refusal_of_skipped_job() -> Refused | None:
    """Returns the error for a statement, if the innermost job is one that was skipped."""
    for scope in reversed(visible_scopes()):
        if isinstance(scope, Block) and scope.ownership.job:
            break
        if isinstance(scope, Skipped):
            return Refused(f"the job of {describe(*scope.ownership.lease.name)} is skipped, but its"
                           " block uses the database; put the job's work under `if owner:`, and"
                           " other statements behind the block or in fencedb.unfenced()")
    return None


class Using[Kind]:
    """The result of `Owner.use`. Use it in `with` or `async with`, which gives the owner. Only
    `async with` can flush an AsyncSession of SQLAlchemy at its end."""

    def __init__(self, owner: Any) -> None:
        self._owner = owner
        self._blocks: list[Block] = []  # Each open with statement has one, in any thread.

    def __enter__(self) -> Kind:
        self._owner._lease.require()
        self._blocks.append(block := Block(self._owner._ownership, self._owner))
        block.enter()
        owner: Kind = self._owner
        return owner

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        raise_instead(run_blocking(end_innermost(self._blocks, error, awaits=False)), error)

    async def __aenter__(self) -> Kind:
        return self.__enter__()

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        raise_instead(await end_innermost(self._blocks, error, awaits=True), error)


async def end_innermost(blocks: list[Block], error: BaseException | None,
                        awaits: bool) -> BaseException | None:
    """An object can be in several with statements, or in none, as after ExitStack.push."""
    for block in ([one for one in blocks if one in scopes.get()] or blocks)[-1:]:
        blocks.remove(block)
        return await block.end(error, awaits)
    return error
