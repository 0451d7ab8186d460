"""A process's part in a fleet, and its shards."""
import asyncio
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager
from functools import partial
from typing import Any, Self

from ._arguments import Duration, Key
from ._async_owner import AsyncOwner
from ._fleet.balance import Balancer
from ._fleet.drain import Drain
from ._fleet.hash import shard_of
from ._fleet.member import Member
from ._fleet.opened_keys import open_key
from ._fleet.shard import HeldShard
from ._hook.current_block import Block
from ._owner import Base, Owner
from ._runtime import run_blocking
from ._signals import on_sigterm


class BaseShard(Base):
    _held: HeldShard

    @classmethod
    def _of_held(cls, held: HeldShard) -> Self:
        shard = cls._of(held.ownership)
        shard._held = held
        return shard

    @property
    def number(self) -> int:
        """The shard's number, counted from 0."""
        return self._held.number

    @property
    def stopping(self) -> bool:
        """Whether the shard is draining or lost. While it drains, it can still write and open
        keys."""
        return self._held.is_stopping()


class Shard[Connection](BaseShard, Owner[Connection]):
    """The owner of one shard of a fleet. Its key is the shard's number. Only a fleet creates it.

    The transactions and appends of all of a member's shards and opened keys share two
    connections."""

    def wait_for_stop(self, timeout: Duration | None = None) -> bool:
        """Waits until the shard is stopping, and returns `stopping`, which is False after a
        timeout.

        Args:
            timeout: Seconds. None means no limit. Only a wait with a limit counts as progress.
        """
        return run_blocking(self._held.wait_for_stop(timeout))

    def open(self, namespace: str, key: Key) -> Owner[Connection]:
        """Takes a key of this shard, such as an actor's, from its former owner, and returns the new
        owner. Further calls return the same owner, until the key is released or refused. The key
        has no lease, and is refused once the shard has ended.

        It can also raise what `Owner.transaction` raises, and is safe to call again.

        Args:
            namespace: Any namespace but the fleet's own.
            key: A key that `shard_of` maps to this shard.

        Raises:
            ValueError: for a key of another shard, or for the fleet's namespace.
            Contended: if the key has a lease.
        """
        owner: Owner[Connection] = run_blocking(open_key(self._held, namespace, key, Owner._of))
        return owner


class AsyncShard[Connection](BaseShard, AsyncOwner[Connection]):
    """`Shard` for asyncio."""

    async def wait_for_stop(self, timeout: Duration | None = None) -> bool:
        """`Shard.wait_for_stop` for asyncio."""
        return await self._held.wait_for_stop(timeout)

    async def open(self, namespace: str, key: Key) -> AsyncOwner[Connection]:
        """`Shard.open` for asyncio."""
        owner: AsyncOwner[Connection] = await open_key(self._held, namespace, key, AsyncOwner._of)
        return owner


class Admission[Kind: BaseShard]:
    """The result of `Fleet.admit`. Use it in one `with` or `async with`, which gives the key's
    shard or None."""

    def __init__(self, member: Member, number: int) -> None:
        self._member, self._number = member, number
        self._held: HeldShard | None = None

    def __enter__(self) -> Kind | None:
        if self._held:
            raise RuntimeError("an admission is for one block; call admit again")
        held = self._member.held.get(self._number)
        if not held or self._member.is_leaving() or not held.admit(self):
            return None
        self._held, self._block = held, Block(held.ownership, held.public)
        self._block.enter()
        shard: Kind = held.public
        return shard

    def __exit__(self, kind: object = None, error: BaseException | None = None,
                 traceback: object = None) -> None:
        run_blocking(self._end(error, awaits=False))

    async def __aenter__(self) -> Kind | None:
        return self.__enter__()

    async def __aexit__(self, kind: object = None, error: BaseException | None = None,
                        traceback: object = None) -> None:
        await self._end(error, awaits=True)

    async def _end(self, error: BaseException | None, awaits: bool) -> None:
        if self._held and not self._block.ended:
            try:
                await self._block.close(error, awaits)
            finally:
                self._held.dismiss(self)


async def start(member: Member) -> None:
    """Joins the fleet, and leaves the rest to the background."""
    first = await member.join()
    drain = Drain(member)
    member.runtime.spawn(drain.run)
    member.runtime.spawn(partial(Balancer(member, drain).run, first))


class BaseFleet[Kind: BaseShard]:
    def __init__(self, member: Member) -> None:
        self._member = member

    @property
    def shards(self) -> list[int]:
        """The sorted numbers of the shards that this member holds and is not stopping."""
        member = self._member
        return [] if member.is_leaving() else sorted(one.number for one in member.active())

    def admit(self, key: Key) -> Admission[Kind]:
        """Admits a request for a key. Use the result in a with statement, which gives the key's
        shard, or None if this member does not hold that shard or is stopping it. It sends nothing.
        The shard's drain waits for the end of the block.

        Args:
            key: The key that the request is for.
        """
        return Admission(self._member, shard_of(key, self._member.shards))

    def _on_sigterm(
            self, stop: Callable[[], object], wanted: bool) -> AbstractContextManager[object]:
        return on_sigterm(stop, wanted, f"the membership of {self._member.name}", "wait")


class Fleet[Connection](BaseFleet[Shard[Connection]]):
    """This process as one member of a fleet, from `Session.join`. The end of its with statement
    makes it leave."""

    def __enter__(self) -> Fleet[Connection]:
        return self

    def __exit__(self, *_: object) -> None:
        self.leave()

    def wait(self, *, handle_signals: bool = True) -> None:
        """Blocks until the member has left, and raises the error that made it leave, if any. In the
        main thread, SIGTERM makes the member leave.

        Args:
            handle_signals: False leaves SIGTERM to the application.
        """
        with self._on_sigterm(self._member.start_leaving, handle_signals):
            run_blocking(self._member.wait())

    def leave(self) -> None:
        """Stops every shard, and returns when all have drained and are released. If the database
        cannot be reached, the releases go on in the background. Called from a shard's `work`, it
        returns at once."""
        run_blocking(self._member.leave())


class AsyncFleet[Connection](BaseFleet[AsyncShard[Connection]]):
    """`Fleet` for asyncio. Work that outlasts its drain is cancelled."""

    async def __aenter__(self) -> AsyncFleet[Connection]:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.leave()

    async def wait(self, *, handle_signals: bool = True) -> None:
        """`Fleet.wait` for asyncio. Cancelling it ends only the waiting."""
        stop = partial(asyncio.get_running_loop().call_soon_threadsafe, self._member.start_leaving)
        with self._on_sigterm(stop, handle_signals):
            await self._member.wait()

    async def leave(self) -> None:
        """`Fleet.leave` for asyncio. If it is cancelled, the member still leaves."""
        await self._member.leave()


class Joining[Connection]:
    """The result of `AsyncSession.join`. Use it in `async with`, which gives an `AsyncFleet` and
    leaves the fleet at the end. Or await it, and leave the fleet yourself."""

    def __init__(self, member: Member) -> None:
        self._member = member

    def __await__(self) -> Generator[Any, None, AsyncFleet[Connection]]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncFleet[Connection]:
        await start(self._member)
        return AsyncFleet(self._member)

    async def __aexit__(self, *_: object) -> None:
        await self._member.leave()
