"""One member of a fleet: how it joins, takes its member key and leaves, and what it holds.

Two threads or tasks act on it. The Balancer takes and stops shards, and the Drain releases them.
The work of each shard has a further one."""
import inspect
import logging
import random
from collections.abc import AsyncIterator, Callable
from enum import IntEnum, auto
from typing import Any

from .._arguments import Duration, seconds, shard_count, short_text
from .._clock import now
from .._connection import statements as sql
from .._connection.pool import twice
from .._errors import SetupError
from .._fork import notice_fork
from .._lease.poll import try_once
from .._lease.session_state import SessionState
from .._lease.states import Lease
from .._logger import escape, log, summary
from .._runtime import wake
from .._timing import fleet_interval
from .._transaction.ownership import Ownership
from .connection_limit import ConnectionLimit
from .roster import Roster, read
from .shard import HeldShard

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
    def __init__(self, session: SessionState, namespace: str, shards: int,
                 work: Callable[[Any], Any] | None, drain: Duration, warmup: Duration,
                 shard_for: Callable[[HeldShard], Any]) -> None:
        self.session, self.runtime = session, session.runtime
        if work is not None and (not callable(work) or inspect.isgeneratorfunction(work)
                                 or inspect.isasyncgenfunction(work)
                                 or inspect.iscoroutinefunction(work) and not self.runtime.awaits):
            raise TypeError(WRONG_WORK)
        self.work, self.shard_for = work, shard_for
        self.namespace, self.shards = short_text("namespace", namespace), shard_count(shards)
        self.drain, self.warmup = seconds("drain", drain), seconds("warmup", warmup)
        self.name = escape(f"the fleet '{namespace}'")
        self.interval = fleet_interval(session.seconds)
        self.key: Lease | None = None  # the member key
        self.answered = False  # whether one of its campaigns was
        self.quota: int | None = None  # by the previous poll, if that listed this member
        self.held: dict[int, HeldShard] = {}  # the oldest first, with those that still drain
        self.latest: dict[int, HeldShard] = {}  # of every shard that it has ever held
        self.working: set[HeldShard] = set()  # whose work still runs, even after the drain
        self.pauses: dict[int, tuple[int, float]] = {}  # of failed shards: intervals, and the end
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
            self.session.require_open()
            if not self.session.outlasts(error, answered=False):
                raise
            self.session.pool.outage.failed(self, error)
        self.session.require_open()
        self.pool = self.session.pool
        self.turns = ConnectionLimit(self.pool, self.name)
        self.session.members.add(self)
        return roster

    async def read_first(self) -> Roster:
        await self.session.connect(give_up := self.must_leave)
        pool = self.session.pool
        if not pool.sqlite and (await twice(lambda: pool.call(sql.DISTRIBUTED, (), give_up)))[0][0]:
            raise SetupError("a fleet cannot run on a database that Citus distributes; use shard"
                             " spaces")
        return await read(pool, sql.OWNERS, self.namespace, self.shards, give_up=give_up)

    async def take_member_key(self, roster: Roster, due: float) -> None:
        self.quota = None
        slots = set(roster.free(2 * len(roster.members) + 16, f"member/{self.shards}/"))
        former = set()
        if key := self.key:
            # On SQLite, a transaction could hold the release up.
            await self.session.give_up(key, at_once=not self.pool.sqlite)
            if key.name[1] not in roster.labels or key.me[1:3] in roster.members:
                former.add(key.name[1])
        async for ownership in self.win(slots | former, former, 1, due):
            self.key = ownership.lease

    async def win(self, keys: set[str], former: set[str], count: int,
                  due: float) -> AsyncIterator[Ownership]:
        """Yields up to `count` of these keys, former ones first. It tries one even when late."""
        # Not the module's generator, which the application may seed alike in each process.
        generator = random.Random()
        for key in sorted(keys, key=lambda key: (key not in former, generator.random())):
            if self.must_leave():
                return
            ownership = Ownership(self.session, self.namespace, key)
            ownership.lease.standing = True
            ownership.lease.is_member_key = not key.isdigit()
            ownership.lease.progress.is_idle = lambda: True  # a member key has no work
            won = await try_once(ownership, self.must_leave)
            self.answered = True
            if won:
                count -= 1
                yield ownership
            if not count or now() >= due:
                return

    def is_leaving(self) -> bool:
        return self.state >= MemberState.LEAVING

    def must_leave(self) -> bool:
        """A session is closed before it tells its members to leave."""
        return self.is_leaving() or self.session.closed

    def has_left(self) -> bool:
        return self.state is MemberState.LEFT

    def is_inherited(self) -> bool:
        notice_fork()
        return self.session.pool is not self.pool

    def start_leaving(self, error: Exception | None = None) -> None:
        """It takes no lock, so a signal handler may call it."""
        if not self.is_leaving() and not self.is_inherited():
            self.error = error
            self.advance(MemberState.LEAVING)

    def fail(self, error: Exception) -> None:
        if not self.must_leave():
            log(logging.ERROR, "leaving %s: %s", self.name, summary(error))
            self.start_leaving(error)

    async def leave(self) -> None:
        self.start_leaving()
        me = self.runtime.me()  # work would wait for itself
        if not self.is_inherited() and all(one.lease.progress.worker != me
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

    def active(self) -> list[HeldShard]:
        return [one for one in list(self.held.values()) if not one.is_stopping()]
