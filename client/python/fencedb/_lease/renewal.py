"""Renews the leases of a session, on a thread or a task."""
import asyncio
import json
import math
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

from .._clock import now
from .._connection import statements as sql
from .._connection.connection import Connection
from .._connection.deadline import NO_ANSWER
from .._connection.pool import Pool
from .._connection.secret import Secret
from .._connection.transient_errors import TYPES, is_locked, is_of_database, sqlstate
from .._errors import ConnectionLost, Refused
from .._runtime import wake
from .._timing import RENEWAL_BATCH, renewal_deadline, renewal_interval, renewal_pause
from .release_queue import ReleaseQueue
from .stall_watch import StallWatch
from .states import Lease


def batches(due: list[Lease]) -> Iterator[list[Lease]]:
    """A key may be released or lost while an earlier batch is renewed."""
    for start in range(0, len(due), RENEWAL_BATCH):
        if batch := [one for one in due[start:start + RENEWAL_BATCH] if not one.loss()]:
            yield batch


def as_json(leases: list[Lease]) -> str:
    return Secret(json.dumps([dict(zip(("namespace", "key", "epoch", "writer"), one.me))
                              for one in leases]))


class Renewal:
    def __init__(self, pool: Pool, seconds: float, watch: StallWatch) -> None:
        self.pool, self.runtime, self.watch = pool, pool.runtime, watch
        self.seconds, self.lease_ms = seconds, round(seconds * 1000)
        self.pause = renewal_pause(seconds)
        self.leases: set[Lease] = set()
        self.due_at = math.inf  # no later than the next renewal
        self.failing = self.stopped = False
        self.running: set[Connection] = set()  # the connection of each thread or task that renews
        self.loop: asyncio.AbstractEventLoop | None = None
        self.sleepers: list[Callable[[], object]] = []
        self.releases = ReleaseQueue(pool, seconds, self.sleepers)

    def start(self) -> None:
        self.loop = self.runtime.loop()
        self.running = {self.pool.renewing}
        self.runtime.spawn(partial(self.keep, self.pool.renewing))

    def follow_loop(self) -> None:
        """The tasks of an earlier asyncio.run have ended with it, so this starts them anew."""
        if self.loop and self.loop is not self.runtime.loop() and not self.stopped:
            if self.loop.is_running():
                raise RuntimeError("the session is in use by the event loop of another thread")
            self.sleepers = []  # a future of a closed loop cannot be woken
            self.releases.sleepers, self.releases.running = self.sleepers, False
            self.releases.senders.clear()
            self.releases.start()
            self.pool.renewing = self.pool.create()
            self.start()

    def add(self, lease: Lease) -> None:
        self.leases.add(lease)
        self.due_at = min(self.due_at, lease.renew_at)

    def drop(self, lease: Lease) -> bool:
        """Returns whether the database must be told."""
        must_tell = lease.release()
        self.leases.discard(lease)
        return must_tell

    def hurry(self, leases: list[Lease]) -> None:
        for lease in leases:
            lease.renew_at = min(lease.renew_at, now())
        self.due_at = now()
        wake(self.sleepers)

    async def keep(self, connection: Connection) -> None:
        try:
            while not self.stopped and connection in self.running:
                await self.renew_due(connection)
                self.releases.start()  # a loss may have queued a CANCEL
                await self.pool.close_surplus()
                # Timers stand still while the machine is suspended, and new owners wake nobody.
                await self.runtime.sleep(min(self.due_at - now(), self.seconds / 10, 1),
                                         self.sleepers, lambda: self.stopped)
        finally:
            await connection.close()
            self.running.discard(connection)
            wake(self.sleepers)

    def due(self) -> list[Lease]:
        """If any lease is due, all that are nearly so. Those nearest to their loss come first."""
        leases, began = [one for one in list(self.leases) if not one.loss()], now()
        if all(one.renew_at > began for one in leases):
            return []
        due = [one for one in leases if one.renew_at <= began + renewal_interval(self.seconds) / 2]
        for one in due:
            self.watch.examine(one.progress, one.name, one.holder,
                               one.standing or one.is_unlimited_job)
        return sorted(filter(Lease.may_renew, due), key=lambda one: one.lost_at)

    async def make_way(self) -> None:
        """Call before a write. SQLite's lock has no queue, so a busy writer renews by itself."""
        if self.pool.sqlite and now() >= self.due_at and not self.pool.may_block_itself():
            connection = await self.pool.take()
            try:
                await self.renew_due(connection)
            finally:
                await self.pool.give(connection)

    async def renew_due(self, connection: Connection) -> None:
        if due := self.due():
            await self.try_renewing(connection, due)
        self.due_at = min((min(one.renew_at, one.lost_at) for one in list(self.leases)
                           if not one.error), default=math.inf)
        if self.due_at == math.inf:
            self.failing = False
            self.pool.stop_giving_way()
            self.pool.outage.forget(self)

    async def try_renewing(self, connection: Connection, due: list[Lease]) -> None:
        began, own, details_until = now(), connection in self.running, math.inf
        was_idle = bool(connection.db) and not self.failing
        try:
            if own:
                connection.busy = True
            for batch in batches(due):
                left = min(one.lost_at for one in batch) - now()
                limit = max(0.05, min(left, renewal_deadline(self.seconds)))
                await self.pool.prepare(connection, limit)
                details_until = min(details_until, now() + self.pause)
                # On SQLite, longer waits look at the lock less often.
                with connection.waiting_at_most(0.05 if own else None):
                    await self.renew(connection, batch, limit, details_until)
                self.failing = False
                self.pool.outage.succeeded(self)
        except Exception as error:
            if is_locked(error):
                with suppress(Exception), connection.waiting_at_most(0.05 if own else None):
                    await self.read_leases(connection, due)
                return
            if not own and not is_of_database(error):
                raise
            # An idle connection may have been closed unnoticed, and a new one follows at once.
            if not (was_idle and isinstance(error, ConnectionLost) and str(error) != NO_ANSWER):
                self.pool.outage.failed(self, error)
            if own:
                await connection.close()  # it may lead to a former primary
            for one in due:
                one.renew_at = max(one.renew_at, began + self.failing * self.pause)
            self.failing = True
        finally:
            if own:
                connection.busy = False

    async def renew(self, connection: Connection, due: list[Lease], limit: float,
                    details_until: float) -> None:
        sent = now()
        (failed,), = await connection.run(sql.RENEW_MANY, (as_json(due), self.lease_ms), limit)
        codes = {one["index"]: one["code"] for one in json.loads(failed)}
        for index, lease in enumerate(due):
            if index in codes:
                lease.note_refusal(codes[index])  # the renewal below may get no answer
                lease.renew_at = now() + self.pause
            else:
                lease.count_from(sent)
        # A single renewal also fetches a refusal's detail, but many must not delay the next round.
        for index, code in codes.items():
            lease, refused = due[index], TYPES.get(code) is Refused
            # Under Citus, ZF012 means that the key is on another node.
            if code == "ZF012" or refused and now() < details_until:
                await self.renew_one(connection, lease, limit)
            elif refused:
                why = ": the key was deposed, released or deleted" if code == "ZF003" else ""
                lease.lose(Refused(f"{code}: the database refused to renew the lease{why}", code, {
                    "code": code, "namespace": lease.name[0], "key": lease.name[1]}), cut=True)

    async def renew_one(self, connection: Connection, lease: Lease, limit: float) -> None:
        sent = now()
        try:
            await connection.run(sql.RENEW, (*lease.me, self.lease_ms), limit)
            lease.count_from(sent)
        except Refused as refusal:
            lease.lose(refusal, cut=True)
        except Exception as error:
            if sqlstate(error) not in ("55P03", "57014"):  # only this key is locked
                raise

    async def read_leases(self, connection: Connection, due: list[Lease]) -> None:
        """On SQLite, assert_on renews in the application's transactions, which may keep us out."""
        for lease in due:
            sent = now()
            for left_ms, in await connection.run(sql.REMAINING, lease.me[:3], 0):
                lease.count_from(sent + min(left_ms / 1000 - self.seconds, 0))

    def dismiss(self) -> None:
        """Ends the renewals. Releases are still tried for as long as their leases can last."""
        self.stopped = True
        self.releases.until = min(self.releases.until, now() + self.seconds)

    async def stop(self) -> None:
        """Waits up to a second for the background, which may hang in a statement."""
        self.releases.start()
        self.dismiss()
        wake(self.sleepers)

        def done() -> bool:
            return not (self.running or self.releases.pending) or self.pool.may_block_itself()
        end = now() + 1
        while not done() and now() < end:
            await self.runtime.sleep(end - now(), self.sleepers, done)
