"""Builds of the extension that only tests use: each in a folder of its own under build/."""

import fcntl
import os
import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]

# The ownership check in all its forms that a stale write, or a claim by who lost the shard, would
# meet.
OWNERSHIP_CHECK = "epoch_check,writer_check,plain_half,row_check,bound_claim"
# Likewise of record locks.
LOCK_CHECK = "exclusion,holder_check,token_check,deadline_check,earlier_writers"


def extension():
    """The extension under test."""
    return os.environ.get("FENCE_EXTENSION", str(TOP / "build/sqlite/fence.so"))


def built(path):
    """Something of the build under test."""
    return TOP / os.environ.get("BUILD", "build") / path


def make(folder, target, *settings):
    """Under build/FOLDER, which is returned. Suites that run side by side share these builds."""
    place = TOP / "build" / folder
    place.mkdir(parents=True, exist_ok=True)
    command = ["make", "--no-print-directory", "-s", f"-j{os.cpu_count()}", f"BUILD=build/{folder}",
               "CXXFLAGS=-O1 -g0"]
    with open(place / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run([*command, *settings, target], cwd=TOP, check=True, timeout=600)
    return place


def build(folder, *settings):
    """Makes the loadable extension under build/FOLDER with make's SETTINGS; returns its path."""
    return str(make(folder, f"build/{folder}/sqlite/fence.so", *settings) / "sqlite/fence.so")


def folder_without(layers):
    return "without/" + layers.replace(",", "-")


def build_unchecked(layers=OWNERSHIP_CHECK):
    """A library that asks nobody who owns what, or lacks other layers."""
    return build(folder_without(layers), f"WITHOUT={layers}")


def pg_build(layers):
    """The same for PostgreSQL; returns the folder of the build."""
    return make(folder_without(layers), "pg", f"WITHOUT={layers}")
