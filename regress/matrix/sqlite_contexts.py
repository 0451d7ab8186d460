"""Every place from which a call can be made on SQLite.

A context is a list of layers, outermost first. A layer takes a session, the numbers of some
repetitions and the layers inside it, and returns the results. The innermost makes the call. When
the call raises an error, each layer cleans up as an application would."""
import contextlib
import sqlite3
import sys
from typing import NamedTuple

import pytest
from matrix.calls import ALONE, BLOCK, IMPLICIT, B, Scope

JOBS = 100
# The application's tables. The attached file `other` has them too.
SCHEMA = f"""
CREATE TABLE job(i INTEGER PRIMARY KEY);
CREATE TABLE done(i INTEGER PRIMARY KEY);
CREATE TABLE noted(i INTEGER PRIMARY KEY, result);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {JOBS})
INSERT INTO job SELECT i FROM n"""


class Context(NamedTuple):
    scope: Scope
    layers: list
    # open: a statement of the connection has begun and not ended.
    # snapshot: the call, or the next one, sees a state that may be old.
    # shared: another connection uses the same cache.
    # copy: the call's statement writes to an attached copy of the file.
    traits: str = ""

    @property
    def writes(self):
        """Does the application write in the call's transaction?"""
        return self.notes or RETURNING in self.layers

    @property
    def notes(self):
        """Does the application store a row in `noted` for each repetition?"""
        return self.scope != ALONE and not {RETURNING, in_failed_cursor} & set(self.layers)


# ---- the call ------------------------------------------------------------------------------------

def statement(db, numbers, _):
    return [db.call_with(number) for number in numbers]


def bounds(numbers):
    return {"low": numbers[0], "high": numbers[-1]}


def in_query(template):
    def layer(db, numbers, _):
        return db.column(template.format(call=db.expression("i")), bounds(numbers))
    return layer


def in_write(template, table="noted"):
    def layer(db, numbers, _):
        db.executemany(template.format(call=db.expression(":i")), [{"i": i} for i in numbers])
        return db.column(f"SELECT result FROM {table} WHERE i BETWEEN :low AND :high",
                         bounds(numbers))
    return layer


def can_write(db):
    try:
        db.run("BEGIN IMMEDIATE; ROLLBACK")
    except sqlite3.OperationalError as error:
        assert error.sqlite_errorname == "SQLITE_BUSY", error
        return False
    return True


def in_failed_cursor(db, numbers, _):
    """A SELECT makes the call in its first step, and fails in the next, under a later savepoint.

    PostgreSQL would release locks that the first step took. On SQLite the only lock is the file's,
    which lasts until the transaction ends, and a SELECT that fails undoes nothing. So the write
    and its lock both stay. Three calls keep that lock although they found nothing to change: a
    repeated append, fence_once for a job that is done, and fence_repair."""
    [number], other = numbers, db.neighbour
    with db.errors_of_called():
        # Python would raise the second step's error before it returns the first row.
        cursor = db.execute(f"""
            SELECT CASE column1 WHEN 1 THEN keep({db.expression(":i")})
                                ELSE oplog_metadata_upsert('filler', 'k', 0, '{B}') END
            FROM (VALUES (1), (2))""", {"i": number})
    was_open = can_write(other)
    db.run("SAVEPOINT s")
    with pytest.raises(sqlite3.Error, match='^ZF001.*"filler/k"'):
        cursor.fetchall()
    db.run("ROLLBACK TO s")
    is_open, version = can_write(other), other.column("PRAGMA data_version")
    db.run("COMMIT")
    assert is_open == was_open, "the failure took or released the write lock"
    assert not is_open or other.column("PRAGMA data_version") == version, \
        "another connection could write before the first step's write was committed"
    return [db.kept]


# ---- what surrounds it ---------------------------------------------------------------------------

def each(db, numbers, inner):
    return [result for number in numbers for result in inner(db, [number])]


