"""fence_doctor and a process that holds the write lock of a file: really stopped, really alive."""

import contextlib
import os
import re
import signal
import sqlite3
import sys

import pytest
from fenced_file import connect
from program import Program

BOUND = 60  # seconds after which a wait has failed
SHARED_MEMORY_WRITER = 120  # the byte of the -shm file that a writer locks in WAL mode

# Says a line when it is where it was sent; ends when its input does.
HOLDER = """
import sys, sqlite3
connection = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=0)
connection.execute("BEGIN IMMEDIATE")
connection.execute("INSERT INTO work VALUES (1)")
if sys.argv[2] == "commits":
    try:
        connection.execute("COMMIT")
    except sqlite3.OperationalError:
        pass  # a reader is in the way: it goes on holding PENDING
print("held", flush=True)
sys.stdin.readline()
connection.execute("COMMIT")
"""
LOCK_OF_AN_OPEN_FILE = f"""
import fcntl, struct, sys
file = open(sys.argv[1] + "-shm", "r+b")
lock = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, {SHARED_MEMORY_WRITER}, 1, 0)
fcntl.fcntl(file, fcntl.F_OFD_SETLK, lock)
print("held", flush=True)
sys.stdin.readline()
"""


@contextlib.contextmanager
def running(program, path, *arguments):
    """A process that has got as far as its line."""
    with contextlib.closing(Program([sys.executable, "-c", program, path, *arguments], takes_orders=True)) as holder:
        assert holder.answer() == "held"
        yield holder


def finish(process):
    process.stdin.close()
    assert process.wait(BOUND) == 0


@pytest.fixture(name="patient", params=["wal", "delete"])
def healthy_connection(request, path):
    with contextlib.closing(connect(path, isolation_level=None, timeout=0)) as connection:
        connection.execute(f"PRAGMA journal_mode = {request.param}")
        connection.execute("PRAGMA trusted_schema = OFF")
        yield connection


def holders(connection):
    """What is said of a writer; in another mode than WAL there is a row about that, too."""
    sql = ("SELECT severity, object, problem, repair FROM fence_doctor"
           " WHERE object NOT LIKE 'pragma%'")
    return connection.execute(sql).fetchall()


HELD = "has held the write lock for a second without writing ("


def test_a_stopped_writer_is_named_until_it_goes_on(patient, path):
    assert holders(patient) == []
    with running(HOLDER, path, "holds") as holder:
        holder.freeze()
        pid = holder.process.pid
        found = [("warning", f"process {pid}", f"{HELD}the process is stopped, state T)",
                  f"-- terminate process {pid} (kill -9 {pid}) or resume it (kill -CONT {pid})")]
        assert holders(patient) == found
        assert holders(patient) == found
        os.kill(int(re.search(r"kill -CONT (\d+)", found[0][3])[1]), signal.SIGCONT)
        finish(holder.process)
        assert holders(patient) == []


def test_a_stopped_writer_that_is_ended_holds_nothing(patient, path):
    with running(HOLDER, path, "holds") as holder:
        holder.freeze()
        repair = holders(patient)[0][3]
        os.kill(int(re.search(r"kill -9 (\d+)", repair)[1]), signal.SIGKILL)
        assert holder.process.wait(BOUND) == -signal.SIGKILL
    assert holders(patient) == []
    assert patient.execute("SELECT count(*) FROM work").fetchone() == (0,)


def test_a_writer_that_waits_for_its_own_program_is_named_with_its_state(patient, path):
    with running(HOLDER, path, "holds") as holder:
        pid = holder.process.pid
        assert holders(patient) == [("warning", f"process {pid}", f"{HELD}process state S)",
                                     f"-- terminate process {pid} (kill {pid})")]
        finish(holder.process)
    assert holders(patient) == []


def test_a_writer_stopped_between_its_readers_and_its_commit_is_named(path):
    with contextlib.closing(connect(path, isolation_level=None, timeout=0)) as patient:
        patient.execute("BEGIN")
        patient.execute("SELECT * FROM oplog_entries").fetchall()
        with running(HOLDER, path, "commits") as holder:
            said = "SELECT problem FROM fence_doctor WHERE object LIKE 'process%'"
            assert patient.execute(said).fetchall() == [], "it waits for this very reader"
            holder.freeze()
            assert patient.execute(said).fetchall() == [(f"{HELD}the process is stopped, state T)",)]
            holder.thaw()
            patient.execute("COMMIT")
            finish(holder.process)


def test_a_lock_that_belongs_to_no_process_is_said_to(path):
    with contextlib.closing(connect(path, isolation_level=None, timeout=0)) as patient:
        patient.execute("PRAGMA journal_mode = WAL")
        patient.execute("PRAGMA trusted_schema = OFF")
        assert holders(patient) == []
        with running(LOCK_OF_AN_OPEN_FILE, path):
            with pytest.raises(sqlite3.OperationalError, match="locked"):
                patient.execute("BEGIN IMMEDIATE")
            assert holders(patient) == [
                ("warning", "file", f"{HELD}the holder is unknown because the lock belongs to an "
                 "open file, not a process)",
                 "-- find the process with fuser and terminate it")]
        assert holders(patient) == []
