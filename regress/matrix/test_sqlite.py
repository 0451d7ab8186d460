"""Every public call in every calling context on SQLite, with both kinds of journal."""
import contextlib
import functools
import re
import shutil
import sqlite3
import tempfile
from pathlib import Path

import pytest
from fenced_file import connect
from matrix import calls
from matrix import sqlite_cell
from matrix.calls import ALONE, A, Call
from matrix.sqlite_calls import ON_SQLITE
from matrix.sqlite_contexts import CONTEXTS, SCHEMA, Context, statement

# Each of these varies a context that the gate has.
LONG = ("first_in_block", "first_in_savepoint", "first_in_upsert", "attached_in_block",
        "into_attached", "beside_correlated_query", "in_correlated_query", "in_recursive_query",
        "beside_returning", "blocks", "blocks_beside_query", "upsert_in_block", "savepoints",
        "shared_cache_in_block", "both_files")
INTERNAL = re.compile(r"fence(_statements|(_main)?_transaction|_\w+_v\d+)?")


@pytest.fixture(name="journal")
def default_journal():
    return "wal"


@pytest.fixture(name="path")
def new_files(journal):
    """In memory if possible, because most of the time would go into flushes."""
    with tempfile.TemporaryDirectory(dir="/dev/shm" if Path("/dev/shm").is_dir() else None) as name:
        path = Path(name, "main.db")
        with contextlib.closing(connect(path)) as db:
            db.executescript(f"""PRAGMA journal_mode = {journal}; SELECT fence_install(); {SCHEMA};
                                 SELECT oplog_metadata_upsert('filler', 'k', 1, '{A}')""")
        shutil.copy(path, path.with_name("other.db"))
        yield path


@pytest.fixture(name="failures")
def run_in_new_files(path):
    return functools.partial(sqlite_cell.failures, path)


def marked(name, journal):
    is_long = journal != "wal" or name in LONG
    return pytest.param(name, journal, marks=pytest.mark.long if is_long else ())


@pytest.mark.parametrize("name, journal", [marked(name, journal)
                                           for journal in ("wal", "delete") for name in CONTEXTS])
def test_every_call(failures, name):
    if failed := failures(CONTEXTS[name], ON_SQLITE):
        pytest.fail(failed, pytrace=False)


def forgets_a_query(db, numbers, inner):
    db.forgotten = db.execute("SELECT i FROM job")
    return inner(db, numbers)


@pytest.mark.parametrize("context, journal, call, symptom", [
    ("autocommit", "wal", Call("$1 < 20", "1"), "repetition 20 returned"),
    ("autocommit", "wal", Call("1", error="ZF001"), "instead of ZF001"),
    ("autocommit", "wal", Call("1", "1", stored="count(*) FROM done"), "repetitions are stored"),
    ("blocks", "wal", Call("DELETE FROM noted; SELECT 1", "1"), "1 of its rows"),
    ("beside_correlated_query", "wal", Call("CREATE TEMP TABLE IF NOT EXISTS t(x); SELECT 1", "1"),
     "the open statement failed"),
    ("autocommit", "wal", Call("SAVEPOINT s; SELECT 1", "1"), "a transaction is left open"),
    ("autocommit", "delete", Call("PRAGMA locking_mode = EXCLUSIVE; SELECT min(i) FROM job", "1"),
     "another connection cannot write"),
    (Context(ALONE, [forgets_a_query, statement]), "wal", Call("1", "1"), "snapshot is left open"),
    ("autocommit", "wal", Call("1", "1", each="CREATE TEMP VIEW v$1 AS SELECT 1"), "growth"),
    ("block", "wal", ON_SQLITE["claim"]._replace(keeps=0), "growth"),
], ids=["result", "refusal", "lost write", "lost row", "open statement", "transaction", "lock",
        "snapshot", "memory", "transaction memory"])
def test_a_cell_notices_a_fault(failures, context, call, symptom):
    context = CONTEXTS[context] if isinstance(context, str) else context
    assert symptom in failures(context, {"faulty": call})


@pytest.mark.quick
def test_the_table_has_every_public_function_and_view(path):
    def names(db):
        with contextlib.closing(db):
            return {name for name, in db.execute(
                "SELECT name FROM pragma_function_list UNION SELECT name FROM pragma_module_list"
                " UNION SELECT name FROM sqlite_schema WHERE type = 'view'")}

    added = names(connect(path)) - names(sqlite3.connect(":memory:"))
    public = {name for name in added if not INTERNAL.fullmatch(name)}
    assert {"fence_acquire", "oplog_read", "oplog_status"} < public
    assert public - calls.names_in(ON_SQLITE) == set()
