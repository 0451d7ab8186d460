"""Ends the drains of a member's shards, and then the membership.

It only queues its releases, so that neither a silent database nor a transaction holds it up."""
from __future__ import annotations

import math
from functools import partial
from typing import Any

from .._errors import Refused
from .._logger import warn
from .._runtime import now
from .member import Member, MemberState
from .shard import Tenure


class Drainer:
    def __init__(self, member: Member) -> None:
        self.member, self.core = member, member.core
        self.overdue: list[Any] = []  # ownerships whose transactions have outlasted their shards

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
            self.core.members.discard(member)
            member.advance(MemberState.LEFT)

    def next_at(self) -> float:
        return min(map(self.due_at, list(self.member.held.values())), default=math.inf)

    def due_at(self, tenure: Tenure) -> float:
        """When `settle` must next act on this shard."""
        if tenure.stopped_at == math.inf:
            return 0 if self.member.is_leaving() or tenure.lease.error else math.inf
        return tenure.stopped_at + self.drain_of(tenure) if self.waits_for(tenure) else 0

    def drain_of(self, tenure: Tenure) -> float:
        """A stalled shard is lost with a quarter of its lease left, and is to be taken again within
        that time, which includes a poll."""
        stalled = tenure.lease.lost and tenure.lease.clock.stalled
        return min(self.member.drain, self.core.seconds / 8 if stalled else math.inf)

    def waits_for(self, tenure: Tenure) -> bool:
        return bool(tenure.users) and self.member.state < MemberState.DRAINS_ENDED

    async def settle(self) -> None:
        """Stops the shards that must stop, and queues the releases that are due, in their order.
        Two threads may be in it at once."""
        member, keeper = self.member, self.core.keeper
        release = partial(keeper.give_up, at_once=False)
        leaving, tenures = member.is_leaving(), list(member.held.values())
        if leaving and member.key:
            await release(member.key)
        for tenure in tenures:
            if leaving or tenure.lease.loss():
                tenure.stop()
        for tenure in tenures:
            drained = tenure.stopped_at < math.inf and now() >= self.due_at(tenure)
            if drained or tenure.lease.error:
                await release(tenure.lease)
            if tenure.lease.lost and tenure.lease.clock.stalled and not tenure.stall_handled:
                self.handle_stall(tenure)
            if drained and member.held.pop(tenure.number, None) is tenure:
                self.end_work(tenure)
        self.overdue = [one for one in self.overdue + member.turns.take_back() if one.connection]
        keeper.resigner.start()  # their cuts have queued a Cancel each

    def handle_stall(self, tenure: Tenure) -> None:
        """The quotas give the shard back to this member, so one that cannot serve it must leave."""
        tenure.stall_handled = True
        if tenure.task:
            tenure.task.cancel()
        if any(one.number == tenure.number and one is not tenure
               for one in list(self.member.working)):
            self.member.fail(Refused(f"the work of shard {tenure.number} stalled while its earlier"
                                     " work still runs; restart the process"))

    def end_work(self, tenure: Tenure) -> None:
        drain = self.drain_of(tenure)
        if self.waits_for(tenure) and now() >= tenure.stopped_at + drain:
            warn("released shard %s of %s, whose work or admissions did not end within its drain"
                 " of %s s", tenure.number, self.member.name, f"{drain:g}")
        if tenure.task:
            tenure.task.cancel()

    async def await_releases(self) -> None:
        """After one failure, or behind a transaction on SQLite, they are left to the background."""
        member, resigner, queued = self.member, self.core.keeper.resigner, None
        while now() < resigner.until and not (member.pool.sqlite and self.overdue):
            if member.state is MemberState.POLLS_ENDED and queued is None:
                queued = list(resigner.pending)
            if queued is not None and not any(who in resigner.pending for who in queued):
                return
            if resigner.failure:
                return member.pool.outage.report(f"leave {member.name}", resigner.failure)
            await member.runtime.sleep(0.01, [], bool)
