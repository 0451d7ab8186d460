"""Builds of the extension that only tests use: each in a folder of its own under build/."""

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
from pathlib import Path

import edition_layers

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


def command() -> Path:
    """The command under test. The builds for other servers have none of their own."""
    return Path(os.environ.get("FENCE_COMMAND", built("client/fence")))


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
                    "CXXFLAGS=-O0", "EXTRA_CXXFLAGS=-U_FORTIFY_SOURCE", "PRECOMPILED_PG=",
                    "PRECOMPILED_STANDARD=", "EXTRA_LDFLAGS=-Wl,-S", *(one.format(folder) for one in arguments)],
                   cwd=TOP, check=True, timeout=600)


def borrow_objects(place, pattern):
    """From the ordinary build: those into which no SQL goes, and nothing that has the pattern. All but a few."""
    intact = TOP / "build"
    sources = [file for room in ("core", "pg_ext", "sqlite_ext") for file in (TOP / room).rglob("*.*")]
    differing = [str(file.relative_to(TOP)) for file in sources if re.search(pattern, file.read_text())]
    for stamp in intact.glob("pg/built-for"):  # a new one would make every object out of date
        (place / "pg").mkdir(exist_ok=True)
        shutil.copy2(stamp, place / "pg")
    for made in (one for room in ("obj/library", "obj/static", "pg") for one in (intact / room).rglob("*.o")):
        needs, copy = made.with_suffix(".d").read_text(), place / made.relative_to(intact)
        if not any(name in needs for name in (*differing, ".inc")):
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.unlink(missing_ok=True)
            copy.hardlink_to(made)  # a compiler replaces its output, and does not write into it
            copy.with_suffix(".d").write_text(needs.replace("build/obj/", f"{place.relative_to(TOP)}/obj/"))


def build(folder, pattern, *arguments):
    """Makes the targets under build/FOLDER with make's settings, which affect the files that have the pattern."""
    with locked(folder) as place:
        borrow_objects(place, pattern)
        make(place, *arguments)
    return place


def without(layers, *targets):
    """Makes the targets without these layers ("a,b"); returns the folder of the build."""
    return build(f"without/{layers.replace(',', '-')}", rf"Layer::({layers.replace(',', '|')})\b",
                 f"WITHOUT={layers}", *targets)


def build_unchecked(layers=OWNERSHIP_CHECK, *more_targets):
    """A library that asks nobody who owns what, or lacks other layers."""
    return LOADABLE.format(without(layers, LOADABLE, *more_targets))


def pg_build(layers):
    """The same for PostgreSQL, with the script for tests of both editions; returns its folder."""
    return write_edition(without(layers, "pg"), layers)


def sql_build(layers):
    """The same for the SQL edition, which has no objects to share."""
    with locked(f"without/sql-{layers.replace(',', '-')}") as place:
        if not (place / "pg").is_symlink():  # a test of both editions gets the intact extension
            (place / "pg").symlink_to(TOP / "build/pg")
        return write_edition(place, layers)


def write_edition(place, layers):
    new = place / f"fence.sql.{os.getpid()}"  # another test may be reading the script
    new.write_text(edition_layers.without((TOP / "build/fence.sql").read_text(), layers))
    return new.replace(place / "fence.sql").parent
