"""The demo on PostgreSQL as a person or a script meets it: what it says, how it ends, and
what it leaves behind."""
import os
import re
import signal
import subprocess

import pytest
import variant
from docs import demo_stage
from docs.demo_stage import LONGEST, PYTHON, go_to_prompt
from pgserver import Server
from program import wait_until

pytestmark = pytest.mark.long

DEMO = str(variant.TOP / "examples/demo/paused_transaction.py")


class Stage(demo_stage.Stage):
    """Where the demo runs: a server, and a temporary folder by which its processes are known."""

    def __init__(self, folder, server):
        super().__init__(DEMO, folder)
        self.server = server

    def environment(self, extension=None, **more):
        inherited = {k: v for k, v in self.server.environment().items() if k != "NO_COLOR"}
        return {**inherited, "TMPDIR": self.folder, "TERM": "xterm", **more}

    def assert_empty(self):
        super().assert_empty()
        assert self.server.sql("SELECT datname FROM pg_database WHERE datname ~ 'demo'") == ""


@pytest.fixture(name="stage")
def fixture_stage(tmp_path, server):
    stage = Stage(tmp_path, server)
    yield stage
    for pid in stage.processes():  # of a test that failed
        os.kill(pid, signal.SIGKILL)


def test_the_commit_of_the_thawed_writer_is_refused_and_the_log_is_whole(stage):
    done = stage.run()

    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines()[-1] == "ok"
    assert "WRONG" not in done.stdout
    owner = re.search(r"B +is process \d+, writer ([0-9a-f]{8})$", done.stdout, re.M)[1]
    session = re.search(r"A's session (\d+) is idle in transaction \(wait event ClientRead\)",
                        done.stdout)[1]
    in_order = (
        r"A +runs BEGIN and appends 6 'withdrawn'",
        r"A +has not committed yet",
        r"kernel +process \d+ is paused \(SIGSTOP\)",
        r"B +claims contracts/c-42 at epoch 2 in \d+\.\d ms; the last idx is 5",
        r"B +appends 6 'filed' in \d+\.\d ms",
        r"locks +0 lock waits in \d+ samples of pg_locks",
        rf"holders +A's session {session} is superseded",
        r"kernel +process \d+ resumes \(SIGCONT\)",
        r"A +runs COMMIT",
        r"refused +ZF001 stale_epoch",
        rf'reason +key "contracts/c-42" is now owned at epoch 2 \(writer {owner}\)',
        r"epochs +A has epoch 1, the key is at epoch 2",
        rf"owner +B \(writer {owner}\)",
        r"hint +stop work on the key.+",
        rf"session +A's session {session} was not terminated",
        r"refused +ZF009 transaction_refused",
        r"6 +2 +filed",
        r"7 entries, with no gaps, no duplicates and no write by A after B's claim",
    )
    assert re.search(".*?".join(in_order), done.stdout, re.S), done.stdout


def test_it_runs_twice_and_leaves_neither_database_nor_processes(stage):
    for _ in range(2):
        assert stage.run().returncode == 0
        stage.assert_empty()


def test_a_pipe_gets_no_colour_codes(stage):
    assert "\x1b" not in stage.run().stdout


@pytest.mark.long("mutants")
def test_without_the_check_at_commit_the_demo_fails(tmp_path):
    with Server(build=variant.pg_build("commit_check")) as unchecked:
        done = Stage(tmp_path, unchecked).run()

    assert done.returncode == 1
    assert "A was not refused: its transaction committed" in done.stdout
    assert "the log has a duplicate idx" in done.stdout
    assert done.stdout.splitlines()[-1].startswith("FAILED: ")


def test_without_a_server_it_says_what_starts_one(stage):
    done = stage.run(PGHOST=stage.folder)

    assert done.returncode == 1
    assert done.stderr.startswith("demo: could not connect: ")
    assert done.stderr.endswith("; run `make demo-pg`\n")


def test_the_command_of_make_demo_pg_needs_no_server_that_runs(stage):
    # The server's own folder lies in /tmp: it runs as another user, where this one is root.
    place = {"PGHOST": stage.folder, "TMPDIR": "/tmp"}
    done = subprocess.run([str(variant.TOP / "scripts/pg"), "run", PYTHON, DEMO],
                          env=stage.environment(**place), stdin=subprocess.DEVNULL, text=True,
                          capture_output=True, timeout=LONGEST, check=False)

    assert (done.returncode, done.stderr, done.stdout.splitlines()[-1]) == (0, "", "ok")


# Act 2: A is in autocommit. Act 3: A is frozen. Act 4: B has gone on.
@pytest.mark.parametrize("act, frozen", [(2, [False]), (3, [True]), (4, [True, False])])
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
    stage.server.sql(f"DROP DATABASE fence_demo_{demo.pid} WITH (FORCE)")
