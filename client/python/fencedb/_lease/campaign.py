"""Waiting for a key: first in the session's queue, and then by polls in the key's line."""
import math
from functools import partial

from .._clock import now
from .._connection.deadline import NO_ANSWER
from .._connection.dial import repeated
from .._connection.pool import twice
from .._connection.transient_errors import is_contention
from .._errors import ConnectionLost, Locked, Unconfirmed, UnknownOutcome
from .._fork import notice_fork
from .._logger import LONG_WAIT
from .._runtime import Detached, GiveUp, never
from .._timing import EAGER_POLL_PAUSE, EAGER_WAIT, LONGEST_POLL_PAUSE
from .candidate import Candidate
from .job import Answer
from .outcome import Outcome
from .own_traces import IN_TRANSACTION, OwnTraces
from .poll import Poll, log_waiting
from .release_queue import Message
from .wait_limit import WaitLimit
from .waiters import Place, Queue, Waiter


async def acquire(candidate: Candidate, wait: float, has_led: bool = False,
                  give_up: GiveUp = never) -> Answer:
    """Returns the last poll's answer. The key is then owned, unless the owner's job is not due
    or `give_up()` holds.

    Once a campaign has been answered, no error of the database ends the call. `lead` carries that
    from term to term by passing `has_led`, and needs to keep nothing else."""
    notice_fork()
    campaign = Campaign(candidate, wait, give_up)
    try:
        try:
            await campaign.join(has_led)
            return await campaign.run()
        finally:
            await campaign.leave()
    except BaseException as error:
        if candidate.lease.me:
            await candidate.give_up()
        raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error


