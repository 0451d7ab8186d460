"""What a command of `fence run` starts can finish its work, and ends with the key."""
import contextlib
import lzma
import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from client.command import (FENCE, LEASE, LOOP, SURVIVORS, Shell, await_waiters, fence_run, started,
                            state_of, status_of, survivors)
from places import ON_SQLITE
from program import LONGEST, wait_until

# `timeout` makes a process group of its own. Without the last line, the shell would become it.
STEP = "echo $$ > pids; echo started; exec sleep 100"
UNDER_TIMEOUT = f"timeout 100 sh -c {shlex.quote(STEP)}; echo not reached"
# The command exits, and its helper runs on until the file `go` exists.
HELPER = f"sh -c {shlex.quote(LOOP)} & echo $$ > command; until [ -s pids ]; do sleep 0.02; done"


def is_due():
    return "ran" in fence_run("run n k --tick 1 --skip-status 0 -- echo ran")


def after_its_command(program):
    started(program)
    wait_until(lambda: not Path("/proc", Path("command").read_text().strip() or "self").exists())
    return program


@ON_SQLITE
def test_the_output_of_a_finished_job_is_whole(run):
    script = "seq 300000 | tee >(cat > held; sleep 0.2; xz -1 < held > dump.xz) > plain"
    job = run(f"exec bash -c {shlex.quote(script)}", "--tick", "1")
    assert (status_of(job), job.said()) == (0, "")
    assert lzma.decompress(Path("dump.xz").read_bytes()) == Path("plain").read_bytes()
    assert not is_due()


@ON_SQLITE
def test_the_key_is_kept_until_the_rest_has_ended(run, database):
    first = after_its_command(run(HELPER, "--lease", "1h"))
    successor = run(SURVIVORS)
    await_waiters(database, 1)
    Path("go").touch()
    assert (status_of(first), status_of(successor), successor.said()) == (0, 0, "successor 2\n")


@ON_SQLITE
@pytest.mark.parametrize("status, expected", [(0, 7), (42, 42)])
def test_a_helper_that_does_not_end_fails_the_job(run, status, expected):
    job = run(f"trap '' TERM; {HELPER}; exit {status}", "--lease", LEASE, "--tick", "1")
    assert (status_of(job), survivors()) == (expected, [])
    assert f"sleep ({Path('pids').read_text().split()[1]})" in job.said() and "setsid" in job.said()
    assert is_due()


@ON_SQLITE
@pytest.mark.parametrize("end, status", [("signal", 7), ("loss", 3), ("--max-hold=3s", 3)])
def test_the_wait_for_the_rest_can_end_early(run, database, end, status):
    helper = f"timeout 100 {HELPER}"  # Otherwise the forwarded signal would end it.
    job = run(helper, "--lease", "9s" if end == "loss" else "1h", "--tick", "1",
              *[end] * end.startswith("--"))
    if end == "signal":
        after_its_command(job).process.terminate()
    elif end == "loss":
        after_its_command(job)
        database.rows("SELECT fence_depose('n', 'k')")
    assert (status_of(job), survivors(), is_due()) == (status, [], True)


@ON_SQLITE
def test_a_helper_under_setsid_is_left_alone(run):
    job = run(f"setsid {HELPER}", "--lease", "1h", "--tick", "1")
    assert status_of(job) == 0 and not is_due() and len(survivors()) == 2
    Path("go").touch()
    wait_until(lambda: not survivors())


