"""Many keys on two connections."""
from __future__ import annotations

import inspect
from contextlib import asynccontextmanager, contextmanager
from typing import Any, AsyncIterator, Awaitable, Callable, Generator, Generic, Iterator, overload
from uuid import UUID

from ._arguments import Duration, Key, Tick, integer, schedule, seconds
from ._async_owner import AsyncOwner
from ._connection.secret import new_writer
from ._fleet.member import Member
from ._fleet.roster import locate
from ._join import AsyncShard, Fleet, Joining, Shard, start
from ._lease.campaign import acquire, claim
from ._lease.job import Calls
from ._lease.session_state import SessionState
from ._logger import describe, warn
from ._owner import AsyncPsycopg, Connection, Owner, Psycopg
from ._runtime import Tasks, Threads, finish
from ._transaction.job_steps import JobSteps
from ._transaction.owner_calls import Ownership

OnOvertaken = Callable[[int], object]
"""Gets the later tick that made `Session.once` skip a job."""


async def is_due(ownership: Ownership, wait: Duration | None,
                 on_overtaken: OnOvertaken | None) -> bool:
    """Acquires the key, unless the job is to be skipped."""
    awaits = ownership.session.runtime.awaits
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

    It connects when its with statement begins, or at its first call. That raises `ConnectionLost`
    for a wrong address, and `SetupError` if Fence is missing or too old. The end of the with
    statement closes it. In a forked child, the session starts afresh and owns nothing.

    Args:
        connect: Returns a new psycopg 3 or sqlite3 connection each time it is called.
        lease: Seconds for which each renewal keeps other processes out, 0.1 to 86,400.
        label: Names this process to others, in up to 255 bytes. None means `host:pid`.
        max_stall: Seconds without progress after which a key is no longer renewed; at least the
            lease. The key is then lost, and its open `transaction()` is ended. `Owner.progress`
            says what counts as progress. With None, the key is kept, and a warning is logged if the
            work of a leader or a shard shows no progress for ten leases. `math.inf` keeps the key
            without that warning.
    """

    @overload
    def __init__(self, connect: Callable[[], Connection], lease: Duration = ...,
                 label: str | None = ..., *, max_stall: Duration | None = ...) -> None: ...

    @overload
    def __init__(self: Session[Psycopg], connect: Callable[[], Psycopg], lease: Duration = ...,
                 label: str | None = ..., *, max_stall: Duration | None = ...) -> None: ...

    def __init__(self, connect: Callable[[], Connection],  # type: ignore[misc]
                 lease: Duration = 30, label: str | None = None, *,
                 max_stall: Duration | None = None) -> None:
        self._state = SessionState(connect, Threads, lease, label, max_stall)

    def __enter__(self) -> Session[Connection]:
        finish(self._state.open())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Leaves every fleet, releases every key, and closes the connections. Each call that is
        waiting for a key raises RuntimeError."""
        finish(self._state.close())

    def acquire(self, namespace: str, key: Key, wait: Duration | None = None,
                max_hold: Duration | None = None) -> Owner[Connection]:
        """Waits in line for a key and returns its owner. Use the owner in a with statement, or call
        `Owner.release`.

        Once the database has answered one of its polls, the wait outlasts every error of the
        database. If `wait` ends during such an error, it raises that error.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The key to own, 1 to 1,024 bytes.
            wait: Seconds to wait for the key and for the database. None means no limit.
            max_hold: Seconds after which the lease is no longer renewed. None means no limit.

        Raises:
            Contended: if the key is still taken after `wait`. Without a limit on `wait`, at once if
                this thread already holds the key.
            ConnectionLost: if the database is still unreachable after `wait`. Without a limit on
                `wait`, at once if the session has never been able to connect. Also if logins are
                refused for ten leases without a break.
        """
        ownership = Ownership(self._state, namespace, key, max_hold)
        finish(acquire(ownership, seconds("wait", wait)))
        return Owner._of(ownership)

    def claim(self, namespace: str, key: Key, epoch: int, max_hold: Duration | None = None,
              writer: str | UUID | None = None) -> Owner[Connection]:
        """Takes a key at an epoch that a queue or a shard assigned, and returns its owner. It does
        not wait for another owner's lease.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The key to own, 1 to 1,024 bytes.
            epoch: The assigned epoch.
            max_hold: Seconds after which the lease is no longer renewed. None means no limit.
            writer: The writer of the shard's executor. Pass it only for a namespace that is bound
                to shards, which accepts no other writer. Then keep one owner for each key, because
                a second would have the same epoch and writer. None generates a new writer.

        Raises:
            Refused: unless the epoch is above the key's.
        """
        writer = new_writer(writer)
        ownership = Ownership(self._state, namespace, key, max_hold)
        finish(claim(ownership, integer("epoch", epoch), writer))
        return Owner._of(ownership)

    @contextmanager
    def once(self, namespace: str, key: Key, tick: Tick | None = None, wait: Duration | None = None,
             max_hold: Duration | None = None, *, min_interval: Duration | None = None,
             on_overtaken: OnOvertaken | None = None) -> Iterator[Owner[Connection] | None]:
        """Runs the block of a with statement as a scheduled job. It waits for the key as
        `Session.acquire` does, and yields the owner, or None if the job is to be skipped. It needs
        `tick`, `min_interval` or both.

        The run is done when the transaction given to `Owner.finish` commits. Without that call, it
        is done when the block ends normally.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The job's name, 1 to 1,024 bytes.
            tick: Identifies this run, usually by its scheduled time. The job is skipped if this
                tick or a later one is done.
            wait: Seconds to wait for the key and for the database. None means no limit.
            max_hold: Seconds after which the lease is no longer renewed. None means no limit.
            min_interval: The job is skipped if the last successful run began less than this many
                seconds ago.
            on_overtaken: Is called with the later tick, if the job is skipped because a later tick
                is done. None logs a warning instead.

        Raises:
            FenceError: if the block ends normally, but the job's last transaction did not commit.
            SetupError: for `min_interval`, if the database's Fence is older than 0.4.
        """
        job = JobSteps(Calls(*schedule(tick, min_interval)))
        ownership = Ownership(self._state, namespace, key, max_hold, job)
        if finish(is_due(ownership, wait, on_overtaken)):
            with Owner[Connection]._of(ownership) as owner:
                yield owner
        else:
            yield None

    def join(self, namespace: str, shards: int,
             work: Callable[[Shard[Connection]], object] | None = None, drain: Duration = 10,
             warmup: Duration = 10) -> Fleet[Connection]:
        """Makes this process a member of a fleet: the processes that divide a namespace's shards
        among themselves. It returns after one read, and balances in the background.

        If the database is unreachable, it logs that, and returns a fleet without shards that keeps
        trying. If an error below then occurs later, `Fleet.wait` raises it. Once the database has
        answered one of its campaigns, the member outlasts every other error of the database.

        With `max_stall`, a shard whose work or admissions stall is lost, and is taken again after
        its drain. If the shard stalls again while its earlier work still runs, the member leaves
        the fleet, and `Fleet.wait` raises `Refused`.

        Args:
            namespace: The fleet's name, 1 to 255 bytes. Use this namespace for nothing else.
            shards: The number of shards, 1 to 4,096. All members must use the same number.
            work: Is called on a new thread with each shard that the member gains. If it raises, the
                error is logged, and the shard is taken again after a pause that doubles with each
                failure in a row.
            drain: Seconds for which a stopping shard waits for its work and admissions to end. The
                shard is then released, and its open transaction is cancelled.
            warmup: Seconds for which a new process takes no shard. The wait ends early if a member
                leaves, or if no shard is taken.

        Raises:
            ConnectionLost: if the session's first login is refused, or later ones for ten leases
                without a break.
            SetupError: if the oldest member has another number of shards, the database's Fence is
                older than 0.3, or Citus distributes the database.
        """
        member = Member(self._state, namespace, shards, work, drain, warmup, Shard._of_held)
        finish(start(member))
        return Fleet(member)

    def locate(self, namespace: str, shards: int, key: Key) -> str | None:
        """Returns the label of the member that owns the key's shard, or None if the shard has no
        owner. It sends one query, and the caller need not be a member.

        Args:
            namespace: The fleet's name.
            shards: The fleet's number of shards.
            key: The key to look for.

        Raises:
            SetupError: if the fleet has another number of shards.
        """
        return finish(locate(self._state, namespace, shards, key))


