"""One connection that is opened on demand, and opened again after it broke."""
from __future__ import annotations

import inspect
import sys
from contextlib import closing
from typing import Any, Callable, Sequence

from ._errors import ConnectionLost, FenceError, SetupError, Unconfirmed, refusal_in
from ._extension import load

# Written for SQLite. Sessions on PostgreSQL translate them.
ACQUIRE = "SELECT CAST(fence_acquire(?, ?, ?, ?) AS text)"
RENEW = "SELECT fence_renew(?, ?, ?, ?, ?)"
RELEASE = "SELECT fence_release(?, ?, ?, ?)"
CHECK = "SELECT fence_check(?, ?, ?, ?)"
ASSERT = "SELECT fence_assert(?, ?, ?, ?)"
APPEND = "SELECT fenced_append(?, ?, ?, ?, ?, ?)"
READ = "SELECT idx, epoch, payload FROM oplog_read(?, ?, ?)"
ON_POSTGRESQL = {
    sql: sql.replace("?", "%s").replace("fence", "fence.fence")
    for sql in (RENEW, RELEASE, CHECK, ASSERT, APPEND)}
# Citus forwards a call to the key's node only if it is in no cast or subquery.
ON_POSTGRESQL[ACQUIRE] = "SELECT owner::text FROM fence.fence_acquire(%s, %s, %s, %s) AS owner"

# A page of a replay has up to 1,000 entries, and ends with the one that reaches this size.
PAGE_BYTES = 4 << 20
# The server knows the length of a large payload without fetching it. Beyond the page it is NULL.
ON_POSTGRESQL[READ] = (
    "SELECT idx, epoch, CASE WHEN pg_catalog.sum(pg_catalog.length(payload))"
    f" OVER (ROWS UNBOUNDED PRECEDING) - pg_catalog.length(payload) < {PAGE_BYTES}"
    " THEN payload END FROM fence.oplog_read(%s, %s, %s)")

INSTALL = "install the server package postgresql-MAJOR-fence"
SETUP = {
    "3F000": f"Fence is not in this database; {INSTALL}, then run CREATE EXTENSION fence;"
             " or, on a managed server, execute the SQL that fencedb.sql_edition() returns",
    "42883": f"this database does not have Fence 0.2 or later; {INSTALL}, then run"
             " ALTER EXTENSION fence UPDATE (or CREATE EXTENSION fence)",
    "58P01": f"the server cannot find Fence's library; {INSTALL}",
    "42501": "this role may not write the namespace; as an administrator, run"
             " SELECT fence.fence_grant_writer(role, namespace)"}


