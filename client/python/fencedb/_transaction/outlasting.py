"""Transactions of hooked connections that are still open when their owner's block ends.

Nothing here sends on those connections, because other threads or tasks may be using them."""
from __future__ import annotations

import os

from .._connection.postgresql import BROKEN, IDLE, INERROR
from .._errors import FenceError
from .._lease.own_traces import outlasted
from .assertion import CurrentAssertion
from .job_steps import JobSteps
from .owner_calls import Ownership


async def forget_ended(ownership: Ownership) -> None:
    for one in list(ownership.assertions):
        if not one.guard.calls and one.guard.status() in (IDLE, BROKEN):
            one.after_unseen_end()
            await one.detach()


async def open_writers(ownership: Ownership) -> list[CurrentAssertion]:
    joined = [one.xid for one in ownership.joined]  # a step, or `finish`, depends on these
    return [one for one in list(ownership.assertions)
            if one.txid in joined or one.guard.calls
            or await one.has_written(ownership.session.pool.ask) or one.is_ending]


def pass_mark(ownership: Ownership, job: JobSteps, writer: CurrentAssertion) -> None:
    """Lets the transaction mark the job as done, just before its COMMIT."""
    ownership.require_key()
    job.replace(writer.earlier, writer.step)
    writer.marks = job
    if (writer.is_ending or writer.guard.status() == INERROR or ownership.is_of_handle
            or job.has_failed() and not job.finished):
        raise FenceError(job.why_not_done())


async def pass_release(ownership: Ownership, error: BaseException | None) -> None:
    """Ends the renewals, and leaves the release to the transactions. A handle, a failed leader or
    an interrupted block has no caller that would commit them, so it does not wait."""
    lease, session = ownership.lease, ownership.session
    may_commit = not ownership.is_of_handle and (
        error is None or isinstance(error, (Exception, GeneratorExit)) and not lease.standing)
    if not ownership.assertions or not may_commit or lease.loss():
        return
    ownership.outlasted_in = os.getpid()
    session.renewal.drop(lease)
    outlasted.set((*(one for one in outlasted.get() if one.outlasted_in), ownership))
    if not ownership.assertions:  # another thread has just ended the last one
        ownership.outlasted_in = None
        await session.releases.release(lease, at_once=True)
