"""The end of an owner's with statement: it marks the job, and releases the key.

One transaction of the application may outlast the block. A release on another connection would make
its COMMIT fail, so the mark and the release are left to that transaction. The hook sees its end,
and releases afterwards. Nobody sees the end of one from `assert_on`, so it gets both at once.

Nothing here sends on a hooked connection, because another thread or task may be using it."""
import gc
from contextlib import suppress
from functools import partial

from .._clock import now
from .._connection import statements as sql
from .._connection.postgresql import BROKEN, IDLE, INERROR
from .._connection.transient_errors import is_disconnect
from .._errors import ConnectionLost, FenceError, UnknownOutcome
from .._lease.job import Job
from .._lease.states import State
from .._logger import describe
from .._runtime import is_ended_thread
from .._transaction.application_drivers import Joined
from .._transaction.of_application import release_in, run_in
from .._transaction.of_owner import doubted
from .._transaction.ownership import Ownership
from .current_block import current_blocks
from .transaction_state import HookedTransaction

SEVERAL = "the block ended with several transactions open, or the owner's own; end them inside it"
STILL_OPEN = "a transaction that cannot carry its mark is still open; commit it inside the block"
ABORTED = ("it has left a transaction open that is aborted; roll that back inside the block, or let"
           " its error leave the work")


async def end_ownership(ownership: Ownership, error: BaseException | None) -> None:
    """Raises what the with statement should raise instead of `error`, if anything."""
    lease = ownership.lease
    if lease.state is State.INHERITED:
        return
    try:
        await forget_ended(ownership)
        if error is None and (lease.state is not State.RELEASED or ownership.job):
            await end_normally(ownership)
        elif isinstance(error, Exception) and ownership.has_asserted_for_application():
            if (explained := await ownership.explain(error)) is not error:
                if is_disconnect(error) and not await was_aborted(ownership):
                    raise doubted(lease.error or explained)
                raise explained
        if ownership.hooked and may_still_commit(ownership, error):
            await ownership.leave_release_to_hook()
    finally:
        await ownership.give_up(at_once=not ownership.session.pool.may_block_itself() or not (
            ownership.connection or any(one.may_be_open() for one in ownership.joined)))


async def forget_ended(ownership: Ownership) -> None:
    if any(is_ended_thread(one.connection.first_user) for one in list(ownership.hooked)):
        gc.collect()  # That thread's scoped_session would keep its transaction, and so the key.
    for one in list(ownership.hooked):
        if not one.connection.is_in_call() and one.connection.status() in (IDLE, BROKEN):
            await one.leave_owner()


def may_still_commit(ownership: Ownership, error: BaseException | None) -> bool:
    """A handle, a failed leader and an interrupted block have no caller that would commit."""
    lease = ownership.lease
    has_caller = not ownership.is_of_handle and (
        error is None or isinstance(error, (Exception, GeneratorExit)) and not lease.standing)
    return has_caller and not lease.loss()


async def status(ownership: Ownership, xid: int) -> str:
    return str((await ownership.ask_at_end(sql.STATUS, xid))[0])


async def was_aborted(ownership: Ownership) -> bool:
    with suppress(Exception):
        return bool(ownership.lease.error and ownership.lease.error.code
                    and await status(ownership, ownership.joined[-1].xid) == "aborted")
    return False


async def must_carry_mark(ownership: Ownership, job: Job, one: HookedTransaction) -> bool:
    """An aborted transaction cannot, and keeps the job due unless its first statement failed."""
    if one.connection.is_in_call():
        return True
    if one.connection.status() != INERROR:
        if ownership.has_joined(one.txid) or (
                await ownership.ask_at_end(sql.HAS_WRITTEN, one.pid))[0]:
            return True
        if await status(ownership, one.txid) != "aborted":  # Its backend may have ended unnoticed.
            return False
    if one.has_run_statement:
        job.keep_due(ABORTED)
    return False


async def is_in_progress(ownership: Ownership, joined: Joined) -> bool:
    """Call if the driver has a transaction open, which may be a later one than was asserted."""
    found = await status(ownership, joined.xid)
    if ownership.job and found != "committed" and (
            await joined.is_aborted()
            or found == "aborted" and not await ownership.ask_at_end(sql.BACKEND, joined.pid)):
        ownership.job.keep_due(ABORTED)
        return False
    return found == "in progress"


async def outlasting_transaction(ownership: Ownership) -> HookedTransaction | Joined | None:
    """Returns the open transaction that must carry the mark or the release, if there is one."""
    job, hooked = ownership.job, list(ownership.hooked)
    hooked_ids = [one.txid for one in hooked if one.txid]
    found: list[HookedTransaction | Joined] = [
        one for one in hooked if job and await must_carry_mark(ownership, job, one)]
    found += [one for one in ownership.joined if one.may_be_open() and (
        one.sqlite or one.xid not in hooked_ids and await is_in_progress(ownership, one))]
    if len(found) > 1 or ownership.connection:
        raise job.not_done(SEVERAL) if job and not job.has_called_finish else FenceError(SEVERAL)
    return found[0] if found else None


async def end_normally(ownership: Ownership) -> None:
    if job := ownership.job:
        job.note_return()
        # Without its mark the job would run again, so it outlasts a short outage.
        ownership.repeat_until = now() + ownership.session.seconds
    elif ownership.connection:
        return
    if transaction := await outlasting_transaction(ownership):
        ownership.require_key()
    if job:
        if not job.has_called_finish:  # After `finish`, that transaction alone decides.
            require_done(ownership, job)
        if not isinstance(transaction, HookedTransaction):
            await mark_now(ownership, job, transaction)
        elif not transaction.take_mark(job) or ownership.is_of_handle:
            raise job.not_done(STILL_OPEN)
        ownership.job = None  # An enclosing with statement of this owner must not mark it again.
    if isinstance(transaction, Joined):
        await release_in(ownership, transaction)


def require_done(ownership: Ownership, job: Job) -> None:
    ownership.require_key()
    for block in current_blocks():
        if not block.ended and block.ownership.lease.loss() and block.ownership.lease.lost:
            block.require()
    if any(one.has_owned_transaction() and one.status() not in (IDLE, BROKEN)
           for one in list(job.wrapped)):
        job.keep_due(STILL_OPEN)
    if job.why_due:
        raise job.not_done(job.why_due)


async def mark_now(ownership: Ownership, job: Job, inside: Joined | None) -> None:
    lease = ownership.lease
    try:
        await job.mark(partial(run_in, ownership, inside) if inside else ownership.ask_at_end,
                       lease)
    except ConnectionLost as error:
        raise UnknownOutcome(f"cannot confirm that {job.describe()} of"
                             f" {describe(*lease.name)} is done: {error}") from None
    except FenceError as error:
        ownership.noted(error)
        raise lease.loss() or error from None
    job.warn_of_failure(lease)
