"""Runs the statements of the manual on either engine."""
import sqlite3
from pathlib import Path
from typing import Any

import fenced_file
import psycopg


def run(db: Any, sql: str) -> list[list[Any]]:
    try:
        cursor = db.execute(sql)
        if not cursor.description:
            return []
        void = [getattr(column, "type_code", 0) == 2278 for column in cursor.description]
        return [[None if is_void else value for is_void, value in zip(void, row)] for row in cursor]
    except (psycopg.Error, sqlite3.Error) as error:
        return [[f"ERROR {getattr(error, 'sqlstate', None) or str(error)[:5]}", error]]


def connect(engine: str, request: Any, folder: Path, search_path: str = "public,fence") -> Any:
    if engine == "SQLite":
        db = fenced_file.connect(folder / "examples.db", isolation_level=None)
        db.execute("SELECT fence_install()").fetchone()
        return db
    server = request.getfixturevalue("page_server")
    return server.connect(options=f"-c search_path={search_path}")
