"""Tells from a statement's result that it has written. Only a job's verdict depends on that."""
import re
from typing import Any

from .._transaction.control import statements_in, text_of

WRITE = re.compile(r"(INSERT|UPDATE|DELETE|MERGE)\b", re.I)


def has_changed_rows(cursor: Any, query: Any, db: Any) -> bool:
    """False also means that the hook cannot tell, as for a SELECT of a function that writes."""
    # After several statements, psycopg 3 shows only the first result without moving the cursor.
    if len(results := getattr(cursor, "_results", ())) > 1:
        return any(one.command_tuples and WRITE.match(one.command_status.decode())
                   for one in results)
    if (getattr(cursor, "rowcount", None) or 0) <= 0:
        return False
    # SQLAlchemy's adapters for asyncio hide the command tag, and so may psycopg's executemany.
    tag = getattr(cursor, "statusmessage", None)
    statements = [tag] if tag else statements_in(text_of(query, db))
    return len(statements) == 1 and bool(WRITE.match(statements[0]))
