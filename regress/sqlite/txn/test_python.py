"""The transactions of Python's sqlite3: a refusal that was swallowed fails the commit.

Python opens a transaction by itself before DML, and only then ("legacy transaction
control", the default). Its other modes are here as well. What involves no driver is in
transaction_test.cc and savepoint_test.cc."""

import sqlite3
from pathlib import Path

import pytest
import variant
from commands import succeed
from fenced_file import EPOCH, FORMS, INSERT, OTHER, OWNER, STALE, append_by_insert
from fenced_file import append_by_select, claim, steps, stored
from log_file import code_of


def swallow(append, connection, epoch=STALE, **arguments):
    """When the program makes a refused append and goes on as if nothing had been."""
    with pytest.raises(sqlite3.DatabaseError) as refused:
        append(connection, epoch, 1, **arguments)
    return code_of(refused.value)


def commit_by_script(connection):
    """executescript() commits what is open before it begins."""
    connection.executescript("SELECT 1;")


COMMITS = [sqlite3.Connection.commit, commit_by_script]


def assert_refused_and_over(connection, failed):
    """Then the commit was refused as a whole, and the connection works on."""
    assert type(failed.value) is sqlite3.DatabaseError
    assert code_of(failed.value) == "ZF009"
    assert failed.value.sqlite_errorname == "SQLITE_AUTH"
    assert not connection.in_transaction, "SQLite has rolled back by itself"
    connection.rollback()  # nothing is open: does nothing, and does not fail
    assert steps(connection) == []
    assert stored(connection) == []
    append_by_insert(connection, EPOCH, 1)
    connection.execute("INSERT INTO work VALUES (9)")
    if connection.in_transaction:
        connection.commit()
    assert (steps(connection), stored(connection)) == ([9], [1])


@pytest.mark.quick
@pytest.mark.parametrize("commit", COMMITS)
@pytest.mark.parametrize("isolation_level", ["", "IMMEDIATE"])
def test_swallowed_refusal_fails_the_commit(open_file, append, commit, isolation_level):
    connection = open_file(isolation_level=isolation_level)
    connection.execute("INSERT INTO work VALUES (1)")
    assert swallow(append, connection) == "ZF001"
    assert connection.in_transaction
    connection.execute("INSERT INTO work VALUES (2)")

    with pytest.raises(sqlite3.DatabaseError) as failed:
        commit(connection)

    assert_refused_and_over(connection, failed)


@pytest.mark.quick
def test_swallowed_refusal_fails_the_end_of_a_with_block(open_file, append):
    connection = open_file()

    with pytest.raises(sqlite3.DatabaseError) as failed:
        with connection:
            connection.execute("INSERT INTO work VALUES (1)")
            swallow(append, connection)

    assert_refused_and_over(connection, failed)


@pytest.mark.quick
def test_refusal_that_is_not_swallowed_leaves_the_with_block(open_file, append):
    connection = open_file()

    with pytest.raises(sqlite3.DatabaseError) as refused:
        with connection:
            connection.execute("INSERT INTO work VALUES (1)")
            append(connection, STALE, 1)

    assert code_of(refused.value) == "ZF001"
    assert not connection.in_transaction
    assert (steps(connection), stored(connection)) == ([], [])


@pytest.mark.quick
def test_claim_in_the_implicit_transaction_is_committed_with_it(open_file):
    connection = open_file()
    append_by_insert(connection, EPOCH, 1)
    assert claim(connection, EPOCH + 1) == 1
    append_by_insert(connection, EPOCH + 1, 2)
    connection.commit()

    assert stored(open_file()) == [1, 2]


@pytest.mark.quick
def test_select_form_before_any_dml_is_a_transaction_of_its_own(open_file):
    connection = open_file()
    assert swallow(append_by_select, connection) == "ZF001"
    assert not connection.in_transaction, "Python opens a transaction before DML only"

    connection.execute("INSERT INTO work VALUES (1)")
    connection.commit()

    assert steps(connection) == [1]


@pytest.mark.quick
def test_select_form_before_any_dml_is_durable_at_once(open_file):
    connection = open_file()
    append_by_select(connection, EPOCH, 1)
    connection.rollback()
    assert stored(open_file()) == [1]


@pytest.mark.quick
def test_insert_form_opens_the_transaction_that_it_dooms(open_file):
    connection = open_file()
    assert swallow(append_by_insert, connection) == "ZF001"
    assert connection.in_transaction
    connection.execute("INSERT INTO work VALUES (1)")

    with pytest.raises(sqlite3.DatabaseError) as failed:
        connection.commit()

    assert_refused_and_over(connection, failed)


@pytest.mark.quick
def test_rollback_ends_a_doomed_transaction_without_an_error(open_file, append):
    connection = open_file()
    connection.execute("INSERT INTO work VALUES (1)")
    swallow(append, connection)

    connection.rollback()

    assert not connection.in_transaction
    with connection:
        append(connection, EPOCH, 1)
        connection.execute("INSERT INTO work VALUES (2)")
    assert (steps(connection), stored(connection)) == ([2], [1])


@pytest.mark.quick
def test_executemany_stores_all_rows_in_one_transaction(open_file):
    connection = open_file()
    connection.executemany(INSERT, [("k", EPOCH, OWNER, idx, b"x") for idx in (1, 2, 3)])
    assert connection.in_transaction
    assert stored(open_file()) == []
    connection.commit()
    assert stored(open_file()) == [1, 2, 3]


