"""Fence for Python: the SQLite extension, and ownership of a key through psycopg 3 or sqlite3."""
from ._errors import (Conflict, ConnectionLost, Contended, FenceError, Refused, SetupError,
                      UnknownOutcome)
from ._extension import load, loadable_path, sql_edition
from ._owner import AsyncOwner, Entry, Owner

__version__ = "0.3.0"
__all__ = ["AsyncOwner", "Conflict", "ConnectionLost", "Contended", "Entry", "FenceError", "Owner",
           "Refused", "SetupError", "UnknownOutcome", "load", "loadable_path", "sql_edition"]
