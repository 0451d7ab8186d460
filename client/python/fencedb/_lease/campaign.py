"""Getting a key: by waiting in its line, or by a claim."""
from __future__ import annotations

import json
import logging
import math
from contextvars import ContextVar
from functools import partial
from typing import Any
from uuid import UUID

from .._arguments import Duration, Key, key_text, seconds, text
from .._clock import now
from .._connection import statements as sql
from .._connection.connection import Connection, first
from .._connection.pool import twice
from .._connection.secret import Secret, new_writer
from .._connection.transient_errors import (ignoring_database_errors, is_contention, is_locked,
                                            is_of_database)
from .._errors import (ConnectionLost, Contended, Locked, Refused, SetupError, Unconfirmed,
                       UnknownOutcome)
from .._logger import LONG_WAIT, describe, escape, log_event
from .._runtime import GiveUp, never
from .._timing import renewal_interval
from .job import Answer, Calls, Job
from .older_jobs import OlderCalls
from .release_queue import Message, release_of
from .session_state import SessionState, all_sessions, left_open
from .states import Lease

DETAIL: dict[str, Any] = dict.fromkeys((
    "code", "namespace", "key", "asserted_epoch", "stored_epoch", "asserted_writer",
    "stored_writer", "already_stored", "deleted", "label", "remaining_ms"))
# The owners whose blocks have ended in this context while a hooked transaction was open.
outlasted: ContextVar[tuple[Candidate, ...]] = ContextVar("fencedb_outlasted", default=())
IN_TRANSACTION = "the caller's open transaction holds it until it ends"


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

    async def begin(self, epoch: int, writer: str, last: object, sent: float) -> None:
        """Call when a statement that was sent at the time `sent` has won the key."""
        session, me = self.session, (*self.lease.name, epoch, writer)
        if now() - sent >= renewal_interval(session.seconds):
            sent = now()  # too little of the lease may be left, or none began
            await session.pool.ask(sql.RENEW, *me, session.renewal.lease_ms)
        session.require_open()
        assert session.settings
        self.last = self.stored = int(str(last or 0))
        # Through this reference, a held key also keeps a session alive that nothing else refers to.
        self.lease.on_cut = self.cut
        self.lease.begin(me, session.settings, session.runtime.me(), self.max_hold, sent)
        session.renewal.add(self.lease)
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
        await candidate.begin(epoch, me[3], last, sent=-math.inf)
    except BaseException as error:
        if isinstance(error, ConnectionLost) or not isinstance(error, Exception) or session.closed:
            await session.releases.submit(release_of(me))
        raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error


async def acquire(candidate: Candidate, wait: float, has_led: bool = False,
                  give_up: GiveUp = never) -> Answer:
    """Returns the last poll's answer. The key is then owned, unless the owner's job is not due
    or `give_up()` holds.

    Once a campaign has been answered, no error of the database ends the call. `lead` carries that
    from term to term by passing `has_led`, and needs to keep nothing else."""
    campaign = Campaign(candidate, wait, has_led, give_up)
    try:
        return await campaign.run()
    except BaseException as error:
        if candidate.lease.me:
            await candidate.give_up()
        raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error
    finally:
        campaign.pool.outage.forget(campaign)
        if campaign.entry and not candidate.lease.me:
            await campaign.session.releases.submit(campaign.entry, at_once=not campaign.locked)


async def try_once(candidate: Candidate, give_up: GiveUp) -> bool:
    """One poll, which leaves no place in the line. It waits a second for SQLite's lock."""
    campaign = Campaign(candidate, 1, False, give_up)
    try:
        await campaign.poll()
    except Refused as refusal:
        if not campaign.won_and_lost(refusal):
            raise
    finally:
        if campaign.entry and not candidate.lease.me:
            await campaign.session.releases.submit(
                campaign.entry, at_once=campaign.answer.get("owned") is False and not give_up())
    return bool(candidate.lease.me)


