"""Ownership of one key for the length of a with statement."""
from __future__ import annotations

import threading
from contextlib import asynccontextmanager, contextmanager
from typing import Any, AsyncIterator, Awaitable, Callable, Generic, Iterator, NamedTuple, TypeVar

from . import _sql as sql
from ._arguments import Duration, Key, seconds
from ._core import Core
from ._errors import FenceError, refusal_in
from ._lease import Lease
from ._links import writing
from ._runtime import Tasks, Threads, Turn, finish, now
from ._wrap import wrap

Connection = TypeVar("Connection")
Pool = TypeVar("Pool")
Self = TypeVar("Self", bound="Base")
LAST_IDX = 2**63 - 1


class Entry(NamedTuple):
    idx: int
    epoch: int | None  # None if it was written without one
    payload: bytes


def as_bytes(payload: bytes | str) -> bytes:
    if isinstance(payload, str):
        return payload.encode()
    try:
        return bytes(memoryview(payload))
    except TypeError:
        raise TypeError(f"payload must be bytes or a str, not {type(payload).__name__}") from None


class Base(Lease):
    _wait: float | None = None  # set if the owner has a session of its own
    _turn: Any

    @classmethod
    def _of(cls: type[Self], core: Core, *arguments: Any) -> Self:
        owner = cls.__new__(cls)
        owner._prepare(core, *arguments)
        return owner

    def _prepare(self, core: Core, *arguments: Any) -> None:
        super()._prepare(core, *arguments)
        self._turn = Turn() if core.runtime.awaits else threading.RLock()

    async def _enter(self) -> None:
        if self._wait is None:
            return self._require_key()
        if self._me or self._loss:
            raise RuntimeError("an owner acquires only once; create a new one")
        if self._core.closed:  # by a wait that ran out
            self._core = self._core.again()
            self._links = self._core.links
        try:
            await self._core.acquire(self, self._wait)
        except BaseException:
            await self._core.close()
            raise

    async def _end(self, ending: Awaitable[object]) -> None:
        try:
            await ending
        finally:
            if self._wait is not None:
                await self._core.close()

    async def _page(self, from_idx: int) -> list[Entry]:
        if from_idx > LAST_IDX:
            return []
        rows = await self._call(sql.READ, (self.namespace, self.key, from_idx))
        return list(map(Entry._make, rows))

    def wrap(self, pool: Pool) -> Pool:
        """Returns a stand-in for a pool of psycopg_pool, whose every transaction asserts the key. A
        statement outside a transaction gets one. Raises TypeError for anything else."""
        wrapped: Pool = wrap(self, pool)
        return wrapped


