"""Processes that have a fenced file open and do what they are told (process_worker.py)."""

import os
import pathlib
import select
import signal
import subprocess
import sys
import time

from fenced_file import EPOCH, EXTENSION, FINGERPRINT, OTHER
from log_file import detail_of
from program import freeze

WORKER = pathlib.Path(__file__).with_name("process_worker.py")
BOUND = 60  # seconds after which a wait has failed
PATIENT, IMPATIENT = 1000 * BOUND, 0  # milliseconds of SQLite's busy timeout


class Process:
    """A process with the file open, outside of any call unless it was told a command."""

    def __init__(self, path, writer, busy_ms=PATIENT, extension=EXTENSION):
        self.process = subprocess.Popen(
            [sys.executable, WORKER, path, writer, str(busy_ms)],
            env=dict(os.environ, FENCE_EXTENSION=str(extension)),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )

    def tell(self, command):
        self.process.stdin.write(f"{command}\n".encode())

    def answer(self):
        line = b""
        deadline = time.monotonic() + BOUND
        while not line.endswith(b"\n"):
            left = max(0, deadline - time.monotonic())
            assert select.select([self.process.stdout], [], [], left)[0], "no answer in time"
            chunk = os.read(self.process.stdout.fileno(), 65536)
            assert chunk, "the process has ended"
            line += chunk
        return line.decode().rstrip("\n")

    def ask(self, command):
        self.tell(command)
        return self.answer()

    def stop(self):
        freeze(self.process)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def kill(self):
        self.process.kill()
        self.process.wait(BOUND)

    def close(self):
        self.kill()
        self.process.stdin.close()
        self.process.stdout.close()


def assert_superseded(answer, epoch=EPOCH, by=OTHER):
    """Then the process was told that it is stale, by whom, and by which epoch."""
    assert answer.startswith("error SQLITE_AUTH ZF001 stale_epoch: "), answer
    detail = detail_of(answer)
    assert detail["asserted_epoch"] == str(epoch)
    assert detail["stored_epoch"] == str(epoch + 1)
    assert detail["stored_writer"] == FINGERPRINT[by]
