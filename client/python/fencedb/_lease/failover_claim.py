"""Lets an owner end its key's wait after a failover, as docs/operations/failover.md explains.

If the server has changed while the lease is trusted, and nothing has ended that lease, the former
primary cannot have leased the key to anyone else. A claim of the next epoch tells the new one so.
A claim that is sent in any other case can leave two processes believing that they own the key."""
from .._clock import now
from .._connection import statements as sql
from .._connection.connection import Connection
from .._connection.secret import new_writer
from .._errors import ConnectionLost
from .states import Lease


def may_claim(lease: Lease) -> bool:
    is_standing = lease.standing
    is_trusted = now() < lease.lost_at
    is_unreleased = not lease.release_sent  # or a successor may have followed
    is_unrefused = not lease.superseded  # or the failover may have lost a successor or a depose
    return is_standing and is_trusted and is_unreleased and is_unrefused


async def end_failover_wait(connection: Connection, lease: Lease, limit: float) -> None:
    """Call just before the release. After ConnectionLost, call it again on a new connection."""
    if not may_claim(lease):
        return
    code = await error_code(connection, sql.CHECK, lease.me, limit)
    lease.note_refusal(code)
    if code == "ZF007" and may_claim(lease):
        # One step, because the background and a caller can be here at once.
        is_first = lease.claim_ticket.acquire(blocking=False)
        if is_first:
            successor = (*lease.name, lease.me[2] + 1, new_writer())
            await error_code(connection, sql.CLAIM, successor, limit)


async def error_code(connection: Connection, query: sql.Sql, values: tuple[object, ...],
                     limit: float) -> str | None:
    try:
        await connection.run(query, values, limit)
    except ConnectionLost:
        raise
    except Exception as error:
        return getattr(error, "code", None)
    return None
