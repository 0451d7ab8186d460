"""Notices that the application has committed an owner's transaction, or closed its connection.

A broken connection no longer tells whether its transaction had ended. Nor can the server be asked:
it may be down, and after a crash it gives the transaction's ID to another."""
from collections.abc import Callable
from typing import Any

from .._connection.connection import ENDED, Connection
from .._connection.transient_errors import driver_error, has_transient_cause, one_line
from .._errors import ConnectionLost, FenceError, UnknownOutcome
from .._lease.work_pause import has_full_disk
from .control import Kind, controls_in
from .watched_connection import WatchedConnection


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


class CommitWatch(WatchedConnection):
    attribute = "_fence_watch"

    def __init__(self, db: Any) -> None:
        self.may_have_committed = False
        self.watch(db)

    def call(self, query: Any, method: Callable[[], Any], *sending: Any) -> Any:
        if not self.db.closed and any(one.kind is Kind.COMMIT
                                      for one in controls_in(query, self.db)):
            self.may_have_committed = True
        return method()
