#!/usr/bin/env python3
"""Runs the conformance files on one engine: every engine must print the same.

usage: run.py [--engine NAME] [--update] [--folder DIR] [NAME...]

Each NAME.sql runs on a fresh database. What is printed, every statement followed
by its result, must equal expected/NAME.out beside it, and the hints of its refusals must be
those that hints.txt has for it. --update writes those files instead:
then read the difference line by line, for it is the contract. After each file,
fence_verify must find no error on an engine that has it.

In the files
  - a statement ends with a semicolon at the end of a line;
  - :w1 to :w5 are writers and :e1 to :e9 executors, put in as text literals;
  - :a1, :a2 … are the first, second … new writer that the file's acquires and locks have returned;
  - :k255 is a text literal of 255 times k, and so for any number;
  - what is left of a lease is shown as a bound, in whole tens of seconds, and a token as T1, T2 …
    in the order in which they are first seen;
  - a payload is 'text' without a backslash: bytes and arrays differ between engines,
    and so do values that an engine's own type input refuses before Fence sees them;
  - a batch is written as on SQLite: '[1,2]', fence_blobs('a', 'b');
  - a call that is refused inside a transaction stands between SAVEPOINT and ROLLBACK TO,
    since elsewhere an error ends the whole transaction.
"""
import argparse
import difflib
import json
import pathlib
import re
import sys

sys.path += [str(pathlib.Path(__file__).resolve().parents[1] / folder) for folder in (".", "support", "../scripts")]

from conformance import hints
from conformance.engines import ENGINES, Done, Refusal, Rows
from conformance.minted import Minted, stand_in

HERE = pathlib.Path(__file__).resolve().parent
WRITERS = {f"w{n}": f"{str(n) * 8}-{str(n) * 4}-4{str(n) * 3}-8{str(n) * 3}-{str(n) * 12}"
           for n in range(1, 6)}
EXECUTORS = {f"e{n}": f"e{n}e{n}e{n}e{n}-e{n}e{n}-4e{n}e-8e{n}e-e{n}e{n}e{n}e{n}e{n}e{n}"
             for n in range(1, 10)}


class Broken(Exception):
    """A file that cannot be judged: the reason is the message."""


def split(text):
    """Yields (lines as they stand in the file, statement or None for comments and blanks)."""
    pending = []
    for line in text.splitlines():
        if not pending and (not line or line.startswith("--")):
            yield line, None
            continue
        pending.append(line)
        if line.endswith(";"):
            yield "\n".join(pending), "\n".join(pending).removesuffix(";")
            pending = []
    if pending:
        raise Broken(f"no semicolon ends the statement: {pending[0]}")


def with_uuids(statement):
    known = {**WRITERS, **EXECUTORS}
    statement = re.sub(r":a(\d+)\b", lambda found: f"'{stand_in(int(found[1]))}'", statement)
    statement = re.sub(r":k(\d+)\b", lambda found: f"'{'k' * int(found[1])}'", statement)
    return re.sub(r":([we]\d)\b", lambda found: f"'{known[found[1]]}'", statement)


def without_clock(value):
    """An answer in which the time that a lease has left does not depend on how fast this runs."""
    if isinstance(value, list):
        return [without_clock(element) for element in value]
    if not isinstance(value, dict):
        return value
    shown = {name: without_clock(member) for name, member in value.items()}
    left = value.get("remaining_ms")
    if isinstance(left, str) and left.isdecimal():
        shown["remaining_ms"] = f"up to {-(-int(left) // 10000) * 10000}"
    return shown


class Tokens:
    """Names for the tokens of record locks: each home counts its lives differently."""
    PATTERN = re.compile(r"\b[0-9a-f]{16}-[0-9a-f]{16}-[0-9a-f]{16}\b")

    def __init__(self):
        self.names = {}

    def name_in(self, line):
        return self.PATTERN.sub(
            lambda found: self.names.setdefault(found[0], f"T{len(self.names) + 1}"), line)


