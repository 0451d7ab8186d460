"""Fence for Python: the SQLite extension, and ownership of keys through psycopg 3 or sqlite3."""
# A folder imports only the shared modules, itself, and the folders before it in this order:
# _connection, _lease, _transaction, _fleet. docs/internals/client-protocol.md has their rules.
from ._async_owner import AsyncOwner
from ._errors import (Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError,
                      UnknownOutcome)
from ._extension import load, loadable_path, sql_edition
from ._fleet.hash import shard_of
from ._join import AsyncFleet, AsyncShard, Fleet, Shard
from ._lead import lead, lead_async
from ._owner import Entry, Owner
from ._session import AsyncSession, Session

__version__ = "0.6.0"
"""The version of this package. The database's Fence can have another."""
__all__ = ["AsyncFleet", "AsyncOwner", "AsyncSession", "AsyncShard", "Conflict", "ConnectionLost",
           "Contended", "Entry", "FenceError", "Fleet", "Owner", "Refused", "Session", "SetupError",
           "Shard", "UnknownOutcome", "lead", "lead_async", "load", "loadable_path", "shard_of",
           "sql_edition"]