class Acquiring(Generic[Connection]):
    """The result of `AsyncSession.acquire` and `AsyncSession.claim`. Use it in `async with`, which
    gives an `AsyncOwner` and releases the key at the end. Or await it, and release the key
    yourself."""

    def __init__(self, ownership: Ownership, get: Callable[[], Awaitable[object]]) -> None:
        self._lease, self._get = ownership.lease, get
        self._owner: AsyncOwner[Connection] = AsyncOwner._of(ownership)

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
    """`Session` for asyncio. A task renews the leases, so they are lost if the event loop is
    blocked for too long.

    Args:
        connect: Returns an awaitable of a new psycopg.AsyncConnection each time it is called.
    """

    @overload
    def __init__(self, connect: Callable[[], Awaitable[Connection]], lease: Duration = ...,
                 label: str | None = ..., *, max_stall: Duration | None = ...) -> None: ...

    @overload
    def __init__(self: AsyncSession[AsyncPsycopg], connect: Callable[[], Awaitable[AsyncPsycopg]],
                 lease: Duration = ..., label: str | None = ..., *,
                 max_stall: Duration | None = ...) -> None: ...

    def __init__(self, connect: Callable[[], Awaitable[Connection]],  # type: ignore[misc]
                 lease: Duration = 30, label: str | None = None, *,
                 max_stall: Duration | None = None) -> None:
        self._state = SessionState(connect, Tasks, lease, label, max_stall)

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
        job = JobSteps(Calls(*schedule(tick, min_interval)))
        ownership = Ownership(self._state, namespace, key, max_hold, job)
        if await is_due(ownership, wait, on_overtaken):
            async with AsyncOwner[Connection]._of(ownership) as owner:
                yield owner
        else:
            yield None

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
