"""Tells which tests `.ci/run` runs, for the tests that require it to run certain others."""
import sys
import tempfile
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path

from commands import make_variable, succeed


def collect(*paths: str) -> list[tuple[str, str]]:
    """A pair of part and ID for each run of a test in these files or folders of regress/."""
    with tempfile.TemporaryDirectory() as folder:
        listing = Path(folder, "parts.tsv")
        succeed(sys.executable, "-m", "pytest", "-c", "regress/pytest.ini", "--collect-only",
                f"--write-parts={listing}", *(f"regress/{path}" for path in paths))
        lines = (line.partition("\t") for line in listing.read_text().splitlines())
        return [(part, name) for part, _, name in lines]


def cases(*paths: str) -> set[str]:
    """The IDs that the gate runs in these files or folders."""
    gate = make_variable("GATE")
    return {name for part, name in collect(*paths) if part in gate}


def left_out(wanted: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Those of which the gate runs no test. Each is a file or folder, and words with "and" between
    them, which an ID must all contain. A word may have the wildcard *."""
    wanted = sorted(set(wanted))
    in_gate = cases(*{path for path, _ in wanted})
    return [(path, words) for path, words in wanted if not any(
        name.startswith(path) and all(fnmatchcase(name, f"*{one}*") for one in words.split(" and "))
        for name in in_gate)]