def probed(db, numbers, inner):
    """Measures the memory twice, for repetitions that share a transaction."""
    results = []
    for half in (numbers[:len(numbers) // 2], numbers[len(numbers) // 2:]):
        results += inner(db, half) if half else []
        db.probe()
    return results


def new_connection(db, numbers, inner):
    with contextlib.closing(db.another()) as new:
        return inner(new, numbers)


def between(before, after, after_error=None):
    def layer(db, numbers, inner):
        db.run(before)
        try:
            results = inner(db, numbers)
        except sqlite3.Error:
            db.run(after if after_error is None else after_error)
            raise
        try:
            db.run(after)
        except sqlite3.IntegrityError:
            db.rollback()  # If RELEASE cannot commit, SQLite leaves an empty transaction open.
            raise
        return results
    return layer


def transaction(begin="BEGIN"):
    return between(begin, "COMMIT", "ROLLBACK")


@contextlib.contextmanager
def unless_doomed():
    """For the end of a transaction, which an error that is on its way may have doomed."""
    after_error = sys.exception()
    try:
        yield
    except sqlite3.Error as error:
        if not (after_error and str(error).startswith("ZF009")):
            raise


def commits_anyway(db, numbers, inner):
    db.run("BEGIN")
    try:
        return inner(db, numbers)
    finally:
        with unless_doomed():
            db.run("COMMIT")


def second_attempt(db, numbers, inner):
    """The first must leave nothing behind, or the second finds its work done."""
    between("SAVEPOINT attempt", "ROLLBACK TO attempt; RELEASE attempt")(db, numbers, inner)
    return inner(db, numbers)


def noting(table="noted"):
    """The application stores the results in the call's transaction."""
    def layer(db, numbers, inner):
        results = inner(db, numbers)
        db.executemany(f"INSERT INTO {table} VALUES (?, ?)", zip(numbers, results))
        return results
    return layer


def beside(sql):
    """A statement of the application has returned its first row, and must return the others."""
    def layer(db, numbers, inner):
        cursor = db.execute(sql)
        rows = [cursor.fetchone()]
        try:
            return inner(db, numbers)
        finally:
            try:
                with unless_doomed():
                    rows += cursor.fetchall()
                    assert len(rows) == JOBS, f"the open statement returned {len(rows)} rows"
            except sqlite3.Error as error:
                if str(error).startswith("ZF013") and db.call.is_resend:
                    raise  # The statement's end is the commit.
                raise AssertionError(f"the open statement failed: {error}") from None
    return layer


def elsewhere(layer):
    """Puts another connection into that layer meanwhile."""
    def outer(db, numbers, inner):
        return layer(db.neighbour, numbers, lambda *_: inner(db, numbers))
    return outer


def attached(db, numbers, inner):
    return between(f"ATTACH '{db.attachable}' AS other", "DETACH other")(db, numbers, inner)


SAVEPOINT = between("SAVEPOINT s", "RELEASE s", "ROLLBACK TO s; RELEASE s")
QUERY = beside("SELECT i FROM job")
# It opens a cursor for each row, which SQLite refuses after a change of any schema.
NOT_DONE = "NOT EXISTS (SELECT 1 FROM done WHERE i = job.i)"
CORRELATED = beside(f"SELECT i FROM job WHERE {NOT_DONE}")
# Its transaction stays open until its last row is read.
RETURNING = beside("UPDATE job SET i = i RETURNING i")
OTHER_IS_BUSY = elsewhere(between("BEGIN; DELETE FROM other.noted", "ROLLBACK"))
SOME_JOBS = "FROM job WHERE i BETWEEN :low AND :high"
INSERT = in_write("INSERT INTO noted VALUES (:i, {call})")
UPSERT = in_write("INSERT INTO noted VALUES (:i, 0), (:i, 0)"
                  " ON CONFLICT (i) DO UPDATE SET result = {call}")
NOTED = [noting(), statement]
RETRIED = [noting(), second_attempt, statement]
FIRST = [each, new_connection]
READING = "open snapshot"

CONTEXTS = {
    "autocommit": Context(ALONE, [statement]),
    "beside_query": Context(ALONE, [QUERY, statement], READING),
    "beside_correlated_query": Context(ALONE, [CORRELATED, statement], READING),
    "in_query": Context(ALONE, [in_query(f"SELECT {{call}} {SOME_JOBS}")], READING),
    "in_correlated_query": Context(ALONE, [in_query(
        f"SELECT (SELECT {{call}} WHERE {NOT_DONE}) {SOME_JOBS}")], READING),
    "in_recursive_query": Context(ALONE, [in_query(
        "WITH RECURSIVE n(i) AS (SELECT :low UNION ALL SELECT i + 1 FROM n WHERE i < :high)"
        " SELECT {call} FROM n")]),

    "in_insert": Context(IMPLICIT, [INSERT], "open"),
    "in_upsert": Context(IMPLICIT, [UPSERT], "open"),
    "in_returning": Context(IMPLICIT, [in_query(
        f"INSERT INTO noted SELECT i, 0 {SOME_JOBS} RETURNING {{call}}")], "open"),
    "beside_returning": Context(IMPLICIT, [RETURNING, statement], "open"),

    "block": Context(BLOCK, [transaction(), noting(), probed, statement], "snapshot"),
    "blocks": Context(BLOCK, [each, transaction(), *NOTED]),
    "immediate": Context(BLOCK, [each, transaction("BEGIN IMMEDIATE"), *NOTED]),
    "after_read": Context(BLOCK, [each, transaction("BEGIN; SELECT * FROM done"), *NOTED],
                          "snapshot"),
    "blocks_beside_query": Context(BLOCK, [CORRELATED, each, transaction(), *NOTED], READING),
    "commits_anyway": Context(BLOCK, [CORRELATED, each, commits_anyway, *NOTED], READING),
    "executemany": Context(BLOCK, [transaction(), INSERT], "open"),
    "upsert_in_block": Context(BLOCK, [transaction(), UPSERT], "open"),
    "savepoint_as_transaction": Context(BLOCK, [each, SAVEPOINT, *NOTED]),
    "savepoints": Context(BLOCK, [SAVEPOINT, noting(), probed, each, SAVEPOINT, statement],
                          "snapshot"),
    "second_attempt": Context(BLOCK, [transaction(), each, *RETRIED], "snapshot"),
    "failed_cursor": Context(BLOCK, [each, between("BEGIN", "", "ROLLBACK"), in_failed_cursor]),

    "first": Context(ALONE, [*FIRST, statement]),
    "first_in_block": Context(BLOCK, [*FIRST, CORRELATED, transaction(), *NOTED], READING),
    "first_in_savepoint": Context(BLOCK, [*FIRST, SAVEPOINT, *RETRIED], "snapshot"),
    "first_in_upsert": Context(IMPLICIT, [*FIRST, CORRELATED, UPSERT], "open"),

    "attached": Context(ALONE, [attached, OTHER_IS_BUSY, statement]),
    "attached_in_block": Context(BLOCK, [attached, OTHER_IS_BUSY, each, transaction(), *NOTED]),
    "into_attached": Context(IMPLICIT, [attached, in_write(
        "INSERT INTO other.noted VALUES (:i, {call})", "other.noted")], "open copy"),
    "both_files": Context(BLOCK, [attached, each, transaction(), noting("other.noted"), statement]),

    "shared_cache": Context(ALONE, [elsewhere(CORRELATED), statement], "shared"),
    "shared_cache_in_block": Context(BLOCK, [elsewhere(CORRELATED), each, transaction(), *NOTED],
                                     "shared"),
}
