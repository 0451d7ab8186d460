"""One way to ask both engines, for the tests of shards: the same SQL, with ? for a value.

open_database(("sqlite", file, extension)) or open_database(("postgresql", dsn))."""
import json
import sqlite3

import log_file


class Refused(Exception):
    """An error of Fence."""

    def __init__(self, code, text, detail):
        super().__init__(text)
        self.code, self.detail = code, detail


class Sqlite:
    def __init__(self, path, extension):
        self.connection = log_file.connect(path, extension, busy_ms=30000)

    def rows(self, sql, *values):
        try:
            return self.connection.execute(sql, values).fetchall()
        except sqlite3.Error as error:
            if log_file.code_of(error) is None:
                raise
            raise Refused(log_file.code_of(error), str(error), log_file.detail_of(error)) from error

    def close(self):
        self.connection.close()


class Postgresql:
    def __init__(self, dsn):
        import psycopg  # pylint: disable=import-outside-toplevel (SQLite needs none of it)
        self.errors = psycopg.Error
        self.connection = psycopg.connect(dsn, autocommit=True,
                                          options="-c search_path=public,fence")

    def rows(self, sql, *values):
        try:
            cursor = self.connection.execute(sql.replace("?", "%s"), values)
            return cursor.fetchall() if cursor.description else []
        except self.errors as error:
            if not (error.sqlstate or "").startswith("ZF"):
                raise
            raise Refused(error.sqlstate, str(error.diag.message_primary),
                          json.loads(error.diag.message_detail)) from error

    def close(self):
        self.connection.close()


def open_database(place):
    engine, *where = place
    return {"sqlite": Sqlite, "postgresql": Postgresql}[engine](*where)


def one(database, sql, *values):
    return database.rows(sql, *values)[0][0]


def answer(database, sql, *values):
    """Of a call that answers with JSON."""
    found = one(database, sql, *values)
    return json.loads(found) if isinstance(found, str) else found


def code_of(database, sql, *values):
    """The code with which the call is refused; None: it is not."""
    try:
        database.rows(sql, *values)
    except Refused as refused:
        return refused.code
    return None
