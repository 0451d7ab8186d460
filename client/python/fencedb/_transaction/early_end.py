"""Notices that the application has committed an owner's transaction, or closed its connection.

A broken connection no longer tells whether its transaction had ended. Nor can the server be asked:
it may be down, and after a crash it gives the transaction's ID to another."""
from __future__ import annotations

from functools import lru_cache
from typing import Any

from .._connection.connection import ENDED, Connection
from .._connection.transient_errors import driver_error, has_transient_cause, one_line
from .._errors import ConnectionLost, FenceError, UnknownOutcome
from .._lease.work_pause import has_full_disk
from .control import Kind, controls_in


def final_after_commit(error: Exception) -> Exception:
    """A retry would store the committed writes again. The error is only quoted, because as the
    cause it would still count."""
    if (isinstance(error, (ConnectionLost, UnknownOutcome)) or has_transient_cause(error)
            or has_full_disk(error)):
        return FenceError(f"{ENDED}; then it failed: {one_line(driver_error(error))}")
    return error


def was_closed(connection: Connection) -> bool:
    """Whether the application has closed the driver's connection, as psycopg's `with` does."""
    if (db := connection.db) is None:
        return False
    if hasattr(db, "pgconn"):
        return bool(db.closed and not db.broken)
    try:
        connection.in_transaction()
    except db.ProgrammingError:
        return True
    return False


class CommitWatch:
    """Stands in for `commit` and the cursors of psycopg's connection, until `remove`."""

    def __init__(self, db: Any) -> None:
        self.db, self.seen = db, False  # seen: a COMMIT may have reached the database
        self.factory, self.own_commit = db.cursor_factory, db.commit
        db.cursor_factory, db.commit, db._fence_watch = watched(self.factory), self.commit, self

    def remove(self) -> None:
        db = self.db
        del db.commit, db._fence_watch
        if db.cursor_factory is watched(self.factory):
            db.cursor_factory = self.factory

    def commit(self) -> Any:
        self.note_commit()
        return self.own_commit()

    def note_commit(self) -> None:
        self.seen = self.seen or not self.db.closed


@lru_cache(maxsize=None)
def watched(base: Any) -> type:
    class Cursor(base):  # type: ignore[misc]
        def execute(self, query: Any, *rest: Any, **options: Any) -> Any:
            if watch := getattr(self.connection, "_fence_watch", None):
                if any(one.kind is Kind.COMMIT for one in controls_in(query, watch.db)):
                    watch.note_commit()
            return super().execute(query, *rest, **options)
    return Cursor
