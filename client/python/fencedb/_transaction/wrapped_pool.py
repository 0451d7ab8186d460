"""A pool of psycopg_pool whose every transaction asserts a key.

While a connection is lent, its cursor factories and some of its methods are replaced. It stays the
same object, so the checks of libraries and of the pool still hold."""
from __future__ import annotations

import threading
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import lru_cache
from typing import Any, AsyncIterator, Callable, Iterator

from .._connection import statements as sql
from .._connection.connection import ENDED, is_a
from .._connection.postgresql import IDLE, INERROR
from .._connection.transient_errors import is_disconnect
from .._errors import ConnectionLost, FenceError
from .._runtime import Turn, finish
from .application_drivers import Joined
from .early_end import CONTROL, final_after_commit, text_of
from .of_owner import IGNORED, in_doubt
from .owner_calls import Ownership

METHODS = "commit", "rollback", "transaction", "pipeline", "close"
FACTORIES = "cursor_factory", "server_cursor_factory"


class Use:
    """One use of a connection: a statement, a pipeline, or a transaction() block if `query` is
    None. The subclasses run `before`, `after` and `failed` around it."""

    def __init__(self, guard: Guard, query: Any) -> None:
        self.guard, self.db, self.owner, self.query = guard, guard.db, guard.owner, query
        self.began = self.commits = self.undoes = False
        self.earlier_commits = guard.commit_count

    @property
    def status(self) -> int:
        return int(self.db.pgconn.transaction_status)

    async def before(self) -> None:
        if self.query is None:
            self.commits = self.status == IDLE
            if self.commits:
                self.guard.rolled_back = False
            else:  # a rollback to its savepoint must not undo the assertion
                await self.assert_key()
            return
        if control := CONTROL.match(text_of(self.query, self.db)):
            if control["more"]:
                raise FenceError("send BEGIN, COMMIT and ROLLBACK as statements of their own")
            self.commits, self.undoes = bool(control["commit"]), bool(control["undo"])
            self.guard.rolled_back |= self.undoes and not control["partly"]
            if self.commits:
                await self.require_commit()
                self.guard.commit_count += 1
            return
        if self.status == IDLE and self.db.autocommit:
            self.owner.attempt()
            self.owner.require_key()
            self.began, self.guard.asserted = True, False
            await Joined(self.db).run(sql.begin(self.db))
        await self.assert_key()

    async def assert_key(self) -> None:
        if not self.guard.asserted and self.status != INERROR:
            self.owner.require_key()
            await self.owner.assert_with(Joined(self.db).run)
            self.guard.asserted = True

    async def require_commit(self) -> None:
        """In each of these cases, psycopg would report a success."""
        if self.query is None and self.guard.rolled_back:
            self.guard.asserted = False  # so a job counts the block as failed
            raise FenceError(ENDED)
        if self.db.closed:
            if self.guard.asserted:
                raise ConnectionLost("the connection of this transaction broke")
        elif self.status == INERROR:
            raise FenceError(IGNORED)
        elif self.status != IDLE:
            self.owner.require_key()
            if not self.guard.asserted:
                # It is no step of a job, where an empty transaction would make up for a failed one.
                await Joined(self.db).run(sql.ASSERT, *self.owner.lease.me)
                self.owner.lease.progress.restart()

    async def after(self) -> None:
        if self.began:
            await self.require_commit()
            self.commits = True
            await self.owner.session.runtime.result(self.guard.own["commit"]())
        if self.commits or self.undoes:
            self.guard.asserted = False

    async def failed(self, error: BaseException) -> BaseException:
        if self.began or self.commits:
            if not self.guard.asserted:  # otherwise its step tells
                self.owner.attempt()
            self.guard.asserted = False
            with suppress(Exception):  # the pool discards a connection that is broken or busy
                await self.owner.session.runtime.result(self.guard.own["rollback"]())
        if not isinstance(error, Exception):
            return error
        if self.query is None and self.guard.commit_count > self.earlier_commits:
            error = final_after_commit(error)
        explained = await self.owner.explain(error)
        if self.commits and self.query and explained is not error and is_disconnect(error):
            return in_doubt(self.owner.lease, explained, appended=False)
        return explained


class Guard:
    """Follows the transactions of one connection."""

    # The subclasses run a method, or a context manager, as one Use with that query.
    call: Callable[..., Any]
    block: Callable[..., Any]

    def __init__(self, owner: Ownership, db: Any) -> None:
        self.owner, self.db, self.asserted = owner, db, False
        self.rolled_back = False  # since the outermost transaction() block began
        self.commit_count = 0  # of the application's own COMMITs
        # It keeps one thread's or task's statement out of another's own transaction.
        self.turn: Any = Turn() if owner.session.runtime.awaits else threading.RLock()
        self.own = {name: getattr(db, name) for name in METHODS + FACTORIES}
        for name in METHODS:
            setattr(db, name, getattr(self, name))
        for name in FACTORIES:
            setattr(db, name, guarded_cursor(self.own[name]))
        db._fence_guard, owner.wrapped = self, True

    @staticmethod
    def remove(db: Any) -> None:
        if guard := vars(db).pop("_fence_guard", None):
            for name in METHODS:
                delattr(db, name)
            for name in FACTORIES:
                setattr(db, name, guard.own[name])

    def commit(self) -> Any:
        return self.call("COMMIT", self.own["commit"])

    def rollback(self) -> Any:
        return self.call("ROLLBACK", self.own["rollback"])

    def close(self) -> Any:
        if getattr(getattr(self.db, "_pool", None), "close_returns", False):
            Guard.remove(self.db)
        return self.own["close"]()

    def transaction(self, *arguments: Any, **options: Any) -> Any:
        return self.block(None, lambda: self.own["transaction"](*arguments, **options))

    def pipeline(self) -> Any:
        if self.asserted:  # as in executemany, which holds the connection's lock
            return self.own["pipeline"]()
        return self.block("pipeline", self.own["pipeline"])


