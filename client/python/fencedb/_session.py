"""Many keys on two connections."""
from __future__ import annotations

import inspect
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Any, AsyncIterator, Awaitable, Callable, Generator, Generic, Iterator
from uuid import UUID

from ._arguments import Duration, Key, Tick, integer, schedule, seconds
from ._campaign import acquire, claim
from ._core import Core
from ._fleet import AsyncShard, Fleet, Joining, Shard, shard_for, start
from ._job import Calls, Job
from ._log import describe, warn
from ._member import Member
from ._owner import AsyncOwner, Connection, Owner, owner_of
from ._ownership import Ownership
from ._roster import locate
from ._runtime import Tasks, Threads, finish

OnOvertaken = Callable[[int], object]


async def is_due(ownership: Ownership, wait: Duration | None,
                 on_overtaken: OnOvertaken | None) -> bool:
    """Acquires the key, unless the job is to be skipped."""
    awaits = ownership.core.runtime.awaits
    if on_overtaken is not None and (not callable(on_overtaken) or not awaits
                                     and inspect.iscoroutinefunction(on_overtaken)):
        raise TypeError("on_overtaken must be a function; an async one needs AsyncSession")
    answer = await acquire(ownership, seconds("wait", wait))
    if answer.get("state") == "overtaken":
        if on_overtaken is None:
            assert ownership.job
            warn("skipped tick %s of %s, because the later tick %s is done",
                 ownership.job.calls.tick, describe(*ownership.lease.name), answer["tick"])
        elif inspect.isawaitable(result := on_overtaken(int(answer["tick"]))) and awaits:
            await result
    return bool(answer["owned"])


class Session(Generic[Connection]):
    """Owns any number of keys, and renews their leases on one thread. Threads may share it.

    `connect` returns a new psycopg 3 or sqlite3 connection each time it is called. `lease` is 0.1
    to 86,400 seconds; every duration may also be a timedelta or text such as "30s". `label` tells
    others who owns a key, and is host:pid by default. The with statement or the first call
    connects, and raises ConnectionLost for a wrong address, or SetupError if Fence is missing or
    too old. In a forked child, the session starts afresh and owns nothing.

    With `max_stall`, which is at least the lease, a key is no longer renewed once its work has
    shown no progress for that long. It is then lost, and its open transaction() is ended. Progress
    is an assertion, an append, the commit of transaction(), a call of progress(), and time in
    wait_for_loss or wait_for_stop with a timeout. By default the key is kept, and the work of a
    leader or a shard is logged after ten leases without progress; math.inf ends that too."""

    def __init__(self, connect: Callable[[], Connection], lease: Duration = 30,
                 label: str | None = None, *, max_stall: Duration | None = None) -> None:
        self._core = Core(connect, Threads, lease, label, max_stall)

    def __enter__(self) -> Session[Connection]:
        finish(self._core.open())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Leaves every fleet, releases every key, ends every wait for one with RuntimeError, and
        closes the connections."""
        finish(self._core.close())

    def acquire(self, namespace: str, key: Key, wait: Duration | None = None,
                max_hold: Duration | None = None) -> Owner[Connection]:
        """Returns the key's owner, to use in a with statement or to release. Raises Contended after
        `wait` seconds, or ConnectionLost if the database is then still unreachable. After
        `max_hold` seconds, the lease is no longer renewed. None means no limit.

        Without a limit on `wait`, it raises at once if this thread holds the key, or if the
        session has never been able to connect."""
        ownership = Ownership(self._core, namespace, key, max_hold)
        finish(acquire(ownership, seconds("wait", wait)))
        return owner_of(Owner, ownership)

    def claim(self, namespace: str, key: Key, epoch: int, max_hold: Duration | None = None,
              writer: str | UUID | None = None) -> Owner[Connection]:
        """Takes the key at an epoch that something else assigned, without waiting for a lease.
        Raises Refused unless the epoch is above the key's. `writer` is only for a namespace that is
        bound to shards, which accepts no other than the executor's."""
        ownership = Ownership(self._core, namespace, key, max_hold)
        finish(claim(ownership, integer("epoch", epoch), writer))
        return owner_of(Owner, ownership)

    @contextmanager
    def once(self, namespace: str, key: Key, tick: Tick | None = None, wait: Duration | None = None,
             max_hold: Duration | None = None, *, min_interval: Duration | None = None,
             on_overtaken: OnOvertaken | None = None) -> Iterator[Owner[Connection] | None]:
        """Like acquire, but yields None if this tick or a later one is done, or if the last run
        that is done began less than `min_interval` seconds ago. It needs at least one of the two.
        A tick is an int, or a datetime with a time zone, which counts as whole Unix seconds.

        If a later tick is done, it first calls `on_overtaken` with that tick, or logs a warning.
        A normal end of the block marks the run as done, or raises FenceError if the job's last
        transaction did not commit. Before Fence 0.4, `min_interval` raises SetupError."""
        job = Job(Calls(*schedule(tick, min_interval)))
        ownership = Ownership(self._core, namespace, key, max_hold, job)
        if finish(is_due(ownership, wait, on_overtaken)):
            with owner_of(Owner, ownership) as owner:
                yield owner
        else:
            yield None

    def join(self, namespace: str, shards: int,
             work: Callable[[Shard[Connection]], object] | None = None, drain: Duration = 10,
             warmup: Duration = 10) -> Fleet[Connection]:
        """Joins the processes that divide `shards` shards (1 to 4,096) among themselves, in a
        namespace that is for them only. It returns after one read, and balances in the background.

        Each shard that it gains runs `work(shard)` on a thread. If that raises, the error is logged
        and the shard is taken anew, after a pause that doubles with each failure in a row. A
        stopping shard is released when its work and admissions have ended, or after `drain`
        seconds; its open transaction is then cancelled. Unless members are missing, a new process
        takes nothing for `warmup` seconds.

        With `max_stall`, a shard whose work or admissions stall is lost, and taken anew after its
        drain. If it stalls while its earlier work still runs, the member leaves with Refused.

        In an outage it logs that, and returns a fleet without shards that keeps trying. It raises
        only final errors, which `wait` raises if they come later: ConnectionLost for a refused
        login, or SetupError if the fleet has another number of shards, Fence is older than 0.3, or
        Citus distributes the database."""
        member = Member(self._core, namespace, shards, work, drain, warmup,
                        partial(shard_for, Shard))
        finish(start(member))
        return Fleet(member)

    def locate(self, namespace: str, shards: int, key: Key) -> str | None:
        """Returns the label of the member that owns the key's shard, or None, by one query. The
        caller need not be a member. Raises SetupError if the fleet has another number of shards."""
        return finish(locate(self._core, namespace, shards, key))


