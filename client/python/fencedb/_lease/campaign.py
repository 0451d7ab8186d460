"""Getting a key: by waiting in its line, or by a claim."""
from __future__ import annotations

import json
import math
from contextlib import suppress
from functools import partial
from typing import Any
from uuid import UUID, uuid4

from .._connection import statements as sql
from .._connection.connection import Connection, GiveUp, first, never
from .._connection.pool import twice
from .._connection.statements import Sql
from .._errors import (ConnectionLost, Contended, Locked, Refused, SetupError, Unconfirmed,
                       UnknownOutcome, is_contention, is_locked, is_misconfigured, is_passing)
from .._logger import LONG_WAIT, describe, escape, warn
from .._runtime import now
from .._transaction.owner_calls import Ownership
from .job import Answer, Calls, Job
from .older_jobs import PlainCalls
from .release_queue import Resignation
from .session_state import all_sessions, left_open

DETAIL: dict[str, Any] = dict.fromkeys((
    "code", "namespace", "key", "asserted_epoch", "stored_epoch", "asserted_writer",
    "stored_writer", "already_stored", "deleted", "label", "remaining_ms"))


async def claim(ownership: Ownership, epoch: int, writer: str | UUID | None) -> None:
    core = ownership.core
    await core.open()
    await core.keeper.make_way()
    me = (*ownership.lease.name, epoch, str(writer or uuid4()))
    try:
        last, = await core.pool.ask(sql.CLAIM, *me)
        if not core.pool.sqlite:  # a paused predecessor may have locked the key's rows
            await core.pool.ask(sql.EVICT, *me)
        await ownership.begin(epoch, me[3], last, sent=-math.inf)
    except BaseException as error:
        if isinstance(error, ConnectionLost) or not isinstance(error, Exception) or core.closed:
            await core.keeper.resigner.resign(me)
        raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error


async def acquire(ownership: Ownership, wait: float, has_led: bool = False) -> Answer:
    """Returns the last poll's answer. The key is then owned, unless the owner's job is not due."""
    campaign = Campaign(ownership, wait, has_led)
    try:
        return await campaign.run()
    except BaseException as error:
        if ownership.lease.me:
            await ownership.give_up()
        raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error
    finally:
        if campaign.entry and not ownership.lease.me:
            await campaign.core.keeper.resigner.resign(campaign.entry, at_once=not campaign.locked)


async def try_once(ownership: Ownership, give_up: GiveUp) -> bool:
    """One poll, which leaves no place in the line. It waits a second for SQLite's lock."""
    campaign = Campaign(ownership, 1, False, give_up)
    try:
        await campaign.poll()
    except Refused as refusal:
        if not campaign.outlasts(refusal):
            raise
    finally:
        if campaign.entry and not ownership.lease.me:
            await campaign.core.keeper.resigner.resign(
                campaign.entry, at_once=campaign.answer.get("owned") is False and not give_up())
    return bool(ownership.lease.me)


