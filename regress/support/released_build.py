"""The last release, built from the history of the project."""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]
COMMIT = "c58bacc3"
# Of the make that runs the tests; this one is no part of it.
OF_MAKE = ("MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL", "BUILD", "FENCE_EXTENSION")


def git(*arguments, **options):
    return subprocess.run(["git", "-C", TOP, *arguments], check=False, **options)


def skip_without_history():
    silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    if shutil.which("git") is None or git("rev-parse", "HEAD", **silent).returncode != 0:
        pytest.skip("no clone of the project: a release is built from its history")
    if git("cat-file", "-e", f"{COMMIT}^{{commit}}", **silent).returncode != 0:
        pytest.skip(f"this clone lacks commit {COMMIT} of the last release (is it shallow?)")


def unpack(folder):
    archive = folder.with_suffix(".tar")
    folder.mkdir(parents=True)
    subprocess.run(["git", "-C", TOP, "archive", "-o", archive, COMMIT], check=True, timeout=60)
    subprocess.run(["tar", "-xf", archive, "-C", folder], check=True, timeout=60)
    archive.unlink()


def tree(*command):
    """The folder of its sources, after this command has run in it."""
    skip_without_history()
    folder = TOP / os.environ.get("BUILD", "build") / "versions" / COMMIT
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(folder.with_suffix(".lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several workers may ask at once
        if not (folder / "build").exists():
            shutil.rmtree(folder, ignore_errors=True)
            unpack(folder)
        environment = {name: value for name, value in os.environ.items() if name not in OF_MAKE}
        subprocess.run(command, cwd=folder, env=environment, check=True, timeout=600)
    return folder


def made(target):
    """The path of that target of its Makefile; it is made once."""
    # The release compiles its tests with a clang++ that scripts/deps does not install.
    return tree("make", "-s", f"-j{os.cpu_count()}", "CXXFLAGS=-O1 -g0", "TEST_CXX=$(CXX)",
                target) / target


def library():
    return made("build/sqlite/fence.so")
