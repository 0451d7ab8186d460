"""Runs the application's work for each shard of a member, and pauses shards whose work fails."""
from __future__ import annotations

import inspect
from functools import partial

from .._errors import UnknownOutcome, passes
from .._logger import logger, summary, warn
from .._runtime import now
from .member import WRONG_WORK, Member
from .shard import Tenure

LONGEST_PAUSE = 32  # intervals for which a shard whose work keeps failing is not taken


class Workers:
    def __init__(self, member: Member) -> None:
        self.member, self.runtime = member, member.runtime
        self.pauses: dict[int, tuple[int, float]] = {}  # of failed shards: intervals, and the end

    def paused(self) -> set[str]:
        return {str(number) for number, (_, end) in self.pauses.copy().items() if now() < end}

    def begin(self, tenure: Tenure) -> None:
        member = self.member
        tenure.shard = member.shard_for(tenure)
        # Before the shard is held, or its drain could end without the work.
        works = member.work is not None and not member.must_leave() and tenure.admit(self)
        member.held[tenure.number] = member.latest[tenure.number] = tenure
        if works:
            tenure.task = self.runtime.spawn(partial(self.serve, tenure))

    async def serve(self, tenure: Tenure) -> None:
        assert self.member.work is not None
        tenure.lease.clock.worker, began = self.runtime.me(), now()
        self.member.working.add(tenure)
        try:
            result = self.member.work(tenure.shard)
            if inspect.isawaitable(result) == self.runtime.awaits and not (
                    inspect.isgenerator(result) or inspect.isasyncgen(result)):
                await self.runtime.result(result)
                self.pauses.pop(tenure.number, None)
            else:
                if inspect.iscoroutine(result):
                    result.close()
                self.member.fail(TypeError(WRONG_WORK))
        except BaseException as error:
            if now() - began >= LONGEST_PAUSE * self.member.interval:
                self.pauses.pop(tenure.number, None)
            if not tenure.has_caused(error):
                tenure.failed = True
                self.report(tenure.number, error)
            tenure.stop()
            if not isinstance(error, Exception):
                raise
        finally:
            tenure.lease.clock.worker = None
            self.member.working.discard(tenure)
            tenure.dismiss(self)

    def report(self, number: int, error: BaseException) -> None:
        failed = f"stopping shard {number} of {self.member.name}, because its work failed"
        if isinstance(error, UnknownOutcome) or passes(error):  # an outage hits every shard
            warn("%s: %s", failed, summary(error))
        else:
            intervals = min(2 * self.pauses.get(number, (1, 0))[0], LONGEST_PAUSE)
            self.pauses[number] = intervals, now() + intervals * self.member.interval
            logger.error("%s", failed, exc_info=error)
