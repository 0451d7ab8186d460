"""Fence for Python: the SQLite extension, and ownership of keys through psycopg 3 or sqlite3."""
# A module imports only from its own line, leftwards, and from the lines above it.
#   basics       _log _runtime _errors _arguments _sql _extension _signals
#   connections  _connection _sqlite _postgresql _joined _dialer _pool
#   a session    _progress _lease _failover _resigner _keeper _core _turns
#   an owner     _job _before_once _ownership _campaign _transaction _values _block _wrap
#   a fleet      _roster _tenure _member _work _drainer _balancer
#   a leader     _overseer
#   the API      _owner _async_owner _fleet _session _lead
from ._async_owner import AsyncOwner
from ._errors import (Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError,
                      UnknownOutcome)
from ._extension import load, loadable_path, sql_edition
from ._fleet import AsyncFleet, AsyncShard, Fleet, Shard
from ._lead import lead, lead_async
from ._owner import Entry, Owner
from ._roster import shard_of
from ._session import AsyncSession, Session

__version__ = "0.6.0"
"""The version of this package. The database's Fence can have another."""
__all__ = ["AsyncFleet", "AsyncOwner", "AsyncSession", "AsyncShard", "Conflict", "ConnectionLost",
           "Contended", "Entry", "FenceError", "Fleet", "Owner", "Refused", "Session", "SetupError",
           "Shard", "UnknownOutcome", "lead", "lead_async", "load", "loadable_path", "shard_of",
           "sql_edition"]
