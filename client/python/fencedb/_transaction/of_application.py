"""An owner's with statement: the application's transactions inside it, and its end."""
from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Any

from .._clock import now
from .._connection import statements as sql
from .._connection.sqlite import has_once
from .._connection.transient_errors import is_disconnect, is_locked
from .._errors import ConnectionLost, FenceError, Refused
from .._lease.older_jobs import OlderCalls
from .._lease.renewal import as_json, batches
from .._lease.session_state import left_open
from .._lease.states import State
from .application_drivers import Joined, join_transaction
from .job_steps import JobSteps
from .of_owner import doubted, in_doubt
from .outlasting import forget_ended, open_writers, pass_mark, pass_release
from .owner_calls import Ownership

OUTDATED = ("the SQLite file is locked, or has changed since this transaction first read it;"
            " acquire the key before the transaction begins, and assert it before any read")


async def run_in(ownership: Ownership, joined: Joined, query: sql.Sql, *values: object) -> Any:
    try:
        return await joined.run(query, *values)
    except Exception as error:
        explained: Exception = FenceError(OUTDATED)
        if is_locked(error):
            raise explained from error
        if joined.sqlite and str(error).startswith(("ZF001", "ZF002", "ZF003", "ZF004")):
            await ownership.check()  # the snapshot may be older than the owner
        elif (explained := await ownership.explain(error)) is error:
            raise
    raise explained


async def assert_on(ownership: Ownership, connection: object) -> Joined:
    ownership.attempt()
    ownership.require_key()
    job, me = ownership.job, ownership.lease.me
    joined = await join_transaction(connection, ownership.session.runtime.awaits)
    if joined.sqlite != ownership.session.pool.sqlite:
        raise TypeError("the connection must lead to the database that the key is in")
    ownership.joined = [*(one for one in ownership.joined
                          if one.db is not joined.db and one.may_be_open()), joined]
    run = partial(run_in, ownership, joined)
    if joined.sqlite:
        await renew_in(ownership, joined)
        if job and not has_once(joined.db):
            job.calls = OlderCalls(job.calls, sqlite=True)
    if job:
        joined.xid = await job.step(run, me)
    elif not joined.sqlite:
        joined.xid = (await run(sql.JOIN, *me))[0]
    ownership.lease.progress.restart()
    return joined


async def renew_in(ownership: Ownership, joined: Joined) -> None:
    """On SQLite this asserts too. As a write, it keeps renewals from outdating the snapshot."""
    renewal, lease = ownership.session.renewal, ownership.lease
    await run_in(ownership, joined, sql.RENEW, *lease.me,
                 renewal.lease_ms if lease.may_renew() else lease.shortest_ms())
    lease.progress.restart()  # before `due` looks for stalls
    if now() >= renewal.due_at:  # busy transactions may be keeping the renewals out
        with suppress(Exception):
            for batch in batches(renewal.due()):
                await joined.run(sql.RENEW_MANY, as_json(batch), renewal.lease_ms)
    renewal.pool.note_writing(joined.may_be_open)


async def finish_on(ownership: Ownership, connection: object) -> None:
    if not (job := ownership.job):
        raise RuntimeError("only an owner from session.once has a tick to finish")
    joined = await assert_on(ownership, connection)
    await job.finish(partial(run_in, ownership, joined), ownership.lease.me)


async def leave(ownership: Ownership, error: BaseException | None) -> None:
    """Ends the with statement, and raises what it should raise instead of `error`."""
    lease = ownership.lease
    if lease.state is State.INHERITED:
        return
    try:
        await forget_ended(ownership)
        if error is None and (lease.state is not State.RELEASED or ownership.job):
            await end_normally(ownership)
        elif isinstance(error, Exception) and (ownership.joined or ownership.wrapped):
            if (explained := await ownership.explain(error)) is not error:
                if is_disconnect(error) and not await was_aborted(ownership):
                    raise doubted(lease.error or explained)
                raise explained
        await pass_release(ownership, error)
    finally:
        await ownership.give_up(at_once=not ownership.session.pool.may_block_itself() or not (
            ownership.connection or any(one.may_be_open() for one in ownership.joined)))


async def status(ownership: Ownership, joined: Joined) -> str:
    return str((await ownership.session.pool.ask(sql.STATUS, joined.xid))[0])


async def was_aborted(ownership: Ownership) -> bool:
    with suppress(Exception):
        return bool(ownership.lease.error and ownership.lease.error.code
                    and await status(ownership, ownership.joined[-1]) == "aborted")
    return False


async def end_normally(ownership: Ownership) -> None:
    if ownership.connection and not ownership.job:
        return
    hooked = [one.txid for one in list(ownership.assertions)]
    writers = await open_writers(ownership) if ownership.job else []
    still_open = [one for one in ownership.joined if one.may_be_open() and (
        one.sqlite or one.xid and one.xid not in hooked
        and await status(ownership, one) == "in progress")]
    if len(still_open) + len(writers) > 1 or ownership.connection:
        raise FenceError("the block ended with several transactions open, or the owner's own;"
                         " end them inside it")
    inside = still_open[0] if still_open else None
    if inside:
        ownership.require_key()
    if ownership.job:
        if writers:
            pass_mark(ownership, ownership.job, writers[0])
        else:
            await conclude(ownership, ownership.job, inside)
        ownership.job = None  # also for an enclosing with statement
    if inside:
        await release_in(ownership, inside)


async def conclude(ownership: Ownership, job: JobSteps, inside: Joined | None) -> None:
    if not job.finished:  # or it may be done although the key is lost
        ownership.require_key()
    lease, pool = ownership.lease, ownership.session.pool
    run: sql.Run = pool.ask
    if inside:
        run = partial(run_in, ownership, inside)
    try:
        if await job.conclude(run, lease.me):
            return
    except Refused as refusal:
        lease.lose(refusal)
    except ConnectionLost as error:
        raise in_doubt(lease, error, appended=False) from None
    ownership.require_key()
    raise FenceError(job.why_not_done())


async def release_in(ownership: Ownership, joined: Joined) -> None:
    lease, session = ownership.lease, ownership.session
    await run_in(ownership, joined, sql.ASSERT, *lease.me)  # a release does not raise a refusal
    lease.release_sent = True
    await run_in(ownership, joined, sql.RELEASE, *lease.me)
    session.renewal.drop(lease)
    lease.log_released()
    left_open[(session.pool.place, *lease.name)] = lease.holder, joined.xid, lease.me
    session.waiters.note_release(lease.name)
    for oldest in list(left_open)[:-1000] if len(left_open) > 2000 else ():
        left_open.pop(oldest, None)
