"""The database engines that the conformance files run on.

An engine is a class with a `name`, `verifies` (whether it has fence_verify) and a method
`session()`: a context manager that gives a fresh database with Fence installed, as an object with
one method, `execute(sql)`. That runs one statement in autocommit and answers with

    Rows     what a query gave (None, bool, int, str, bytes; JSON as list or dict)
    Done     a statement that gives no rows
    Refusal  an error of Fence, taken apart
    Failure  any other error, which no conformance file may meet

What differs between engines ends here. A new engine is a new class in ENGINES.
"""
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import re
import sqlite3
import subprocess
import tempfile
import types

import manual

TOP = pathlib.Path(__file__).resolve().parents[2]
BUILD = TOP / os.environ.get("BUILD", "build")


@dataclasses.dataclass
class Rows:
    rows: list


@dataclasses.dataclass
class Done:
    pass


@dataclasses.dataclass
class Refusal:
    message: str  # "ZF001 stale_epoch: …"
    detail: dict
    hint: str


@dataclasses.dataclass
class Failure:
    text: str


class Sqlite:
    name = "sqlite"
    verifies = True

    @contextlib.contextmanager
    def session(self):
        with tempfile.TemporaryDirectory() as folder:
            with contextlib.closing(self.connect(os.path.join(folder, "test.db"))) as connection:
                connection.execute("PRAGMA foreign_keys = ON")
                connection.execute("SELECT fence_install()")
                # No holder of a record lock loses it because a file runs slowly.
                connection.execute("SELECT fence_config('recall_grace', 60000)")
                yield SqliteSession(connection)

    def connect(self, path):
        connection = sqlite3.connect(path, isolation_level=None)
        connection.enable_load_extension(True)
        connection.load_extension(
            os.environ.get("FENCE_EXTENSION", str(TOP / "build/sqlite/fence.so")))
        return connection


class Packaged(Sqlite):
    """The library out of one of the wheels that the part `platforms` has built. A Linux one runs
    on the oldest C library that its wheel's tag allows, and aarch64 under qemu-user."""
    LOADERS = {"linux-x64": "glibc-oldest/x86_64-conda-linux-gnu/sysroot/lib64/ld-2.17.so",
               "linux-arm64": "glibc-oldest/aarch64-conda-linux-gnu/sysroot/lib64/ld-2.17.so",
               "linux-x64-musl": "musl/amd64/lib/x86_64-linux-musl/libc.so",
               "linux-arm64-musl": "musl/arm64/lib/aarch64-linux-musl/libc.so"}

    def __init__(self, name):
        from wheels import unpack_library  # pylint: disable=import-outside-toplevel
        self.name, self.folder = name, BUILD / "platforms" / name
        self.library = unpack_library(name)

    def connect(self, path):
        loader = BUILD / self.LOADERS[self.name]
        emulator = ["qemu-aarch64"] if "arm64" in self.name else []
        return Host([*emulator, loader, "--library-path", loader.parent,
                     self.folder / "regress/host"], None, path, self.library)


class Windows(Packaged):
    """The same under wine."""
    folder = BUILD / "platforms/win32-x64"
    # Without mscoree and mshtml wine does not try to download Mono and Gecko.
    environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "TMPDIR": str(folder),
                   "LC_ALL": "C.UTF-8", "WINEPREFIX": str(folder / "wine"), "WINEDEBUG": "-all",
                   "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe="}

    def __init__(self):
        super().__init__("win32-x64")

    def connect(self, path):
        return Host(["wine", self.folder / "regress/host.exe"], self.environment,
                    path, f"Z:{self.library}")


