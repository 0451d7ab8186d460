"""A transaction that the application begins on its own connection, and gives to `assert_on`."""
from contextlib import suppress
from typing import Any

from .._clock import now
from .._connection import statements as sql
from .._connection.transient_errors import is_locked
from .._errors import FenceError
from .._lease.renewal import as_json, batches
from .._lease.session_state import left_open
from .application_drivers import Joined, join_transaction
from .ownership import Ownership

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
            await ownership.check()  # The snapshot may be older than the owner.
        elif (explained := await ownership.explain(error)) is error:
            raise
    raise explained


async def assert_on(ownership: Ownership, connection: object) -> Joined:
    ownership.require_key()
    joined = await join_transaction(connection, ownership.session.runtime.awaits)
    if joined.sqlite != ownership.session.pool.sqlite:
        raise TypeError("the connection must lead to the database that the key is in")
    ownership.joined = [*(one for one in ownership.joined
                          if one.db is not joined.db and one.may_be_open()), joined]
    if joined.sqlite:
        await renew_in(ownership, joined)
    else:
        _, joined.pid, joined.xid = await run_in(ownership, joined, sql.ASSERT_WITH_BACKEND,
                                                 *ownership.lease.me)
    ownership.lease.progress.restart()
    return joined


async def renew_in(ownership: Ownership, joined: Joined) -> None:
    """On SQLite this asserts too. As a write, it keeps renewals from outdating the snapshot."""
    renewal, lease = ownership.session.renewal, ownership.lease
    await run_in(ownership, joined, sql.RENEW, *lease.me,
                 renewal.lease_ms if lease.may_renew() else lease.shortest_ms())
    lease.progress.restart()  # This comes first, because `due` looks for stalls.
    if now() >= renewal.due_at:  # Busy transactions may be keeping the renewals out.
        with suppress(Exception):
            for batch in batches(renewal.due()):
                await joined.run(sql.RENEW_MANY, as_json(batch), renewal.lease_ms)
    renewal.pool.note_writing(joined.may_be_open)


async def finish_on(ownership: Ownership, connection: object) -> None:
    if not (job := ownership.job):
        raise RuntimeError("only an owner from session.once has a tick to finish")
    job.has_called_finish = True  # This comes first, or a call that fails would make the job done.
    joined = await assert_on(ownership, connection)
    await run_in(ownership, joined, sql.FINISH, *ownership.lease.me, job.run, None)


async def release_in(ownership: Ownership, joined: Joined) -> None:
    """Releases the key in a transaction that outlasts its block, so that both commit together."""
    lease, session = ownership.lease, ownership.session
    await run_in(ownership, joined, sql.ASSERT, *lease.me)  # A release may only return false.
    lease.release_sent = True
    await run_in(ownership, joined, sql.RELEASE, *lease.me)
    session.renewal.drop(lease)
    lease.log_released()
    left_open[(session.pool.place, *lease.name)] = lease.holder, joined.xid, lease.me
    session.waiters.note_release(lease.name)
    for oldest in list(left_open)[:-1000] if len(left_open) > 2000 else ():
        left_open.pop(oldest, None)
