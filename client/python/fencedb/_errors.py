"""The package's exceptions. Errors that do not concern Fence stay those of the driver."""
from __future__ import annotations

import json
from typing import Any


class FenceError(Exception):
    """`code` is Fence's error code, or None if the client found the fault. `detail` is the JSON
    detail of that code. Neither they nor the message contain a writer."""

    def __init__(self, message: str, code: str | None = None,
                 detail: dict[str, Any] | None = None) -> None:
        super().__init__(message)
        self.code, self.detail = code, detail or {}


class Refused(FenceError):
    """This process no longer owns the key. Stop its work: retrying never helps. `in_doubt` is true
    if the reply to this call's commit was lost, so that it may have been stored in time."""

    in_doubt = False


class Contended(FenceError):
    """Another owner's lease was still running when the wait ended."""


class Conflict(FenceError):
    """The log already has another entry at this idx."""


class SetupError(FenceError):
    """Fence is missing, too old or misconfigured. The message says what to do."""


class ConnectionLost(FenceError):
    """The connection broke and nothing was stored. The next call reconnects."""


class UnknownOutcome(FenceError):
    """The connection broke during a commit, which may or may not have happened. Or its wait for the
    synchronous standbys was cancelled, so that a failover may undo it."""


class Unconfirmed(ConnectionLost):
    """Internal: a cancelled wait for the standbys, which is handled like a lost reply."""


TYPES: dict[str, type[FenceError]] = {
    **dict.fromkeys(("ZF001", "ZF002", "ZF003", "ZF004", "ZF007", "ZF009", "ZF020"), Refused),
    "ZF012": SetupError, "ZF013": Conflict, "ZF016": Contended}


def refusal_in(error: BaseException) -> FenceError | None:
    """Converts a driver's error, if it carries one of Fence's codes."""
    diag = getattr(error, "diag", None)
    if diag and (diag.sqlstate or "").startswith("ZF"):
        # Not str(error), whose context can quote the statement or a line of COPY.
        message = f"{diag.sqlstate} {diag.message_primary}; hint: {diag.message_hint}"
        detail = diag.message_detail or ""
    elif type(error).__module__ == "sqlite3" and str(error).startswith("ZF"):
        # Names before the detail can hold anything. Inside it, their quotes are escaped.
        head, mark, rest = str(error).rpartition(' {"code":"ZF')
        message, detail = (head, mark + rest) if mark else (rest, "")
    else:
        return None
    code = message[:5]
    try:
        members = json.loads(detail) if detail.lstrip().startswith("{") else None
    except ValueError:  # a name in a message that has no detail
        members = None
    return TYPES.get(code, FenceError)(message, code, members)
