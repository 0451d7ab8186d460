"""The package and the manual's programs pass the newest mypy, with the newest psycopg."""
import doctest
import inspect
import re
import sys
import typing
from pathlib import Path

import pytest
import transcript
from client.python.either import fencedb
from commands import succeed

IN_A_PROJECT = "django.md", "fastapi.md"  # their blocks import the rest of it
PAGES = [transcript.TOP / "README.md", transcript.TOP / "docs/tutorial.md",
         transcript.TOP / "docs/reference/python.md",
         *sorted(one for one in transcript.TOP.glob("docs/guide/*.md")
                 if one.name not in IN_A_PROJECT)]
# The manual leaves annotations out, and APScheduler has none.
SETTINGS = f"""
[mypy]
strict = True
mypy_path = {transcript.TOP}/client/python
[mypy-manual.*,nightly,quotes]
allow_untyped_defs = True
allow_incomplete_defs = True
allow_untyped_calls = True
[mypy-apscheduler.*]
ignore_missing_imports = True
"""
# What the Python guide leaves to its reader.
APP = """
import asyncio, fencedb, psycopg
async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None: pass
async def work(leader: fencedb.AsyncOwner[psycopg.AsyncConnection]) -> None: pass
def work_in_threads(leader: fencedb.Owner[psycopg.Connection]) -> None: pass
"""


def annotated(program):
    """mypy accepts any use of a parameter that has no type, so Fence's objects get theirs."""
    types = {"leader": "Owner", "shard": "Shard", "session": "Session", "fleet": "Fleet"}
    for name, kind in types.items():
        program = re.sub(rf"(def \w+\((?:.*, )?{name})(?=[,)])",
                         rf"\1: fencedb.{kind}[psycopg.Connection]", program)
    program = program.replace("def connect():", "def connect() -> psycopg.Connection:")
    return "import fencedb, psycopg\n" + program


def programs():
    """Yields a name for each program, which has its page and line, and its text."""
    for page in PAGES:
        text = page.read_text(encoding="utf-8")
        for block in transcript.BLOCK.finditer(text):
            if block[1] in ("python", "pycon"):
                line = text.count("\n", 0, block.start()) + 1
                yield (f"{page.stem.replace('-', '_')}_{line}",
                       block[2] if block[1] == "python" else doctest.script_from_examples(block[2]))


def test_right_uses_pass_and_wrong_ones_do_not(tmp_path):
    found = dict(programs())
    assert sum("Session(psycopg.connect" in text for text in found.values()) > 5
    billing, = (text for text in found.values() if text.startswith("# billing.py\n"))
    found = {name: text.replace("# billing.py, continued\n", billing)
             for name, text in found.items()}
    files = {"mypy.ini": SETTINGS, "app.py": APP, "manual/__init__.py": ""}
    for module, function in ("nightly", "report"), ("quotes", "make_quote"):  # Others import these.
        files[f"{module}.py"], = (text for text in found.values() if f"def {function}(" in text)
    for name, text in found.items():
        files |= {f"manual/{name}.py": text, f"manual/{name}_annotated.py": annotated(text)}
    (tmp_path / "manual").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding="utf-8")

    succeed("env", "-C", tmp_path, sys.executable, "-m", "mypy", ".",
            Path(__file__).with_name("typed_uses.py"))


@pytest.mark.parametrize("function", [
    fencedb.Session.__init__, fencedb.AsyncSession.__init__, fencedb.Owner.__init__,
    fencedb.AsyncOwner.__init__, fencedb.lead, fencedb.lead_async],
    ids=lambda one: one.__qualname__)
def test_both_overloads_have_every_parameter(function):
    """mypy would not notice one that only the implementation has."""
    def parameters(one):
        return [(name, parameter.kind, parameter.default is parameter.empty)
                for name, parameter in inspect.signature(one).parameters.items()]

    assert list(map(parameters, typing.get_overloads(function))) == [parameters(function)] * 2


def test_the_hints_of_every_public_name_can_be_evaluated():
    """Libraries for validation, injection and documentation do that."""
    public = [getattr(fencedb, name) for name in fencedb.__all__]
    members = [getattr(member, "fget", member) for kind in filter(inspect.isclass, public)
               for name, member in inspect.getmembers(kind) if not re.match("_[^_]", name)]
    functions = [one for one in public + members if inspect.isfunction(one)]
    overloads = [one for function in functions for one in typing.get_overloads(function)]
    assert sum(bool(typing.get_type_hints(one)) for one in public + functions + overloads) > 100