@ON_SQLITE
@pytest.mark.parametrize("nested", [False, True], ids=["alone", "nested"])
@pytest.mark.parametrize("end", ["term", "kill", "suspend", "loss", "max_hold"])
def test_a_step_under_timeout_ends_with_the_key(run, database, end, nested):
    inner = f"{FENCE} run n inner -- sh -c {shlex.quote(UNDER_TIMEOUT)}"
    first = started(run(inner if nested else UNDER_TIMEOUT, "--lease", LEASE,
                        *["--max-hold=3s"] * (end == "max_hold")))
    if end == "loss":
        database.rows("SELECT fence_depose('n', 'k')")
        assert (status_of(first), survivors()) == (3, [])
        return
    if end == "suspend":  # Stopped in the middle of a renewal, it would keep SQLite's write lock.
        database.rows("BEGIN IMMEDIATE")
        first.freeze()
        database.rows("COMMIT")
    elif end != "max_hold":
        first.process.send_signal(signal.SIGTERM if end == "term" else signal.SIGKILL)
    successor = run(SURVIVORS)
    assert (status_of(successor), successor.said()) == (0, "successor 2\n")
    first.thaw()
    assert status_of(first) == {"term": 143, "kill": -9}.get(end, 3)


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_a_step_ends_if_the_whole_session_of_fence_is_killed(start):
    job = started(start(FENCE, *"run n k -- sh -c".split(), UNDER_TIMEOUT, own_session=True))
    # The children go first, so that a watchdog among them has no time to notice the end of fence.
    for child in psutil.Process(job.process.pid).children():
        if os.getsid(child.pid) == job.process.pid:
            child.kill()
    job.process.kill()
    wait_until(lambda: not survivors())


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_without_a_terminal_the_command_can_make_its_group_and_follows_job_control(start):
    def python(code):
        return sys.executable, "-c", f"import os, subprocess, sys; {code}"

    # As a shell with job control does, this gives `fence` a group that TSTP can stop.
    shell = start(*python("sys.exit(subprocess.call(sys.argv[1:], process_group=0))"),
                  "sh", "-c", 'echo $$ > runner; exec env --default-signal "$@"', "sh",
                  FENCE, *"run n k --lease 1h --".split(),
                  *python("os.setpgrp(); os.execvp('sh', sys.argv[1:])"), "sh", "-c", STEP,
                  own_session=True)
    started(shell)
    runner, command = (int(Path(name).read_text()) for name in ("runner", "pids"))
    os.kill(runner, signal.SIGTSTP)
    wait_until(lambda: state_of(command) == state_of(runner) == "T")
    os.kill(runner, signal.SIGCONT)
    wait_until(lambda: state_of(command) != "T")
    os.kill(runner, signal.SIGTERM)
    assert status_of(shell) == 128 + signal.SIGTERM


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_the_parent_of_the_command_stands_for_the_run(start):
    def status(script):
        return status_of(start(FENCE, *"run n k -- sh -c".split(), script, own_session=True))

    assert status("kill $PPID; exec sleep 100") == 128 + signal.SIGTERM
    assert status("kill -9 $PPID; exec sleep 100") == 128 + signal.SIGKILL
    assert status("kill -STOP $PPID; exit 42") == 42
    # It keeps none of the files of `fence`, and reaps the orphans.
    assert status("(sleep 0 &); cd /proc/$PPID;"
                  ' until [ "$(ls fd; cat task/*/children)" = "$$ " ]; do sleep 0.02; done') == 0


@ON_SQLITE
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can start another user's process")
@pytest.mark.parametrize("end, status", [("exit", 7), ("signal", 7), ("loss", 3), ("max_hold", 3)])
@pytest.mark.usefixtures("run")
def test_a_process_that_may_not_be_killed_is_named_and_not_awaited(start, database, end, status):
    # It ends with its input, when the test closes that.
    other = "setpriv --reuid=65534 sh -c 'echo started $$; exec cat'"
    script = f"exec {other}" if end == "max_hold" else (
        f"echo $$ > command; exec 3<&0; {other} <&3 & until [ -e go ]; do sleep 0.02; done")
    # Without that capability, root may kill only its own processes, like any user.
    job = started(start("setpriv", "--bounding-set=-kill", FENCE, *"run n k --tick 1".split(),
                        "--lease", "9s" if end == "signal" else LEASE,
                        *["--max-hold=3s"] * (end == "max_hold"), "--", "sh", "-c", script,
                        takes_orders=True))
    pid = job.said().split()[1]
    if end == "loss":
        database.rows("SELECT fence_depose('n', 'k')")
    else:
        Path("go").touch()
    if end == "signal":
        after_its_command(job).process.terminate()

    assert (status_of(job), is_due(), state_of(pid) in "ZX") == (status, True, False)
    assert f"go on without the key: cat ({pid})" in job.said() and "terminated" not in job.said()


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_at_a_terminal_only_its_own_descendants_end():
    with contextlib.closing(Shell()) as shell:
        shell.type("sleep 100 &\n", until="[1]")
        shell.type(f"{FENCE} run n k --max-hold 3s -- sh -c {shlex.quote(UNDER_TIMEOUT)} | cat;"
                   " echo status:${PIPESTATUS[*]}\n", until="status:3 0")
        assert survivors() == []
        shell.type("jobs\n", until="Running")


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_a_warning_that_nobody_reads_ends_nothing():
    reader, unread = os.pipe()
    os.close(reader)

    def status(*command):
        return subprocess.run([FENCE, *"run n k --tick 1 --".split(), *command], stderr=unread,
                              timeout=LONGEST, check=False).returncode

    assert status("sh", "-c", "echo >&2") == 128 + signal.SIGPIPE  # The command keeps the default.
    assert [status("true"), status("false")] == [0, 0]  # The second one warns of its skip.
    os.close(unread)
