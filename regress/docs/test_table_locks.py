"""The manual lists each source file that asks for a table lock which blocks writers."""
import re

from pgserver import TOP

REQUEST = re.compile(r"""
    \b(hold_\w*table\w* | relation_open | table_open | open_table
        | LockRelationOid | lock_\w*tree) \(
        [^;]* \b(Share | ShareRowExclusive | Exclusive | AccessExclusive)Lock
    | \block_namespace_rules\(\);
    | (^\ * | ')LOCK\ (?![^;]*\ IN\ ROW\ )""", re.VERBOSE | re.MULTILINE)
SOURCES = ["pg_ext/**/*.cc", "sql/pg/**/*.sql", "sql/portable/*.sql", "migrations/p*/*[a-z].sql"]


def test_the_list_of_table_locks_is_complete():
    page = (TOP / "docs/internals/locks.md").read_text(encoding="utf-8")
    section = page.split("## Locks on tables and views")[1].split("\n## ")[0]
    locking = {str(path.relative_to(TOP)) for pattern in SOURCES for path in TOP.glob(pattern)
               if REQUEST.search(path.read_text(encoding="utf-8"))}
    assert locking == set(re.findall(r"\]\(\.\./\.\./(.*?)\)", section))
