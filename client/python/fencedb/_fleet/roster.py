"""What the database says about a fleet: its members, and who owns a shard."""
import re
from typing import Any

from .._arguments import Key, shard_count, text
from .._connection import statements as sql
from .._connection.pool import Pool, twice
from .._errors import SetupError
from .._lease.session_state import SessionState
from .._logger import escape
from .._runtime import GiveUp, never
from .hash import shard_of

MEMBER = re.compile("member/([1-9][0-9]*)/(0|[1-9][0-9]*)")
NOT_INSTALLED = "Fence is not installed in this file; run SELECT fence_install()"
RESIZING = "to change the number, stop every member first"


def is_resized(error: Exception) -> bool:
    return isinstance(error, SetupError) and str(error).endswith(RESIZING)


class Roster:
    """The answer to one query. Raises SetupError if the oldest member has another size."""

    def __init__(self, namespace: str, shards: int, rows: list[tuple[str, int, Any]]) -> None:
        self.labels: dict[str, str | None] = {key: label for key, _, label in rows}
        sized = [(found[1], key, epoch) for key, epoch, _ in rows
                 if (found := MEMBER.fullmatch(key))]
        if sized and sized[0][0] != str(shards):
            raise SetupError(f"the fleet '{escape(namespace)}' has {sized[0][0]} shards, not"
                             f" {shards}; {RESIZING}")
        # Key and epoch, the oldest first.
        self.members = [(key, epoch) for size, key, epoch in sized if size == str(shards)]

    def free(self, count: int, prefix: str = "") -> list[str]:
        return [key for number in range(count) if (key := f"{prefix}{number}") not in self.labels]


async def read(pool: Pool, query: sql.Sql, namespace: str, shards: int, *values: object,
               give_up: GiveUp = never) -> Roster:
    async def rows() -> Any:
        connection = await pool.take(0, give_up)
        try:
            return await pool.run(connection, query, (namespace, *values), 0, give_up)
        except Exception as error:
            if pool.sqlite and "no such table" in str(error):
                raise SetupError(NOT_INSTALLED) from None
            raise
        finally:
            await pool.give(connection)
    return Roster(namespace, shards, await twice(rows))


async def locate(session: SessionState, namespace: str, shards: int, key: Key) -> str | None:
    namespace, shard = text("namespace", namespace), str(shard_of(key, shard_count(shards)))
    await session.open()
    return (await read(session.pool, sql.LOCATE, namespace, shards, shard)).labels.get(shard)