def show_value(value):
    if value is None:
        return "NULL"
    if isinstance(value, bool):
        return "t" if value else "f"
    if isinstance(value, (bytes, memoryview)):
        return "\\x" + bytes(value).hex()
    if isinstance(value, (dict, list)):
        return json.dumps(without_clock(value), sort_keys=True, ensure_ascii=False)
    return str(value)


def show_result(result):
    if isinstance(result, Rows):
        rows = [" | ".join(show_value(value) for value in row) for row in result.rows]
        return rows or ["(no rows)"]
    if isinstance(result, Done):
        return ["ok"]
    if isinstance(result, Refusal):
        return [result.message, f"detail: {show_value(result.detail)}"]
    raise Broken(f"an error that is not Fence's: {result.text}")


def transcript(engine, path):
    """What the file prints on the engine, and the hint of each message in it."""
    lines = []
    hint_of = {}
    tokens = Tokens()
    minted = Minted(10000)
    with engine.session() as session:
        for source, statement in split(path.read_text(encoding="utf-8")):
            lines.append(source)
            if statement is None:
                continue
            try:
                result = minted.answer(session.execute(minted.sql(with_uuids(statement))))
                lines += map(tokens.name_in, show_result(result))
                if isinstance(result, Refusal):
                    hint = tokens.name_in(result.hint)
                    # hints.txt cannot say which of two equal messages has which hint.
                    if hint_of.setdefault(tokens.name_in(result.message), hint) != hint:
                        lines.append(f"hint: {hint}")
            except Broken as broken:
                raise Broken(f"{broken}\nstatement: {source}") from None
        if engine.verifies:
            found = session.execute("SELECT * FROM fence_verify() WHERE severity = 'error'")
            if found != Rows([]):
                raise Broken(f"fence_verify finds errors after the file: {found}")
    return "\n".join(lines) + "\n", hint_of


def difference(expected, actual, name, path):
    return "".join(difflib.unified_diff(expected.splitlines(True), actual.splitlines(True),
                                        name, f"{path.name}, as it ran"))


def check_file(engine, path, update, folder=HERE):
    """Returns None, or what is wrong with the file's result."""
    expected = path.parent / "expected" / f"{path.stem}.out"
    if not path.exists():
        return f"{path.name} does not exist"
    try:
        actual, hint_of = transcript(engine, path)
    except Broken as broken:
        return str(broken)
    known = hints.read(folder)
    if update:
        hints.write(folder, {**known, path.stem: hint_of})
        expected.write_text(actual, encoding="utf-8")
        return None
    if not expected.exists():
        return f"expected/{expected.name} does not exist"
    return (difference(expected.read_text(encoding="utf-8"), actual,
                       f"expected/{expected.name}", path) +
            difference(hints.text({path.stem: known.get(path.stem, {})}),
                       hints.text({path.stem: hint_of}), hints.NAME, path)) or None


def find_files(folder, names):
    """The files to run; by default all, and any missing one that still has an output or hints."""
    found = {*folder.rglob("*.sql"),
             *(path.parents[1] / f"{path.stem}.sql" for path in folder.rglob("expected/*.out"))}
    by_name = {path.stem: path for path in found}
    assert len(by_name) == len(found), "two files have the same name"
    wanted = [name.removesuffix(".sql") for name in names] or sorted({*by_name, *hints.read(folder)})
    return [by_name.get(name, folder / f"{name}.sql") for name in wanted]


def parse_arguments():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--engine", choices=sorted(ENGINES), default="sqlite")
    parser.add_argument("--update", action="store_true")
    parser.add_argument("--folder", type=pathlib.Path, default=HERE)
    parser.add_argument("names", nargs="*")
    return parser.parse_args()


def main():
    arguments = parse_arguments()
    engine = ENGINES[arguments.engine]()
    cases = []
    for path in find_files(arguments.folder, arguments.names):
        problem = check_file(engine, path, arguments.update, arguments.folder)
        cases.append(problem)
        print(f"{path.stem}: " + ("ok" if problem is None else f"FAILED\n{problem}"))
    failed = sum(problem is not None for problem in cases)
    print(f"{engine.name}: {len(cases) - failed} of {len(cases)} files as expected")
    return 1 if failed or not cases else 0


if __name__ == "__main__":
    sys.exit(main())
