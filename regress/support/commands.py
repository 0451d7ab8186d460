"""Runs commands from the top of the tree, for tests whose subject is a tool or a make target."""
import os
import shlex
import subprocess
from pathlib import Path

from pgserver import TOP

BUILD = os.environ.get("BUILD", "build")


def run(*command: str | Path, env: dict[str, str] | None = None) -> tuple[int, str]:
    """Returns the exit status, and what was printed on both streams."""
    done = subprocess.run(command, cwd=TOP, env=env, stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace",
                          check=False)
    return done.returncode, done.stdout


def succeed(*command: str | Path, env: dict[str, str] | None = None) -> str:
    """Returns the output. Fails the test, showing it, unless the exit status is 0."""
    status, output = run(*command, env=env)
    assert status == 0, f"exit status {status}\n{output[-10000:]}"
    return output


def make_variable(name: str) -> list[str]:
    """The words of a variable of the Makefile, as a shell would pass them to a command."""
    return shlex.split(succeed("make", "-s", f"BUILD={BUILD}", f"print-{name}"))
