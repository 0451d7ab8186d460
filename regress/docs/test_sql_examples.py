"""The ```sql blocks of the manual return what they show, on both engines.

The blocks of a page run in order on a new database, in autocommit mode. `:a` and `:b` are two
writers. A block that begins with `-- PostgreSQL` or `-- SQLite` runs on that engine only.
After a statement, each `--> ` gives one row of its result, or `ERROR` and the code that it raises.
`…` matches any text, and a JSON object matches one that has at least those members.
"""
import json
import re
import sqlite3
from contextlib import closing

import fenced_file
import psycopg
import pytest
import transcript

ENGINES = ("PostgreSQL", "SQLite")
WRITERS = {"a": "5f0c3d52-8c1e-4b0e-9d0a-3d1f6c2b7e11", "b": "c2a7e0b4-1f3d-4e55-8a6b-90d4f1e2a733"}


def statements(page, engine):
    """(line number, SQL, expected rows) for each statement that the page runs on the engine."""
    text, found = page.read_text(encoding="utf-8"), []
    for block in transcript.BLOCK.finditer(text):
        only = re.match(rf"-- ({'|'.join(ENGINES)})\b", block[2])
        if block[1] != "sql" or (only and only[1] != engine):
            continue
        sql = ""
        for number, line in enumerate(block[2].splitlines(), text.count("\n", 0, block.end(1)) + 2):
            code, arrow, row = line.partition("-->")
            sql += re.sub(r"(?<![:\w'\"]):([ab])\b", lambda m: f"'{WRITERS[m[1]]}'", code) + "\n"
            if sqlite3.complete_statement(sql) and sql.count("$$") % 2 == 0:
                found.append((number, sql, []))
                sql = ""
            if arrow:
                found[-1][2].append(row.strip())
        assert not re.sub(r"--.*", "", sql).strip(), f"{page.name}: unfinished statement {sql}"
    return found


def matches(shown, value):
    """Whether a value of the result, or a part of a JSON value, is what the page shows."""
    if isinstance(shown, dict):
        return isinstance(value, dict) and all(
            name in value and matches(member, value[name]) for name, member in shown.items())
    if isinstance(shown, list):
        return (isinstance(value, list) and len(shown) == len(value)
                and all(map(matches, shown, value)))
    if isinstance(shown, str):
        pattern = ".*".join(map(re.escape, shown.split("…")))
        return shown == "…" or isinstance(value, str) and bool(re.fullmatch(pattern, value, re.S))
    return shown == value


def cell_matches(shown, value):
    if isinstance(value, bytes):
        value = value.decode()
    if shown in ("NULL", "true", "false"):
        return value == json.loads(shown.lower())  # True == 1, which SQLite returns
    if shown[:1] in ("{", "["):
        return matches(json.loads(shown), json.loads(value) if isinstance(value, str) else value)
    return matches(shown, str(value))


def run(db, sql):
    try:
        cursor = db.execute(sql)
        if not cursor.description:
            return []
        void = [getattr(column, "type_code", 0) == 2278 for column in cursor.description]
        return [[None if is_void else value for is_void, value in zip(void, row)] for row in cursor]
    except (psycopg.Error, sqlite3.Error) as error:
        return [[f"ERROR {getattr(error, 'sqlstate', None) or str(error)[:5]}", error]]


def connect(engine, request, folder):
    if engine == "SQLite":
        db = fenced_file.connect(folder / "examples.db", isolation_level=None)
        db.execute("SELECT fence_install()").fetchone()
        return db
    server = request.getfixturevalue("page_server")
    return server.connect(options="-c search_path=public,fence")


@pytest.mark.parametrize("page, engine", [
    pytest.param(page, engine, id=f"{page.relative_to(transcript.TOP)}-{engine}")
    for page in transcript.PAGES for engine in ENGINES if statements(page, engine)])
def test_the_results_are_those_shown(page, engine, request, tmp_path):
    with closing(connect(engine, request, tmp_path)) as db:
        for number, sql, shown in statements(page, engine):
            rows = run(db, sql)
            said = f"{page.name}:{number}: {sql.strip()}\nreturns {rows}"
            if rows and isinstance(rows[0][-1], Exception):
                assert shown == [rows[0][0]], said
            elif shown:
                assert len(rows) == len(shown), said
                for line, row in zip(shown, rows):
                    cells = line.split(" | ")
                    assert len(cells) == len(row) and all(map(cell_matches, cells, row)), said
