"""Tells that a statement has written, or has tried to. Only a job's verdict depends on that."""
import re
from typing import Any

from .._transaction.control import statements_in, text_of

WRITE = re.compile(r"(INSERT|UPDATE|DELETE|MERGE)\b", re.I)
WRITE_AFTER_WITH = re.compile(rf"WITH\b.*\)\s*{WRITE.pattern}", re.I | re.S)


def is_write(query: Any, db: Any) -> bool:
    """Whether the query has an INSERT, UPDATE, DELETE or MERGE. A failure has no command tag."""
    return any(WRITE.match(one) or WRITE_AFTER_WITH.match(one)
               for one in statements_in(text_of(query, db)))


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
