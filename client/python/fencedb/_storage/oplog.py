"""Appends to an owner's log, reads it and trims it."""
from typing import Any

from .._arguments import integer
from .._connection import statements as sql
from .._errors import ConnectionLost, FenceError
from .._logger import describe
from .._transaction.of_owner import in_doubt
from .._transaction.ownership import Ownership
from .values import change

TRIM = sql.Sql("SELECT fenced_drop_prefix(?, ?, ?, ?, ?)")
LAST_IDX = 2**63 - 1


async def append(ownership: Ownership, payload: bytes) -> int:
    if ownership.connection or not ownership.turns:
        return await append_now(ownership, payload)
    try:  # It takes a turn as a transaction does, or writers would keep the fleet's calls out.
        await ownership.turns.take(ownership)
        return await append_now(ownership, payload)
    finally:
        ownership.end_turn()


async def append_now(ownership: Ownership, payload: bytes) -> int:
    pool, lease, idx = ownership.session.pool, ownership.lease, ownership.last + 1
    values = lease.me + (idx, payload)
    if ownership.connection:
        await ownership.call(sql.APPEND, *values)
        ownership.last = idx
        lease.progress.restart()
        return idx
    await ownership.session.renewal.make_way()
    ownership.require_key()
    try:  # A failure to connect leaves no doubt about the entry.
        connection = await pool.take(0, lease.loss, spare=bool(ownership.turns))
    except ConnectionLost as error:
        raise lease.error or error
    try:
        try:
            await pool.run(connection, sql.APPEND, values, 0, lease.loss)
        finally:
            await pool.give(connection)
    except ConnectionLost:
        try:
            ownership.require_key()  # The database stores a repeat only once.
            await pool.call(sql.APPEND, values, lease.loss)
        except BaseException as error:
            raise in_doubt(lease, error, appended=True) from None
    except Exception as error:
        raise ownership.noted(error)
    except BaseException as error:
        raise in_doubt(lease, error, appended=True)
    ownership.last = ownership.stored = idx
    lease.progress.restart()
    return idx


async def read_page(ownership: Ownership, from_idx: int) -> Any:
    """Raises if `from_idx` was trimmed, or if the log ends before an entry that it should have."""
    if from_idx > LAST_IDX:
        return []
    rows = await ownership.call(sql.READ, *ownership.lease.name, from_idx)
    stored, name = ownership.stored, ownership.lease.name
    if 1 <= from_idx <= ownership.last and not (rows and rows[0][0] == from_idx):
        await require_untrimmed(ownership, from_idx)
    if not (rows or max(from_idx, 1) > stored
            or await ownership.ask(sql.TRIMMED, *name, stored, stored)):
        await ownership.check()  # The key may have been deleted.
        raise FenceError(f"the log of {describe(*name)} was not read up to idx {stored}, which"
                         " was stored; send reads to the primary, and run fence_doctor there")
    return rows


async def require_untrimmed(ownership: Ownership, idx: int) -> None:
    # Servers before 0.11.0 lack the function, and a failed call would abort an open transaction.
    if (await ownership.ask(sql.LACKS_TRIMMED))[0]:
        return
    through, = await ownership.ask(sql.TRIMMED_THROUGH, *ownership.lease.name)
    if idx <= (through or 0):
        raise FenceError(f"the log of {describe(*ownership.lease.name)} was trimmed through idx"
                         f" {through}, so it cannot be read from idx {idx}; read a newer snapshot,"
                         " or pass no first idx to read what remains")


async def trim(ownership: Ownership, through_idx: int) -> int:
    if (idx := integer("through_idx", through_idx)) < 0:
        raise ValueError(f"through_idx must be at least 0, not {idx}")
    return await change(ownership, TRIM, idx)