@pytest.mark.quick
def test_executemany_with_a_stale_row_stores_none(open_file):
    connection = open_file()
    claim(connection, 1, key="later")
    claim(connection, 2, OTHER, key="later")
    good, stale = ("k", EPOCH, OWNER, 1, b"x"), ("later", 1, OWNER, 1, b"x")

    with pytest.raises(sqlite3.DatabaseError) as refused:
        connection.executemany(INSERT, [good, stale])
    assert code_of(refused.value) == "ZF001"
    with pytest.raises(sqlite3.DatabaseError) as failed:
        connection.commit()

    assert_refused_and_over(connection, failed)


@pytest.mark.quick
def test_executemany_in_autocommit_commits_row_by_row(open_file):
    connection = open_file(isolation_level=None)
    rows = [("k", epoch, OWNER, idx, b"x") for epoch, idx in ((EPOCH, 1), (STALE, 2), (EPOCH, 3))]

    with pytest.raises(sqlite3.DatabaseError) as refused:
        connection.executemany(INSERT, rows)

    assert code_of(refused.value) == "ZF001"
    assert stored(connection) == [1], "each row is a statement and a transaction of its own"


@pytest.mark.parametrize("form", FORMS)
def test_mode_without_autocommit_wants_a_begin_after_a_refused_commit(path, form):
    succeed("python3", Path(__file__).with_name("without_autocommit.py"), path, form)


# The subquery opens its table at the third row, which fails if a CREATE has expired the statement.
JOBS = "SELECT step FROM work WHERE step < 3 OR NOT EXISTS (SELECT 1 FROM done WHERE id = step)"


@pytest.fixture(name="looping", params=["DEFAULT", "MEMORY"])
def connection_with_jobs(open_file, request):
    """A connection that has not called Fence yet. A new temp_store drops its TEMP tables."""
    open_file().executescript("CREATE TABLE done(id); INSERT INTO work VALUES (1), (2), (3), (4)")
    connection = open_file(isolation_level=None)
    connection.execute(f"PRAGMA temp_store = {request.param}")
    return connection


@pytest.mark.quick
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
@pytest.mark.parametrize("call", ["fence_acquire('jobs', 1, 0)",
                                  f"fence_assert('n', 'k', {EPOCH}, '{OWNER}')"],
                         ids=["acquire", "assert"])
def test_a_loop_over_a_query_outlives_the_first_transactions(looping, call, end):
    seen = []
    for step, in looping.execute(JOBS):
        for statement in "BEGIN", f"SELECT {call}", end:
            looping.execute(statement).fetchall()
        seen.append(step)
    assert seen == [1, 2, 3, 4]


@pytest.mark.quick
def test_the_first_call_does_not_abort_its_own_statement(looping):
    looping.execute(f"INSERT INTO done SELECT fence_acquire('jobs', step) FROM ({JOBS})")
    assert looping.execute("SELECT count(*) FROM fence_leases").fetchone() == (4,)


@pytest.mark.quick
def test_a_refusal_in_such_a_loop_fails_the_commit(looping):
    rows = looping.execute(JOBS)
    looping.execute("BEGIN")
    assert swallow(append_by_select, looping) == "ZF001"
    looping.execute("INSERT INTO work VALUES (9)")
    with pytest.raises(sqlite3.DatabaseError, match="^ZF009"):
        looping.commit()
    assert rows.fetchall() == [(1,), (2,), (3,), (4,)]


@pytest.mark.quick
def test_an_assertion_in_such_a_loop_takes_no_lock(open_file):
    open_file().executescript("INSERT INTO work VALUES (1), (2), (3)")
    connection = open_file()
    rows = connection.execute("SELECT * FROM work")
    connection.execute("BEGIN")
    connection.execute("SELECT fence_assert('n', 'k', ?, ?)", (EPOCH, OWNER))
    open_file(timeout=0).execute("BEGIN IMMEDIATE")
    assert len(rows.fetchall()) == 3


@pytest.mark.quick
def test_rolling_back_the_savepoint_that_began_the_transaction_ends_the_doom(open_file):
    connection = open_file(isolation_level=None)
    connection.execute("SAVEPOINT a")
    connection.execute("INSERT INTO work VALUES (1)")
    connection.execute("SAVEPOINT b")
    swallow(append_by_select, connection)
    connection.execute("ROLLBACK TO b")
    assert swallow(append_by_select, connection, EPOCH) == "ZF009"
    for statement in "ROLLBACK TO a", "INSERT INTO work VALUES (2)", "RELEASE a":
        connection.execute(statement)
    assert steps(open_file()) == [2]


@pytest.mark.quick
def test_a_failed_statement_keeps_its_call_until_the_rollback(open_file):
    """SQLite has no statement journal for a single row. docs/guide/drivers.md gives the cure."""
    connection = open_file()
    connection.execute("CREATE TABLE once(owner, id NOT NULL)")
    with pytest.raises(sqlite3.IntegrityError):
        connection.execute("INSERT INTO once VALUES (fence_acquire('jobs', 1), NULL)")
    assert connection.execute("SELECT key FROM fence_leases").fetchall() == [("1",)]
    connection.rollback()
    assert connection.execute("SELECT key FROM fence_leases").fetchall() == []


@pytest.mark.quick
@pytest.mark.skipif(sqlite3.sqlite_version_info < (3, 35), reason="MATERIALIZED needs SQLite 3.35")
def test_a_subquery_runs_its_call_for_each_use_unless_it_is_materialized(open_file):
    sql = ("WITH one(owner) AS {} (SELECT fence_acquire('jobs', ?, 0) FROM work)"
           " SELECT json_extract(owner, '$.epoch'), json_extract(owner, '$.epoch') FROM one")
    connection = open_file()
    connection.executescript("INSERT INTO work VALUES (1)")
    assert connection.execute(sql.format(""), ("twice",)).fetchall() == [("1", "2")]
    assert connection.execute(sql.format("MATERIALIZED"), ("once",)).fetchall() == [("1", "1")]