class SyncGuard(Guard):
    @contextmanager
    def use(self, query: Any) -> Iterator[Use]:
        use = Use(self, query)
        with self.turn:
            try:
                finish(use.before())
                yield use
                finish(use.after())
            except BaseException as error:
                raise finish(use.failed(error))

    def call(self, query: Any, method: Callable[[], Any]) -> Any:
        with self.use(query):
            return method()

    @contextmanager
    def block(self, query: Any, manager: Callable[[], Any]) -> Iterator[Any]:
        with self.use(query) as use, manager() as value:
            yield value
            if query is None and use.commits:
                finish(use.require_commit())

    def stream(self, query: Any, rows: Iterator[Any]) -> Iterator[Any]:
        with self.use(query):
            yield from rows


class AsyncGuard(Guard):
    @asynccontextmanager
    async def use(self, query: Any) -> AsyncIterator[Use]:
        use = Use(self, query)
        async with self.turn.hold():
            try:
                await use.before()
                yield use
                await use.after()
            except BaseException as error:
                raise await use.failed(error)

    async def call(self, query: Any, method: Callable[[], Any]) -> Any:
        async with self.use(query):
            return await method()

    @asynccontextmanager
    async def block(self, query: Any, manager: Callable[[], Any]) -> AsyncIterator[Any]:
        async with self.use(query) as use, manager() as value:
            yield value
            if query is None and use.commits:
                await use.require_commit()

    async def stream(self, query: Any, rows: AsyncIterator[Any]) -> AsyncIterator[Any]:
        async with self.use(query):
            async for row in rows:
                yield row


@lru_cache(maxsize=None)
def guarded_cursor(base: Any) -> type:
    def guard(cursor: Any) -> Any:
        if found := vars(cursor.connection).get("_fence_guard"):
            return found
        raise FenceError("the cursor's connection has been returned to its pool")

    class Cursor(base):  # type: ignore[misc]
        def execute(self, query: Any, *rest: Any, **options: Any) -> Any:
            return guard(self).call(query, lambda: base.execute(self, query, *rest, **options))

        def executemany(self, query: Any, *rest: Any, **options: Any) -> Any:
            return guard(self).call(query, lambda: base.executemany(self, query, *rest, **options))

        def copy(self, *arguments: Any, **options: Any) -> Any:
            return guard(self).block("COPY", lambda: base.copy(self, *arguments, **options))

        def stream(self, query: Any, *rest: Any, **options: Any) -> Any:
            return guard(self).stream(query, base.stream(self, query, *rest, **options))
    return Cursor


class Wrapped:
    """Passes for the pool, also with isinstance. Opening and closing it act on the pool."""

    def __init__(self, owner: Ownership, pool: Any) -> None:
        self._owner, self._pool = owner, pool

    def __getattribute__(self, name: str) -> Any:
        if name == "__class__":
            return type(self._pool)
        return object.__getattribute__(self, name)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._pool, name)

    def putconn(self, conn: Any) -> Any:
        Guard.remove(conn)
        return self._pool.putconn(conn)


class SyncWrapped(Wrapped):
    def getconn(self, timeout: float | None = None) -> Any:
        return SyncGuard(self._owner, self._pool.getconn(timeout)).db

    @contextmanager
    def connection(self, timeout: float | None = None) -> Iterator[Any]:
        with self._pool.connection(timeout) as db:
            guard = SyncGuard(self._owner, db)
            try:
                yield db
                if guard.asserted or not db.closed:
                    db.commit()
            finally:
                Guard.remove(db)


class AsyncWrapped(Wrapped):
    async def getconn(self, timeout: float | None = None) -> Any:
        return AsyncGuard(self._owner, await self._pool.getconn(timeout)).db

    @asynccontextmanager
    async def connection(self, timeout: float | None = None) -> AsyncIterator[Any]:
        async with self._pool.connection(timeout) as db:
            guard = AsyncGuard(self._owner, db)
            try:
                yield db
                if guard.asserted or not db.closed:
                    await db.commit()
            finally:
                Guard.remove(db)


def wrap(owner: Ownership, pool: Any) -> Any:
    awaits = owner.session.runtime.awaits
    name = "AsyncConnectionPool" if awaits else "ConnectionPool"
    if issubclass(type(pool), Wrapped):
        raise TypeError("this pool is already wrapped; wrap the original")
    if not is_a(pool, "psycopg_pool", name) or owner.session.pool.sqlite:
        raise TypeError(f"this owner can wrap only a psycopg_pool.{name} on its own database, not"
                        f" {type(pool).__name__}; with another pool, use assert_on")
    return (AsyncWrapped if awaits else SyncWrapped)(owner, pool)
