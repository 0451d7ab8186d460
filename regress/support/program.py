"""A process of an example, which a test freezes, thaws and kills, and whose words it reads."""
import os
import signal
import subprocess
import sys
import time

LONGEST = 30  # seconds that anything is waited for


def wait_until(condition, seconds=LONGEST):
    """What the condition gave when it held."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, "it did not come to pass"
        time.sleep(0.002)
    return result


def freeze(process: subprocess.Popen) -> None:
    """SIGSTOP is asynchronous, so this waits until the process has stopped."""
    process.send_signal(signal.SIGSTOP)
    found = os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    assert found.si_code == os.CLD_STOPPED, f"{process.args} has exited"


class Program:
    def __init__(self, command, output, environment=None, takes_orders=False, own_session=False):
        self.output = output
        with output.open("wb") as file:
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
        freeze(self.process)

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
