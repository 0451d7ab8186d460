"""Ends the statement of a transaction whose connection was cut, and so frees its locks."""
from typing import NamedTuple

from . import statements as sql

# Not libpq's cancel request, which has no deadline. The ID keeps it from any later transaction.
CANCEL = sql.Read("SELECT pg_cancel_backend(pid) FROM pg_catalog.pg_stat_activity"
                  " WHERE pid = ? AND backend_xid::text = (?::int8 % 4294967296)::text")


class Cancel(NamedTuple):
    namespace: str
    key: str
    pid: int
    txid: int
