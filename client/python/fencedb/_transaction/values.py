"""An owner's named values, and the trim of its log."""
from __future__ import annotations

from .._arguments import integer, text
from .._connection import statements as sql
from .._connection.statements import Read, Sql
from .._errors import ConnectionLost, UnknownOutcome
from .own import Transaction
from .owner_calls import Ownership

PUT = Sql("SELECT fenced_put(?, ?, ?, ?, ?, ?)")
TRIM = Sql("SELECT fenced_drop_prefix(?, ?, ?, ?, ?)")
# A standby raises 25006 for the second column. The check that follows cannot do that for it,
# because a pooler may send the two statements to different servers.
GET = Read(f"SELECT ({sql.VALUE.sqlite})",
           f"SELECT ({sql.qualified(sql.VALUE.sqlite)}),"
           " CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.txid_current() END")


def value_name(name: str) -> str:
    """The view would take any other name for that of a missing value."""
    if not 1 <= (size := len(text("name", name).encode())) <= 255:
        raise ValueError(f"name must have 1 to 255 bytes, not {size}")
    return name


async def get(ownership: Ownership, name: str) -> bytes | None:
    value = (await ownership.ask(GET, *ownership.lease.name, value_name(name)))[0]
    await ownership.check()  # afterwards, so the value is not a successor's
    return None if value is None else bytes(value)


async def put(ownership: Ownership, name: str, value: bytes) -> None:
    await change(ownership, PUT, value_name(name), value)


async def trim(ownership: Ownership, through_idx: int) -> int:
    if (idx := integer("through_idx", through_idx)) < 0:
        raise ValueError(f"through_idx must be at least 0, not {idx}")
    return await change(ownership, TRIM, idx)


async def change(ownership: Ownership, query: Sql, *more: object) -> int:
    """Not in autocommit, where a call that is stuck in the network could undo a later one. A stuck
    COMMIT cannot, because the later change waits for its transaction."""
    lease, pool = ownership.lease, ownership.core.pool
    values = (*lease.me, *more)
    if ownership.connection:
        return int((await ownership.ask(query, *values))[0])
    plain = Ownership(ownership.core, *lease.name)  # like an append, this is no step of a job
    plain.lease, plain.turns = lease, ownership.turns
    answers: list[int] = []

    async def attempt() -> None:
        transaction = Transaction(plain, sql.BEGIN_READ_COMMITTED)
        connection = await transaction.begin()
        try:
            (answer,), = await connection.run(query, values, pool.patience, lease.loss)
        except BaseException as error:
            raise await transaction.abort(error)
        answers.append(int(answer))
        await transaction.commit()

    try:
        await attempt()
    except (ConnectionLost, UnknownOutcome) as first:
        if first is lease.error:  # an append's doubt has ended the ownership
            raise
        try:
            await attempt()
        except BaseException as error:
            if isinstance(first, ConnectionLost):
                raise
            raise ownership.in_doubt(error, appended=False) from None
    return max(answers)  # a repeat finds nothing to do if the first attempt was stored
