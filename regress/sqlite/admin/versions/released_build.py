"""Release 0.1.0, built from the history of the project."""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[4]
COMMIT = "3bbe35a"
# Of the make that runs the tests; this one is no part of it.
OF_MAKE = ("MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL", "BUILD", "FENCE_EXTENSION")


def git(*arguments, **options):
    return subprocess.run(["git", "-C", TOP, *arguments], check=False, **options)


def skip_without_history():
    silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    if shutil.which("git") is None or git("rev-parse", "HEAD", **silent).returncode != 0:
        pytest.skip("no clone of the project: 0.1.0 is built from its history")
    if git("cat-file", "-e", f"{COMMIT}^{{commit}}", **silent).returncode != 0:
        pytest.skip(f"this clone lacks commit {COMMIT}, release 0.1.0 (is it shallow?)")


def unpack(folder):
    archive = folder.with_suffix(".tar")
    folder.mkdir(parents=True)
    subprocess.run(["git", "-C", TOP, "archive", "-o", archive, COMMIT], check=True, timeout=60)
    subprocess.run(["tar", "-xf", archive, "-C", folder], check=True, timeout=60)
    archive.unlink()


def library():
    """The path of its fence.so; it is made once."""
    skip_without_history()
    folder = TOP / os.environ.get("BUILD", "build") / "versions" / COMMIT
    made = folder / "build/sqlite/fence.so"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(folder.with_suffix(".lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several workers may ask at once
        if not made.exists():
            shutil.rmtree(folder, ignore_errors=True)
            unpack(folder)
            environment = {name: value for name, value in os.environ.items() if name not in OF_MAKE}
            command = ["make", "-s", f"-j{os.cpu_count()}", "CXXFLAGS=-O1 -g0", "build/sqlite/fence.so"]
            subprocess.run(command, cwd=folder, env=environment, check=True, timeout=600)
    return made
