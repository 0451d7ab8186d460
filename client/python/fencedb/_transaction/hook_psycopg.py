"""Guards a connection of psycopg while a pool has lent it.

Some of its methods are replaced. It stays the same object, so the checks of libraries and of the
pool still hold."""
from __future__ import annotations

import threading
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from functools import lru_cache, partial
from typing import Any, AsyncIterator, Callable, Iterator

from .._connection import statements as sql
from .._connection.connection import ENDED, GUARD
from .._connection.postgresql import ACTIVE, IDLE
from .._errors import FenceError
from .._runtime import Tasks, Turn, finish
from .assertion import Assertion
from .block import Block, current_blocks
from .control import COMMIT, ROLLBACK, STATEMENT, Control, Kind
from .early_end import final_after_commit
from .guard import Guard
from .guarded_call import GuardedCall
from .owner_calls import Ownership

METHODS = ("cursor", "commit", "rollback", "transaction", "pipeline", "close", "tpc_begin",
           "tpc_rollback")


class PsycopgGuard(Guard):
    """With an `owner`, it is for `Owner.wrap`, and ignores the current owners."""

    # The subclasses run a method, or a context manager, as one guarded call with that query.
    call: Callable[..., Any]
    block: Callable[..., Any]
    create_turn: Callable[[], Any]

    def __init__(self, db: Any, require_owner: bool, owner: Ownership | None) -> None:
        super().__init__(db, require_owner)
        self.owner = owner
        if owner:
            self.assertion_class, owner.wrapped = Assertion, True
        # It keeps one thread's or task's statement out of another's own transaction.
        self.turn = type(self).create_turn()
        self.own = {name: getattr(db, name) for name in METHODS}
        self.replaced = {name: vars(db)[name] for name in METHODS if name in vars(db)}
        vars(db).update({name: getattr(self, name) for name in METHODS}, **{GUARD: self})

    def remove(self) -> None:
        if vars(self.db).get(GUARD) is self:
            for name in *METHODS, GUARD:
                delattr(self.db, name)
            vars(self.db).update(self.replaced)

    def give_back(self, putconn: Callable[[], Any]) -> Any:
        self.remove()
        return self.call(ROLLBACK, putconn) if self.assertions and not self.owner else putconn()

    def blocks(self) -> list[Block]:
        return [Block(self.owner)] if self.owner else current_blocks()

    def classify(self, query: Any) -> Control:
        control = super().classify(query)
        if self.owner and control.is_mixed and control.kind not in (
                Kind.BEGIN, Kind.COMMIT, Kind.ROLLBACK, Kind.ROLLBACK_TO):
            return STATEMENT  # released programs may send these through `wrap`
        return control

    async def begin(self) -> None:
        await self.run(sql.begin(self.db) if self.owner else sql.BEGIN)

    def discard(self) -> None:
        self.db.pgconn.finish()

    def cursor(self, *arguments: Any, **options: Any) -> Any:
        cursor = self.own["cursor"](*arguments, **options)
        cursor.__class__ = guarded_cursor(cursor.__class__, bool(self.owner))
        return cursor

    def commit(self) -> Any:
        return self.call(COMMIT, self.own["commit"])

    def rollback(self) -> Any:
        return self.call(ROLLBACK, self.own["rollback"])

    def tpc_begin(self, xid: Any) -> Any:
        return self.call(Control(Kind.BEGIN), partial(self.own["tpc_begin"], xid))

    def tpc_rollback(self, xid: Any = None) -> Any:
        return self.call(ROLLBACK, partial(self.own["tpc_rollback"], xid))

    def close(self) -> Any:
        if getattr(getattr(self.db, "_pool", None), "close_returns", False):
            return self.give_back(self.own["close"])
        return self.own["close"]()

    def pipeline(self) -> Any:
        if self.running or self.db.pgconn.pipeline_status:  # executemany holds the driver's lock
            return self.own["pipeline"]()
        return self.block(Control(Kind.PIPELINE), self.own["pipeline"])


class TransactionBlock:
    """What psycopg's `transaction()` sends, which goes past its cursors."""

    def __init__(self, guard: PsycopgGuard) -> None:
        self.guard, self.commits, self.rollbacks = guard, guard.commits, guard.rollbacks
        self.is_outermost = guard.status() == IDLE
        self.start, self.keep, self.undo = (
            (Control(Kind.BEGIN), COMMIT, ROLLBACK) if self.is_outermost else
            (Control(kind, self)
             for kind in (Kind.SAVEPOINT, Kind.RELEASE, Kind.ROLLBACK_TO)))

    @contextmanager
    def body(self) -> Iterator[None]:
        """Notices that the application has ended the transaction in SQL."""
        guard = self.guard
        try:
            yield
            if self.is_outermost and guard.rollbacks > self.rollbacks:
                raise FenceError(ENDED)
        except Exception as error:
            if guard.owner and self.is_outermost and not guard.assertions:
                guard.owner.attempt()
            if guard.commits > self.commits:
                raise final_after_commit(error)
            raise


