"""The hook for a connection of psycopg 3, while a pool has lent it."""
import threading
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from functools import partial
from typing import Any

from .._connection import statements as sql
from .._connection.connection import ENDED, HOOKED
from .._connection.postgresql import ACTIVE, IDLE
from .._errors import FenceError
from .._lease.job import Job
from .._runtime import Tasks, Turn, run_blocking
from .._transaction.control import COMMIT, ROLLBACK, STATEMENT, Control, Kind
from .._transaction.ended_early import final_after_commit
from .._transaction.ownership import Ownership
from .._transaction.watched_connection import WatchedConnection
from .assert_statement import HookedCall
from .connection_state import HookedConnection
from .current_block import Block, current_blocks, hook_has_failed
from .pipeline_psycopg import can_pipeline
from .transaction_state import FencedTransaction

LATE_CURSOR = "the cursor's connection has been returned to its pool"


def refuse_late_cursor() -> None:
    raise FenceError(LATE_CURSOR)


def refuse_late_cursor_in_block() -> None:
    if current_blocks():
        raise hook_has_failed(FenceError(LATE_CURSOR))


class PsycopgConnection(HookedConnection, WatchedConnection):
    """With an `owner`, it is for `Owner.wrap`, and ignores the current owners."""

    attribute = HOOKED
    methods = ("cursor", "commit", "rollback", "transaction", "pipeline", "close", "tpc_begin",
               "tpc_rollback")
    cursor_methods = {"execute": "call", "executemany": "call", "copy": "block", "stream": "stream"}
    block: Callable[..., Any]  # It is `call` for a method that returns a context manager.
    create_turn: Callable[[], Any]

    def __init__(self, db: Any, require_owner: bool, owner: Ownership | None) -> None:
        super().__init__(db, require_owner)
        self.owner = owner
        if owner:
            self.transaction_class = FencedTransaction
            owner.note_hooked_use()
            if owner.job:
                owner.job.wrapped.add(self)
        # It keeps one thread's or task's statement out of another's own transaction.
        self.turn = type(self).create_turn()
        self.sent: Counter[Kind] = Counter()
        self.watch(db)

    def remove(self) -> None:
        super().remove()
        if self.owner and self.owner.job:
            self.owner.job.wrapped.discard(self)

    def begin_statement(self, call: object, kind: Kind) -> None:
        super().begin_statement(call, kind)
        self.sent[kind] += 1

    def late_check(self) -> Callable[[], None]:
        return refuse_late_cursor if self.owner else refuse_late_cursor_in_block

    def give_back(self, putconn: Callable[[], Any]) -> Any:
        self.remove()
        return self.call(ROLLBACK, putconn) if self.transactions() and not self.owner else putconn()

    def blocks(self) -> list[Block]:
        return [Block(self.owner)] if self.owner else current_blocks()

    def jobs(self) -> list[Job]:
        return [] if self.owner else super().jobs()

    def classify(self, query: Any) -> Control:
        control = super().classify(query)
        if self.owner and control.is_mixed and control.kind not in (
                Kind.BEGIN, Kind.COMMIT, Kind.ROLLBACK, Kind.ROLLBACK_TO):
            return STATEMENT  # Released programs may send these through `wrap`.
        return control

    async def begin(self) -> None:
        await self.run(sql.begin(self.db) if self.owner else sql.BEGIN)

    def to_pipeline(self, cursor: Any, sender: Any) -> Any:
        is_direct = getattr(sender, "__name__", "") == "execute" and not self.owner
        return self.db if is_direct and can_pipeline(cursor, sender, self.db) else None

    def discard(self) -> None:
        self.db.pgconn.finish()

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
        # executemany begins a pipeline while it holds the driver's lock.
        if self.is_running_statement() or self.db.pgconn.pipeline_status:
            return self.own["pipeline"]()
        return self.block(Control(Kind.PIPELINE), self.own["pipeline"])


