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


def hold(member: Member, shard: HeldShard) -> None:
    shard.public = member.shard_for(shard)
    # Before the shard is held, or its drain could end without the work.
    works = member.work is not None and not member.must_leave() and shard.admit(member)
    member.held[shard.number] = member.latest[shard.number] = shard
    if works:
        shard.task = member.runtime.spawn(partial(serve, member, shard))


async def serve(member: Member, shard: HeldShard) -> None:
    assert member.work is not None
    shard.lease.progress.worker, began = member.runtime.me(), now()
    member.working.add(shard)
    try:
        result = member.work(shard.public)
        if inspect.isawaitable(result) == member.runtime.awaits and not (
                inspect.isgenerator(result) or inspect.isasyncgen(result)):
            await member.runtime.result(result)
            member.pauses.pop(shard.number, None)
        else:
            if inspect.iscoroutine(result):
                result.close()
            member.fail(TypeError(WRONG_WORK))
    except BaseException as error:
        if now() - began >= LONGEST_PAUSE * member.interval:
            member.pauses.pop(shard.number, None)
        if not shard.has_caused(error):
            shard.failed = True
            report(member, shard.number, error)
        shard.stop()
        if not isinstance(error, Exception):
            raise
    finally:
        shard.lease.progress.worker = None
        member.working.discard(shard)
        shard.dismiss(member)


def report(member: Member, number: int, error: BaseException) -> None:
    failed = f"stopping shard {number} of {member.name}, because its work failed"
    if isinstance(error, UnknownOutcome) or has_transient_cause(error):
        warn("%s: %s", failed, summary(error))  # no pause, because an outage hits every shard
    else:
        intervals = min(2 * member.pauses.get(number, (1, 0))[0], LONGEST_PAUSE)
        member.pauses[number] = intervals, now() + intervals * member.interval
        logger.error("%s", failed, exc_info=error)
