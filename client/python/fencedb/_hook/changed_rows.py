"""Tells that a statement has written, or has tried to. Only a job's verdict depends on that."""
import re
from typing import Any

from .._transaction.control import Control, statements_in, text_of

WRITE = re.compile(r"(INSERT|UPDATE|DELETE|MERGE)\b", re.I)
WRITE_AFTER_WITH = re.compile(rf"WITH\b.*\)\s*{WRITE.pattern}", re.I | re.S)
READ = re.compile(r"[\s(]*(SELECT|WITH|VALUES|TABLE)\b(?!.*\b(INTO|SET|DELETE)\b)", re.I | re.S)
SETTING = re.compile(r"(SET(?!\s+CONSTRAINTS\b)|RESET|SHOW|LOCK)\b", re.I)
CALL = re.compile(r'(?<![\w$."])([\w$."]+)\s*\(')
# A parenthesis after one of these words calls no function that writes. Reading pg_locks is slow on
# a busy server, so the list spares the usual reads that question.
HARMLESS = frozenset("""all and any array as avg by cast coalesce count else exists filter from
    having in join lateral lower max min nextval not now on or over select set_config sum then union
    upper using values when where""".split())


def is_write(query: Any, db: Any) -> bool:
    """Whether the query has an INSERT, UPDATE, DELETE or MERGE. A failure has no command tag."""
    return any(map(has_verb_of_write, statements_in(text_of(query, db))))


def has_verb_of_write(statement: str) -> bool:
    return bool(WRITE.match(statement) or WRITE_AFTER_WITH.match(statement))


def is_plain_read(statement: str) -> bool:
    return bool(SETTING.match(statement) or READ.match(statement)
                and HARMLESS.issuperset(CALL.findall(statement.lower())))


def may_hide_write(cursor: Any, query: Any, db: Any) -> bool:
    """Whether it can write although no row count shows that, as COPY and a function can. So can an
    INSERT whose count the driver withholds."""
    if isinstance(query, Control):  # The adapter has not seen the text.
        return True
    statements = statements_in(text_of(query, db))
    if len(getattr(cursor, "_results", ())) > 1:
        statements = [one for one in statements if not has_verb_of_write(one)]
    elif getattr(cursor, "rowcount", None) == 0 and any(map(has_verb_of_write, statements[-1:])):
        statements.pop()
    return not all(map(is_plain_read, statements))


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
