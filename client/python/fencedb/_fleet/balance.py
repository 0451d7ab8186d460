"""Polls a fleet's members, and takes or stops shards until this member holds its quota."""
import math

from .._clock import now
from .._connection import statements as sql
from .._connection.transient_errors import is_locked
from .._errors import Locked
from .._lease.session_state import all_sessions
from .._lease.states import State
from .drain import Drain
from .member import Member, MemberState
from .roster import Roster, is_resized, read
from .shard import HeldShard
from .shard_work import hold


class Balancer:
    def __init__(self, member: Member, drain: Drain) -> None:
        self.member, self.drain = member, drain
        self.began = now()
        self.polled_on: object = None  # the driver's connection, on PostgreSQL

    async def run(self, first: Roster | None) -> None:
        member = self.member
        try:
            while not first:  # the join has met an outage
                await member.runtime.sleep(member.interval / 2, member.sleepers, member.must_leave)
                if member.must_leave():
                    return
                try:
                    first = await member.read_first()
                except Exception as error:
                    self.outlast(error)
                self.leave_if_refused()
            await self.keep_polling(first)
        finally:
            member.pool.outage.forget(member)
            member.start_leaving()
            await self.drain.settle()  # a poll may have won a key since the drain last did
            member.advance(MemberState.POLLS_ENDED)

    async def keep_polling(self, first: Roster) -> None:
        member = self.member
        roster: Roster | None = first
        warming, warm_at, before = True, now() + member.warmup, set(first.members)
        while not member.must_leave():
            pause = member.interval / 2 if warming else member.interval
            try:
                roster = roster or await self.read(sql.OWNERS if warming else sql.MEMBERS)
                due = now() + pause
                self.notice_new_connection()
                if warming and (now() >= warm_at or before.difference(roster.members)
                                or len(roster.free(member.shards)) == member.shards):
                    warming = False
                before = set(roster.members)
                if not warming:
                    await self.follow(roster, due)
                member.pool.outage.succeeded(member)
            except Exception as error:
                due = now() + pause
                self.outlast(error)
            self.leave_if_refused()
            roster = None
            while now() < due and not member.must_leave():
                await member.runtime.sleep(due - now(), member.sleepers, member.must_leave)

    def notice_new_connection(self) -> None:
        """It may lead to a new primary, of which idle shards hear only by a renewal."""
        member = self.member
        before, self.polled_on = self.polled_on, member.pool.main.db
        if member.key and self.polled_on is not before:
            shards = [one.lease for one in list(member.held.values())]
            member.session.renewal.hurry([member.key, *shards])

    def outlast(self, error: Exception) -> None:
        member = self.member
        if member.must_leave() or isinstance(error, Locked) or is_locked(error):
            return
        if member.session.outlasts(error, member.answered) and not is_resized(error):
            member.pool.outage.failed(member, error)
        else:
            member.fail(error)

    def leave_if_refused(self) -> None:
        if refusal := self.member.pool.dialer.lasting_refusal(self.began):
            self.member.fail(refusal)

    async def read(self, query: sql.Sql) -> Roster:
        member = self.member
        return await read(member.pool, query, member.namespace, member.shards,
                          give_up=member.must_leave)

    async def follow(self, roster: Roster, due: float) -> None:
        """Acts on one poll, until the next one is `due`."""
        member, members, key = self.member, roster.members, self.member.key
        if not key or key.loss() or (me := (key.me[1], key.me[2])) not in members:
            return await member.take_member_key(roster, due)
        quota = math.ceil((member.shards - members.index(me)) / len(members))
        before, member.quota = member.quota, quota
        if before is None:  # two polls must agree
            return
        least, most = sorted((quota, before))
        active = member.active()
        for shard in active[most:]:
            shard.stop()
        if (count := least - len(active) - self.awaiting_release()) > 0:
            await self.take(count, due)

    def awaiting_release(self) -> int:
        """Former shards keep their places until they are free, or members would swap shards."""
        releases = self.member.session.releases
        return sum(one.state is not State.RELEASED or releases.is_releasing(one)
                   for one in self.member.former())

    async def take(self, count: int, due: float) -> None:
        """Takes up to `count` free shards."""
        member = self.member
        free = set((await self.read(sql.OWNERS)).free(member.shards))
        paused = {str(number) for number, (_, end) in member.pauses.copy().items() if now() < end}
        keys = free - self.held_in_process() - paused
        former = {one.name[1] for one in member.former()}
        async for ownership in member.win(keys, former, count, due):
            hold(member, HeldShard(ownership, member.shards, member.turns, member.watchers))

    def held_in_process(self) -> set[str]:
        """A lost shard is free at once, but its work may still run."""
        place, namespace = self.member.pool.place, self.member.namespace
        return {str(number) for session in all_sessions() if session.pool.place == place
                for member in list(session.members) if member.namespace == namespace
                for number in list(member.held)}
