"""Protected tables and real processes: what a paused, replaced or killed one can still write.

The numbers are those of the complaints that the cases come from."""

import contextlib
import subprocess

import pytest
from fenced_file import OTHER, OWNER, connect
from sqlite.fenced_process import IMPATIENT

pytestmark = pytest.mark.quick

ASSERT = "sql SELECT fence_assert('n', 'k', {}, '{}')"
A_ASSERTS = ASSERT.format(5, OWNER)
B_ASSERTS = ASSERT.format(6, OTHER)
SET = "sql UPDATE job SET state = '{}' WHERE id = 'k'"


@pytest.fixture(name="job")
def job_file(path):
    """Given a table whose row 'k' belongs to the key that OWNER holds at epoch 5."""
    with contextlib.closing(connect(path, isolation_level=None)) as connection:
        connection.execute("PRAGMA journal_mode = WAL")
        connection.execute("CREATE TABLE job (id TEXT PRIMARY KEY, state TEXT)")
        connection.execute("INSERT INTO job VALUES ('k', 'new')")
        connection.execute("SELECT fence_protect('job', 'n', '[\"id\"]')")
    return path


def state_of(path):
    with contextlib.closing(connect(path)) as connection:
        return connection.execute("SELECT state FROM job").fetchone()[0]


def write(process, asserts, state):
    """A transaction from BEGIN IMMEDIATE to COMMIT."""
    for command in ("sql BEGIN IMMEDIATE", asserts, SET.format(state), "sql COMMIT"):
        assert process.ask(command) == "ok None", command


def test_pain_13_owner_that_was_replaced_while_its_connection_lived_writes_nothing(start, job):
    """The lease is lost on one connection, and another one of the process goes on: the check
    is the write's, not the connection's."""
    a, pooled = start(OWNER), start(OWNER)
    write(a, A_ASSERTS, "first")
    write(pooled, A_ASSERTS, "of the pool")
    a.freeze()
    b = start(OTHER, IMPATIENT)
    assert b.ask("claim 6") == "ok None"
    write(b, B_ASSERTS, "of the successor")
    a.thaw()
    for process in (a, pooled):
        assert process.ask("sql BEGIN IMMEDIATE") == "ok None"
        assert process.ask(A_ASSERTS).startswith("error SQLITE_AUTH ZF001 ")
        assert process.ask(SET.format("late")).startswith("error SQLITE_AUTH ZF009 ")
        assert process.ask("sql COMMIT").startswith("error SQLITE_AUTH ZF009 ")
        assert process.ask(SET.format("late")).startswith("error SQLITE_AUTH ZF005 ")
    assert state_of(job) == "of the successor"


def test_pain_53_process_that_died_holds_nothing(start, job):
    a = start(OWNER)
    for command in ("sql BEGIN IMMEDIATE", A_ASSERTS, SET.format("half done")):
        assert a.ask(command) == "ok None"
    a.kill()
    b = start(OTHER, IMPATIENT)
    assert b.ask("claim 6") == "ok None", "at once"
    write(b, B_ASSERTS, "of the successor")
    assert state_of(job) == "of the successor"


def test_pain_59_process_stopped_between_assertion_and_write_holds_up_nobody(start, job):
    """It holds a snapshot and no lock, which never becomes a writer's."""
    a = start(OWNER)
    assert a.ask("sql BEGIN") == "ok None"
    assert a.ask(A_ASSERTS) == "ok None"
    a.freeze()
    b = start(OTHER, IMPATIENT)
    assert b.ask("claim 6") == "ok None"
    write(b, B_ASSERTS, "of the successor")
    a.thaw()
    assert a.ask(SET.format("late")).startswith("error SQLITE_BUSY_SNAPSHOT ")
    assert a.ask("sql COMMIT") == "ok None"
    assert state_of(job) == "of the successor"


def test_pain_59_process_stopped_after_the_write_holds_the_file_until_it_ends(start, job):
    """One writer a file: the reason to keep such transactions short. It is busy, not refused."""
    a = start(OWNER)
    for command in ("sql BEGIN", A_ASSERTS, SET.format("half done")):
        assert a.ask(command) == "ok None"
    a.freeze()
    impatient = start(OTHER, IMPATIENT)
    assert impatient.ask("claim 6").startswith("error SQLITE_BUSY ")
    b = start(OTHER)
    b.order("claim 6")
    a.kill()
    assert b.answer() == "ok None"
    write(b, B_ASSERTS, "of the successor")
    assert state_of(job) == "of the successor"


def test_pain_11_process_stopped_after_its_check_is_refused_when_thawed(start, job):
    a = start(OWNER)
    assert a.ask("check 5") == "ok 1"
    a.freeze()
    b = start(OTHER, IMPATIENT)
    assert b.ask("claim 6") == "ok None"
    a.thaw()
    assert a.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert a.ask(A_ASSERTS).startswith("error SQLITE_AUTH ZF001 ")
    assert a.ask("sql COMMIT").startswith("error SQLITE_AUTH ZF009 ")
    assert state_of(job) == "new"


def test_dump_read_back_is_protected_again(job, tmp_path):
    """Triggers and the list of protected tables are in the dump, in whatever order."""
    dump = subprocess.run(["sqlite3", job, ".dump"], capture_output=True, timeout=60, check=True)
    copy = tmp_path / "copy.db"
    subprocess.run(["sqlite3", "-bail", copy], input=dump.stdout, timeout=60, check=True)
    with contextlib.closing(connect(copy, isolation_level=None)) as connection:
        ask = connection.execute
        assert ask("SELECT relation, namespace FROM fence_protected").fetchall() == [("job", "n")]
        with pytest.raises(Exception, match="^ZF005 "):
            ask("UPDATE job SET state = 'late'")
        ask("BEGIN")
        ask("SELECT fence_assert('n', 'k', 5, ?)", (OWNER,))
        ask("UPDATE job SET state = 'mine'")
        ask("COMMIT")
        ask("SELECT fence_install()")
        assert ask("SELECT * FROM fence_verify WHERE severity = 'error'").fetchall() == []
    assert state_of(copy) == "mine"
