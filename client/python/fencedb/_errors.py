"""The package's exceptions. Errors that do not concern Fence stay those of the driver."""
from typing import Any

TOO_OLD = ("Fence in this database is older than 0.4.0; install the current release, and then run"
           " `fence install`")


class FenceError(Exception):
    """The base class of Fence's exceptions. Neither its message nor its attributes contain a
    writer.

    Args:
        message: The error's text.
        code: Becomes the attribute `code`.
        detail: Becomes the attribute `detail`. None is an empty dict.

    Attributes:
        code (str | None): Fence's error code, such as `ZF001`, or None if the client found the
            fault.
        detail (dict[str, Any]): The JSON detail of that code.
    """

    _code: str | None = None  # of the error behind it, for the log

    def __init__(self, message: str, code: str | None = None,
                 detail: dict[str, Any] | None = None) -> None:
        super().__init__(message)
        self.code, self.detail = code, detail or {}


class Refused(FenceError):
    """This process no longer owns the key. Stop its work: retrying never helps.

    Attributes:
        in_doubt (bool): True if the reply to this call's commit was lost, so that the write may
            have been stored before the key was lost.
    """

    in_doubt = False


class Contended(FenceError):
    """The key was still taken when the wait ended, or the caller itself holds it."""


class Conflict(FenceError):
    """The log already has another entry at this idx, or a transaction has repeated `finish`."""


class StaleObject(FenceError):
    """An object of Django or SQLAlchemy was read before the key was taken, or from a replica, and
    its row has changed since. It was not saved, because that would overwrite the change. Load it
    inside the block, from the primary.

    The key is still owned. As after any failed write, the transaction must roll back. A web server
    should answer with the status 409."""


class SetupError(FenceError):
    """Fence is missing, too old or misconfigured. The message says what to do."""


class ConnectionLost(FenceError):
    """The connection broke and nothing was stored. The next call reconnects.

    Once a session has connected, every failure to connect raises this. If `connect` has raised, its
    error is the `__cause__`."""


class UnknownOutcome(FenceError):
    """The connection broke during a commit, which may or may not have happened. It is also raised
    if a commit's wait for the synchronous standbys was cancelled, because a failover may then undo
    the commit."""


class Locked(FenceError):
    """Internal: SQLite's write lock was not free in time, and this thread may be its holder."""

    def __init__(self) -> None:
        super().__init__("the SQLite file is locked while this thread has a transaction open on it;"
                         " acquire all keys before the transaction begins, and make an owner's own"
                         " writes outside it")


class ReadOnly(ConnectionLost):
    """Internal: an error of setup for a new session, and transient after a failover."""


class Unconfirmed(ConnectionLost):
    """Internal: a cancelled wait for the standbys, which is handled like a lost reply."""
