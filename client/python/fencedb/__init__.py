"""Fence for Python: the SQLite extension, and ownership of keys through psycopg 3 or sqlite3."""
from ._errors import (Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError,
                      UnknownOutcome)
from ._extension import load, loadable_path, sql_edition
from ._lead import lead, lead_async
from ._owner import AsyncOwner, Entry, Owner
from ._session import AsyncSession, Session

__version__ = "0.4.0"
__all__ = ["AsyncOwner", "AsyncSession", "Conflict", "ConnectionLost", "Contended", "Entry",
           "FenceError", "Owner", "Refused", "Session", "SetupError", "UnknownOutcome", "lead",
           "lead_async", "load", "loadable_path", "sql_edition"]
