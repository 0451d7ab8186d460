"""Each call of Fence that has to do with the file, as SQL, and copies of the file of format 1
(regress/sqlite/fixtures)."""

import contextlib
import pathlib
import shutil
import sqlite3

from fenced_file import TOP
from manual import functions

FIXTURE = TOP / "regress/sqlite/fixtures/format-1.db"
SCRIPT = TOP / "regress/sqlite/fixtures/make-format-1.sql"
# The fixtures of formats 1 to 6, in that order.
OLDER = ["format-1", "format-2", "format-3", "0.1.0", "0.2.0", "0.3.0"]
A = "aaaaaaaa-0000-4000-8000-000000000001"

# A valid argument by its name or type. A UUID is also a valid name of any kind.
ARGUMENTS = {
    "name": "'evict_after'", "mode": "'optional'", "policy": "'local'", "key_columns": """'["id"]'""",
    "token": f"'{1:016x}-{1:016x}-{1:016x}'", "idxs": "'[1]'", "payloads": "fence_blobs('new')",
    "claims": """'[{"key": "k", "epoch": 1}]'""", "keys": """'["k"]'""", "homes": """'["here"]'""",
    "tick": "1", "run": "'1/'",
    "value": "'1000'", "staged_key": "'staged'", "jsonb": "'[]'", "bigint": "1000", "integer": "1",
}
DIRECT_ONLY = 0x80000
# They say what the file is.
ANSWERING = {"fence_capabilities", "fence_verify", "fence_doctor"}


def argument(declared):
    name, *rest = declared.split()
    if name not in ARGUMENTS and "=" in rest:
        return rest[-1]
    return next((ARGUMENTS[word] for word in (name, *rest) if word in ARGUMENTS), f"'{A}'")


def every_call(connection):
    """Each function of the reference, with and without its optional arguments."""
    pure = {name for name, in connection.execute(
        f"SELECT name FROM pragma_function_list WHERE flags & {DIRECT_ONLY} = 0")}
    for name, arguments, result, _ in functions("SQLite"):
        if name in pure | ANSWERING:
            continue
        values = [argument(one) for one in arguments]
        if name == "fence_protect_mode":
            values[1] = "'warn'"
        required = sum("=" not in one for one in arguments) + (name in ("fence_protect", "fence_once"))
        for count in range(required, len(values) + 1):
            select = "SELECT * FROM" if result.startswith("TABLE") else "SELECT"
            yield f"{select} {name}({', '.join(values[:count])})"
    yield ("INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload) "
           f"VALUES ('orders', 'o-1', 7, '{A}', 200, 'new')")


def copy_of_fixture(folder, name="test_copy.db"):
    return pathlib.Path(shutil.copy(FIXTURE, folder / name))


def plain(path):
    """A connection without Fence, to be closed at the end of a with."""
    return contextlib.closing(sqlite3.connect(path, isolation_level=None))


def contents(path):
    """All that a file holds: its schema, the rows of each table, what stands in its header."""
    with plain(path) as connection:
        schema = connection.execute("SELECT type, name, tbl_name, sql FROM sqlite_schema").fetchall()
        tables = [name for kind, name, _, sql in schema
                  if kind == "table" and not sql.startswith("CREATE VIRTUAL")]
        rows = {name: connection.execute(f'SELECT rowid, * FROM "{name}"').fetchall()
                for name in tables}
        header = [connection.execute(f"PRAGMA {name}").fetchone()[0]
                  for name in ("schema_version", "user_version", "page_size", "encoding")]
    return schema, rows, header


def set_format(path, number):
    """As an administrator does who knows how: past the trigger that keeps the format."""
    with plain(path) as connection:
        name = "fence_control_update"
        sql = connection.execute("SELECT sql FROM sqlite_schema WHERE name = ?", (name,)).fetchone()
        connection.execute(f"DROP TRIGGER {name}")
        connection.execute("UPDATE fence_control_v1 SET format = ?", (number,))
        connection.execute(*sql)
        # The marker stands behind the triggers.
        connection.execute("PRAGMA writable_schema = 1")
        connection.execute("UPDATE sqlite_schema SET rowid = (SELECT max(rowid) + 1 FROM sqlite_schema)"
                           " WHERE name = 'fence'")
