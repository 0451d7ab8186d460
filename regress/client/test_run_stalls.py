"""`fence run --max-stall --progress-file`."""
import os
import re
import time
from pathlib import Path

import pytest
from client.command import FENCE, LEASE, LOOP, fence_run, started, status_of
from places import ON_SQLITE
from program import wait_until

LIMIT = "--lease", LEASE, "--max-stall", LEASE
STALL = r'\S+ stops renewing the key "k" of namespace "n", whose work has stalled for \d+ ms'
LOSS = "fence: ownership was lost: the command stalled: {} did not change within --max-stall"


@pytest.mark.parametrize("engine", ["postgresql"], indirect=True)
def test_a_stall_ends_the_command_and_a_waiter_repeats_the_job(run):
    flags = *LIMIT, "--progress-file", "alive", "--tick", "1"
    hung = started(run(f"touch alive; trap 'touch ended; exit 0' TERM; {LOOP}", *flags))
    successor = run("ls ended; echo $FENCE_EPOCH", *flags)
    assert (status_of(hung), status_of(successor)) == (3, 0)
    assert re.fullmatch(f"started\nfence: {STALL}\n(Terminated\n)?{LOSS.format('alive')}\n",
                        hung.said())
    assert successor.said().endswith("ended\n2\n")


def create(path):
    path.parent.mkdir(exist_ok=True)
    path.touch()


def replace_with_the_same_time(path):
    """The second name keeps the inode's number from being used again."""
    new = Path(f"kept.{time.monotonic_ns()}")
    new.touch()
    os.utime(new, (1, 1))
    os.link(new, "next")
    os.rename("next", path)


def set_backwards(path):
    earlier = path.stat().st_mtime_ns - 1000
    os.utime(path, ns=(earlier, earlier))


def hide_or_show(path):
    """It comes back as the same file with the same time."""
    hidden = path.with_suffix(".hidden")
    os.rename(*((path, hidden) if path.exists() else (hidden, path)))


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_what_counts_as_a_change_of_the_file(start):
    """All side by side, each with its path as its key. Those that must stall start last."""
    changes = {"new": create, "new-folder/file": create, "replaced": replace_with_the_same_time,
               "backwards": set_backwards, "returning": hide_or_show}
    missing = " (No such file or directory)"
    stalls = {"unchanged": "", "deleted": missing, "never": missing, "no-folder/file": missing,
              "unchanged/file": " (Not a directory)"}
    for path in "replaced", "backwards", "returning", "unchanged", "deleted":
        Path(path).touch()

    def run(path):
        return start(FENCE, "run", "n", path, *LIMIT, "--progress-file", path,
                     "--", "sh", "-c", LOOP)

    def after_changes(condition):
        for path, change in changes.items():
            change(Path(path))
        time.sleep(0.2)  # the pace of the work
        return condition()

    working = [run(path) for path in changes]
    wait_until(lambda: after_changes(lambda: all("started" in one.said() for one in working)))
    hung = {path: run(path) for path in stalls}
    wait_until(lambda: after_changes(lambda: "started" in hung["deleted"].said()))
    Path("deleted").unlink()
    wait_until(lambda: after_changes(lambda: all(one.process.poll() for one in hung.values())))
    Path("go").touch()
    assert [(status_of(one), one.said()) for one in working] == [(0, "started\n")] * len(changes)
    for path, cause in stalls.items():
        assert status_of(hung[path]) == 3
        assert hung[path].said().endswith(f"{LOSS.format(path)}{cause}\n")


@pytest.mark.parametrize("flags, complaint", [
    *((flags, "--max-stall TIME and --progress-file PATH must be used together")
      for flags in ("--max-stall 1m", "--progress-file f", "--max-stall 1m --progress-file=")),
    ("--max-stall 29999ms --progress-file f", "at least the lease of 30000ms"),
    ("-M 1m -P f --lease 61s", "at least the lease of 61000ms"),
    ("--max-stall 60000 --progress-file f", "must be a duration")])
def test_wrong_options(flags, complaint):
    assert complaint in fence_run(f"--url sqlite:missing run n k {flags} -- true", status=2)
