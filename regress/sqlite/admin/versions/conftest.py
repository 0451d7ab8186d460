"""Two versions of Fence, each in a process of its own, on one file."""

import contextlib
import shutil

import pytest
import release
import released_build
from fenced_file import EPOCH, EXTENSION, OTHER, OWNER, connect
from sqlite.fenced_process import PATIENT, Process


@pytest.fixture(name="old_library", scope="session")
def fixture_old_library():
    return str(released_build.library())


@pytest.fixture(name="path", params=["wal", "delete"])
def fixture_path(request, tmp_path):
    """A copy of the last release's file, and what fence_verify says in the end."""
    path = shutil.copy(release.SQLITE / f"{release.LAST}.db", tmp_path)
    with contextlib.closing(connect(path, isolation_level=None)) as connection:
        mode = connection.execute(f"PRAGMA journal_mode = {request.param}").fetchone()[0]
        assert mode == request.param
    yield path
    with contextlib.closing(connect(path, isolation_level=None, timeout=60)) as connection:
        errors = "SELECT * FROM fence_verify WHERE severity = 'error'"
        assert connection.execute(errors).fetchall() == []


class Versions:
    """Starts the processes: the old one is OWNER's, the new one OTHER's, unless told otherwise."""

    def __init__(self, path, old_library, stack):
        self.path, self.old_library, self.stack = path, old_library, stack

    def old(self, writer=OWNER, busy_ms=PATIENT):
        return self.start(writer, busy_ms, self.old_library)

    def new(self, writer=OTHER, busy_ms=PATIENT):
        return self.start(writer, busy_ms, EXTENSION)

    def start(self, writer, busy_ms, extension):
        process = Process(self.path, writer, busy_ms, extension)
        self.stack.enter_context(contextlib.closing(process))
        return process

    def both(self):
        """The old owner of ('n', 'k') at epoch 5, and a new process that owns nothing."""
        old, new = self.old(), self.new()
        assert old.ask(f"claim {EPOCH}") == "ok None"
        return old, new


@pytest.fixture(name="versions")
def fixture_versions(path, old_library):
    with contextlib.ExitStack() as stack:
        yield Versions(path, old_library, stack)
