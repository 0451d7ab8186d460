"""The statements of one poll for a key."""
import asyncio
import json
import logging

from .._clock import now
from .._connection import statements as sql
from .._connection.connection import Connection
from .._connection.transient_errors import is_of_database
from .._errors import ConnectionLost, Refused
from .._logger import describe, log_event
from .._runtime import GiveUp
from .._timing import renewal_interval
from .candidate import Candidate
from .job import Answer, Job
from .outcome import Outcome
from .release_queue import Message, release_of
from .waiters import Queue

LOOP_ENDS = asyncio.CancelledError, GeneratorExit  # nothing else cancels the task of a poll


async def try_once(candidate: Candidate, give_up: GiveUp) -> bool:
    """One poll, which leaves no place in the line. It waits a second for SQLite's lock."""
    poll = Poll(candidate, Queue(candidate.lease.name, None), now(), now() + 1, give_up,
                is_try=True)
    try:
        await poll.run()
        if poll.answer["owned"]:
            poll.begin_lease()
    except Refused:
        if not poll.answer.get("owned"):  # or it was won, and lost before the first renewal
            raise
    finally:
        if poll.place.entry and not candidate.lease.me:
            await candidate.session.releases.submit(
                poll.place.entry, at_once=poll.answer.get("owned") is False and not give_up())
    return bool(candidate.lease.me)


def log_waiting(candidate: Candidate, outcome: Outcome) -> None:
    namespace, key = candidate.lease.name
    is_standby = (candidate.lease.standing or candidate.is_of_handle) and not (
        outcome.answer.get("failover"))
    log_event(logging.INFO if is_standby else logging.WARNING, "waiting",
              {"label": candidate.session.label, "namespace": namespace, "key": key},
              "waiting for %s: %s", describe(namespace, key), outcome.obstacle())


class Poll:
    def __init__(self, candidate: Candidate, queue: Queue, began: float, end: float,
                 give_up: GiveUp, is_try: bool) -> None:
        """`began` and `end` are those of the call's wait. A try is a call that does not wait."""
        self.candidate, self.queue, self.give_up = candidate, queue, give_up
        self.session, self.pool = candidate.session, candidate.session.pool
        self.name, self.place, self.who = queue.name, queue.place, queue.place.who
        self.began, self.end, self.is_try = began, end, is_try
        self.resigns = False  # Its statement leaves the line if it loses.
        self.is_wanted = True  # until its call has ended
        self.answer: Answer = {}

    async def run(self) -> None:
        if not self.is_wanted:
            return
        await self.session.renewal.make_way()
        connection = await self.pool.take(0, self.give_up)
        try:
            if not self.is_wanted:
                return
            self.sent, self.answer, job = now(), {}, self.candidate.job
            self.queue.was_released = False
            self.resigns = self.is_try and connection.has_tries
            with connection.waiting_at_most(max(self.end - self.sent, 0) or None):
                answer = await (self.once(connection, job) if job else self.campaign(connection))
        finally:
            await self.pool.give(connection)
        self.queue.answered, self.answer = True, answer
        self.pool.outage.succeeded(self.queue)
        if (answer.get("failover") and self.candidate.lease.standing
                and now() >= self.pool.outage.failover_told_until):
            self.pool.outage.failover_told_until = now() + answer["remaining_ms"] / 1000 + 1
            log_waiting(self.candidate, Outcome(answer))
        is_late = now() - self.sent >= renewal_interval(self.session.seconds)
        if answer["owned"] and is_late and self.is_wanted:  # too little of the lease may be left
            self.sent = now()
            await self.pool.ask(sql.RENEW, *self.me, self.session.renewal.lease_ms)

    def begin_lease(self) -> None:
        self.candidate.lease.unanswered_at = self.place.unanswered_at
        self.candidate.begin(self.me, self.answer["last"], self.sent)

    async def ask(self, connection: Connection, query: sql.Sql, *more: object) -> Answer:
        entry, values = self.place.entry, (*self.who, *more)
        if self.resigns:
            query, values = sql.TRIES[query], (*values, *self.who)
        self.place.entry = Message(self.name, sql.RESIGN, self.who)
        try:
            (text,), = await self.pool.run(connection, query, values, 0, self.give_up)
        except BaseException as error:
            if is_of_database(error) and not isinstance(error, ConnectionLost):
                self.place.entry = entry  # the call was rolled back
            elif not (self.pool.sqlite or isinstance(error, LOOP_ENDS)):
                self.place.unanswered_at = now()
            raise
        answer: Answer = json.loads(text)
        if answer["owned"]:
            self.me = (*self.name, int(answer["epoch"]), self.who[2])
            self.place.entry = release_of(self.me)
        elif self.resigns and "position" in answer:
            self.place.entry = None
        return answer

    async def campaign(self, connection: Connection) -> Answer:
        return await self.ask(connection, sql.CAMPAIGN, self.session.renewal.lease_ms,
                              self.session.label)

    async def once(self, connection: Connection, job: Job) -> Answer:
        answer = await self.ask(connection, sql.ONCE, job.tick, job.interval_ms,
                                self.session.renewal.lease_ms, self.session.label,
                                int((now() - self.began) * 1000))
        job.run = answer.get("run", "")
        if answer["state"] in ("done", "overtaken"):
            self.place.entry = None  # fence_once has resigned
        return answer
