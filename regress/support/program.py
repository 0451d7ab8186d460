"""A process that a test gives orders to, freezes, thaws and kills, and whose output it reads."""
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

LONGEST = 30  # seconds that anything is waited for


def wait_until(condition, seconds=LONGEST):
    """What the condition gave when it held."""
    began = time.monotonic()
    while not (result := condition()):
        waited = time.monotonic() - began
        assert waited < seconds, "it did not come to pass"
        # A query every 2 ms would take a core from the processes that it waits for.
        time.sleep(min(0.002 + waited / 10, 0.025))
    return result


def wait_for_count(count, least):
    """Fails only if the count stops growing, so that it asserts no throughput."""
    while (seen := count()) < least:
        wait_until(lambda: count() > seen)


class Program:
    def __init__(self, command, output=None, environment=None, takes_orders=False,
                 own_session=False):
        self.scratch = None if output else tempfile.NamedTemporaryFile(prefix="fence-output-")
        self.output, self.read_to, self.unread = output or Path(self.scratch.name), 0, []
        with self.output.open("wb") as file:
            self.process = subprocess.Popen(
                list(map(str, command)), stdout=file, stderr=subprocess.STDOUT,
                stdin=subprocess.PIPE if takes_orders else subprocess.DEVNULL,
                env={**os.environ, **(environment or {})}, start_new_session=own_session)

    def order(self, text):
        """A line on its standard input."""
        self.process.stdin.write(f"{text}\n".encode())
        self.process.stdin.flush()

    def said(self):
        return self.output.read_text()

    def new_lines(self):
        """The complete lines since the last call."""
        with self.output.open("rb") as file:
            file.seek(self.read_to)
            *lines, rest = file.read().split(b"\n")
            self.read_to = file.tell() - len(rest)
        return [line.decode() for line in lines]

    def answer(self, seconds=2 * LONGEST):
        """Waits for its next line."""
        def has_line():
            ended = self.process.poll() is not None
            self.unread += self.new_lines()
            assert self.unread or not ended, f"it has ended: {self.said()}"
            return self.unread
        return wait_until(has_line, seconds).pop(0)

    def ask(self, text):
        self.order(text)
        return self.answer()

    def wait_until_it_says(self, text):
        wait_until(lambda: text in self.said())

    def wait_until_stopped(self):
        def is_stopped():
            found = os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOHANG |
                              os.WNOWAIT)
            assert found is None or found.si_code == os.CLD_STOPPED, self.said()
            return found is not None
        wait_until(is_stopped)

    def freeze(self):
        """SIGSTOP is asynchronous, so this waits until the process has stopped."""
        self.process.send_signal(signal.SIGSTOP)
        self.wait_until_stopped()

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def kill(self):
        self.process.kill()
        if self.process.stdin is not None:
            self.process.stdin.close()
        self.process.wait()

    def end(self):
        self.kill()
        print(self.output.name, "said:\n" + self.said(), file=sys.stderr)

    close = end