class Session:
    """Its coroutines suspend only if `awaits` is set, for psycopg's AsyncConnection."""

    def __init__(self, connect: Callable[[], Any], awaits: bool,
                 other: Session | None = None) -> None:
        if not callable(connect) or hasattr(connect, "cursor") and not isinstance(connect, type):
            raise TypeError("connect must be a function that returns a new connection")
        self.connect, self.awaits, self.other = connect, awaits, other
        self.db: Any = None
        self.cursor: Any = None
        self.sqlite = False
        self.unconfirmed = False

    async def result(self, value: Any) -> Any:
        return await value if self.awaits else value

    async def open(self) -> None:
        db = self.connect()
        if inspect.isawaitable(db) != self.awaits:
            if inspect.iscoroutine(db):
                db.close()
            raise TypeError("use AsyncOwner if connect returns an awaitable, and Owner otherwise")
        db = await self.result(db)
        if self.other and db is self.other.db:  # using it would end that session's transaction
            raise TypeError("connect must return a new connection each time it is called")
        sqlite3 = sys.modules.get("sqlite3")
        self.sqlite = sqlite3 is not None and isinstance(db, sqlite3.Connection)
        if not self.sqlite and not hasattr(db, "pgconn"):
            raise TypeError("connect must return a new connection of psycopg 3 or sqlite3,"
                            f" not {type(db).__name__}")
        self.db = db
        try:
            await self.result(db.commit())  # keeps what connect has set
            if self.sqlite:
                self.prepare_sqlite()
            else:
                if self.awaits:
                    await db.set_autocommit(True)
                else:
                    db.autocommit = True
                self.cursor = db.cursor(row_factory=lambda _: tuple)
                db.add_notice_handler(self.take_notice)
        except BaseException:
            await self.close()
            raise

    def take_notice(self, notice: Any) -> None:
        # The warning of a cancelled wait has no SQLSTATE, and its text is translated.
        self.unconfirmed |= notice.source_function == "SyncRepWaitForLSN"

    def prepare_sqlite(self) -> None:
        self.db.isolation_level = None
        if getattr(self.db, "autocommit", True) is False:  # Python 3.12
            self.db.autocommit = True
        self.cursor = self.db.cursor()
        self.cursor.row_factory = None
        if not self.cursor.execute("PRAGMA database_list").fetchall()[0][2]:
            raise SetupError("an owner renews on a second connection, so it cannot use an"
                             " in-memory database; connect to a file")
        load(self.db)

    async def run(self, sql: str, values: Sequence[object] = ()) -> Any:
        """Returns the rows of a call. An empty `sql` only connects."""
        self.unconfirmed = False
        try:
            if self.db is None:
                await self.open()
            if self.sqlite and sql == READ:
                return self.read_page(values)
            if self.sqlite:
                return self.cursor.execute(sql, values).fetchall()
            await self.result(self.cursor.execute(ON_POSTGRESQL.get(sql, sql), values))
            if not self.unconfirmed:
                rows: Any = await self.result(self.cursor.fetchall()) if values else None
                while sql == READ and rows and rows[-1][2] is None:
                    rows.pop()
                return rows
        except Exception as error:
            self.unconfirmed |= getattr(error, "sqlstate", "") == "08007"
            converted = self.convert(error, sql)
            if converted is error and not self.unconfirmed:
                raise
        except BaseException:  # interrupted or cancelled: the reply could still arrive
            await self.close()
            raise
        if self.unconfirmed:
            await self.close()
            raise Unconfirmed("the wait for the synchronous standbys was cancelled")
        raise converted  # outside the handler, because the driver's error can quote the writer

    def read_page(self, values: Sequence[object]) -> list[Any]:
        rows, total = [], 0
        with closing(self.db.cursor()) as cursor:  # an unfinished statement would keep its snapshot
            cursor.row_factory = None
            for row in cursor.execute(READ, values):
                rows.append(row)
                total += len(row[2])
                if total >= PAGE_BYTES:
                    break
        return rows

    async def begin(self) -> None:
        if self.is_broken():
            await self.run("")
        if self.sqlite:
            await self.run("BEGIN IMMEDIATE")
        elif level := self.db.isolation_level:
            await self.run("BEGIN ISOLATION LEVEL " + level.name.replace("_", " "))
        else:
            await self.run("BEGIN")

    async def commit(self) -> bool:
        """False if PostgreSQL rolled back instead, which it reports as a success."""
        await self.run("COMMIT")
        return self.sqlite or self.cursor.statusmessage != "ROLLBACK"

    def is_broken(self) -> bool:
        return self.db is None or getattr(self.db, "closed", False)

    def require_transaction(self) -> None:
        if self.is_broken():
            raise ConnectionLost("the connection of this transaction broke")
        if not (self.db.in_transaction if self.sqlite else self.db.info.transaction_status):
            raise FenceError("the transaction has already ended; do not commit it, roll it back"
                             " or ignore its errors")

    def convert(self, error: Exception, sql: str = "") -> Exception:
        """What to raise for an error of the driver, or of code that used the connection."""
        if refusal := refusal_in(error):
            return refusal
        if self.is_broken() and "OperationalError" in (c.__name__ for c in type(error).__mro__):
            self.db = None
            return ConnectionLost(f"no connection to the database: {error}")
        advice = SETUP.get(getattr(error, "sqlstate", "")) if sql == ACQUIRE else None
        return SetupError(advice) if advice else error

    async def roll_back(self) -> None:
        try:
            # After a refused COMMIT there is none, and the server would log a warning.
            if self.db and (self.sqlite or self.db.info.transaction_status):
                await self.run("ROLLBACK")
        except Exception:
            await self.close()

    async def close(self) -> None:
        db, self.db = self.db, None
        if db:
            await self.result(db.close())
