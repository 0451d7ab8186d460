"""Fails a test during which any PostgreSQL server logs a WARNING, a failed assertion, a PANIC, an
internal error or a crash. A test that provokes one names it:

    @pytest.mark.expects_in_log("canceling wait for synchronous replication")

A test that fails for any reason shows the last lines that the servers logged during it.
"""
import os
import re
import shutil
import tempfile
from collections import deque
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import pytest
from pgserver import LOG_FOLDER_VARIABLE

# Signal 9 is left out: only a test sends it.
ALARMING = re.compile(r"^TRAP: |\] XX000 |^[^\t].*?(?:\b(?:WARNING|PANIC):  "
                      r"|LOG:  .* was terminated by signal (?!9\b))")

# What PostgreSQL itself may say when it is stopped at once, or replays a DROP DATABASE after that.
AFTER_A_CRASH = ("archive command was", 'could not open directory "base/',
                 "some useless files may be left")

# A backend can always exit between a read of pg_stat_activity and the signal to it.
ALREADY_GONE = r"PID \d+ is not a PostgreSQL (backend|server) process"

# The launcher allows a worker one autovacuum_naptime, which a test may have set to a second.
BUSY_MACHINE = "worker took too long to start"

SHOWN_LINES = 100


class Logs:
    """The logs of all servers that this process and its children start."""

    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="fence-logs-"))
        self.folder.chmod(0o1777)  # some tests start a server as another user
        self.read_up_to: dict[Path, int] = {}
        self.last_lines: dict[Path, deque[str]] = {}  # of the running test

    def new_lines(self) -> Iterator[str]:
        for path in self.folder.iterdir():
            begin = self.read_up_to.get(path, 0)
            if path.stat().st_size > begin:
                with path.open("rb") as log:
                    log.seek(begin)
                    whole_lines = log.read().rpartition(b"\n")
                self.read_up_to[path] = begin + len(whole_lines[0]) + len(whole_lines[1])
                lines = whole_lines[0].decode(errors="replace").split("\n")
                self.last_lines.setdefault(path, deque(maxlen=SHOWN_LINES)).extend(lines)
                yield from lines


LOGS = pytest.StashKey[Logs]()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "expects_in_log(*patterns): see support/server_logs.py")
    logs = config.stash[LOGS] = Logs()
    os.environ[LOG_FOLDER_VARIABLE] = str(logs.folder)
    config.add_cleanup(lambda: shutil.rmtree(logs.folder))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any]:
    report = (yield).get_result()
    marks = item.iter_markers("expects_in_log")
    expected = [*AFTER_A_CRASH, ALREADY_GONE, BUSY_MACHINE,
                *(pattern for mark in marks for pattern in mark.args)]
    logs = item.config.stash[LOGS]
    found = [line[:300] for line in logs.new_lines()
             if ALARMING.search(line) and not any(re.search(one, line) for one in expected)]
    if found:
        text = "\n".join([f"unexpected lines in a server's log ({len(found)}):", *found[:10]])
        if report.failed:
            report.sections.append(("server log", text))
        else:
            report.outcome, report.longrepr = "failed", text
    if report.failed:
        for path, lines in logs.last_lines.items():
            report.sections.append((f"end of the log of server {path.name}",
                                    "\n".join(line[:300] for line in lines)))
    if report.when == "teardown":
        logs.last_lines.clear()
