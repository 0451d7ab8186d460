"""Many keys on two connections."""
from __future__ import annotations

from contextlib import asynccontextmanager, contextmanager
from typing import Any, AsyncIterator, Awaitable, Callable, Generator, Generic, Iterator
from uuid import UUID

from ._arguments import Duration, Key, Tick, integer, seconds, tick_number
from ._core import Core
from ._owner import AsyncOwner, Connection, Owner
from ._runtime import Tasks, Threads, finish


class Session(Generic[Connection]):
    """Owns any number of keys, and renews their leases on one thread. Threads may share it.

    `connect` returns a new psycopg 3 or sqlite3 connection each time it is called. `lease` is 0.1
    to 86,400 seconds; every duration may also be a timedelta or text such as "30s". `label` tells
    others who owns a key, and is host:pid by default. The first use connects, and raises
    ConnectionLost for a wrong address, or SetupError if Fence is missing or too old."""

    def __init__(self, connect: Callable[[], Connection], lease: Duration = 30,
                 label: str | None = None) -> None:
        self._core = Core(connect, Threads, lease, label)

    def __enter__(self) -> Session[Connection]:
        finish(self._core.open())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Releases every key, ends every wait with RuntimeError, and closes the connections."""
        finish(self._core.close())

    def acquire(self, namespace: str, key: Key, wait: Duration | None = None,
                max_hold: Duration | None = None) -> Owner[Connection]:
        """Returns the key's owner, to use in a with statement or to release. Raises Contended after
        `wait` seconds, or at once if this thread holds the key. After `max_hold` seconds, the lease
        is no longer renewed. None means no limit."""
        owner: Owner[Connection] = Owner._of(self._core, namespace, key, max_hold)
        finish(self._core.acquire(owner, seconds("wait", wait)))
        return owner

    def claim(self, namespace: str, key: Key, epoch: int, max_hold: Duration | None = None,
              writer: str | UUID | None = None) -> Owner[Connection]:
        """Takes the key at an epoch that something else assigned, without waiting for a lease.
        Raises Refused unless the epoch is above the key's. `writer` is only for a namespace that is
        bound to shards, which accepts no other than the executor's."""
        owner: Owner[Connection] = Owner._of(self._core, namespace, key, max_hold)
        finish(self._core.claim(owner, integer("epoch", epoch), writer))
        return owner

    @contextmanager
    def once(self, namespace: str, key: Key, tick: Tick, wait: Duration | None = None,
             max_hold: Duration | None = None) -> Iterator[Owner[Connection] | None]:
        """Like acquire, but yields None if this tick or a later one is done. A tick is an int, or a
        datetime with a time zone, which counts as whole Unix seconds. A normal end of the block
        marks it done, or raises FenceError if the job's last transaction was rolled back."""
        owner: Owner[Connection] = Owner._of(self._core, namespace, key, max_hold,
                                             tick_number(tick))
        if finish(self._core.acquire(owner, seconds("wait", wait))):
            with owner:
                yield owner
        else:
            yield None


class Acquiring(Generic[Connection]):
    """Gives an owner to `await` or to `async with`."""

    def __init__(self, owner: AsyncOwner[Connection], get: Callable[[], Awaitable[object]]) -> None:
        self._owner, self._get = owner, get

    def __await__(self) -> Generator[Any, None, AsyncOwner[Connection]]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncOwner[Connection]:
        if self._owner._me:
            raise RuntimeError("an owner acquires only once; ask the session again")
        await self._get()
        return self._owner

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._owner.__aexit__(kind, error, traceback)


class AsyncSession(Generic[Connection]):
    """Session for asyncio. `connect` returns an awaitable of a new psycopg.AsyncConnection. Leases
    are renewed by a task, so blocking the event loop for too long loses them."""

    def __init__(self, connect: Callable[[], Awaitable[Connection]], lease: Duration = 30,
                 label: str | None = None) -> None:
        self._core = Core(connect, Tasks, lease, label)

    async def __aenter__(self) -> AsyncSession[Connection]:
        await self._core.open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        await self._core.close()

    def acquire(self, namespace: str, key: Key, wait: Duration | None = None,
                max_hold: Duration | None = None) -> Acquiring[Connection]:
        owner: AsyncOwner[Connection] = AsyncOwner._of(self._core, namespace, key, max_hold)
        return Acquiring(owner, lambda: self._core.acquire(owner, seconds("wait", wait)))

    def claim(self, namespace: str, key: Key, epoch: int, max_hold: Duration | None = None,
              writer: str | UUID | None = None) -> Acquiring[Connection]:
        owner: AsyncOwner[Connection] = AsyncOwner._of(self._core, namespace, key, max_hold)
        return Acquiring(owner, lambda: self._core.claim(owner, integer("epoch", epoch), writer))

    @asynccontextmanager
    async def once(self, namespace: str, key: Key, tick: Tick, wait: Duration | None = None,
                   max_hold: Duration | None = None
                   ) -> AsyncIterator[AsyncOwner[Connection] | None]:
        owner: AsyncOwner[Connection] = AsyncOwner._of(self._core, namespace, key, max_hold,
                                                       tick_number(tick))
        if await self._core.acquire(owner, seconds("wait", wait)):
            async with owner:
                yield owner
        else:
            yield None
