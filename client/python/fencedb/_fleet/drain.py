"""Ends the drains of a member's shards, and then the membership.

It only queues its releases, so that neither a silent database nor a transaction holds it up."""
import math
from functools import partial

from .._clock import now
from .._errors import Refused
from .._logger import warn
from .._runtime import never
from .._transaction.ownership import Ownership
from .member import Member, MemberState
from .shard import HeldShard


class Drain:
    def __init__(self, member: Member) -> None:
        self.member, self.session = member, member.session
        self.overdue: list[Ownership] = []  # whose transactions have outlasted their shards

    async def run(self) -> None:
        member = self.member
        try:
            while True:
                leaving = member.is_leaving()  # first, so that `settle` releases the member key
                await self.settle()
                if leaving and not member.held:
                    return await self.await_releases()
                await member.runtime.sleep(
                    min(self.next_at() - now(), member.interval), member.watchers,
                    lambda: member.is_leaving() != leaving or self.next_at() <= now())
        finally:  # also if the end of asyncio.run cancels this task
            member.advance(MemberState.DRAINS_ENDED)
            await self.settle()
            self.session.members.discard(member)
            member.advance(MemberState.LEFT)

    def next_at(self) -> float:
        return min(map(self.due_at, list(self.member.held.values())), default=math.inf)

    def due_at(self, shard: HeldShard) -> float:
        """When `settle` must next act on this shard."""
        if shard.stopped_at == math.inf:
            return 0 if self.member.is_leaving() or shard.lease.error else math.inf
        return shard.stopped_at + self.drain_of(shard) if self.waits_for(shard) else 0

    def drain_of(self, shard: HeldShard) -> float:
        """A stalled shard is lost with a quarter of its lease left, and is to be taken again within
        that time, which includes a poll."""
        stalled = shard.lease.lost and shard.lease.progress.stalled
        return min(self.member.drain, self.session.seconds / 8 if stalled else math.inf)

    def waits_for(self, shard: HeldShard) -> bool:
        return bool(shard.users) and self.member.state < MemberState.DRAINS_ENDED

    async def settle(self) -> None:
        """Stops the shards that must stop, and queues the releases that are due, in their order.
        Two threads may be in it at once."""
        member, release = self.member, partial(self.session.give_up, at_once=False)
        leaving, shards = member.is_leaving(), list(member.held.values())
        if leaving and member.key:
            await release(member.key)
        for shard in shards:
            if leaving or shard.lease.loss():
                shard.stop()
        for shard in shards:
            drained = shard.stopped_at < math.inf and now() >= self.due_at(shard)
            if drained or shard.lease.error:
                await release(shard.lease)
            if shard.lease.lost and shard.lease.progress.stalled and not shard.stall_handled:
                self.handle_stall(shard)
            if drained and member.held.pop(shard.number, None) is shard:
                self.end_work(shard)
        self.overdue = [one for one in self.overdue + member.turns.take_back() if one.connection]
        self.session.releases.start()  # their cuts have queued a CANCEL each

    def handle_stall(self, shard: HeldShard) -> None:
        """The quotas give the shard back to this member, so one that cannot serve it must leave."""
        shard.stall_handled = True
        if shard.task:
            shard.task.cancel()
        if any(one.number == shard.number and one is not shard
               for one in list(self.member.working)):
            self.member.fail(Refused(f"the work of shard {shard.number} stalled while its earlier"
                                     " work still runs; restart the process"))

    def end_work(self, shard: HeldShard) -> None:
        drain = self.drain_of(shard)
        if self.waits_for(shard) and now() >= shard.stopped_at + drain:
            warn("released shard %s of %s, whose work or admissions did not end within its drain"
                 " of %s s", shard.number, self.member.name, f"{drain:g}")
        if shard.task:
            shard.task.cancel()

    async def await_releases(self) -> None:
        """After one failure, or behind a transaction on SQLite, they are left to the background."""
        member, releases, queued = self.member, self.session.releases, None
        while now() < releases.until and not (member.pool.sqlite and self.overdue):
            if member.state is MemberState.POLLS_ENDED and queued is None:
                queued = list(releases.pending)
            if queued is not None and not any(one in releases.pending for one in queued):
                return
            if failure := releases.failure:  # `settle` follows, and forgets it if none is pending
                return member.pool.outage.failed(releases, failure)
            await member.runtime.sleep(0.01, [], never)
