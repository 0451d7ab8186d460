"""A transaction of the application, on any driver or ORM that assert_on takes.

Statements go to the driver's own connection, because an ORM would log the writer and quote it in
its errors."""
import inspect
import sys
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any

from .._connection.connection import first, is_a
from .._connection.postgresql import IDLE, INERROR
from .._connection.statements import Sql
from .._errors import FenceError
from .._extension import load

SUPPORTED = ("a connection of psycopg, psycopg2, asyncpg or sqlite3, Django's connection, or"
             " SQLAlchemy's Connection or Session")
OUTSIDE = "the connection has no open transaction; begin one, and assert the key inside it"


class Joined:
    pid = xid = 0  # Only PostgreSQL has IDs for the backend and the transaction.

    def __init__(self, db: Any, alive: Callable[[], object] = lambda: True) -> None:
        self.db, self.alive = db, alive
        self.sqlite = is_a(db, "sqlite3", "Connection")
        self.thread = threading.get_ident()

    def may_be_open(self) -> bool:
        """Asks only the driver, so the open transaction may be a later one."""
        with suppress(Exception):  # It may have been closed, or returned to its pool.
            if self.sqlite:
                return bool(self.thread == threading.get_ident() and self.alive()
                            and self.db.in_transaction)
            return bool(self.alive() and (
                self.db.is_in_transaction() if hasattr(self.db, "fetchval")
                else not self.db.closed and self.db.info.transaction_status != IDLE))
        return False

    async def is_aborted(self) -> bool:
        """Call on PostgreSQL, while a transaction is open."""
        if not hasattr(self.db, "fetchval"):
            return bool(self.db.info.transaction_status == INERROR)
        with suppress(sys.modules["asyncpg"].PostgresError):  # asyncpg does not show the status.
            await self.db.execute("SHOW transaction_read_only")
            return False
        return True

    async def run(self, query: Sql, *values: object) -> Any:
        """Returns the first row, or None."""
        db = self.db
        if hasattr(db, "fetchval"):
            return await db.fetchrow(query.numbered, *values)
        if self.sqlite:
            with closing(db.cursor()) as cursor:
                cursor.row_factory = None
                rows = cursor.execute(query.sqlite, values).fetchall()
            return first(rows)
        text = query.marked.replace("?", "%s")
        if not hasattr(db, "pgconn"):
            with db.cursor(cursor_factory=sys.modules["psycopg2.extensions"].cursor) as cursor:
                # It puts the values into the text, and an error quotes the line that is at fault.
                cursor.execute(text.replace("%s", "\n%s\n"), values)
                return first(cursor.fetchall()) if cursor.description else None
        import psycopg  # The cursors are plain ones, whatever factories the connection has.
        rows_as, selects = psycopg.rows.tuple_row, text.startswith(("SELECT", "WITH"))
        if isinstance(db, psycopg.AsyncConnection):
            waiting = psycopg.AsyncCursor(db, row_factory=rows_as)
            await waiting.execute(text, values, prepare=False)
            return first(await waiting.fetchall()) if selects else None
        plain = psycopg.Cursor(db, row_factory=rows_as).execute(text, values, prepare=False)
        return first(plain.fetchall()) if selects else None


class JoinedThroughAdapter(Joined):
    """SQLAlchemy's asyncio adapter must see the statement, because it sends BEGIN only then."""

    def __init__(self, connection: Any, db: Any, alive: Callable[[], object]) -> None:
        super().__init__(db, alive)
        self.connection = connection

    async def run(self, query: Sql, *values: object) -> Any:
        def execute(connection: Any) -> Any:
            numbered = connection.dialect.paramstyle == "numeric_dollar"
            with closing(connection.connection.cursor()) as cursor:
                cursor.execute(query.numbered if numbered else query.marked.replace("?", "%s"),
                               values)
                return first(cursor.fetchall())
        row = await self.connection.run_sync(execute)
        if not self.may_be_open():  # With AUTOCOMMIT, the adapter sends no BEGIN.
            raise FenceError(OUTSIDE)
        return row


async def unwrap(given: Any, awaits: bool) -> Joined:
    homes = " ".join(kind.__module__ for kind in given.__class__.__mro__)
    if not awaits and ("asyncpg" in homes or "sqlalchemy.ext.asyncio" in homes
                       or is_a(given, "psycopg", "AsyncConnection")):
        raise TypeError("an asyncio connection needs an owner of AsyncSession or AsyncOwner")
    if "django" in homes and hasattr(given, "in_atomic_block"):
        if given.get_autocommit():
            raise FenceError(OUTSIDE)
        return Joined(given.connection)
    if "sqlalchemy" in homes and hasattr(given, "add_all"):  # Only a session has that method.
        given = given.connection()
        given = await given if inspect.iscoroutine(given) else given
    connection = getattr(given, "sync_connection", given)
    if not is_a(connection, "sqlalchemy.engine", "Connection"):
        return Joined(given)
    if not connection.in_transaction():
        raise FenceError(OUTSIDE)
    db, transaction = connection.connection.driver_connection, connection.get_transaction()
    if connection is given:
        return Joined(db, lambda: transaction.is_active)
    return JoinedThroughAdapter(given, db, lambda: transaction.is_active)


async def join_transaction(given: Any, awaits: bool) -> Joined:
    """Raises TypeError for an unsupported connection, and FenceError outside a transaction."""
    joined = await unwrap(given, awaits)
    db = joined.db
    if joined.sqlite:
        if not db.in_transaction:
            # Like psycopg, sqlite3 by default begins a transaction only when it needs one.
            if db.isolation_level is None or getattr(db, "autocommit", None) is True:
                raise FenceError(OUTSIDE)
            db.execute("BEGIN IMMEDIATE")
        load(db)
    elif is_a(db, "asyncpg", "Connection"):
        if type(joined) is Joined and not db.is_in_transaction():
            raise FenceError(OUTSIDE)
    elif is_a(db, "psycopg", "Connection", "AsyncConnection") or is_a(
            db, "psycopg2.extensions", "connection"):
        if db.autocommit and db.info.transaction_status == IDLE:
            raise FenceError(OUTSIDE)
    else:
        raise TypeError(f"the connection must be {SUPPORTED}, not {type(db).__name__}")
    return joined
