"""One way to ask all three implementations: the same SQL, with ? for a value.

open_database(("sqlite", file, extension)) or open_database(("postgresql", dsn))."""
import json
import os
import sqlite3

import log_file
import psycopg
from sql_edition import APP, INSTALLER


class Refused(Exception):
    """An error of Fence."""

    def __init__(self, code, text, detail):
        super().__init__(text)
        self.code, self.detail = code, detail


ERRORS = (Refused, psycopg.Error, sqlite3.Error)


def code_in(error):
    """The code of one of ERRORS, or "none". A lost connection often has none."""
    if isinstance(error, sqlite3.Error):
        return error.sqlite_errorname
    return error.code if isinstance(error, Refused) else error.sqlstate or "none"


class Database:
    has_verify = True

    def call(self, function, *values):
        return one(self, f"SELECT {function}({', '.join('?' * len(values))})", *values)

    def damage(self):
        sql = "SELECT * FROM fence_verify(NULL, NULL) WHERE severity = 'error'"
        return self.rows(sql) if self.has_verify else []

    def close(self):
        self.connection.close()


class Sqlite(Database):
    is_sqlite, BEGIN = True, "BEGIN IMMEDIATE"

    def __init__(self, path, extension):
        self.connection = log_file.connect(path, extension, busy_ms=30000, check_same_thread=False)
        self.spins = False

    def spin_when_busy(self):
        """The busy handler sleeps, so busy writers would leave this connection few chances."""
        self.rows("PRAGMA busy_timeout = 0")
        self.spins = True

    def rows(self, sql, *values):
        while True:
            try:
                return self.connection.execute(sql, values).fetchall()
            except sqlite3.Error as error:
                if code := log_file.code_of(error):
                    raise Refused(code, str(error), log_file.detail_of(error)) from error
                if not (self.spins and error.sqlite_errorcode & 0xFF == sqlite3.SQLITE_BUSY):
                    raise
                os.sched_yield()


class Postgresql(Database):
    is_sqlite, BEGIN = False, "BEGIN"

    def __init__(self, dsn):
        self.has_verify = not is_sql_edition(("postgresql", dsn))
        self.connection = psycopg.connect(dsn, autocommit=True,
                                          options="-c search_path=public,fence")

    def rows(self, sql, *values):
        try:
            cursor = self.connection.execute(sql.replace("?", "%s"), values)
            return cursor.fetchall() if cursor.description else []
        except psycopg.Error as error:
            if not (error.sqlstate or "").startswith("ZF"):
                raise
            raise Refused(error.sqlstate, str(error.diag.message_primary),
                          json.loads(error.diag.message_detail)) from error


def is_sql_edition(place):
    return f"user={APP}" in str(place[1]).split()


def open_database(place, administrator=False):
    engine, *where = place
    if administrator and is_sql_edition(place):
        return Postgresql(f"{where[0]} user={INSTALLER}")
    return {"sqlite": Sqlite, "postgresql": Postgresql}[engine](*where)


def one(database, sql, *values):
    return database.rows(sql, *values)[0][0]


def decoded(found):
    """SQLite has JSON as text."""
    return json.loads(found) if isinstance(found, str) else found


def answer(database, sql, *values):
    """Of a call that answers with JSON."""
    return decoded(one(database, sql, *values))


def code_of(database, sql, *values):
    """The code with which the call is refused; None: it is not."""
    try:
        database.rows(sql, *values)
    except Refused as refused:
        return refused.code
    return None
