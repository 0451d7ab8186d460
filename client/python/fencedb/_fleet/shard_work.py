"""Runs the application's work for each shard of a member, and pauses shards whose work fails."""
import inspect
import logging
from functools import partial

from .._clock import now
from .._connection.transient_errors import has_transient_cause
from .._current import only_within
from .._errors import UnknownOutcome
from .._hook.current_block import Block
from .._lease.work_pause import NO_PAUSE, doubled_pause, has_full_disk, kept_pause
from .._logger import summary
from .member import WRONG_WORK, Member
from .shard import HeldShard


def hold(member: Member, shard: HeldShard) -> None:
    shard.public = member.shard_for(shard)
    # Before the shard is held, or its drain could end without the work.
    works = member.work is not None and not member.must_leave() and shard.admit(member)
    member.held[shard.number] = member.latest[shard.number] = shard
    if works:
        with only_within(()):
            shard.task = member.runtime.spawn(partial(serve, member, shard))


async def serve(member: Member, shard: HeldShard) -> None:
    assert member.work is not None
    shard.lease.progress.worker, began = member.runtime.me(), now()
    member.working.add(shard)
    try:
        async with Block(shard.ownership, shard.public):
            result = member.work(shard.public)
            if inspect.isawaitable(result) == member.runtime.awaits and not (
                    inspect.isgenerator(result) or inspect.isasyncgen(result)):
                await member.runtime.result(result)
            else:
                if inspect.iscoroutine(result):
                    result.close()
                member.fail(TypeError(WRONG_WORK))
        member.pauses.pop(shard.number, None)
    except BaseException as error:
        member.pauses[shard.number] = kept_pause(member.pauses.get(shard.number, NO_PAUSE), began,
                                                 member.interval)
        if not shard.has_caused(error):
            shard.failed = True
            report(member, shard, error)
        shard.stop()
        if not isinstance(error, Exception):
            raise
    finally:
        shard.lease.progress.worker = None
        member.working.discard(shard)
        shard.dismiss(member)


def report(member: Member, shard: HeldShard, error: BaseException) -> None:
    pauses = has_full_disk(error) or not (  # an outage hits every shard, so it causes no pause
        isinstance(error, UnknownOutcome) or has_transient_cause(error))
    if pauses:
        member.pauses[shard.number] = doubled_pause(member.pauses[shard.number], member.interval)
    shard.lease.log(logging.ERROR if pauses else logging.WARNING, "work-failed",
                    "stopping shard %s of %s, because its work failed: %s", shard.number,
                    member.name, summary(error), exc_info=error if pauses else None)
