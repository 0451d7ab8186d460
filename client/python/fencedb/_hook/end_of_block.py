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
from .._connection.postgresql import BROKEN, IDLE
from .._connection.transient_errors import is_disconnect
from .._errors import ConnectionLost, FenceError, Refused, UnknownOutcome
from .._lease.states import State
from .._logger import describe
from .._runtime import is_ended_thread
from .._transaction.application_drivers import Joined
from .._transaction.job_steps import JobSteps
from .._transaction.job_verdict import mark, not_done, warn_of_failure
from .._transaction.of_application import release_in, run_in
from .._transaction.of_owner import doubted
from .._transaction.ownership import Ownership
from .transaction_state import HookedTransaction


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


def hooked(ownership: Ownership) -> list[HookedTransaction]:
    return list(ownership.hooked)


async def forget_ended(ownership: Ownership) -> None:
    if any(is_ended_thread(one.connection.first_user) for one in hooked(ownership)):
        gc.collect()  # That thread's scoped_session would keep its transaction, and so the key.
    for one in hooked(ownership):
        if not one.connection.is_in_call() and one.connection.status() in (IDLE, BROKEN):
            one.after_unseen_end()
            await one.leave_owner()


def may_still_commit(ownership: Ownership, error: BaseException | None) -> bool:
    """A handle, a failed leader and an interrupted block have no caller that would commit."""
    lease = ownership.lease
    has_caller = not ownership.is_of_handle and (
        error is None or isinstance(error, (Exception, GeneratorExit)) and not lease.standing)
    return has_caller and not lease.loss()


async def status(ownership: Ownership, joined: Joined) -> str:
    return str((await ownership.ask_at_end(sql.STATUS, joined.xid))[0])


async def was_aborted(ownership: Ownership) -> bool:
    with suppress(Exception):
        return bool(ownership.lease.error and ownership.lease.error.code
                    and await status(ownership, ownership.joined[-1]) == "aborted")
    return False


async def outlasting_transaction(ownership: Ownership) -> HookedTransaction | Joined | None:
    """Returns the open transaction that must carry the mark or the release, if there is one."""
    hooked_ids = [one.txid for one in hooked(ownership)]
    found: list[HookedTransaction | Joined] = []
    if ownership.job:  # A step or `finish` depends on a joined transaction, even if it only read.
        found += [one for one in hooked(ownership)
                  if ownership.has_joined(one.txid) or await one.must_carry_mark(ownership.job)]
    found += [one for one in ownership.joined if one.may_be_open() and (
        one.sqlite or one.xid and one.xid not in hooked_ids
        and await status(ownership, one) == "in progress")]
    if len(found) > 1 or ownership.connection:
        raise FenceError("the block ended with several transactions open, or the owner's own;"
                         " end them inside it")
    return found[0] if found else None


async def end_normally(ownership: Ownership) -> None:
    if ownership.connection and not ownership.job:
        return
    if ownership.job:  # Without its mark the job would run again, so it outlasts a short outage.
        ownership.repeat_until = now() + ownership.session.seconds
    if transaction := await outlasting_transaction(ownership):
        ownership.require_key()
    if job := ownership.job:
        if not isinstance(transaction, HookedTransaction):
            await mark_now(ownership, job, transaction)
        elif not transaction.take_mark(job) or ownership.is_of_handle:
            raise not_done(job)
        ownership.job = None  # An enclosing with statement of this owner must not mark it again.
    if isinstance(transaction, Joined):
        await release_in(ownership, transaction)


async def mark_now(ownership: Ownership, job: JobSteps, inside: Joined | None) -> None:
    if not job.has_called_finish:  # After `finish`, the job may be done although the key is lost.
        ownership.require_key()
    lease = ownership.lease
    run: sql.Run = ownership.ask_at_end
    if inside:
        run = partial(run_in, ownership, inside)
    try:
        if await mark(job, lease, run):
            return warn_of_failure(job, lease)
    except Refused as refusal:
        lease.lose(refusal)
    except ConnectionLost as error:
        raise UnknownOutcome(f"cannot confirm that {job.describe()} of"
                             f" {describe(*lease.name)} is done: {error}") from None
    ownership.require_key()
    raise not_done(job)
