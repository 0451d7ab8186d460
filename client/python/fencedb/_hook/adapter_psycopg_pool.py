"""Hooks the connections that a pool of psycopg_pool lends, for `follow_owner` and `Owner.wrap`."""
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

from .._connection.connection import HOOKED, is_a
from .._transaction.ownership import Ownership
from .adapter_psycopg import AsyncConnection, PsycopgConnection, SyncConnection
from .copies import reserve

METHODS = "getconn", "putconn", "connection"


class Lender:
    """Stands in for those methods of a pool. The pool's own checks and resets are not hooked."""

    def __init__(self, pool: Any, owner: Ownership | None) -> None:
        self.own = {name: getattr(pool, name) for name in METHODS}
        self.owner, self.require_owner = owner, False

    def hook(self, kind: Callable[..., PsycopgConnection], db: Any) -> PsycopgConnection:
        if earlier := vars(db).get(HOOKED):  # `connection` and `wrap` call the hooked `getconn`.
            earlier.remove()
        return kind(db, self.require_owner, self.owner)

    def unhook(self, db: Any, putconn: Callable[[], Any]) -> Any:
        hooked = vars(db).get(HOOKED)
        return hooked.give_back(putconn) if hooked else putconn()


class SyncLender(Lender):
    """If a signal's handler raises in its own steps, the pool must not lose the connection."""

    def getconn(self, timeout: float | None = None) -> Any:
        db = self.own["getconn"](timeout)
        try:
            return self.hook(SyncConnection, db).db
        except BaseException:
            self.discard(db)
            raise

    def putconn(self, conn: Any) -> None:
        is_lent = True

        def put() -> None:
            nonlocal is_lent
            is_lent = False
            self.own["putconn"](conn)

        try:
            self.unhook(conn, put)
        finally:
            if is_lent:
                self.discard(conn)

    def discard(self, db: Any) -> None:
        """Makes the pool replace a connection that may be half hooked."""
        db.pgconn.finish()
        self.own["putconn"](db)

    @contextmanager
    def connection(self, timeout: float | None = None) -> Iterator[Any]:
        with self.own["connection"](timeout) as db:
            hooked = self.hook(SyncConnection, db)
            try:
                yield db
                if hooked.transactions() or not db.closed:
                    db.commit()
            finally:
                if self.owner:  # Under the hook, `putconn` follows and removes it.
                    hooked.remove()


class AsyncLender(Lender):
    async def getconn(self, timeout: float | None = None) -> Any:
        return self.hook(AsyncConnection, await self.own["getconn"](timeout)).db

    def putconn(self, conn: Any) -> Any:
        return self.unhook(conn, lambda: self.own["putconn"](conn))

    @asynccontextmanager
    async def connection(self, timeout: float | None = None) -> AsyncIterator[Any]:
        async with self.own["connection"](timeout) as db:
            hooked = self.hook(AsyncConnection, db)
            try:
                yield db
                if hooked.transactions() or not db.closed:
                    await db.commit()
            finally:
                if self.owner:  # Under the hook, `putconn` follows and removes it.
                    hooked.remove()


def lend_through(target: Any, pool: Any, owner: Ownership | None) -> None:
    kind = AsyncLender if is_a(pool, "psycopg_pool", "AsyncConnectionPool") else SyncLender
    target._fence_lender = lender = kind(pool, owner)
    for name in METHODS:
        setattr(target, name, getattr(lender, name))


class Wrapped:
    """Passes for the pool, also with isinstance. Opening and closing it act on the pool."""

    def __init__(self, owner: Ownership, pool: Any) -> None:
        self._pool = pool
        lend_through(self, pool, owner)

    def __getattribute__(self, name: str) -> Any:
        if name == "__class__":
            return type(self._pool)
        return object.__getattribute__(self, name)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._pool, name)


def wrap(owner: Ownership, pool: Any) -> Any:
    name = "AsyncConnectionPool" if owner.session.runtime.awaits else "ConnectionPool"
    if type(pool) is Wrapped:
        raise TypeError("this pool is already wrapped; wrap the original")
    if not is_a(pool, "psycopg_pool", name) or owner.session.pool.sqlite:
        raise TypeError(f"this owner can wrap only a psycopg_pool.{name} on its own database, not"
                        f" {type(pool).__name__}; with another pool, use assert_on")
    return Wrapped(owner, pool)


def hook(pool: Any, require_owner: bool) -> None:
    if type(pool) is Wrapped:
        raise TypeError("this pool is wrapped for one owner; give follow_owner the original")
    reserve(pool)
    if not hasattr(pool, "_fence_lender"):
        lend_through(pool, pool, None)
    pool._fence_lender.require_owner |= require_owner
