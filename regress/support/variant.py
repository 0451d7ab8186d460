"""Builds of the extension that only tests use: each in a folder of its own under build/."""

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
LOADABLE = "{}/sqlite/fence.so"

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


@contextlib.contextmanager
def locked(folder):
    """build/FOLDER. Suites that run side by side share these builds."""
    place = TOP / "build" / folder
    place.mkdir(parents=True, exist_ok=True)
    with open(place / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield place


def make(place, *arguments):
    """{} in an argument is the folder."""
    folder = place.relative_to(TOP)
    subprocess.run(["make", "--no-print-directory", "-s", f"-j{os.cpu_count()}", f"BUILD={folder}",
                    "CXXFLAGS=-O1 -g0", *(one.format(folder) for one in arguments)],
                   cwd=TOP, check=True, timeout=600)


def borrow_objects(intact, place, layers):
    """Those into which nothing goes that names one of the layers, and no SQL: all but a few."""
    named = re.compile(rf"Layer::({layers.replace(',', '|')})\b")
    sources = [file for room in ("core", "pg_ext", "sqlite_ext") for file in (TOP / room).rglob("*.*")]
    differing = [str(file.relative_to(TOP)) for file in sources if named.search(file.read_text())]
    for stamp in intact.glob("pg/built-for"):  # a new one would make every object out of date
        (place / "pg").mkdir(parents=True, exist_ok=True)
        shutil.copy2(stamp, place / "pg")
    for made in intact.rglob("*.o"):
        needs = made.with_suffix(".d").read_text()
        if not any(name in needs for name in (*differing, ".inc")):
            copy = place / made.relative_to(intact)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(made, copy)
            copy.with_suffix(".d").write_text(needs.replace(f"/{intact.name}/", f"/{place.name}/"))


def without(layers, *targets):
    """Makes the targets without these layers ("a,b"; "": intact); returns the folder of the build."""
    with locked("without/nothing") as intact:
        make(intact, *targets)
        if not layers:
            return intact
        place = intact.with_name(layers.replace(",", "-"))
        borrow_objects(intact, place, layers)
        make(place, f"WITHOUT={layers}", *targets)
        return place


def build(folder, *settings):
    """Makes the loadable extension under build/FOLDER with make's SETTINGS; returns its path."""
    with locked(folder) as place:
        make(place, *settings, LOADABLE)
    return LOADABLE.format(place)


def build_unchecked(layers=OWNERSHIP_CHECK, *more_targets):
    """A library that asks nobody who owns what, or lacks other layers."""
    return LOADABLE.format(without(layers, LOADABLE, *more_targets))


def pg_build(layers):
    """The same for PostgreSQL, with the script for tests of both editions; returns its folder."""
    return without(layers, "pg", "sql-edition")


def sql_build(layers):
    """The same for the SQL edition, which has no objects to share."""
    with locked(f"without/sql-{layers.replace(',', '-')}") as place:
        make(place, f"WITHOUT={layers}", "sql-edition")
    return place
