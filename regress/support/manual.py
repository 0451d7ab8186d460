"""Reads the manual: the statements of its ```sql blocks, and the signatures of its reference.

docs/test_sql_examples.py and docs/test_reference.py describe both forms."""
import re
import sqlite3
from pathlib import Path
from typing import NamedTuple

import transcript

ENGINES = ("PostgreSQL", "SQLite")
WRITERS = {"a": "5f0c3d52-8c1e-4b0e-9d0a-3d1f6c2b7e11", "b": "c2a7e0b4-1f3d-4e55-8a6b-90d4f1e2a733"}
FOLDER = transcript.TOP / "docs/reference"
PAGES = {path.stem: path.read_text(encoding="utf-8") for path in sorted(FOLDER.glob("*.md"))}
SIGNATURE = re.compile(r"^`(\w+)\((.*?)\)(?: → ([^`]+))?`"
                       r"(?: \((\w+) (?:only|and the SQL edition)\))?", re.M)


def statements(page: Path, engine: str) -> list[tuple[int, str, list[str]]]:
    """(line number, SQL, expected rows) for each statement that the page runs on the engine."""
    text = page.read_text(encoding="utf-8")
    found: list[tuple[int, str, list[str]]] = []
    for block in transcript.BLOCK.finditer(text):
        # docs/test_readme.py pastes the blocks that name a shell into that shell.
        only = re.match(rf"-- ({'|'.join(ENGINES)}|psql|sqlite3)\b", block[2])
        if block[1] != "sql" or (only and only[1] != engine):
            continue
        sql = ""
        for number, line in enumerate(block[2].splitlines(), text.count("\n", 0, block.end(1)) + 2):
            code, arrow, row = line.partition("-->")
            if code.endswith(r"\gset \\"):  # Without \\, it would swallow the rest of a paste.
                continue
            if engine == "SQLite" and not only:
                code = code.replace(" fence.", " ")
            for name, writer in WRITERS.items():
                code = re.sub(rf"(?<![:\w'\"]):{name}\b", f"'{writer}'", code)
            sql += code + "\n"
            if sqlite3.complete_statement(sql) and sql.count("$$") % 2 == 0:
                found.append((number, sql, []))
                sql = ""
            if arrow:
                found[-1][2].append(row.strip())
        assert not re.sub(r"--.*", "", sql).strip(), f"{page.name}: unfinished statement {sql}"
    return found


class Signature(NamedTuple):
    name: str
    arguments: list[str]
    result: str  # empty for a view
    engines: tuple[str, ...]


SIGNATURES = [Signature(name, re.findall(r"[^, ][^,]*", arguments), result,
                        (only,) if only else ENGINES)
              for text in PAGES.values()
              for name, arguments, result, only in SIGNATURE.findall(text)]


def functions(engine: str) -> list[Signature]:
    return [one for one in SIGNATURES if one.result and engine in one.engines]