class Host:
    """A process of host.cc, with as much of sqlite3.Connection as the tests use."""
    TYPES = {"n": lambda _: None, "i": int, "f": float, "t": bytes.decode, "b": bytes}

    def __init__(self, command, environment, path, extension):
        self.process = subprocess.Popen(command, env=environment, text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.send(str(path))
        self.execute(str(extension))

    def send(self, text):
        print(text.encode().hex(), file=self.process.stdin, flush=True)

    def receive(self):
        names, rows = None, []
        for line in self.process.stdout:
            kind, *words = line.split()
            values = [self.TYPES[word[0]](bytes.fromhex(word[1:])) for word in words]
            if kind == "error":
                raise sqlite3.Error(*values)
            if kind == "done":
                return types.SimpleNamespace(description=names, fetchall=lambda: rows)
            if kind == "names":
                names = [(name,) for name in values] or None
            else:
                rows.append(tuple(values))
        raise RuntimeError(f"the host ended with status {self.process.wait()}")

    def execute(self, sql):
        self.send(sql)
        return self.receive()

    def close(self):
        try:
            self.process.communicate(timeout=60)
        finally:
            self.process.kill()
        assert self.process.returncode == 0, f"the host ended with {self.process.returncode}"


class SqliteSession:
    # SQLite has neither booleans nor JSON values: the reference says which results are
    # of these types. A result is known by its column's name, which is that of the
    # function where the column is a call.
    BOOLEAN = {"deleted", "identical_repeat", "recalled", "recovery",
               *(one.name for one in manual.functions("SQLite") if one.result == "boolean")}
    JSON = {"columns", "key_columns", *(one.name for one in manual.functions("SQLite") if one.result == "jsonb")}

    # All that SQLite has room for is one text: "ZF001 stale_epoch: text; hint: hint {detail}".
    MESSAGE = re.compile(r"(ZF\d{3} \w+: [^{]+); hint: ([^{]+) ({.*})", re.DOTALL)

    # SQLITE_AUTH and SQLITE_CONSTRAINT_FUNCTION. Every other refusal is SQLITE_ERROR.
    RESULT_CODES = {**{f"ZF{number:03}": 23 for number in (1, 2, 3, 4, 5, 7, 8, 9, 20)},
                    "ZF013": 1043}
    TABLES = ("control", "setting", "namespace", "meta", "oplog", "value", "protected",
              "protected_setting")

    def __init__(self, connection):
        self.connection = connection

    def stored(self):
        """Fence's rows, but None in a transaction, where a read would change what follows."""
        if getattr(self.connection, "in_transaction", True):
            return None
        return [self.connection.execute(f"SELECT * FROM fence_{table}_v1").fetchall()
                for table in self.TABLES]

    def execute(self, sql):
        before = self.stored()
        try:
            cursor = self.connection.execute(sql)
            rows = cursor.fetchall()
        except sqlite3.Error as error:
            wanted = self.RESULT_CODES.get(str(error)[:5], 1)
            if getattr(error, "sqlite_errorcode", wanted) != wanted:
                return Failure(f"{error} (result code {error.sqlite_errorcode}, not {wanted})")
            if before is not None and self.stored() != before:
                return Failure(f"{error} (it changed rows or left a transaction open)")
            return self.take_apart(str(error))
        # SQLite 3.34 gives ALTER TABLE the columns of the query with which it checks the schema.
        if cursor.description is None or sql.startswith("ALTER TABLE"):
            return Done()
        names = [re.match(r"\w*", column[0]).group() for column in cursor.description]
        return Rows([[self.convert(*pair) for pair in zip(names, row)] for row in rows])

    def convert(self, name, value):
        if name in self.BOOLEAN and value in (0, 1):
            return bool(value)
        if name in self.JSON and value is not None:
            return json.loads(value)
        return value

    def take_apart(self, text):
        found = self.MESSAGE.fullmatch(text)
        if found is None:
            return Failure(text)
        return Refusal(found[1], json.loads(found[3]), found[2])


class Postgresql:
    """Of the server that PGHOST names, which must be one of pgserver.py: call it by `scripts/pg run`.
    installs: in place of CREATE EXTENSION."""
    name = "postgresql"
    verifies = True

    def __init__(self, installs=""):
        self.installs = installs

    @contextlib.contextmanager
    def session(self):
        from pgserver import Server  # pylint: disable=import-outside-toplevel (other Pythons run SQLite's part)
        from templates import new_database  # pylint: disable=import-outside-toplevel
        server = Server.attach(os.environ["PGHOST"])
        with new_database(server, self.installs) as database, \
                server.connect(dbname=database, options="-c search_path=public,fence") as connection:
            connection.execute("SET fence.recall_grace = 60000")  # see Sqlite.session
            yield PostgresqlSession(connection)


class SqlEdition:
    """Installed by a role that is no superuser, and used by another through pgbouncer in
    transaction mode."""
    name = "sql"
    verifies = False
    GRANTS = ("GRANT EXECUTE ON FUNCTION fence.fence_protect, fence.fence_unprotect,"
              " fence.fence_protect_columns, fence.fence_protect_mode, fence.fence_sweep,"
              " fence.fence_override, fence.fence_test_reset, fence.fence_purge TO ")

    def __init__(self, prepares=""):
        self.prepares = prepares

    @contextlib.contextmanager
    def session(self):
        import psycopg  # pylint: disable=import-outside-toplevel
        from pooler import Pooler  # pylint: disable=import-outside-toplevel
        from sql_edition import APP, SqlServer  # pylint: disable=import-outside-toplevel
        from templates import new_database  # pylint: disable=import-outside-toplevel
        server = SqlServer.attach(os.environ["PGHOST"])
        installs = f"{self.GRANTS}{APP}; {self.prepares}"
        with new_database(server, installs) as database, Pooler(server) as pooler:
            server.sql(f"ALTER DATABASE {database} SET search_path = public, fence", database)
            with psycopg.connect(pooler.dsn(APP, database), autocommit=True,
                                 prepare_threshold=None) as connection:
                yield PostgresqlSession(connection)


class PostgresqlSession:
    # A call that returns nothing is of type void, which SQLite has not.
    VOID = 2278
    BATCH = re.compile(r"'(\[[\d, ]*\])', fence_blobs\(([^()]*)\)")

    def __init__(self, connection):
        self.connection = connection

    def execute(self, sql):
        import psycopg  # pylint: disable=import-outside-toplevel
        try:
            cursor = self.connection.execute(
                self.BATCH.sub(r"ARRAY\1::bigint[], ARRAY[\2]::bytea[]", sql))
        except psycopg.Error as error:
            return self.take_apart(error)
        if cursor.description is None:
            return Done()
        void = [column.type_code == self.VOID for column in cursor.description]
        return Rows([[None if nothing else value for nothing, value in zip(void, row)]
                     for row in cursor.fetchall()])

    @staticmethod
    def take_apart(error):
        state = error.sqlstate or ""
        if not state.startswith("ZF"):
            return Failure(f"{state} {error}")
        said = error.diag
        return Refusal(f"{state} {said.message_primary}", json.loads(said.message_detail),
                       said.message_hint)


ENGINES = {engine.name: engine for engine in (Sqlite, Postgresql, SqlEdition)}
ENGINES.update({name: functools.partial(Packaged, name) for name in Packaged.LOADERS})
ENGINES["win32-x64"] = Windows
