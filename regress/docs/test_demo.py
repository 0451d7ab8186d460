"""The demo as a person or a script meets it: what it says, how it ends, what it leaves behind."""

import contextlib
import os
import pty
import re
import signal
import sqlite3
import subprocess

import pytest
import variant
from docs.demo_stage import LONGEST, PYTHON, Stage, go_to_prompt
from fenced_file import connect
from manual import WRITERS
from program import wait_until

pytestmark = pytest.mark.long

DEMO = str(variant.TOP / "examples/demo/paused_writer.py")


@pytest.fixture(name="stage")
def fixture_stage(tmp_path):
    stage = Stage(DEMO, tmp_path)
    yield stage
    for pid in stage.processes():  # of a test that failed
        os.kill(pid, signal.SIGKILL)


def test_the_thawed_writer_is_refused_and_the_log_is_whole(stage):
    done = stage.run()

    assert (done.returncode, done.stderr) == (0, "")
    lines = done.stdout.splitlines()
    assert lines[-1] == "ok"
    owner = re.search(r"B +is process \d+, writer ([0-9a-f]{8})$", done.stdout, re.M)[1]
    for wanted in (
        r"kernel +process \d+ is paused \(SIGSTOP\)",
        r"refused +ZF001 stale_epoch",
        rf'reason +key "contracts/c-42" is now owned at epoch 2 \(writer {owner}\)',
        r"epochs +A has epoch 1, the key is at epoch 2",
        rf"owner +B \(writer {owner}\)",
        r"hint +stop work on the key.+",
        r"refused +ZF009 transaction_refused",
        r"7 entries, with no gaps, no duplicates and no write by A after B's claim",
    ):
        assert re.search(wanted, done.stdout), wanted
    # In one line: what it would mean to be frozen inside a write transaction.
    assert lines[-2].startswith("If A paused inside a write transaction, B would wait")
    assert "WRONG" not in done.stdout


def test_the_sql_that_it_names_gives_the_log_that_it_shows(stage):
    said, refused = stage.run().stdout, 0
    with contextlib.closing(connect(":memory:")) as db:
        db.isolation_level = None
        db.execute("SELECT fence_install()").fetchall()
        for sql in re.findall(r"^ +sql +(.*)", said, re.M):
            try:
                db.execute(sql if sql.startswith("INSERT") else f"SELECT {sql}", WRITERS).fetchall()
            except sqlite3.Error as error:
                refused += "stale_epoch" in str(error)
        log = db.execute("SELECT idx || '', epoch || '', payload || '' FROM oplog_entries"
                         " ORDER BY idx").fetchall()

    assert (log, refused) == (re.findall(r"^ +(\d) +(\d) +(\w+)$", said, re.M), 2)


def test_it_runs_twice_and_leaves_neither_files_nor_processes(stage):
    for _ in range(2):
        assert stage.run().returncode == 0
        stage.assert_empty()


def test_a_pipe_gets_no_colour_codes(stage):
    assert "\x1b" not in stage.run().stdout


@pytest.mark.parametrize("more, coloured", [({}, True), ({"NO_COLOR": "1"}, False),
                                            ({"TERM": "dumb"}, False)])
def test_a_terminal_gets_colours_unless_they_are_not_wanted(stage, more, coloured):
    ours, terminal = pty.openpty()
    demo = subprocess.Popen([PYTHON, DEMO], env=stage.environment(**more),
                            stdin=subprocess.DEVNULL, stdout=terminal)
    os.close(terminal)
    output = b""
    try:
        while chunk := os.read(ours, 65536):
            output += chunk
    except OSError:
        pass  # EIO: the last process has closed the terminal
    os.close(ours)

    assert demo.wait(LONGEST) == 0
    assert (b"\x1b[" in output) == coloured


@pytest.mark.long("mutants")
def test_without_the_check_of_ownership_the_demo_fails(stage):
    unchecked = variant.build_unchecked()

    done = stage.run(extension=unchecked)

    assert done.returncode == 1
    assert "A was not refused" in done.stdout or "expected ZF001 stale_epoch" in done.stdout
    assert "A's COMMIT was not refused: it succeeded" in done.stdout
    assert "epochs decrease: a superseded owner wrote to the log" in done.stdout
    assert done.stdout.splitlines()[-1].startswith("FAILED: ")
    stage.assert_empty()


def test_on_an_ordinary_table_the_demo_shows_the_damage_and_fails(stage):
    done = stage.run("--plain")

    assert done.returncode == 1
    assert "epochs decrease: a superseded owner wrote to the log" in done.stdout
    assert done.stdout.splitlines()[-1].startswith("FAILED: ")
    stage.assert_empty()


def test_without_the_library_it_says_how_to_build_it(stage):
    done = stage.run(extension=os.path.join(stage.folder, "fence.so"))

    assert done.returncode == 1
    assert done.stderr == f"demo: {stage.folder}/fence.so does not exist; run `make sqlite`\n"


# Act 2: A runs. Act 3: A is frozen. Act 5: B has gone on, A was refused.
@pytest.mark.parametrize("act, frozen", [(2, [False]), (3, [True]), (5, [False, False])])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_a_signal_in_the_middle_leaves_nothing_behind(stage, act, frozen, number):
    demo = stage.start_stepping()
    go_to_prompt(demo, act)
    writers = {pid: state for pid, state in stage.processes().items() if pid != demo.pid}
    assert [state == "T" for state in writers.values()] == frozen

    demo.send_signal(number)
    _, errors = demo.communicate(timeout=LONGEST)

    assert demo.returncode == 130
    assert errors.decode() == f"demo: interrupted by {number.name}\n"
    stage.assert_empty()


def test_a_frozen_writer_does_not_outlive_a_demo_that_was_killed(stage):
    demo = stage.start_stepping()
    go_to_prompt(demo, 3)
    (frozen,) = [pid for pid, state in stage.processes().items() if state == "T"]

    demo.kill()
    demo.communicate(timeout=LONGEST)

    wait_until(lambda: frozen not in stage.processes())
    assert stage.processes() == {}