class Campaign:
    def __init__(self, candidate: Candidate, wait: float, has_led: bool,
                 give_up: GiveUp = never) -> None:
        self.candidate, self.give_up, self.answered = candidate, give_up, has_led
        self.session, self.pool = candidate.session, candidate.session.pool
        self.name, self.who = candidate.lease.name, (*candidate.lease.name, new_writer())
        self.began = now()
        self.call_began = -math.inf if has_led else self.began  # a leader has its own session
        self.end, self.endless = self.began + wait, wait == math.inf
        # Otherwise a mistyped address would look like a key that is never free.
        self.awaits_database = candidate.lease.standing or not self.endless
        self.entry: Message | None = None  # what the database may know of this campaign
        self.locked = False  # whether the last poll found the SQLite file locked
        self.answer: Answer = {}

    async def run(self) -> Answer:
        position, moved_at, told, polled = 0, now(), False, False
        while True:
            if refusal := self.pool.dialer.lasting_refusal(self.call_began):
                raise refusal
            failure = deadlock = None
            try:
                await self.session.connect(self.give_up)
                if not polled and not await self.clear_own_traces():
                    deadlock = IN_TRANSACTION
                else:
                    await twice(self.poll)
                    if self.answer["owned"] or self.answer.get("state") in ("done", "overtaken"):
                        return self.answer
                    if not polled and self.endless and self.is_held_by_caller():
                        deadlock = "this thread or task already holds it"
                    elif not polled and self.is_outlasted_by_caller():
                        deadlock = IN_TRANSACTION
                    polled = True
            except Exception as error:
                self.locked = is_locked(error) or isinstance(error, Locked)
                if not self.outlasts(failure := error):
                    raise self.session.final(error)
            if self.give_up():
                return {"owned": False}
            if deadlock:
                raise await self.contended(deadlock)
            if now() >= self.end:
                if failure and not is_contention(failure):
                    raise self.session.final(failure)
                raise await self.contended(self.obstacle(failure))
            if failure and not (self.locked or is_contention(failure)
                                or self.won_and_lost(failure)):
                self.pool.outage.failed(self, failure)
            elif not told and now() >= max(self.began + LONG_WAIT,
                                           self.pool.outage.failover_told_until):
                told = True
                self.log_waiting(failure)
            if position != (position := self.answer.get("position", 1)):
                moved_at = now()
            pause = min(max((now() - moved_at) / 10, 0.002 * position, 0.05 * bool(failure)), 0.5)
            await self.session.runtime.sleep(min(pause, self.end - now()), self.session.sleepers,
                                             lambda: self.session.closed or self.give_up())

    def outlasts(self, error: Exception) -> bool:
        """Whether another poll follows this error, if the wait has time left."""
        if isinstance(error, Locked):  # it may be a deadlock, which only a limit would end
            return not self.endless
        return is_contention(error) or self.session.outlasts(error, self.answered) and bool(
            self.session.settings or self.awaits_database)

    def won_and_lost(self, error: Exception) -> bool:
        """Whether the key was won, and lost before the first renewal."""
        return isinstance(error, Refused) and bool(self.answer.get("owned"))

    def log_waiting(self, failure: Exception | None) -> None:
        is_standby = (self.candidate.lease.standing or self.candidate.is_of_handle) and not (
            self.answer.get("failover"))
        fields = {"label": self.session.label, "namespace": self.name[0], "key": self.name[1]}
        log_event(logging.INFO if is_standby else logging.WARNING, "waiting", fields,
                  "waiting for %s: %s", describe(*self.name), self.obstacle(failure))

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
        await self.session.renewal.make_way()
        connection = await self.pool.take(0, self.give_up)
        sent, self.answer, job = now(), {}, self.candidate.job
        try:
            with connection.waiting_at_most(max(self.end - sent, 0) or None):
                answer = await (self.once(connection, job) if job else self.campaign(connection))
        finally:
            await self.pool.give(connection)
        self.locked, self.answered, self.answer = False, True, answer
        self.pool.outage.succeeded(self)
        if (answer.get("failover") and self.candidate.lease.standing
                and now() >= self.pool.outage.failover_told_until):
            self.pool.outage.failover_told_until = now() + answer["remaining_ms"] / 1000 + 1
            self.log_waiting(None)
        if answer["owned"]:
            await self.candidate.begin(int(answer["epoch"]), answer.get("writer", self.who[2]),
                                       answer["last"], sent)

    async def ask(self, connection: Connection, query: sql.Sql, *values: object) -> Any:
        entry = self.entry
        if query.writes and connection.has_line:
            self.entry = Message(self.name, sql.RESIGN, self.who)
        try:
            return first(await self.pool.run(connection, query, values, 0, self.give_up))
        except Exception as error:
            if is_of_database(error) and not isinstance(error, ConnectionLost):
                self.entry = entry  # the call was rolled back
            raise

    async def campaign(self, connection: Connection) -> Answer:
        lease_ms, label = self.session.renewal.lease_ms, self.session.label
        text, = await (self.ask(connection, sql.CAMPAIGN, *self.who, lease_ms, label)
                       if connection.has_line else
                       self.ask(connection, sql.TRY_ACQUIRE, *self.name, lease_ms))
        return self.noted(json.loads(text))

    def noted(self, answer: Answer) -> Answer:
        if answer.get("writer"):
            answer["writer"] = Secret(answer["writer"])
        if answer["owned"]:  # without a line, only the epoch can give the key up
            self.entry = release_of((*self.name, int(answer["epoch"]),
                                     answer.get("writer", self.who[2])))
        return answer

    async def once(self, connection: Connection, job: Job) -> Answer:
        """The job keeps the calls that won its key, even if the server is then upgraded."""
        job.calls = Calls(job.calls.tick, job.calls.interval_ms)
        if not connection.has_once:
            try:
                job.calls = OlderCalls(job.calls, self.pool.sqlite)
            except SetupError:
                await connection.close()  # so that the next call notices an upgrade
                raise
        lease_ms, label = self.session.renewal.lease_ms, self.session.label
        answer = await job.calls.once(
            partial(self.ask, connection), self.who, lease_ms, label,
            int((now() - self.began) * 1000), partial(self.campaign, connection))
        if connection.has_once and answer["state"] in ("done", "overtaken"):
            self.entry = None  # fence_once has resigned
        return self.noted(answer)

    def is_held_by_caller(self) -> bool:
        """A guess: a pool's thread may have acquired the key for another request."""
        me = self.session.runtime.me()
        return any(one.name == self.name and one.holder == me and not one.loss()
                   for session in all_sessions() if session.pool.place == self.pool.place
                   for one in list(session.renewal.leases))

    def is_outlasted_by_caller(self) -> bool:
        return any(one.outlasted_in and one.lease.name == self.name
                   and one.lease.holder == self.session.runtime.me()
                   and one.session.pool.place == self.pool.place for one in outlasted.get())

    async def clear_own_traces(self) -> bool:
        """Keeps this process from waiting for a lease of its own that it meant to end. False if
        it would wait for ever, for a transaction of the caller."""
        releases = self.session.releases
        for message in list(releases.pending):
            if message.name == self.name:
                with ignoring_database_errors():
                    await releases.send(message)
        if not (left := left_open.get(where := (self.pool.place, *self.name))):
            return True
        holder, xid, me = left
        status = None if xid else "aborted"  # on SQLite, the release waits for the transaction
        if xid:
            # The poll will meet the same outage, or the ID is another server's.
            with ignoring_database_errors():
                status, = await self.pool.ask(sql.STATUS, xid)
        if status == "in progress" and self.endless and holder == self.session.runtime.me():
            return False
        if status == "committed" or status == "aborted" and await releases.submit(release_of(me)):
            left_open.pop(where, None)
        return True

    async def contended(self, obstacle: str) -> Contended:
        namespace, key = self.name
        detail = DETAIL | self.answer | {"code": "ZF016", "namespace": namespace, "key": key}
        for name in "owned", "state":
            detail.pop(name, None)
        if not self.locked:
            with ignoring_database_errors():
                if record := first(await self.pool.call(sql.RECORD, self.name)):
                    detail["stored_epoch"], detail["stored_writer"] = record
        return Contended(f"ZF016 contended: cannot acquire {describe(namespace, key)}:"
                         f" {escape(obstacle)}", "ZF016", detail)
