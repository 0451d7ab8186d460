"""Runs the application's work for each shard of a member, and pauses shards whose work fails."""
import inspect
from functools import partial

from .._clock import now
from .._connection.transient_errors import has_transient_cause
from .._errors import UnknownOutcome
from .._logger import logger, summary, warn
from .member import WRONG_WORK, Member
from .shard import HeldShard

LONGEST_PAUSE = 32  # intervals for which a shard whose work keeps failing is not taken


class Workers:
    def __init__(self, member: Member) -> None:
        self.member, self.runtime = member, member.runtime
        self.pauses: dict[int, tuple[int, float]] = {}  # of failed shards: intervals, and the end

    def paused(self) -> set[str]:
        return {str(number) for number, (_, end) in self.pauses.copy().items() if now() < end}

    def begin(self, shard: HeldShard) -> None:
        member = self.member
        shard.public = member.shard_for(shard)
        # Before the shard is held, or its drain could end without the work.
        works = member.work is not None and not member.must_leave() and shard.admit(self)
        member.held[shard.number] = member.latest[shard.number] = shard
        if works:
            shard.task = self.runtime.spawn(partial(self.serve, shard))

    async def serve(self, shard: HeldShard) -> None:
        assert self.member.work is not None
        shard.lease.progress.worker, began = self.runtime.me(), now()
        self.member.working.add(shard)
        try:
            result = self.member.work(shard.public)
            if inspect.isawaitable(result) == self.runtime.awaits and not (
                    inspect.isgenerator(result) or inspect.isasyncgen(result)):
                await self.runtime.result(result)
                self.pauses.pop(shard.number, None)
            else:
                if inspect.iscoroutine(result):
                    result.close()
                self.member.fail(TypeError(WRONG_WORK))
        except BaseException as error:
            if now() - began >= LONGEST_PAUSE * self.member.interval:
                self.pauses.pop(shard.number, None)
            if not shard.has_caused(error):
                shard.failed = True
                self.report(shard.number, error)
            shard.stop()
            if not isinstance(error, Exception):
                raise
        finally:
            shard.lease.progress.worker = None
            self.member.working.discard(shard)
            shard.dismiss(self)

    def report(self, number: int, error: BaseException) -> None:
        failed = f"stopping shard {number} of {self.member.name}, because its work failed"
        if isinstance(error, UnknownOutcome) or has_transient_cause(error):
            warn("%s: %s", failed, summary(error))  # no pause, because an outage hits every shard
        else:
            intervals = min(2 * self.pauses.get(number, (1, 0))[0], LONGEST_PAUSE)
            self.pauses[number] = intervals, now() + intervals * self.member.interval
            logger.error("%s", failed, exc_info=error)
