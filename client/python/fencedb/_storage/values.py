"""An owner's named values."""
from typing import Any

from .._arguments import short_text
from .._connection import statements as sql
from .._errors import ConnectionLost, UnknownOutcome
from .._transaction.of_owner import in_doubt, run_alone
from .._transaction.ownership import Ownership

PUT = sql.Sql("SELECT fenced_put(?, ?, ?, ?, ?, ?)")
VALUE = "SELECT value FROM fenced_values WHERE namespace = ? AND key = ? AND name = ?"
# A standby raises 25006 for the second column. The check that follows cannot do that for it,
# because a pooler may send the two statements to different servers.
GET = sql.Read(f"SELECT ({VALUE})",
               f"SELECT ({sql.qualified(VALUE)}),"
               " CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.txid_current() END")


async def get(ownership: Ownership, name: str) -> bytes | None:
    value = (await ownership.ask(GET, *ownership.lease.name, short_text("name", name)))[0]
    await ownership.check()  # The check comes last, so that the value is not a successor's.
    return None if value is None else bytes(value)


async def put(ownership: Ownership, name: str, value: bytes) -> None:
    await change(ownership, PUT, short_text("name", name), value)


async def change(ownership: Ownership, query: sql.Sql, *more: object) -> int:
    """It avoids autocommit, where a call that is stuck in the network could undo a later one. A
    stuck COMMIT cannot, because the later change waits for its transaction."""
    lease, values = ownership.lease, (*ownership.lease.me, *more)
    if ownership.connection:
        return int((await ownership.ask(query, *values))[0])
    plain = Ownership(ownership.session, *lease.name)  # Like an append, this is no step of a job.
    plain.lease, plain.turns = lease, ownership.turns
    answers: list[Any] = []
    try:
        await run_alone(plain, query, values, answers)
    except (ConnectionLost, UnknownOutcome) as first:
        if first is lease.error:  # An append's doubt has ended the ownership.
            raise
        try:
            await run_alone(plain, query, values, answers)
        except BaseException as error:
            if isinstance(first, ConnectionLost):
                raise
            raise in_doubt(lease, error, appended=False) from None
    return int(max(answers))  # A repeat finds nothing to do if the first attempt was stored.
