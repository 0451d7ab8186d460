"""`su -c` and `runuser -c` start a new process session, which is still a part of the job."""
import contextlib
import os
import shlex
import signal
from pathlib import Path

import psutil
import pytest
from client.command import FENCE, LOOP, Shell, started, status_of, survivors
from places import ON_SQLITE
from program import wait_until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root needs no password for su")

# su stops only its own child, which is the shell that waits for the first step.
STEPS = f"sh -c {shlex.quote(LOOP)}; echo not reached"
TOOLS = pytest.mark.parametrize("tool", ["su", pytest.param("runuser", marks=pytest.mark.long)])


@pytest.fixture(autouse=True)
def open_the_folder_to_nobody(tmp_path):
    tmp_path.chmod(0o777)


def under(tool, script):
    """For root, these tools would make no session."""
    return f"{tool} nobody -s /bin/sh -c {shlex.quote(script)}"


def await_a_search(runner):
    """Returns when the watchdog has made a whole search of /proc since this call."""
    watchdog, = (one for one in psutil.Process(runner).children() if one.name() == "lease-watchdog")
    for _ in "a search may be under way", "the next one is whole":
        # It also reads a byte whenever its deadline moves.
        least = watchdog.io_counters().read_chars + 100
        wait_until(lambda: watchdog.io_counters().read_chars > least
                   and watchdog.status() == psutil.STATUS_SLEEPING)
    return watchdog


@ON_SQLITE
@pytest.mark.parametrize("tool", ["su", "runuser"])
def test_a_step_under_su_ends_at_a_loss(run, database, tool):
    job = started(run(f"exec {under(tool, STEPS)}", "--lease", "3s"))
    database.rows("SELECT fence_depose('n', 'k')")
    assert (status_of(job), survivors()) == (3, [])
    assert "not reached" not in job.said()


@ON_SQLITE
@TOOLS
def test_a_step_under_su_ends_at_sigterm(run, tool):
    job = started(run(f"exec {under(tool, STEPS)}", "--lease", "1h"))
    job.process.terminate()
    assert (status_of(job), survivors()) == (128 + signal.SIGTERM, [])


@ON_SQLITE
@TOOLS
def test_a_step_under_su_ends_at_a_kill_although_su_dies_first(run, tool):
    job = started(run(f"echo $$ > su; exec {under(tool, STEPS)}", "--lease", "1h"))
    su = psutil.Process(int(Path("su").read_text()))
    shell, = su.children()
    watchdog = await_a_search(job.process.pid)
    watchdog.suspend()
    job.process.kill()
    wait_until(lambda: shell.ppid() != su.pid)
    watchdog.resume()

    wait_until(lambda: not survivors())


@pytest.mark.long
@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_a_step_under_su_ends_at_ctrl_c():
    Path("steps").write_text(STEPS)
    with contextlib.closing(Shell()) as shell:
        shell.type(f"{FENCE} run n k --lease 1h -- {under('su', '. ./steps')};"
                   " echo status:$?\n", until="started")
        shell.type("\x03", until="status:130")
        assert survivors() == []


@ON_SQLITE
def test_a_daemon_of_su_and_a_helper_under_setsid_outlive_the_run(run):
    def daemon(name):
        return f"sh -c 'echo $$ > {name}; exec cat' <&3 & until [ -s {name} ]; do sleep 0.02; done"

    # The daemons end with their input, when the test closes that.
    os.mkfifo("input")
    with open("input", "r+b", buffering=0):
        script = f"exec 3< input; {daemon('plain')}; setsid {daemon('helper')}; {LOOP}"
        job = started(run(f"exec {under('su', script)}", "--lease", "1h", "--tick", "1"))
        await_a_search(job.process.pid)
        Path("go").touch()
        assert status_of(job) == 0
        Path("pids").write_text(Path("plain").read_text() + Path("helper").read_text())
        assert len(survivors()) == 2
    wait_until(lambda: not survivors())


@ON_SQLITE
def test_a_helper_under_setsid_outlives_a_loss_that_ends_its_su(run, database):
    job = started(run(f"exec {under('su', f'setsid {STEPS}')}", "--lease", "3s"))
    database.rows("SELECT fence_depose('n', 'k')")
    assert (status_of(job), len(survivors())) == (3, 2)
    Path("go").touch()
    wait_until(lambda: not survivors())
