"""The last build that knew format 1 alone, made from the history of the project."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]
COMMIT = "7e3e8a7"
# Of the make that runs the tests; this one is no part of it.
OF_MAKE = ("MAKEFLAGS", "MFLAGS", "MAKEOVERRIDES", "MAKELEVEL", "BUILD", "FENCE_EXTENSION")


def git(*arguments, **options):
    return subprocess.run(["git", "-C", TOP, *arguments], check=False, **options)


def skip_without_history():
    silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    if shutil.which("git") is None or git("rev-parse", "HEAD", **silent).returncode != 0:
        pytest.skip("no clone of the project: the build of format 1 is made from its history")
    if git("cat-file", "-e", f"{COMMIT}^{{commit}}", **silent).returncode != 0:
        pytest.skip(f"this clone lacks commit {COMMIT}, the last build of format 1 (is it shallow?)")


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
    if not made.exists():
        shutil.rmtree(folder, ignore_errors=True)
        unpack(folder)
        environment = {name: value for name, value in os.environ.items() if name not in OF_MAKE}
        command = ["make", "-s", f"-j{os.cpu_count()}", "sqlite"]
        subprocess.run(command, cwd=folder, env=environment, check=True, timeout=600)
    return made
