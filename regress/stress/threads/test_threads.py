"""Processes and threads on one SQLite file, a connection for each thread: see main.cc.

The extension is linked into half of the processes and loaded by the others. With SEED (make) the
threads draw the same numbers again. FENCE_THREADS_SECONDS: for how long they work."""

import os
import re
import subprocess
from pathlib import Path

import pytest
import variant

pytestmark = pytest.mark.long("threads")

SEED = os.environ.get("FENCE_THREADS_SEED", "1")
SECONDS = os.environ.get("FENCE_THREADS_SECONDS", "25")
BUILD = Path(variant.extension()).parents[1]
TSAN = BUILD / "tsan"


def run(build, folder, *arguments):
    """Returns the exit status, what the program printed, and the reports of ThreadSanitizer."""
    environment = {
        **os.environ,
        "FENCE_EXTENSION": str(build / "sqlite/fence.so"),
        "TSAN_OPTIONS": f"log_path={folder}/report halt_on_error=0 exitcode=66 second_deadlock_stack=1",
        "TMPDIR": str(folder),
    }
    command = [build / "regress/threads", "--seed", SEED, *arguments]
    ended = subprocess.run(
        command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        timeout=600,
    )
    reports = [path.read_text(errors="replace") for path in sorted(folder.glob("report.*"))]
    print(ended.stdout, *reports)
    return ended.returncode, ended.stdout, reports


@pytest.mark.parametrize("journal", ["WAL", "DELETE"])
def test_hundred_threads_under_thread_sanitizer(journal, tmp_path):
    status, _, reports = run(TSAN, tmp_path, "--journal", journal, "--seconds", SECONDS)

    assert reports == []
    assert status == 0


@pytest.mark.parametrize("journal", ["WAL", "DELETE"])
def test_hundred_threads_at_full_speed(journal, tmp_path):
    status, _, _ = run(BUILD, tmp_path, "--journal", journal, "--seconds", SECONDS)

    assert status == 0


# What proves nothing if it cannot fail: a race of the program's own, of which no answer tells, and
# extensions that judge nobody.


def test_race_is_reported(tmp_path):
    few = ("--processes", "1", "--threads", "4", "--seconds", "10", "--operations", "20")
    status, printed, reports = run(TSAN, tmp_path, *few, "--race")

    assert status == 1
    assert "process 0 has exited with 66" in printed
    assert "data race" in "".join(reports)
    assert "faults of the file: 0\n" in printed


@pytest.mark.parametrize("layers", [variant.OWNERSHIP_CHECK, "row_check"], ids=["owner", "row"])
def test_without_the_check_the_file_is_not_as_it_must_be(layers, tmp_path):
    library = variant.build_unchecked(layers, "threads")

    few = ("--processes", "2", "--threads", "10", "--seconds", "10")
    status, printed, _ = run(Path(library).parents[1], tmp_path, *few)

    assert status == 1
    assert re.search(r"faults of the file: [1-9]", printed)
    assert re.search(r"faults of answers: [1-9]", printed)
