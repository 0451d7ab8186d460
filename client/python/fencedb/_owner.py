"""Ownership of one key for the length of a with statement."""
from __future__ import annotations

import asyncio
import threading
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar
from typing import (Any, AsyncIterator, Awaitable, Callable, Coroutine, Generic, Iterator,
                    NamedTuple, TypeVar)
from uuid import UUID

from ._errors import FenceError
from ._lease import Lease, now
from ._session import APPEND, CHECK, READ, Session

Connection = TypeVar("Connection")
Result = TypeVar("Result")
LAST_IDX = 2**63 - 1


class Entry(NamedTuple):
    idx: int
    epoch: int | None  # None if it was written without one
    payload: bytes


def finish(coroutine: Coroutine[Any, Any, Result]) -> Result:
    """Runs a coroutine that blocks instead of suspending."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        result: Result = done.value
        return result
    raise AssertionError("a synchronous call was suspended")


class Owner(Lease, Generic[Connection]):
    """Acquires a key, renews its lease on a background thread, and releases it at the end.

    `connect` returns a new psycopg 3 or sqlite3 connection each time it is called. `lease` is 0.1
    to 86,400 seconds. `wait` is how many seconds to wait for the key, or None for no limit.
    After the first refusal, every call raises that refusal and sends nothing."""

    def __init__(self, connect: Callable[[], Connection], namespace: str, key: str | int | UUID,
                 *, lease: float = 30, wait: float | None = None) -> None:
        super().__init__(Session(connect, awaits=False), namespace, key, lease, wait)
        self._lost, self._turn = threading.Event(), threading.RLock()
        self._renewer = threading.Thread(target=lambda: finish(self._keep()), daemon=True)

    async def _pause(self, seconds: float) -> None:
        self._lost.wait(seconds)

    def __enter__(self) -> Owner[Connection]:
        """Raises Contended if the wait runs out, and SetupError if Fence is missing or too old."""
        finish(self._acquire())
        self._renewer.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.release()

    def release(self) -> None:
        """Gives the key up before the end of the with statement. If the database cannot be reached,
        this logs a warning, and the lease expires."""
        with self._turn:
            finish(self._release())
        if self._renewer.is_alive():
            self._renewer.join(1)  # it can hang in a statement

    def wait_for_loss(self, timeout: float | None = None) -> FenceError | None:
        """Waits up to `timeout` seconds for the key to be lost, and returns `loss`."""
        return finish(self._wait_for_loss(timeout))

    def check(self) -> None:
        """Asks the database whether the key is still owned. Raises Refused if it is not."""
        with self._turn:
            finish(self._query(CHECK, self._me))

    def append(self, payload: bytes | str) -> int:
        """Appends an entry to the key's log and returns its idx. Inside `transaction()` it commits
        with the transaction. Raises Refused, or UnknownOutcome if a resend gets no reply either."""
        with self._turn:
            if (self._session.sqlite and self._session.db and self._loss is None
                    and self._last_at_begin is None and now() < self._renew_at):
                return self._append_to_file(payload)
            return finish(self._append(payload))

    def _append_to_file(self, payload: bytes | str) -> int:
        """The usual case on SQLite, where the coroutines would add a sixth to the cost."""
        idx = self._last + 1
        values = self._me + (idx, payload.encode() if isinstance(payload, str) else payload)
        try:
            self._session.cursor.execute(APPEND, values).fetchall()
            self._last = idx
        except Exception as error:
            raise self._noted(self._session.convert(error)) from None
        except BaseException as error:
            raise self._in_doubt(error, appended=True)
        return idx

    def read(self, from_idx: int = 0) -> Iterator[Entry]:
        """Yields the log's entries from `from_idx` on, fetching about 4 MiB at a time."""
        while True:
            with self._turn:
                rows = finish(self._query(READ, (self.namespace, self.key, from_idx)))
            if not rows:
                return
            yield from map(Entry._make, rows)
            from_idx = rows[-1][0] + 1
            if from_idx > LAST_IDX:
                return

    @contextmanager
    def transaction(self) -> Iterator[Connection]:
        """Yields a connection in a transaction that has asserted the key, and commits at the end.
        Raises Refused, ConnectionLost if nothing was stored, or UnknownOutcome."""
        with self._turn:
            db = finish(self._begin())
            try:
                yield db
            except BaseException as error:
                raise finish(self._abort(error))
            finish(self._commit())


# The lock that the tasks inside a transaction share, while the transaction holds the owner's own.
inner_turn: ContextVar[asyncio.Lock | None] = ContextVar("fencedb", default=None)


class AsyncOwner(Lease, Generic[Connection]):
    """Owner for asyncio. `connect` returns an awaitable of a new psycopg.AsyncConnection."""

    def __init__(self, connect: Callable[[], Awaitable[Connection]], namespace: str,
                 key: str | int | UUID, *, lease: float = 30, wait: float | None = None) -> None:
        super().__init__(Session(connect, awaits=True), namespace, key, lease, wait)
        self._lost, self._outer = asyncio.Event(), asyncio.Lock()
        self._inner: asyncio.Lock | None = None

    @property
    def _turn(self) -> asyncio.Lock:
        return self._inner if self._inner and inner_turn.get() is self._inner else self._outer

    async def _pause(self, seconds: float) -> None:
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._lost.wait(), seconds)

    async def __aenter__(self) -> AsyncOwner[Connection]:
        await self._acquire()
        self._renewer = asyncio.create_task(self._keep())
        return self

    async def __aexit__(self, *_: object) -> None:
        try:
            await self.release()
        finally:
            self._renewer.cancel()
            await asyncio.wait([self._renewer], timeout=1)

    async def release(self) -> None:
        async with self._turn:
            await self._release()

    async def wait_for_loss(self, timeout: float | None = None) -> FenceError | None:
        return await self._wait_for_loss(timeout)

    async def check(self) -> None:
        async with self._turn:
            await self._query(CHECK, self._me)

    async def append(self, payload: bytes | str) -> int:
        async with self._turn:
            return await self._append(payload)

    async def read(self, from_idx: int = 0) -> AsyncIterator[Entry]:
        while True:
            async with self._turn:
                rows = await self._query(READ, (self.namespace, self.key, from_idx))
            if not rows:
                return
            for row in rows:
                yield Entry._make(row)
            from_idx = rows[-1][0] + 1
            if from_idx > LAST_IDX:
                return

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Connection]:
        async with self._turn:
            db = await self._begin()
            self._inner = asyncio.Lock()
            token = inner_turn.set(self._inner)
            try:
                yield db
            except BaseException as error:
                raise await self._abort(error)
            else:
                await self._commit()
            finally:
                self._inner = None
                inner_turn.reset(token)
