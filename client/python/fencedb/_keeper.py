"""A session's work in the background: renewing leases, and giving up keys after an outage."""
from __future__ import annotations

import json
import math
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Callable

from . import _sql as sql
from ._errors import TYPES, ConnectionLost, Locked, Refused, is_locked, sqlstate
from ._link import FileLink, Link
from ._links import Links, twice
from ._runtime import log, now, wake

if TYPE_CHECKING:
    from ._lease import Lease

MOST_AT_ONCE = 50_000
# Namespace, key, epoch and writer for an owner. A campaign has no epoch.
Resignation = tuple[Any, ...]


def as_json(owners: list[Lease]) -> str:
    return json.dumps([dict(zip(("namespace", "key", "epoch", "writer"), one._me))
                       for one in owners])


class Keeper:
    def __init__(self, links: Links, lease: float) -> None:
        self.links, self.runtime = links, links.runtime
        self.lease, self.lease_ms = lease, round(lease * 1000)
        self.owners: set[Lease] = set()
        self.due_at = math.inf  # no later than the next renewal
        self.failing = self.renews = False
        self.unresigned: set[Resignation] = set()
        self.resigners: list[object] = []
        self.stopped_at = math.inf
        self.sleepers: list[Callable[[], object]] = []

    def start(self) -> None:
        self.renews = True
        self.runtime.spawn(self.keep)

    def add(self, owner: Lease) -> None:
        self.owners.add(owner)
        self.due_at = min(self.due_at, owner._renew_at)

    async def keep(self) -> None:
        link = FileLink() if self.links.sqlite else self.links.renewing
        try:
            while now() < self.stopped_at:
                await self.renew_due(link)
                # Timers stand still while the machine is suspended, and new owners wake nobody.
                await self.runtime.sleep(min(self.due_at - now(), self.lease / 10, 1),
                                         self.sleepers, lambda: now() >= self.stopped_at)
        finally:
            await link.close()
            self.renews = False
            wake(self.sleepers)

    def due(self) -> list[Lease]:
        """If any lease is due, all that are nearly so."""
        owners, began = [one for one in list(self.owners) if not one.loss], now()
        if all(one._renew_at > began for one in owners):
            return []
        return [one for one in owners
                if one._renew_at <= began + self.lease / 6 and one._may_renew()][:MOST_AT_ONCE]

    async def renew_due(self, link: Link, own: bool = True) -> None:
        """SQLite's lock has no queue, so a busy writer calls this too, on its link."""
        if due := self.due():
            if self.failing:  # against Fence 0.2, a locked key would hold back the same others
                due.reverse()
            await self.try_renewing(link, due, own)
        self.due_at = min((min(one._renew_at, one._lost_at) for one in list(self.owners)
                           if not one._loss), default=math.inf)

    async def try_renewing(self, link: Link, due: list[Lease], own: bool) -> None:
        # The first try leaves time for a second one on a new connection.
        left = min(one._lost_at for one in due) - now()
        limit = max(0.05, min(left, self.links.patience, left if self.failing else self.lease / 5))
        began = now()
        try:
            await self.links.prepare(link, limit)
            if own and isinstance(link, FileLink):
                link.wait_at_most(min(limit, 0.05))  # longer waits look at the lock less often
            await self.renew(link, due, limit)
            self.failing = False
        except Exception as error:
            if is_locked(error):
                with suppress(Exception):
                    await self.read_leases(link, due)
                return
            if not self.failing:
                log.warning("could not renew leases, and will try again: %s", error)
            if own:
                await link.close()  # it may lead to a former primary
            for one in due:
                one._renew_at = max(one._renew_at, began + self.failing * self.pause)
            self.failing = True

    @property
    def pause(self) -> float:
        return min(self.lease / 20, 0.5)

    async def renew(self, link: Link, due: list[Lease], limit: float) -> None:
        sent = now()
        if link.old:
            codes = dict.fromkeys(range(len(due)), "ZF012")
        else:
            (failed,), = await link.run(sql.RENEW_MANY, (as_json(due), self.lease_ms), limit)
            codes = {one["index"]: one["code"] for one in json.loads(failed)}
        for index, owner in enumerate(due):
            if index in codes:
                owner._renew_at = now() + self.pause
            else:
                owner._count_from(sent)
        # A single renewal also fetches a refusal's detail, but many must not delay the next round.
        for index, code in codes.items():
            owner, refused = due[index], TYPES.get(code) is Refused
            if code == "ZF012" or refused and now() < sent + self.pause:
                await self.renew_one(link, owner, limit)
            elif refused:
                owner._latch(Refused(f"{code}: the database refused to renew the lease", code, {
                    "code": code, "namespace": owner.namespace, "key": owner.key}), cut=True)

    async def renew_one(self, link: Link, owner: Lease, limit: float) -> None:
        sent = now()
        try:
            await link.run(sql.RENEW, (*owner._me, self.lease_ms), limit)
            owner._count_from(sent)
        except Refused as refusal:
            owner._latch(refusal, cut=True)
        except Exception as error:
            if sqlstate(error) not in ("55P03", "57014"):  # only this key is locked
                raise

    async def read_leases(self, link: Link, due: list[Lease]) -> None:
        """On SQLite, assert_on renews in the application's transactions, which may keep us out."""
        for owner in due:
            sent = now()
            for left_ms, in await link.run(sql.REMAINING, owner._me[:3], 0):
                owner._count_from(sent + min(left_ms / 1000 - self.lease, 0))

    async def resign(self, who: Resignation, at_once: bool = True) -> bool:
        """Releases a key or leaves its line. If that fails, it goes on in the background."""
        self.unresigned.add(who)
        try:
            if at_once:
                await twice(lambda: self.send_resignation(who))
        except Exception as error:
            if not isinstance(error, Locked):
                log.warning("could not yet give up key %r in namespace %r: %s", who[1], who[0],
                            error)
        finally:
            if who in self.unresigned and not self.resigners:
                self.resigners.append(who)
                self.runtime.spawn(self.keep_resigning)
        return who not in self.unresigned

    async def send_resignation(self, who: Resignation) -> None:
        try:
            await self.links.call(sql.RELEASE if len(who) == 4 else sql.RESIGN, who, 2)
        except Exception as error:
            if (isinstance(error, (ConnectionLost, Locked)) or is_locked(error)
                    or sqlstate(error) in ("55P03", "57014", "40001", "40P01")):
                raise
            log.warning("could not give up key %r in namespace %r: %s", who[1], who[0], error)
        self.unresigned.discard(who)

    async def keep_resigning(self) -> None:
        while self.unresigned and now() < self.stopped_at + self.lease:
            self.resigners[:] = [self]
            try:
                for who in list(self.unresigned):
                    await self.send_resignation(who)
            except Exception:
                await self.runtime.sleep(0.1, [], bool)
            self.resigners.clear()  # before the loop's test, so that no new entry is missed
        wake(self.sleepers)

    async def stop(self) -> None:
        """Waits up to a second for the background, which may hang in a statement."""
        self.stopped_at = min(self.stopped_at, now())
        wake(self.sleepers)

        def done() -> bool:
            return not (self.renews or self.unresigned) or self.links.may_block_itself()
        end = now() + 1
        while not done() and now() < end:
            await self.runtime.sleep(end - now(), self.sleepers, done)