class Campaign:
    def __init__(self, ownership: Ownership, wait: float, has_led: bool,
                 give_up: GiveUp = never) -> None:
        self.ownership, self.core, self.pool = ownership, ownership.core, ownership.core.pool
        self.name, self.give_up, self.has_led = ownership.lease.name, give_up, has_led
        self.who = (*self.name, str(uuid4()))
        self.began = now()
        self.end, self.endless = self.began + wait, wait == math.inf
        # Otherwise a mistyped address would look like a key that is never free.
        self.awaits_database = ownership.lease.standing or not self.endless
        self.entry: Resignation | None = None  # what the database may know of this campaign
        self.locked = False  # whether the last poll found the SQLite file locked
        self.answer: Answer = {}

    async def run(self) -> Answer:
        position, moved_at, told, polled = 0, now(), False, False
        while True:
            failure = None
            try:
                await self.core.connect()
                if not polled:
                    await self.clear_own_traces()
                await twice(self.poll)
                if self.answer["owned"] or self.answer.get("state") in ("done", "overtaken"):
                    return self.answer
                if not polled and self.endless and self.is_held_by_caller():
                    raise await self.contended("this thread or task already holds it")
                polled = True
            except Exception as error:
                self.locked = is_locked(error) or isinstance(error, Locked)
                if not self.outlasts(failure := error):
                    raise self.core.final(error)
            if now() >= self.end:
                if failure and not is_contention(failure):
                    raise self.core.final(failure)
                raise await self.contended(self.obstacle(failure))
            if failure and (isinstance(failure, ConnectionLost) or is_misconfigured(failure)):
                self.pool.outage.report(f"ask for {describe(*self.name)}", failure)
            elif not told and now() >= max(self.began + LONG_WAIT,
                                           self.pool.outage.failover_told_until):
                told = True
                warn("waiting for %s: %s", describe(*self.name), self.obstacle(failure))
            if position != (position := self.answer.get("position", 1)):
                moved_at = now()
            pause = min(max((now() - moved_at) / 10, 0.002 * position, 0.05 * bool(failure)), 0.5)
            await self.core.runtime.sleep(min(pause, self.end - now()), self.core.sleepers,
                                          lambda: self.core.closed)

    def outlasts(self, error: Exception) -> bool:
        """Whether another poll follows this error, if the wait has time left."""
        if isinstance(error, Locked):  # it may be a deadlock, which only a limit would end
            return not self.endless
        if isinstance(error, Refused):  # the key was won, and lost before the first renewal
            return bool(self.answer.get("owned"))
        if is_misconfigured(error):
            return self.has_led
        return is_contention(error) or is_passing(error) and bool(
            self.core.terms or self.awaits_database)

    def obstacle(self, failure: Exception | None) -> str:
        if self.locked:
            return "an open transaction, maybe the caller's, locks the SQLite file"
        if failure:
            return str(failure)
        if self.answer.get("failover"):
            return ("a failover or restore may have lost a lease, so new ones wait for another"
                    f" {self.answer['remaining_ms']} ms; an administrator can lower failover_wait")
        if left_ms := self.answer.get("remaining_ms"):
            label = self.answer.get("label") or "another owner"
            return f"it is leased to {label} for another {left_ms} ms"
        return "another caller is ahead"

    async def poll(self) -> None:
        await self.core.keeper.make_way()
        connection = await self.pool.take(0, self.give_up)
        sent, self.answer, job = now(), {}, self.ownership.job
        try:
            with connection.waiting_at_most(max(self.end - sent, 0) or None):
                answer = await (self.once(connection, job) if job else self.campaign(connection))
        finally:
            await self.pool.give(connection)
        self.locked, self.answer = False, answer
        self.pool.outage.end()
        if (answer.get("failover") and self.ownership.lease.standing
                and now() >= self.pool.outage.failover_told_until):
            self.pool.outage.failover_told_until = now() + answer["remaining_ms"] / 1000 + 1
            warn("waiting for %s: %s", describe(*self.name), self.obstacle(None))
        if answer["owned"]:
            await self.ownership.begin(int(answer["epoch"]), answer.get("writer", self.who[2]),
                                       answer["last"], sent)

    async def ask(self, connection: Connection, query: Sql, *values: object) -> Any:
        entry = self.entry
        if query.writes and connection.has_line:
            self.entry = self.who
        try:
            return first(await self.pool.run(connection, query, values, 0, self.give_up))
        except Exception as error:
            if not isinstance(error, ConnectionLost):  # the call was rolled back
                self.entry = entry
            raise

    async def campaign(self, connection: Connection) -> Answer:
        lease_ms, label = self.core.keeper.lease_ms, self.core.label
        text, = await (self.ask(connection, sql.CAMPAIGN, *self.who, lease_ms, label)
                       if connection.has_line else
                       self.ask(connection, sql.TRY_ACQUIRE, *self.name, lease_ms))
        return self.noted(json.loads(text))

    def noted(self, answer: Answer) -> Answer:
        if answer["owned"]:  # without a line, only the epoch can give the key up
            self.entry = (*self.name, int(answer["epoch"]), answer.get("writer", self.who[2]))
        return answer

    async def once(self, connection: Connection, job: Job) -> Answer:
        """The job keeps the calls that won its key, even if the server is then upgraded."""
        job.calls = Calls(job.calls.tick, job.calls.interval_ms)
        if not connection.has_once:
            try:
                job.calls = PlainCalls(job.calls, self.pool.sqlite)
            except SetupError:
                await connection.close()  # so that the next call notices an upgrade
                raise
        answer = await job.calls.once(
            partial(self.ask, connection), self.who, self.core.keeper.lease_ms, self.core.label,
            int((now() - self.began) * 1000), partial(self.campaign, connection))
        if connection.has_once and answer["state"] in ("done", "overtaken"):
            self.entry = None  # fence_once has resigned
        return self.noted(answer)

    def is_held_by_caller(self) -> bool:
        """A guess: a pool's thread may have acquired the key for another request."""
        me = self.core.runtime.me()
        return any(one.name == self.name and one.holder == me and not one.loss()
                   for core in all_sessions() if core.pool.place == self.pool.place
                   for one in list(core.keeper.leases))

    async def clear_own_traces(self) -> None:
        """Keeps this process from waiting for a lease of its own that it meant to end."""
        resigner = self.core.keeper.resigner
        for who in list(resigner.pending):
            if who[:2] == self.name:
                with suppress(Exception):
                    await resigner.send(who)
        if not (left := left_open.get(where := (self.pool.place, *self.name))):
            return
        holder, xid, me = left
        status = "aborted"  # on SQLite, the release below waits for the transaction
        if xid:
            try:
                status, = await self.pool.ask(sql.STATUS, xid)
            except Exception:  # the poll will meet the same outage, or the ID is another server's
                return
        if status == "in progress" and self.endless and holder == self.core.runtime.me():
            raise await self.contended("the caller's open transaction holds it until it ends")
        if status == "committed" or status == "aborted" and await resigner.resign(me):
            left_open.pop(where, None)

    async def contended(self, obstacle: str) -> Contended:
        namespace, key = self.name
        detail = DETAIL | self.answer | {"code": "ZF016", "namespace": namespace, "key": key}
        for name in "owned", "state":
            detail.pop(name, None)
        if not self.locked:
            with suppress(Exception):
                (detail["stored_epoch"], detail["stored_writer"]), = await self.pool.call(
                    sql.RECORD, self.name)
        return Contended(f"ZF016 contended: cannot acquire {describe(namespace, key)}:"
                         f" {escape(obstacle)}", "ZF016", detail)
