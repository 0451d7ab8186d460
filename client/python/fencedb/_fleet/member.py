"""One member of a fleet: its state, and what it holds. docs/guide/fleets.md has its rules.

Two threads or tasks act on it. The Balancer takes and stops shards, and the Drainer releases them.
The work of each shard has a further one."""
from __future__ import annotations

import inspect
from enum import IntEnum, auto
from typing import Any, Callable

from .._arguments import Duration, fleet_namespace, seconds, shard_count
from .._errors import is_passing
from .._lease.session_state import Core
from .._lease.states import Lease
from .._logger import escape, logger, summary
from .._runtime import wake
from .connection_limit import Turns
from .roster import Roster, read_first
from .shard import Tenure

LONGEST_INTERVAL = 1.0  # seconds between polls
WRONG_WORK = ("work must be an async function in an AsyncSession, and a plain one in a Session;"
              " it cannot be a generator")


class MemberState(IntEnum):
    """A member can skip a state, but never goes back."""

    NEW = auto()
    JOINED = auto()  # from the call of `join`, even if that fails
    LEAVING = auto()  # its shards drain, but a poll that is under way may still win a key
    POLLS_ENDED = auto()  # it wins no more keys
    DRAINS_ENDED = auto()  # or its event loop has; whatever it still holds is released at once
    LEFT = auto()


class Member:
    def __init__(self, core: Core, namespace: str, shards: int, work: Callable[[Any], Any] | None,
                 drain: Duration, warmup: Duration, shard_for: Callable[[Tenure], Any]) -> None:
        if work is not None and (not callable(work) or inspect.isgeneratorfunction(work)
                                 or inspect.isasyncgenfunction(work)
                                 or inspect.iscoroutinefunction(work) and not core.runtime.awaits):
            raise TypeError(WRONG_WORK)
        self.core, self.runtime, self.work, self.shard_for = core, core.runtime, work, shard_for
        self.namespace, self.shards = fleet_namespace(namespace), shard_count(shards)
        self.drain, self.warmup = seconds("drain", drain), seconds("warmup", warmup)
        self.name = escape(f"the fleet '{namespace}'")
        self.interval = min(core.seconds / 10, LONGEST_INTERVAL)
        self.key: Lease | None = None  # the member key
        self.quota: int | None = None  # by the previous poll, if that listed this member
        self.held: dict[int, Tenure] = {}  # the oldest first, with those that still drain
        self.latest: dict[int, Tenure] = {}  # of every shard that it has ever held
        self.working: set[Tenure] = set()  # whose work still runs, even after the drain
        self.reached = [MemberState.NEW]
        self.error: Exception | None = None  # why it leaves
        self.watchers: list[Callable[[], object]] = []  # woken when a drain may begin or end
        self.sleepers: list[Callable[[], object]] = []  # woken when the state changes

    @property
    def state(self) -> MemberState:
        return max(self.reached)

    def advance(self, state: MemberState) -> None:
        # A signal handler must take no lock. Without one, a thread that is late would undo a later
        # state if it assigned its own.
        self.reached.append(state)
        wake(self.watchers)
        wake(self.sleepers)

    async def join(self) -> Roster | None:
        """Returns the first poll, or None in an outage."""
        if self.state is not MemberState.NEW:
            raise RuntimeError("a member joins only once; ask the session again")
        self.advance(MemberState.JOINED)
        roster = None
        try:
            roster = await self.read_first()
        except Exception as error:
            self.core.require_open()
            if not is_passing(error):
                raise
            self.core.pool.outage.report(f"join {self.name}", error)
        self.core.require_open()
        self.pool = self.core.pool
        self.turns = Turns(self.pool, self.name)
        self.core.members.add(self)
        return roster

    async def read_first(self) -> Roster:
        return await read_first(self.core, self.namespace, self.shards, self.must_leave)

    def is_leaving(self) -> bool:
        return self.state >= MemberState.LEAVING

    def must_leave(self) -> bool:
        """A session is closed before it tells its members to leave."""
        return self.is_leaving() or self.core.closed

    def has_left(self) -> bool:
        return self.state is MemberState.LEFT

    def is_inherited(self) -> bool:
        return self.core.pool is not self.pool

    def start_leaving(self, error: Exception | None = None) -> None:
        """It takes no lock, so a signal handler may call it."""
        if not self.is_leaving() and not self.is_inherited():
            self.error = error
            self.advance(MemberState.LEAVING)

    def fail(self, error: Exception) -> None:
        if not self.must_leave():
            logger.error("leaving %s: %s", self.name, escape(summary(error)))
            self.start_leaving(error)

    async def leave(self) -> None:
        self.start_leaving()
        me = self.runtime.me()  # work would wait for itself
        if not self.is_inherited() and all(one.lease.clock.worker != me
                                           for one in list(self.held.values())):
            await self.until_left()

    async def wait(self) -> None:
        if self.is_inherited():
            raise RuntimeError("the fleet belongs to the parent process; call join again")
        await self.until_left()
        if self.error:
            raise self.error

    async def until_left(self) -> None:
        while not self.has_left():
            await self.runtime.sleep(1, self.sleepers, self.has_left)

    def former(self) -> list[Lease]:
        """The shards that it has lost, or whose work has failed, and that it has not won again."""
        return [one.lease for one in list(self.latest.values()) if one.lease.lost or one.failed]

    def active(self) -> list[Tenure]:
        return [one for one in list(self.held.values()) if not one.is_stopping()]