class Acquiring(Generic[Connection]):
    """Gives an owner to `await` or to `async with`."""

    def __init__(self, ownership: Ownership, get: Callable[[], Awaitable[object]]) -> None:
        self._lease, self._get = ownership.lease, get
        self._owner: AsyncOwner[Connection] = owner_of(AsyncOwner, ownership)

    def __await__(self) -> Generator[Any, None, AsyncOwner[Connection]]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncOwner[Connection]:
        if self._lease.me:
            raise RuntimeError("an owner acquires only once; ask the session again")
        await self._get()
        return self._owner

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._owner.__aexit__(kind, error, traceback)


class AsyncSession(Generic[Connection]):
    """Session for asyncio. `connect` returns an awaitable of a new psycopg.AsyncConnection. Leases
    are renewed by a task, so blocking the event loop for too long loses them."""

    def __init__(self, connect: Callable[[], Awaitable[Connection]], lease: Duration = 30,
                 label: str | None = None, *, max_stall: Duration | None = None) -> None:
        self._core = Core(connect, Tasks, lease, label, max_stall)

    async def __aenter__(self) -> AsyncSession[Connection]:
        await self._core.open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        await self._core.close()

    def acquire(self, namespace: str, key: Key, wait: Duration | None = None,
                max_hold: Duration | None = None) -> Acquiring[Connection]:
        ownership = Ownership(self._core, namespace, key, max_hold)
        return Acquiring(ownership, lambda: acquire(ownership, seconds("wait", wait)))

    def claim(self, namespace: str, key: Key, epoch: int, max_hold: Duration | None = None,
              writer: str | UUID | None = None) -> Acquiring[Connection]:
        ownership = Ownership(self._core, namespace, key, max_hold)
        return Acquiring(ownership, lambda: claim(ownership, integer("epoch", epoch), writer))

    @asynccontextmanager
    async def once(self, namespace: str, key: Key, tick: Tick | None = None,
                   wait: Duration | None = None, max_hold: Duration | None = None, *,
                   min_interval: Duration | None = None, on_overtaken: OnOvertaken | None = None
                   ) -> AsyncIterator[AsyncOwner[Connection] | None]:
        """`on_overtaken` may be an async function."""
        job = Job(Calls(*schedule(tick, min_interval)))
        ownership = Ownership(self._core, namespace, key, max_hold, job)
        if await is_due(ownership, wait, on_overtaken):
            async with owner_of(AsyncOwner, ownership) as owner:
                yield owner
        else:
            yield None

    def join(self, namespace: str, shards: int,
             work: Callable[[AsyncShard[Connection]], Awaitable[object]] | None = None,
             drain: Duration = 10, warmup: Duration = 10) -> Joining[Connection]:
        """Each shard's `work` is a task, which is cancelled when the shard is lost by a stall."""
        return Joining(Member(self._core, namespace, shards, work, drain, warmup,
                              partial(shard_for, AsyncShard)))

    async def locate(self, namespace: str, shards: int, key: Key) -> str | None:
        return await locate(self._core, namespace, shards, key)
