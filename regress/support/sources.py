"""Finds the project's files, without git, so that the checks also work in the source archive."""
import os
import re
import subprocess
from pathlib import Path

from pgserver import TOP


def files(*suffixes: str) -> list[str]:
    """The files with one of the suffixes, relative to the top. `.py` includes Python scripts."""
    found = []
    for folder, folders, names in os.walk(TOP):
        folders[:] = set(folders) - {".git", "build", "node_modules"}
        for path in (Path(folder, name) for name in names):
            script = not path.suffix and re.match(rb"#!.*python3", path.read_bytes())
            if (".py" if script else path.suffix) in suffixes and not path.is_symlink():
                found.append(str(path.relative_to(TOP)))
    return sorted(found)


def released() -> set[str]:
    """The files that lint-exempt.txt lists."""
    paths, folder = set(), ""
    for line in Path(__file__).with_name("lint-exempt.txt").read_text().splitlines():
        for word in line.partition("#")[0].split():
            if word.endswith("/"):
                folder = word
            else:
                paths.add(folder + word)
    return paths


def new(*suffixes: str) -> list[str]:
    """Those of files() that are not exempt."""
    return sorted(set(files(*suffixes)) - released())


def commit_copy(folder: Path) -> Path:
    """Makes the folder a git repository whose one commit has the working tree as it is now."""
    folder.mkdir(exist_ok=True)
    for command in (["init", "-q"], [f"--work-tree={TOP}", "add", "--all"],
                    ["commit", "-qm", "copy"], ["reset", "-q", "--hard"]):
        subprocess.run(["git", "-C", folder, "-c", "user.name=test", "-c",
                        "user.email=test@test.invalid", *command], check=True)
    return folder