class TransactionBlock:
    """Follows psycopg's `transaction()`, whose statements go past its cursors."""

    def __init__(self, hooked: PsycopgConnection) -> None:
        self.hooked, self.sent_before = hooked, hooked.sent.copy()
        self.is_outermost = hooked.status() == IDLE
        self.start, self.keep, self.undo = (
            (Control(Kind.BEGIN), COMMIT, ROLLBACK) if self.is_outermost else
            (Control(kind, self)
             for kind in (Kind.SAVEPOINT, Kind.RELEASE, Kind.ROLLBACK_TO)))

    def has_sent(self, kind: Kind) -> bool:
        return self.hooked.sent[kind] > self.sent_before[kind]

    @contextmanager
    def body(self) -> Iterator[None]:
        """Notices that the application has ended the transaction in SQL."""
        try:
            yield
            if self.is_outermost and self.has_sent(Kind.ROLLBACK):
                raise FenceError(ENDED)
        except Exception as error:
            if self.has_sent(Kind.COMMIT):
                raise final_after_commit(error)
            raise


class SyncConnection(PsycopgConnection):
    create_turn = threading.RLock

    async def settle(self) -> None:
        if self.db.pgconn.pipeline_status or self.status() == ACTIVE:
            with self.own["pipeline"]() if self.db.pgconn.pipeline_status else self.db.lock:
                pass

    async def roll_back(self) -> None:
        self.own["rollback"]()

    @contextmanager
    def hooking(self, query: Any) -> Iterator[None]:
        if self.needs_hook():
            with self.turn, HookedCall(self, query):
                yield
        else:
            yield

    def call(self, query: Any, method: Callable[[], Any], *sending: Any) -> Any:
        if not self.needs_hook():
            return method()
        with self.turn:
            return HookedCall(self, query, *sending).run(method)

    @contextmanager
    def block(self, query: Any, manager: Callable[[], Any]) -> Iterator[Any]:
        with self.hooking(query), manager() as value:
            yield value

    def stream(self, query: Any, rows: Callable[[], Iterator[Any]]) -> Iterator[Any]:
        with self.hooking(query):
            yield from rows()

    @contextmanager
    def transaction(self, *arguments: Any, **options: Any) -> Iterator[Any]:
        with ExitStack() as around, ExitStack() as driver:
            if self.needs_hook():
                around.enter_context(self.turn)
            if self.status() == ACTIVE:
                run_blocking(self.settle())
            block = TransactionBlock(self)
            with self.hooking(block.start):
                value = driver.enter_context(self.own["transaction"](*arguments, **options))
            if not self.owner:  # The body may wait for another thread that uses the transaction.
                around.close()
            ending = block.undo
            try:
                with block.body():
                    yield value
                ending = block.undo if value.force_rollback else block.keep
            finally:
                around.enter_context(self.hooking(ending))


class AsyncConnection(PsycopgConnection):
    create_turn = Turn
    wait = staticmethod(Tasks.result)

    async def settle(self) -> None:
        if self.db.pgconn.pipeline_status or self.status() == ACTIVE:
            async with self.own["pipeline"]() if self.db.pgconn.pipeline_status else self.db.lock:
                pass

    async def roll_back(self) -> None:
        await self.own["rollback"]()

    @asynccontextmanager
    async def hooking(self, query: Any) -> AsyncIterator[None]:
        if self.needs_hook():
            async with self.turn.hold(), HookedCall(self, query):
                yield
        else:
            yield

    async def call(self, query: Any, method: Callable[[], Any], *sending: Any) -> Any:
        if not self.needs_hook():
            return await method()
        async with self.turn.hold():
            return await HookedCall(self, query, *sending).run_async(method)

    @asynccontextmanager
    async def block(self, query: Any, manager: Callable[[], Any]) -> AsyncIterator[Any]:
        async with self.hooking(query), manager() as value:
            yield value

    async def stream(self, query: Any, rows: Callable[[], Any]) -> AsyncIterator[Any]:
        async with AsyncExitStack() as stack:
            if self.needs_hook():
                # Not even its own task shares this turn. After a break, the loop closes the stream
                # later, and the next statement must not join its transaction meanwhile.
                await stack.enter_async_context(self.turn.lock())
                await stack.enter_async_context(HookedCall(self, query))
            stack.push_async_callback((source := rows()).aclose)  # It holds the driver's lock.
            async for row in source:
                yield row

    @asynccontextmanager
    async def transaction(self, *arguments: Any, **options: Any) -> AsyncIterator[Any]:
        async with AsyncExitStack() as around, AsyncExitStack() as driver:
            if self.needs_hook():
                await around.enter_async_context(self.turn.hold())
            if self.status() == ACTIVE:
                await self.settle()
            block = TransactionBlock(self)
            async with self.hooking(block.start):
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
                await around.enter_async_context(self.hooking(ending))
