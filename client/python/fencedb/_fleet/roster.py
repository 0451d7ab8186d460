"""What the database says about a fleet: its members, and who owns a shard."""
from __future__ import annotations

import re
from typing import Any

from .._arguments import Key, key_text, shard_count, text
from .._connection import statements as sql
from .._connection.connection import GiveUp, never
from .._connection.pool import Pool, twice
from .._connection.statements import Sql
from .._errors import SetupError
from .._lease.session_state import Core
from .._logger import escape

MEMBER = re.compile("member/([1-9][0-9]*)/(0|[1-9][0-9]*)")
MASK = 2**64 - 1
TOO_OLD = ("a fleet needs Fence 0.3 or later in the database; upgrade it with ALTER EXTENSION fence"
           " UPDATE, with fencedb.sql_edition(), or on SQLite with fence_install()")
DISTRIBUTED = "a fleet cannot run on a database that Citus distributes; use shard spaces"


def shard_of(key: Key, shards: int) -> int:
    """Returns the key's shard, from 0 to `shards` - 1, as the SQL function `fence_shard` does. It
    sends nothing. Raises ValueError for an argument that is out of range.

    Args:
        key: 1 to 1,024 bytes.
        shards: The number of shards, 1 to 2^31 - 1.
    """
    data, state = key_text(key).encode(), 14695981039346656037
    if not 1 <= len(data) <= 1024:
        raise ValueError(f"key must have 1 to 1,024 bytes, not {len(data)}")
    for byte in len(data).to_bytes(8, "little") + data:  # FNV-1a
        state = (state ^ byte) * 1099511628211 & MASK
    for factor in 0xff51afd7ed558ccd, 0xc4ceb9fe1a85ec53:  # MurmurHash3's finalizer
        state = (state ^ state >> 33) * factor & MASK
    return (state ^ state >> 33) % shard_count(shards, most=2**31 - 1)


class Roster:
    """The answer to one query. Raises SetupError if the oldest member has another size."""

    def __init__(self, namespace: str, shards: int, rows: list[tuple[str, int, Any]]) -> None:
        self.labels: dict[str, str | None] = {key: label for key, _, label in rows}
        sized = [(found[1], key, epoch) for key, epoch, _ in rows
                 if (found := MEMBER.fullmatch(key))]
        if sized and sized[0][0] != str(shards):
            raise SetupError(f"the fleet '{escape(namespace)}' has {sized[0][0]} shards, not"
                             f" {shards}; to change the number, stop every member first")
        # Key and epoch, the oldest first.
        self.members = [(key, epoch) for size, key, epoch in sized if size == str(shards)]

    def free(self, count: int, prefix: str = "") -> list[str]:
        return [key for number in range(count) if (key := f"{prefix}{number}") not in self.labels]


async def read(pool: Pool, query: Sql, namespace: str, shards: int, *values: object,
               give_up: GiveUp = never) -> Roster:
    async def rows() -> Any:
        connection = await pool.take(0, give_up)
        try:
            if not connection.has_line:
                await connection.close()  # so that the next call notices an upgrade
                raise SetupError(TOO_OLD)
            return await pool.run(connection, query, (namespace, *values), 0, give_up)
        except Exception as error:
            if pool.sqlite and "no such table" in str(error):
                raise SetupError(TOO_OLD) from None
            raise
        finally:
            await pool.give(connection)
    return Roster(namespace, shards, await twice(rows))


async def read_first(core: Core, namespace: str, shards: int, give_up: GiveUp) -> Roster:
    await core.connect(give_up)
    pool = core.pool
    if not pool.sqlite and (await twice(lambda: pool.call(sql.DISTRIBUTED, (), give_up)))[0][0]:
        raise SetupError(DISTRIBUTED)
    return await read(pool, sql.OWNERS, namespace, shards, give_up=give_up)


async def locate(core: Core, namespace: str, shards: int, key: Key) -> str | None:
    namespace, shard = text("namespace", namespace), str(shard_of(key, shard_count(shards)))
    await core.open()
    return (await read(core.pool, sql.LOCATE, namespace, shards, shard)).labels.get(shard)