class Owner(Base, Generic[Connection]):
    """The owner of a key. After the first refusal, every call raises it and sends nothing.

    Session's calls return owners. Made directly, it has a session of its own with two connections,
    and acquires the key when the with statement begins. The arguments are those of Session and
    Session.acquire."""

    def __init__(self, connect: Callable[[], Connection], namespace: str, key: Key, *,
                 lease: Duration = 30, wait: Duration | None = None,
                 max_hold: Duration | None = None, label: str | None = None) -> None:
        self._prepare(Core(connect, Threads, lease, label, single=True), namespace, key, max_hold)
        self._wait = seconds("wait", wait)

    def __enter__(self) -> Owner[Connection]:
        finish(self._enter())
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """Releases the key, inside the transaction given to assert_on if that is still open. If a
        takeover has ended that transaction, it raises Refused instead of the driver's error."""
        if not self._core.forked:  # in a child, the lock may be held by a thread that is gone
            with self._turn:
                finish(self._end(self._leave(error)))

    def release(self) -> None:
        """Gives the key up now, so an open transaction cannot commit. It is safe in a signal
        handler. If the database cannot be reached, it goes on trying in the background."""
        if not self._core.forked:
            with self._turn:
                finish(self._end(self._give_up()))

    def wait_for_loss(self, timeout: Duration | None = None) -> FenceError | None:
        """Waits up to `timeout` seconds for the key to be lost, and returns `loss`."""
        return finish(self._wait_for_loss(timeout))

    def check(self) -> None:
        """Asks the database whether the key is still owned. Raises Refused if it is not."""
        with self._turn:
            finish(self._call(sql.CHECK, self._me))

    def assert_on(self, connection: object) -> None:
        """Asserts the key in the open transaction of a connection of psycopg, psycopg2, sqlite3 or
        Django, or of SQLAlchemy's Connection or Session. Raises Refused, or FenceError if there is
        no transaction."""
        finish(self._assert_on(connection))

    def finish(self, connection: object) -> None:
        """Like assert_on, and marks the tick of Session.once as done in that transaction."""
        finish(self._finish(connection))

    def append(self, payload: bytes | str) -> int:
        """Appends an entry to the key's log and returns its idx. Inside `transaction()` it commits
        with the transaction. Raises Refused, or UnknownOutcome if a resend gets no reply either."""
        if type(payload) is not bytes:
            payload = as_bytes(payload)
        with self._turn:
            link = getattr(self._links.local, "link", None)
            if (link is None or link.busy or link.db is None or self._loss or vars(writing)
                    and self._links.may_block_itself() or now() >= self._core.keeper.due_at):
                return finish(self._append(payload))
            # The usual case on SQLite, where the coroutines would add a sixth to the cost.
            idx = self._last + 1
            try:
                link.busy = True
                link.cursor.execute(sql.APPEND.sqlite, self._me + (idx, payload)).fetchall()
                self._last = idx
            except Exception as error:
                raise self._noted(refusal_in(error) or error) from None
            except BaseException as error:
                raise self._in_doubt(error, appended=True)
            finally:
                link.busy = False
            return idx

    def read(self, from_idx: int = 0) -> Iterator[Entry]:
        """Yields the log's entries from `from_idx` on, fetching about 4 MiB at a time."""
        while True:
            with self._turn:
                page = finish(self._page(from_idx))
            if not page:
                return
            yield from page
            from_idx = page[-1].idx + 1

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


class AsyncOwner(Base, Generic[Connection]):
    """Owner for asyncio. `connect` returns an awaitable of a new psycopg.AsyncConnection.
    assert_on also takes asyncpg's connections, and SQLAlchemy's for asyncio."""

    def __init__(self, connect: Callable[[], Awaitable[Connection]], namespace: str, key: Key, *,
                 lease: Duration = 30, wait: Duration | None = None,
                 max_hold: Duration | None = None, label: str | None = None) -> None:
        self._prepare(Core(connect, Tasks, lease, label, single=True), namespace, key, max_hold)
        self._wait = seconds("wait", wait)

    async def __aenter__(self) -> AsyncOwner[Connection]:
        await self._enter()
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._end(self._in_turn(lambda: self._leave(error)))

    async def release(self) -> None:
        await self._end(self._in_turn(self._give_up))

    async def _in_turn(self, ending: Callable[[], Awaitable[object]]) -> None:
        try:
            async with self._turn.lock():
                await ending()
        finally:  # cancelled while it waited for its turn
            await self._give_up(at_once=False)

    async def wait_for_loss(self, timeout: Duration | None = None) -> FenceError | None:
        return await self._wait_for_loss(timeout)

    async def check(self) -> None:
        async with self._turn.lock():
            await self._call(sql.CHECK, self._me)

    async def assert_on(self, connection: object) -> None:
        await self._assert_on(connection)

    async def finish(self, connection: object) -> None:
        await self._finish(connection)

    async def append(self, payload: bytes | str) -> int:
        async with self._turn.lock():
            return await self._append(as_bytes(payload))

    async def read(self, from_idx: int = 0) -> AsyncIterator[Entry]:
        while True:
            async with self._turn.lock():
                page = await self._page(from_idx)
            if not page:
                return
            for entry in page:
                yield entry
            from_idx = page[-1].idx + 1

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[Connection]:
        async with self._turn.hold():
            db = await self._begin()
            try:
                yield db
            except BaseException as error:
                raise await self._abort(error)
            await self._commit()
