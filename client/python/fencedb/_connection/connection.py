"""One connection of the session's own. sqlite.py and postgresql.py have the two kinds."""
import sys
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from .._runtime import GiveUp, never
from .statements import Sql

ENDED = ("the transaction has already ended; do not commit it, roll it back or ignore its errors;"
         " if you have sent a COMMIT of your own, the writes before it are stored")
HOOKED = "_fence_guard"  # A connection has this attribute while a hooked or wrapped pool lends it.


def is_a(db: object, module: str, *names: str) -> bool:
    """isinstance for a driver that need not be installed."""
    return module in sys.modules and isinstance(
        db, tuple(getattr(sys.modules[module], name) for name in names))


def first(rows: Any) -> Any:
    return rows[0] if rows else None


class Connection:
    db: Any = None  # the driver's connection, while there is one
    has_tries = False  # Only PostgreSQL without Citus can poll and resign in one statement.
    busy = False  # taken for a call or a transaction
    lent = False  # in a transaction whose connection the application has too
    idle_since = 0.0
    host: str | None = None  # with its port
    place = ""  # equal for connections to the same database

    async def attach(self, db: Any, limit: float) -> None:
        raise NotImplementedError

    async def run(self, query: Sql, values: Sequence[object], limit: float,
                  give_up: GiveUp = never) -> Any:
        """Returns the rows. Raises ConnectionLost after `limit` seconds of silence, or earlier if
        `give_up()` holds during a silence."""
        raise NotImplementedError

    async def commit(self, limit: float, give_up: GiveUp, txid: int | None = None) -> bool:
        """False if PostgreSQL rolled back instead, which it reports as a success. With `txid`, it
        raises instead of committing any other transaction."""
        raise NotImplementedError

    def in_transaction(self) -> bool:
        raise NotImplementedError

    def is_broken(self) -> bool:
        return self.db is None or getattr(self.db, "closed", False)

    def waiting_at_most(self, seconds: float | None) -> AbstractContextManager[object]:
        """Shortens SQLite's busy timeout, unless `seconds` is None."""
        return nullcontext()

    def cut(self) -> None:
        """Ends any statement that waits for the server. Any thread may call it."""

    def interrupt(self) -> None:
        """Ends any statement that runs in this process. Any thread may call it."""

    async def close(self) -> None:
        raise NotImplementedError
