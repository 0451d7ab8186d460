"""How the tests run the command `fence`."""
import contextlib
import json
import os
import pty
import select
import shlex
import subprocess
from pathlib import Path

import variant
from program import LONGEST, wait_until

FENCE = variant.command()
LEASE = "2s"  # expires soon, and is still renewed in time on a busy machine
# It writes the ids of its two processes to `pids`, and runs until the file `go` exists, or
# for about a minute, so that a failed test leaves nothing behind.
LOOP = ("sleep 100 & echo $$ $! > pids; echo started;"
        " until [ -e go ] || [ $((turns += 1)) = 3000 ]; do sleep 0.02; done; kill $!")
# Prints those of `pids` that are neither gone nor zombies.
SURVIVORS = ("for p in $(cat pids); do grep -s '^State:.[^ZX]' /proc/$p/status; done;"
             " echo successor $FENCE_EPOCH")


def printed(line, status=0):
    done = subprocess.run([FENCE, *shlex.split(line)], capture_output=True, text=True,
                          timeout=LONGEST, check=False)
    assert done.returncode == status, done
    return done.stdout, done.stderr


def fence(line, status=0):
    """For the commands that print on one stream only."""
    output, errors = printed(line, status)
    assert (errors if status < 2 else output) == ""
    return output + errors


def fence_run(line, status=0):
    return "".join(printed(line, status))


def answer(line, status=0):
    return json.loads(fence(f"--json {line}", status))


def on_terminal(line):
    ours, theirs = pty.openpty()
    shown = b""
    with subprocess.Popen([FENCE, *line.split()], stdout=theirs, stderr=theirs), \
            contextlib.suppress(OSError):
        os.close(theirs)
        while more := os.read(ours, 4096):
            shown += more
    os.close(ours)
    return shown.decode()


def started(program):
    program.wait_until_it_says("started")
    return program


def status_of(program):
    return program.process.wait(LONGEST)


def await_waiters(database, count):
    wait_until(lambda: database.rows("SELECT waiters FROM fence_leases") == [(count,)])


def state_of(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0]
    return "X"


def survivors():
    return [pid for pid in Path("pids").read_text().split() if state_of(pid) not in "ZX"]


class Shell:
    """An interactive bash on a terminal of its own."""

    def __init__(self):
        self.terminal, theirs = pty.openpty()
        self.process = subprocess.Popen(
            ["setsid", "--ctty", "env", "--default-signal", "PS1=prompt>", "HISTFILE=", "bash",
             "--norc", "--noediting", "-i"], stdin=theirs, stdout=theirs, stderr=theirs)
        os.close(theirs)
        self.unread = b""

    def type(self, keys, until):
        os.write(self.terminal, keys.encode())
        while until.encode() not in self.unread:
            assert select.select([self.terminal], [], [], LONGEST)[0], self.unread
            self.unread += os.read(self.terminal, 4096)
        self.unread = self.unread.partition(until.encode())[2]

    def close(self):
        os.close(self.terminal)  # hangs up
        self.process.wait(LONGEST)