class Campaign(Waiter):
    queue: Queue

    def __init__(self, candidate: Candidate, wait: float, give_up: GiveUp) -> None:
        super().__init__()
        self.candidate, self.give_up, self.name = candidate, give_up, candidate.lease.name
        self.session = session = candidate.session
        # A poll can outlast its call, and the session may have started afresh by then.
        self.pool, self.releases, self.waiters = session.pool, session.releases, session.waiters
        self.began, self.limit, self.endless = now(), WaitLimit(session, wait), wait == math.inf
        self.caller = session.runtime.me()
        self.traces = OwnTraces(candidate, self.caller, self.endless)
        # Otherwise a mistyped address would look like a key that is never free.
        self.awaits_database = candidate.lease.standing or not self.endless
        job = candidate.job
        self.kind: object = job and (job.tick, job.interval_ms)  # of its queue
        self.is_try = wait <= 0
        self.is_alone = self.is_try  # in a queue of its own
        self.poll: Poll | None = None  # its latest
        self.polling: Detached | None = None
        self.outcome = Outcome({})
        self.deadlock: str | None = None
        self.polled = self.told = False

    async def join(self, has_led: bool) -> None:
        """A call passes the queue if those ahead of it may be waiting for its caller."""
        self.session.sleepers.append(self.wake)
        in_signal_handler = self.waiters.callers.setdefault(self.caller, self) is not self
        if self.is_alone or in_signal_handler or self.pool.may_block_itself() or (
                self.name in self.waiters.queues
                and (self.traces.deadlock() or await self.traces.is_left_open_by_caller())):
            self.is_alone, self.kind = True, object()
        self.queue = self.waiters.join(self, self.name, self.kind)
        if has_led:  # a leader has its own session
            self.queue.answered, self.queue.began = True, -math.inf

    async def run(self) -> Answer:
        may_poll = await self.reach_front()
        while not self.give_up():
            self.session.require_open()
            if refusal := self.pool.dialer.lasting_refusal(self.queue.began):
                raise refusal
            if may_poll:
                await self.attempt()
            if self.poll and self.outcome.is_win():
                self.poll.begin_lease()
            if self.outcome.is_win() or self.outcome.skips_job():
                return self.outcome.answer
            if self.give_up():
                break
            if self.deadlock or self.limit.is_over():
                raise await self.last_error()
            self.log()
            await self.pause()
            may_poll = await self.take_turn()
        return {"owned": False}

    def is_stopped(self) -> object:
        return self.session.closed or self.give_up()

    async def reach_front(self) -> bool:
        """False if the wait ends behind other calls. It then has the outcome of their last poll."""
        queue = self.queue

        def is_decided() -> object:
            failure = queue.outcome and queue.outcome.failure
            if isinstance(failure, ConnectionLost) and not self.outlasts(failure):
                raise self.session.final(repeated(failure))
            return (queue.calls[0] is self or queue.outcome and self.limit.is_over()
                    or self.is_stopped())
        if not await self.limit.until(is_decided, self.sleepers):
            self.outcome = self.silence()
        elif queue.outcome and self.limit.is_over():
            self.outcome = queue.outcome
        else:
            return True
        return False

    async def take_turn(self) -> bool:
        """Keeps the polls for busy keys from crowding out other calls. False if the wait ends
        first, with its last outcome, unless the database has stopped answering."""
        def may_poll() -> bool:
            return bool(self.waiters.has_turn(self) or self.queue.was_released or self.is_stopped()
                        or self.pool.dialer.lasting_refusal(self.queue.began))
        if self.is_alone:
            return True
        self.waiters.turns.append(self)
        if not await self.limit.until(lambda: may_poll() or self.pool.answered_at > self.limit.end,
                                      self.sleepers):
            self.outcome = self.silence()
        return may_poll() or not self.limit.is_over()

    def silence(self) -> Outcome:
        """For a call that can wait no longer for the answer to a poll."""
        if self.pool.sqlite:
            return Outcome({}, locked=True)
        failure = self.queue.outcome and self.queue.outcome.failure
        return Outcome({}, repeated(failure) if isinstance(failure, ConnectionLost)
                       else ConnectionLost(NO_ANSWER))

    async def attempt(self) -> None:
        """Polls, and notes the outcome."""
        self.poll = poll = Poll(self.candidate, self.queue, self.began, self.limit.end,
                                self.give_up, self.is_try)
        try:
            await self.session.connect(self.give_up)
            self.polling = Detached(partial(self.send, poll))
            has_ended = await self.limit.run(self.polling)
            self.outcome = Outcome(poll.answer) if has_ended else self.silence()
        except Exception as error:
            self.outcome = Outcome(poll.answer, error)
            if not self.outlasts(error):
                raise self.session.final(error)
        if self.outcome.is_win():
            self.queue.report(Outcome({"owned": False, "label": self.session.label,
                                       "remaining_ms": self.session.renewal.lease_ms}))
        elif not self.deadlock:
            self.queue.report(self.outcome)
            if not self.polled and not self.outcome.failure:
                self.polled, self.deadlock = True, self.traces.deadlock()

    async def send(self, poll: Poll) -> None:
        has_newcomer, self.queue.has_newcomer = self.queue.has_newcomer, False
        self.queue.was_released = False  # also if it fails, or no pause would follow
        if (has_newcomer or not self.polled) and not await self.traces.clear() and not self.polled:
            self.deadlock = IN_TRANSACTION
        else:
            await twice(poll.run)

    def outlasts(self, error: Exception) -> bool:
        """Whether another poll follows this error, if the wait has time left."""
        if isinstance(error, Locked):  # it may be a deadlock, which only a limit would end
            return not self.endless
        return is_contention(error) or self.session.outlasts(error, self.queue.answered) and bool(
            self.session.settings or self.awaits_database)

    async def pause(self) -> None:
        self.waiters.end_turn(self)
        place, failure = self.queue.place, self.outcome.failure
        if place.position != (position := self.outcome.answer.get("position", 1)):
            place.position, place.moved_at = position, now()
        pause = max((now() - place.moved_at) / 10, 0.002 * position, 0.05 * bool(failure))
        if self.waiters.holds(self.name):  # its release wakes this call, but a depose does not
            pause = LONGEST_POLL_PAUSE
        elif position == 1 and now() < self.began + EAGER_WAIT and not (failure
                                                                        or self.pool.sqlite):
            pause = min(pause, EAGER_POLL_PAUSE * len(self.waiters.queues))
        end = min(now() + min(pause, LONGEST_POLL_PAUSE), self.limit.end)

        def is_due() -> object:
            return now() >= end or self.queue.was_released or self.is_stopped()
        while not is_due():
            await self.session.runtime.sleep(end - now(), self.sleepers, is_due)

    def log(self) -> None:
        outcome, outage = self.outcome, self.pool.outage
        if outcome.failure and outcome.is_outage():
            outage.failed(self.queue, outcome.failure)
        elif not self.told and now() >= max(self.began + LONG_WAIT, outage.failover_told_until):
            self.told = True
            log_waiting(self.candidate, outcome)

    async def last_error(self) -> Exception:
        outcome, failure = self.outcome, self.outcome.failure
        if failure and not is_contention(failure):
            if self.poll:
                return self.session.final(failure)
            if not outcome.locked:
                return self.session.final(repeated(failure))
        self.waiters.end_turn(self)
        if reading := outcome.reading:
            await self.limit.until(reading.has_ended, reading.sleepers)
        elif not outcome.locked:
            outcome.reading = Detached(partial(outcome.read_record, self.pool, self.name))
            await self.limit.run(outcome.reading)
        return outcome.contended(*self.name, self.deadlock)

    async def leave(self) -> None:
        """A poll that is under way keeps the front of the queue, so that nothing overtakes it."""
        polling, entry = self.polling, None
        try:
            if self.waiters.callers.get(self.caller) is self:
                del self.waiters.callers[self.caller]
            if self.wake in self.session.sleepers:
                self.session.sleepers.remove(self.wake)
            if self.poll and polling:
                self.poll.is_wanted = False
                polling.withdraw()
            if polling and not polling.ended and self.queue.place.entry and (
                    self.queue.calls == [self]):  # the process may be about to exit
                self.limit.end_now()
                await self.limit.until(polling.has_ended, polling.sleepers)
        finally:
            if polling and not polling.ended:
                polling.then(self.leave_late)
            else:
                entry = self.pass_place_on()
        if entry:
            await self.limit.run(
                Detached(partial(self.releases.deliver, entry, not self.outcome.locked)))

    def leave_late(self) -> None:
        if self.pass_place_on():
            self.releases.start()

    def pass_place_on(self) -> Message | None:
        """Leaves the queue. If no call inherits the place, it queues and returns what ends it."""
        if self.candidate.lease.me:
            self.queue.place = Place(self.name)
        if not (ended := self.waiters.leave(self, self.name, self.kind)):
            return None
        self.pool.outage.forget(ended)
        place = ended.place
        self.releases.keep_resigning(place.who, place.unanswered_at)
        if place.entry:
            self.releases.queue(place.entry)
        return place.entry