class SyncGuard(PsycopgGuard):
    create_turn = threading.RLock

    async def settle(self) -> None:
        if self.db.pgconn.pipeline_status or self.status() == ACTIVE:
            with self.own["pipeline"]() if self.db.pgconn.pipeline_status else self.db.lock:
                pass

    async def roll_back(self) -> None:
        self.own["rollback"]()

    @contextmanager
    def guarding(self, query: Any) -> Iterator[None]:
        if self.is_needed():
            with self.turn, GuardedCall(self, query):
                yield
        else:
            yield

    def call(self, query: Any, method: Callable[[], Any]) -> Any:
        with self.guarding(query):
            return method()

    @contextmanager
    def block(self, query: Any, manager: Callable[[], Any]) -> Iterator[Any]:
        with self.guarding(query), manager() as value:
            yield value

    def stream(self, query: Any, rows: Callable[[], Iterator[Any]]) -> Iterator[Any]:
        with self.guarding(query):
            yield from rows()

    @contextmanager
    def transaction(self, *arguments: Any, **options: Any) -> Iterator[Any]:
        with ExitStack() as around, ExitStack() as driver:
            if self.is_needed():
                around.enter_context(self.turn)
            if self.status() == ACTIVE:
                finish(self.settle())
            block = TransactionBlock(self)
            with self.guarding(block.start):
                value = driver.enter_context(self.own["transaction"](*arguments, **options))
            if not self.owner:  # the body may wait for another thread that uses the transaction
                around.close()
            ending = block.undo
            try:
                with block.body():
                    yield value
                ending = block.undo if value.force_rollback else block.keep
            finally:
                around.enter_context(self.guarding(ending))


class AsyncGuard(PsycopgGuard):
    create_turn = Turn
    wait = staticmethod(Tasks.result)

    async def settle(self) -> None:
        if self.db.pgconn.pipeline_status or self.status() == ACTIVE:
            async with self.own["pipeline"]() if self.db.pgconn.pipeline_status else self.db.lock:
                pass

    async def roll_back(self) -> None:
        await self.own["rollback"]()

    @asynccontextmanager
    async def guarding(self, query: Any) -> AsyncIterator[None]:
        if self.is_needed():
            async with self.turn.hold(), GuardedCall(self, query):
                yield
        else:
            yield

    async def call(self, query: Any, method: Callable[[], Any]) -> Any:
        async with self.guarding(query):
            return await method()

    @asynccontextmanager
    async def block(self, query: Any, manager: Callable[[], Any]) -> AsyncIterator[Any]:
        async with self.guarding(query), manager() as value:
            yield value

    async def stream(self, query: Any, rows: Callable[[], Any]) -> AsyncIterator[Any]:
        async with AsyncExitStack() as stack:
            if self.is_needed():
                # Not even its own task shares this turn. After a break, the loop closes the stream
                # later, and the next statement must not join its transaction meanwhile.
                await stack.enter_async_context(self.turn.lock())
                await stack.enter_async_context(GuardedCall(self, query))
            stack.push_async_callback((source := rows()).aclose)  # it holds the driver's lock
            async for row in source:
                yield row

    @asynccontextmanager
    async def transaction(self, *arguments: Any, **options: Any) -> AsyncIterator[Any]:
        async with AsyncExitStack() as around, AsyncExitStack() as driver:
            if self.is_needed():
                await around.enter_async_context(self.turn.hold())
            if self.status() == ACTIVE:
                await self.settle()
            block = TransactionBlock(self)
            async with self.guarding(block.start):
                value = await driver.enter_async_context(
                    self.own["transaction"](*arguments, **options))
            if not self.owner:
                await around.aclose()
            ending = block.undo
            try:
                with block.body():
                    yield value
                ending = block.undo if value.force_rollback else block.keep
            finally:
                await around.enter_async_context(self.guarding(ending))


@lru_cache(maxsize=None)
def guarded_cursor(base: Any, is_wrapped: bool) -> type:
    def through(way: str, name: str) -> Callable[..., Any]:
        def method(cursor: Any, *arguments: Any, **options: Any) -> Any:
            own = partial(getattr(base, name), cursor, *arguments, **options)
            if guard := vars(cursor.connection).get(GUARD):
                query = arguments[0] if arguments else options.get("query", STATEMENT)
                return getattr(guard, way)(query, own)
            if is_wrapped or current_blocks():
                raise FenceError("the cursor's connection has been returned to its pool")
            return own()
        return method

    ways = {"execute": "call", "executemany": "call", "copy": "block", "stream": "stream"}
    methods: dict[str, Any] = {name: through(way, name) for name, way in ways.items()}
    return type(base.__name__, (base,), {"__slots__": (), **methods})
