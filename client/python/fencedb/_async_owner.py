"""An owner for asyncio."""
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import overload

from ._arguments import Duration, Key, seconds
from ._errors import FenceError
from ._hook.current_block import end_innermost, raise_instead
from ._hook.end_of_block import end_ownership
from ._lease.session_state import SessionState
from ._owner import AsyncPsycopg, Base, Entry, as_bytes
from ._runtime import Tasks
from ._storage import oplog, values
from ._transaction.of_application import assert_on, finish_on
from ._transaction.of_owner import OwnTransaction
from ._transaction.ownership import Ownership


class AsyncOwner[Connection](Base):
    """`Owner` for asyncio.

    Args:
        connect: Returns an awaitable of a new psycopg.AsyncConnection each time it is called.
    """

    @overload
    def __init__(self, connect: Callable[[], Awaitable[Connection]], namespace: str, key: Key, *,
                 lease: Duration = ..., wait: Duration | None = ...,
                 max_hold: Duration | None = ..., label: str | None = ...,
                 max_stall: Duration | None = ...) -> None: ...

    @overload
    def __init__(self: AsyncOwner[AsyncPsycopg], connect: Callable[[], Awaitable[AsyncPsycopg]],
                 namespace: str, key: Key, *, lease: Duration = ..., wait: Duration | None = ...,
                 max_hold: Duration | None = ..., label: str | None = ...,
                 max_stall: Duration | None = ...) -> None: ...

    def __init__(self, connect: Callable[[], Awaitable[Connection]],  # type: ignore[misc]
                 namespace: str, key: Key, *, lease: Duration = 30, wait: Duration | None = None,
                 max_hold: Duration | None = None, label: str | None = None,
                 max_stall: Duration | None = None) -> None:
        session = SessionState(connect, Tasks, lease, label, max_stall, single=True)
        self._adopt(Ownership(session, namespace, key, max_hold))
        self._wait = seconds("wait", wait)

    async def __aenter__(self) -> AsyncOwner[Connection]:
        await self._enter()
        self._begin_block()
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        final = await end_innermost(self._blocks, error, awaits=True)
        await self._end(self._in_turn(lambda: end_ownership(self._ownership, final),
                                      releasing=False))
        raise_instead(final, error)

    async def release(self) -> None:
        """`Owner.release` for asyncio. It first waits for this owner's call in another task."""
        await self._end(self._in_turn(self._ownership.give_up, releasing=True))

    async def _in_turn(self, ending: Callable[[], Awaitable[object]], releasing: bool) -> None:
        try:
            async with self._turn.within(self._wait_limit(releasing)) as in_turn:
                if not in_turn:
                    await self._ownership.give_up_in_use()
                await ending()
        finally:  # cancelled while it waited for its turn
            await self._ownership.give_up(at_once=False)

    async def wait_for_loss(self, timeout: Duration | None = None) -> FenceError | None:
        """`Owner.wait_for_loss` for asyncio."""
        return await self._ownership.wait_for_loss(timeout)

    async def check(self) -> None:
        """`Owner.check` for asyncio."""
        async with self._turn.lock():
            await self._ownership.check()

    async def assert_on(self, connection: object) -> None:
        """`Owner.assert_on` for asyncio. It also takes connections of asyncpg, and those of psycopg
        and SQLAlchemy for asyncio."""
        await assert_on(self._ownership, connection)

    async def finish(self, connection: object) -> None:
        """`Owner.finish` for asyncio."""
        await finish_on(self._ownership, connection)

    async def append(self, payload: bytes | str) -> int:
        """`Owner.append` for asyncio."""
        async with self._turn.lock():
            return await oplog.append(self._ownership, as_bytes(payload))

    async def read(self, from_idx: int = 0) -> AsyncIterator[Entry]:
        """`Owner.read` for asyncio."""
        while True:
            async with self._turn.lock():
                page = await oplog.read_page(self._ownership, from_idx)
            if not page:
                return
            for row in page:
                yield Entry(*row)
            from_idx = page[-1][0] + 1

    async def put(self, name: str, value: bytes | str) -> None:
        """`Owner.put` for asyncio."""
        async with self._turn.lock():
            await values.put(self._ownership, name, as_bytes(value, "value"))

    async def get(self, name: str) -> bytes | None:
        """`Owner.get` for asyncio."""
        async with self._turn.lock():
            return await values.get(self._ownership, name)

    async def trim(self, through_idx: int) -> int:
        """`Owner.trim` for asyncio."""
        async with self._turn.lock():
            return await oplog.trim(self._ownership, through_idx)

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Connection]:
        """`Owner.transaction` for asyncio."""
        async with self._turn.hold():
            transaction = OwnTransaction(self._ownership)
            db = (await transaction.begin()).db
            try:
                yield db
            except BaseException as error:
                raise await transaction.abort(error)
            await transaction.commit()
