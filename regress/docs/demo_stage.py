"""Runs a demo as a person or a script would."""
import os
import select
import subprocess
import time

import variant

PYTHON = "/usr/bin/python3"
PROMPT = "-- Press Enter to continue"
LONGEST = 60  # seconds that any of this may take
START_TIME = 19  # among the fields of /proc/PID/stat that follow the name


class Stage:
    """Where a demo runs: a temporary folder of its own, by which its processes are known."""

    def __init__(self, demo, folder):
        self.demo, self.folder = demo, str(folder)

    def environment(self, extension=None, **more):
        inherited = {k: v for k, v in os.environ.items() if k not in ("NO_COLOR", "TERM")}
        return {**inherited, "FENCE_EXTENSION": extension or variant.extension(),
                "TMPDIR": self.folder, "TERM": "xterm", **more}

    def run(self, *options, **more):
        return subprocess.run([PYTHON, self.demo, *options], env=self.environment(**more), text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=LONGEST,
                              check=False)

    def start_stepping(self):
        return subprocess.Popen([PYTHON, self.demo, "--step"], env=self.environment(),
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=subprocess.PIPE)

    def processes(self):
        """{pid: state letter} of all that runs with this temporary folder, oldest first.
        That is not the order of the pids, which wrap around."""
        found = []
        for pid in filter(str.isdigit, os.listdir("/proc")):
            try:
                with open(f"/proc/{pid}/environ", "rb") as file:
                    ours = f"TMPDIR={self.folder}".encode() in file.read().split(b"\0")
                with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
                    fields = file.read().rpartition(")")[2].split()
            except OSError:
                continue  # it has ended meanwhile, or is somebody else's
            if ours:
                found.append((int(fields[START_TIME]), int(pid), fields[0]))
        return {pid: state for _, pid, state in sorted(found)}

    def assert_empty(self):
        assert self.processes() == {}
        assert os.listdir(self.folder) == []


def go_to_prompt(demo, number):
    """Presses Enter until the demo waits before its act of that number; returns its output."""
    output = b""
    deadline = time.monotonic() + LONGEST
    for act in range(1, number + 1):
        while output.count(PROMPT.encode()) < act or not output.endswith(b"\n"):
            ready, _, _ = select.select([demo.stdout], [], [], deadline - time.monotonic())
            assert ready, f"no act {act}: {output.decode()}"
            chunk = os.read(demo.stdout.fileno(), 65536)
            assert chunk, f"ended before act {act}: {output.decode()}"
            output += chunk
        if act < number:
            demo.stdin.write(b"\n")
            demo.stdin.flush()
    return output.decode()
