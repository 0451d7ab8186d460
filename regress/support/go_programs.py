"""Builds the Go programs of the tests, with scripts/go."""
import functools
from pathlib import Path

import pytest
import variant
from commands import run


def go(*arguments: str | Path, **variables: str) -> str:
    """What the command prints, or a skip if Go is not installed."""
    settings = [f"{name}={value}" for name, value in variables.items()]
    status, output = run("env", *settings, variant.TOP / "scripts/go", *arguments)
    if status == 77:
        pytest.skip(output)
    assert status == 0, output
    return output


@functools.cache
def go_program(folder: str, name: str, *command: str) -> Path:
    """Builds regress/client/go/FOLDER. Other test processes wait, and then find it up to date."""
    program: Path = variant.built(f"go/bin/{name}")
    with variant.locked("go"):
        go(*command, "-o", program, f"./regress/client/go/{folder}")
    return program


def under_race_detector(name: str, *command: str) -> Path:
    return go_program(name, name, *(command or ["build"]), "-race")
