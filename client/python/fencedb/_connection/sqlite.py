"""A session's connection to SQLite."""
import threading
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Any

from .._errors import TOO_OLD, SetupError
from .._extension import load
from .._runtime import GiveUp, never
from . import statements as sql
from .connection import Connection
from .transient_errors import refusal_in

unlockable: set[str] = set()  # files on which this process has inherited a connection in use


class SqliteConnection(Connection):
    """SQLite's busy timeout is its deadline."""

    def __init__(self) -> None:
        self.closing = threading.RLock()  # SQLite must not be interrupted while it closes

    async def attach(self, db: Any, limit: float) -> None:
        self.db = db
        db.commit()  # keeps what connect has set
        db.isolation_level = None
        if getattr(db, "autocommit", True) is False:
            db.autocommit = True
        self.cursor = db.cursor()
        self.cursor.row_factory = None
        self.place = self.cursor.execute("PRAGMA database_list").fetchall()[0][2]
        if not self.place:
            raise SetupError("leases are renewed on a second connection, so an in-memory database"
                             " cannot be used; connect to a file")
        if self.place in unlockable:
            raise SetupError("this process was forked during a call or a transaction on the SQLite"
                             " file, so it cannot lock the file; fork before the session is used")
        load(db)
        if self.cursor.execute(sql.HAS_OLD_FORMAT).fetchall()[0][0]:
            raise SetupError(TOO_OLD)
        (self.timeout_ms,), = self.cursor.execute("PRAGMA busy_timeout").fetchall()

    @contextmanager
    def waiting_at_most(self, seconds: float | None) -> Iterator[None]:
        if seconds is None or seconds * 1000 >= self.timeout_ms:
            yield
            return
        self.db.execute(f"PRAGMA busy_timeout = {round(seconds * 1000)}").fetchall()
        try:
            yield
        finally:
            if self.db:
                self.db.execute(f"PRAGMA busy_timeout = {self.timeout_ms}").fetchall()

    async def run(self, query: sql.Sql, values: Sequence[object], limit: float,
                  give_up: GiveUp = never) -> Any:
        rows, total = [], 0
        try:
            with closing(self.db.cursor()) as cursor:  # or a cut page would keep its snapshot
                cursor.row_factory = None
                for row in cursor.execute(query.sqlite, values):
                    rows.append(row)
                    if query is sql.READ and (total := total + len(row[2])) >= sql.PAGE_BYTES:
                        break
            return rows
        except Exception as error:
            converted = refusal_in(error)
            if "readonly database" in str(error):
                converted = SetupError("the SQLite file or its connection is read-only")
            if not converted:
                raise
        raise converted

    async def commit(self, limit: float, give_up: GiveUp, txid: int | None = None) -> bool:
        await self.run(sql.COMMIT, (), limit)
        return True

    def in_transaction(self) -> bool:
        return bool(self.db.in_transaction)

    def interrupt(self) -> None:
        with self.closing:
            if db := self.db:
                with suppress(db.ProgrammingError):  # the application has closed it
                    db.interrupt()

    async def close(self) -> None:
        with self.closing:
            db, self.db = self.db, None
        if db:
            db.close()

    def leave_to_parent(self) -> None:
        """After a fork. While an inherited connection is open, SQLite takes the parent's locks for
        the child's, and the child's commits can be lost. Call gc.collect() afterwards."""
        if self.busy and self.db:
            import ctypes  # closing it, even at exit, would roll the parent's transaction back
            ctypes.pythonapi.Py_IncRef(ctypes.py_object(self.db))
            unlockable.add(self.place)
        elif self.db:
            with suppress(self.db.ProgrammingError):  # that of another thread can only be collected
                self.db.close()
            self.db = self.cursor = None
