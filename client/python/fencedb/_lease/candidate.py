"""How an owner begins, and the claim, which takes a key without a campaign."""
import math
from uuid import UUID

from .._arguments import Duration, Key, key_text, seconds, text
from .._clock import now
from .._connection import statements as sql
from .._connection.secret import new_writer
from .._errors import ConnectionLost, Unconfirmed, UnknownOutcome
from .job import Job
from .release_queue import release_of
from .session_state import SessionState
from .states import Lease


class Candidate:
    """The part of an owner that a campaign or a claim fills in."""

    is_of_handle = False
    outlasted_in: int | None = None  # the process whose hooked transactions will release the key

    def __init__(self, session: SessionState, namespace: str, key: Key,
                 max_hold: Duration | None = None, job: Job | None = None) -> None:
        self.session, self.lease = session, Lease(text("namespace", namespace), key_text(key))
        self.max_hold = seconds("max_hold", max_hold)
        self.job = job  # under `once`, until the run is done
        self.last = 0  # the idx at which the key's log ends
        # An idx that is surely stored. An append in a transaction may be undone with its savepoint.
        self.stored = 0

    def begin(self, me: tuple[object, ...], last: object, sent: float) -> None:
        """Call when a statement that was sent at the time `sent` has leased the key."""
        session = self.session
        session.require_open()
        assert session.settings
        self.last = self.stored = int(str(last or 0))
        # Through this reference, a held key also keeps a session alive that nothing else refers to.
        self.lease.on_cut = self.cut
        self.lease.begin(me, session.settings, session.runtime.me(), self.max_hold, sent)
        if self.job:
            self.job.begin()
            self.lease.is_unlimited_job = self.max_hold == math.inf
        session.renewal.add(self.lease)
        session.waiters.won[self.lease.name] = self.lease
        self.lease.log_change("acquired")

    def cut(self) -> None:
        """Ends the owner's open transaction."""

    async def give_up(self, at_once: bool = True) -> None:
        await self.session.give_up(self.lease, at_once)


async def claim(candidate: Candidate, epoch: int, writer: str | UUID | None) -> None:
    session, writer = candidate.session, new_writer(writer)
    await session.open()
    await session.renewal.make_way()
    me = (*candidate.lease.name, epoch, writer)
    try:
        last, = await session.pool.ask(sql.CLAIM, *me)
        if not session.pool.sqlite:  # a paused predecessor may have locked the key's rows
            await session.pool.ask(sql.EVICT, *me)
        sent = now()
        await session.pool.ask(sql.RENEW, *me, session.renewal.lease_ms)
        candidate.begin(me, last, sent)
    except BaseException as error:
        if isinstance(error, ConnectionLost) or not isinstance(error, Exception) or session.closed:
            await session.releases.submit(release_of(me))
        raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error
