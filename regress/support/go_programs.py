"""Builds the Go programs of the tests with scripts/go, in either set of libraries."""
import functools
import shutil
from pathlib import Path

import pytest
import variant
from commands import run

DEBIANS_GO = Path("/usr/lib/go/bin")
TESTS = variant.TOP / "regress/client/go"


def go(*arguments: str | Path) -> str:
    """What scripts/go prints, or a skip if its set of libraries is not installed."""
    status, output = run(variant.TOP / "scripts/go", *arguments)
    if status == 77:
        pytest.skip(output)
    if status and "disabled by GOPROXY=off" in output:
        pytest.skip(f"a Go module is not installed; run scripts/deps newest-go\n{output}")
    assert status == 0, output
    return output


def newest_go(*arguments: str | Path, module: Path = TESTS) -> str:
    """Runs the newest Go in that folder. Other test processes wait, and then use its cache."""
    with variant.locked("go-newest-cache"):
        return go("newest", "-C", module, *arguments)


@functools.cache
def go_program(folder: str, name: str, *command: str) -> Path:
    """Builds regress/client/go/FOLDER with Debian's Go and drivers."""
    program: Path = variant.built(f"go/bin/{name}")
    with variant.locked("go"):
        go(*command, "-o", program, f"./regress/client/go/{folder}")
    return program


@functools.cache
def newest_program(folder: str, *command: str) -> Path:
    """Builds regress/client/go/FOLDER with the newest Go and modules, and the race detector.
    `command` is "build" if none is given; "test", "-c" builds the folder's tests."""
    program: Path = variant.built(f"go/newest/{folder}")
    newest_go(*(command or ["build"]), "-o", program, f"./{folder}")
    return program


def application(folder: Path, source: str) -> Path:
    """Builds a main package in a module of its own, which has the pinned modules, and gets
    fencedb by the command in the guide."""
    guide = (variant.TOP / "docs/guide/go.md").read_text(encoding="utf-8")
    command = next(line for line in guide.splitlines() if line.startswith("go mod edit"))
    for name in "go.mod", "go.sum":
        shutil.copy(TESTS / name, folder)
    (folder / "main.go").write_text(source)
    edit = [word.replace("/path/to/fence", str(variant.TOP)) for word in command.split()[1:]]
    for words in "mod edit -module app -droprequire fencedb -dropreplace fencedb".split(), edit:
        go("newest", "-C", folder, *words)
    newest_go("build", module=folder)
    return folder / "app"
