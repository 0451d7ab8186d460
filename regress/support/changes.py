"""What differs from the last release, which passed every test."""
import re
import shlex
import tempfile
from pathlib import Path
from typing import Iterable, Optional

import released_build
from commands import BUILD, make_variable, run, succeed
from pgserver import TOP

COMMIT = list(released_build.COMMITS.values())[-1]
INCLUDE = re.compile(r'^\s*#\s*include\s*["<](?:\.\.?/)*(.+?)[">]', re.M)


def git(*arguments: str) -> Optional[list[str]]:
    """The lines that it prints, or None without git or without that part of the history."""
    status, output = run("/usr/bin/env", "git", "-c", "core.quotePath=off", *arguments)
    return None if status else output.splitlines()


def changed_files() -> Optional[set[str]]:
    """Also those that are deleted, or not committed. None if that cannot be known."""
    tracked = git("diff", "--name-only", "--no-renames", "--relative", COMMIT, "--")
    untracked = git("ls-files", "--others", "--exclude-standard")
    return None if tracked is None or untracked is None else {*tracked, *untracked}


def changed_variables(*names: str) -> list[str]:
    """Those of these variables of the Makefile that differ in more than the version."""
    version, = make_variable("VERSION")
    with tempfile.TemporaryDirectory() as folder:
        released_build.unpack(COMMIT, Path(folder, "release"))
        make = ["make", "-s", "-C", f"{folder}/release", f"BUILD={BUILD}", f"VERSION={version}"]
        return [name for name in names
                if shlex.split(succeed(*make, f"print-{name}")) != make_variable(name)]


def with_includers(changed: set[str], sources: Iterable[str], top: Path = TOP) -> set[str]:
    """Adds the sources that include a changed file, directly or not. An #include counts for every
    path that ends in its name, so the include path need not be known."""
    includes = {path: tuple(f"/{name}" for name in INCLUDE.findall((top / path).read_text()))
                for path in sources}
    found, new = set(), changed
    while new:
        found |= new
        new = {path for path, names in includes.items()
               if path not in found and any(f"/{one}".endswith(names) for one in new)}
    return found
