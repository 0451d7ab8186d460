"""Builds the Go programs of the tests with scripts/go."""
import functools
import json
import shutil
from pathlib import Path

import pytest
import variant
from commands import run

TESTS = variant.TOP / "regress/client/go"
# The flags of each build. `make check` has time only for "pq", which leaves out the large drivers.
BUILDS = {"race": ["-race"], "pq": ["-tags=only_pq"], "pgx4": ["-tags=pgx4,libsqlite3"]}
# No test uses a debugger, and Go's tracebacks do not need DWARF.
WITHOUT_DWARF = "-gcflags=all=-dwarf=false", "-ldflags=-w"


def go(*arguments: str | Path, module: Path = TESTS) -> str:
    """What Go prints in that folder, or a skip if Go or a module is not installed."""
    status, output = run(variant.TOP / "scripts/go", "-C", module, *arguments)
    if status == 77:
        pytest.skip(output)
    if status and "disabled by GOPROXY=off" in output:
        pytest.skip(f"a Go module is not installed; run scripts/deps go\n{output}")
    assert status == 0, output
    return output


def compile_with(build: str, command: str, *arguments: str | Path, module: Path = TESTS) -> str:
    """Runs a command of Go with the flags of a build. Other test processes wait, and then use
    its cache."""
    with variant.locked(f"go/{build}"):
        return go(command, *BUILDS[build], *WITHOUT_DWARF, *arguments, module=module)


def mutation() -> list[str]:
    """The flags that put the copy of patched_client.py in the client's place, if there is one."""
    copy: Path = variant.built("go-mutant")
    if not copy.is_dir():
        return []
    (copy / "overlay.json").write_text(json.dumps({"Replace": {
        str(variant.TOP / "client/go" / file.name): str(file) for file in copy.glob("*.go")}}))
    return [f"-overlay={copy}/overlay.json"]


@functools.cache
def go_program(folder: str, build: str = "race", tests: bool = False) -> Path:
    """Builds regress/client/go/FOLDER, or with `tests` the program that runs its tests."""
    program: Path = variant.built(f"go/{build}/{folder}")
    command, *flags = ("test", "-c", "-vet=off") if tests else ("build",)
    compile_with(build, command, *flags, *mutation(), "-o", program, f"./{folder}")
    return program


def application(folder: Path, source: str, build: str = "race") -> Path:
    """Builds a main package in a module of its own, which has the pinned modules, and gets
    fencedb by the command in the guide."""
    guide = (variant.TOP / "docs/guide/go.md").read_text(encoding="utf-8")
    command = next(line for line in guide.splitlines() if line.startswith("go mod edit"))
    for name in "go.mod", "go.sum":
        shutil.copy(TESTS / name, folder)
    (folder / "main.go").write_text(source)
    edit = [word.replace("/path/to/fence", str(variant.TOP)) for word in command.split()[1:]]
    for words in "mod edit -module app -droprequire fencedb -dropreplace fencedb".split(), edit:
        go(*words, module=folder)
    compile_with(build, "build", module=folder)
    return folder / "app"
