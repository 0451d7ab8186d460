"""A session for asyncio."""
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from contextlib import asynccontextmanager
from typing import Any, overload
from uuid import UUID

from ._arguments import Duration, Key, Tick, integer, schedule, seconds
from ._async_owner import AsyncOwner
from ._connection.secret import new_writer
from ._fleet.member import Member
from ._fleet.roster import locate
from ._handles import AsyncHandle, AsyncLeader, leading, periodic
from ._hook.current_block import Skipped
from ._join import AsyncShard, Joining
from ._lease.campaign import acquire
from ._lease.candidate import claim
from ._lease.job import Job
from ._lease.session_state import SessionState
from ._owner import AsyncPsycopg
from ._owning import Owning
from ._runtime import Tasks
from ._skips import OnOvertaken, is_due
from ._transaction.ownership import Ownership


class Acquiring[Connection]:
    """The result of `AsyncSession.acquire` and `AsyncSession.claim`. Use it in `async with`, which
    gives an `AsyncOwner` and releases the key at the end. Or await it, and release the key
    yourself."""

    def __init__(self, ownership: Ownership, get: Callable[[], Awaitable[object]]) -> None:
        self._lease, self._get = ownership.lease, get
        self._owner: AsyncOwner[Connection] = AsyncOwner._of(ownership)

    def __await__(self) -> Generator[Any, None, AsyncOwner[Connection]]:
        return self._acquire().__await__()

    async def __aenter__(self) -> AsyncOwner[Connection]:
        (await self._acquire())._begin_block()
        return self._owner

    async def _acquire(self) -> AsyncOwner[Connection]:
        if self._lease.me:
            raise RuntimeError("an owner acquires only once; ask the session again")
        await self._get()
        return self._owner

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._owner.__aexit__(kind, error, traceback)


class AsyncSession[Connection]:
    """`Session` for asyncio. A task renews the leases, so they are lost if the event loop is
    blocked for too long.

    Args:
        connect: Returns an awaitable of a new psycopg.AsyncConnection each time it is called.
    """

    @overload
    def __init__(self, connect: Callable[[], Awaitable[Connection]], lease: Duration = ...,
                 label: str | None = ..., *, max_stall: Duration | None = ...,
                 max_connections: int | None = ...) -> None: ...

    @overload
    def __init__(self: AsyncSession[AsyncPsycopg], connect: Callable[[], Awaitable[AsyncPsycopg]],
                 lease: Duration = ..., label: str | None = ..., *,
                 max_stall: Duration | None = ...,
                 max_connections: int | None = ...) -> None: ...

    def __init__(self, connect: Callable[[], Awaitable[Connection]],  # type: ignore[misc]
                 lease: Duration = 30, label: str | None = None, *,
                 max_stall: Duration | None = None, max_connections: int | None = None) -> None:
        self._state = SessionState(connect, Tasks, lease, label, max_stall, max_connections)

    async def __aenter__(self) -> AsyncSession[Connection]:
        await self._state.open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """`Session.close` for asyncio."""
        await self._state.close()

    def acquire(self, namespace: str, key: Key, wait: Duration | None = None,
                max_hold: Duration | None = None) -> Acquiring[Connection]:
        """`Session.acquire` for asyncio. Await the result, or use it in `async with`."""
        ownership = Ownership(self._state, namespace, key, max_hold)
        return Acquiring(ownership, lambda: acquire(ownership, seconds("wait", wait)))

    def claim(self, namespace: str, key: Key, epoch: int, max_hold: Duration | None = None,
              writer: str | UUID | None = None) -> Acquiring[Connection]:
        """`Session.claim` for asyncio. Await the result, or use it in `async with`."""
        writer = new_writer(writer)
        ownership = Ownership(self._state, namespace, key, max_hold)
        return Acquiring(ownership, lambda: claim(ownership, integer("epoch", epoch), writer))

    @asynccontextmanager
    async def once(self, namespace: str, key: Key, tick: Tick | None = None,
                   wait: Duration | None = None, max_hold: Duration | None = None, *,
                   min_interval: Duration | None = None, on_overtaken: OnOvertaken | None = None
                   ) -> AsyncIterator[AsyncOwner[Connection] | None]:
        """`Session.once` for asyncio. `on_overtaken` may be an async function."""
        job = Job(*schedule(tick, min_interval))
        ownership = Ownership(self._state, namespace, key, max_hold, job)
        if await is_due(ownership, wait, on_overtaken):
            async with AsyncOwner[Connection]._of(ownership) as owner:
                yield owner
        else:
            with Skipped(ownership):
                yield None

    @overload
    def owning[Function: Callable[..., Any]](
            self, namespace: str, key: Key, *, wait: Duration | None = ...,
            max_hold: Duration | None = ..., min_interval: None = ..., tick: None = ...
    ) -> Callable[[Function], Function]: ...

    @overload
    def owning[**Arguments, Result](
            self, namespace: str, key: Key, *, wait: Duration | None = ...,
            max_hold: Duration | None = ..., min_interval: Duration,
            tick: Callable[[], Tick] | None = ...
    ) -> Callable[[Callable[Arguments, Awaitable[Result]]],
                  Callable[Arguments, Coroutine[Any, Any, Result | None]]]: ...

    @overload
    def owning[**Arguments, Result](
            self, namespace: str, key: Key, *, wait: Duration | None = ...,
            max_hold: Duration | None = ..., min_interval: Duration | None = ...,
            tick: Callable[[], Tick]
    ) -> Callable[[Callable[Arguments, Awaitable[Result]]],
                  Callable[Arguments, Coroutine[Any, Any, Result | None]]]: ...

    def owning(self, namespace: str, key: Key, *, wait: Duration | None = 0,
               max_hold: Duration | None = None, min_interval: Duration | None = None,
               tick: Callable[[], Tick] | None = None) -> Callable[[Any], Any]:
        """`Session.owning` for async functions."""
        return Owning(self._state, namespace, key, wait, max_hold, min_interval, tick).decorate

    def leader(self, namespace: str, key: Key,
               work: Callable[[AsyncOwner[Connection]], Awaitable[object]] | None = None
               ) -> AsyncLeader[Connection]:
        """`Session.leader` for asyncio. The tasks that `work` creates have its owner for the whole
        term."""
        return AsyncLeader(leading(self._state, namespace, key, work))

    def every(self, namespace: str, key: Key, period: Duration,
              work: Callable[[AsyncOwner[Connection], int], Awaitable[object]], *,
              max_hold: Duration | None = None) -> AsyncHandle:
        """`Session.every` for asyncio. An abandoned run is cancelled."""
        return AsyncHandle(periodic(self._state, namespace, key, period, work, max_hold))

    def join(self, namespace: str, shards: int,
             work: Callable[[AsyncShard[Connection]], Awaitable[object]] | None = None,
             drain: Duration = 10, warmup: Duration = 10) -> Joining[Connection]:
        """`Session.join` for asyncio. Await the result, or use it in `async with`.

        Args:
            work: An async function, which runs as a task for each shard that the member gains. The
                task is cancelled if it outlasts the drain, or if the shard is lost by a stall. An
                error is handled as in `Session.join`.
        """
        return Joining(Member(self._state, namespace, shards, work, drain, warmup,
                              AsyncShard._of_held))

    async def locate(self, namespace: str, shards: int, key: Key) -> str | None:
        """`Session.locate` for asyncio."""
        return await locate(self._state, namespace, shards, key)
