"""Processes that have a fenced file open and do what they are told (process_worker.py)."""

import pathlib
import sys

from fenced_file import EPOCH, EXTENSION, FINGERPRINT, OTHER
from log_file import detail_of
from program import Program

WORKER = pathlib.Path(__file__).with_name("process_worker.py")
BOUND = 60  # seconds after which a wait has failed
PATIENT, IMPATIENT = 1000 * BOUND, 0  # milliseconds of SQLite's busy timeout


class Process(Program):
    """A process with the file open, outside of any call unless it was told a command."""

    def __init__(self, path, writer, busy_ms=PATIENT, extension=EXTENSION):
        super().__init__([sys.executable, WORKER, path, writer, busy_ms],
                         environment={"FENCE_EXTENSION": str(extension)}, takes_orders=True)
        assert self.answer() == "ok ready"


def assert_superseded(answer, epoch=EPOCH, by=OTHER):
    """Then the process was told that it is stale, by whom, and by which epoch."""
    assert answer.startswith("error SQLITE_AUTH ZF001 stale_epoch: "), answer
    detail = detail_of(answer)
    assert detail["asserted_epoch"] == str(epoch)
    assert detail["stored_epoch"] == str(epoch + 1)
    assert detail["stored_writer"] == FINGERPRINT[by]
