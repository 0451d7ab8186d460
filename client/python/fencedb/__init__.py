"""Fence for Python: the SQLite extension, and ownership of keys through psycopg 3 or sqlite3."""
# A folder imports only the shared modules, itself, and the folders before it in this order:
# _connection, _lease, _transaction, _storage, _hook, _fleet. Their rules are in
# docs/internals/client-protocol.md.
from ._async_owner import AsyncOwner
from ._async_session import AsyncSession
from ._current import carry, unfenced
from ._errors import (Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError,
                      StaleObject, UnknownOutcome)
from ._extension import load, loadable_path, sql_edition
from ._fleet.hash import shard_of
from ._follow import current_owner, follow_owner
from ._handles import AsyncHandle, AsyncLeader, Handle, Leader
from ._join import AsyncFleet, AsyncShard, Fleet, Shard
from ._lead import lead, lead_async
from ._owner import Entry, Owner
from ._session import Session

__version__ = "0.11.0"
"""The version of this package. The database's Fence can have another."""
__all__ = ["AsyncFleet", "AsyncHandle", "AsyncLeader", "AsyncOwner", "AsyncSession", "AsyncShard",
           "Conflict", "ConnectionLost", "Contended", "Entry", "FenceError", "Fleet", "Handle",
           "Leader", "Owner", "Refused", "Session", "SetupError", "Shard", "StaleObject",
           "UnknownOutcome", "carry", "current_owner", "follow_owner", "lead", "lead_async", "load",
           "loadable_path", "shard_of", "sql_edition", "unfenced"]
