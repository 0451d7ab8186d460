"""A cell on SQLite, which also checks that no transaction or lock is left behind."""
import contextlib
import ctypes
import functools
import sqlite3

from fenced_file import connect
from matrix.cell import Cell
from matrix.sqlite_calls import md5

LIBRARY = ctypes.CDLL("libsqlite3.so.0")  # the one that Python has loaded
MEMORY_USED, PAGECACHE_OVERFLOW = 0, 2
# Replaces the 512 refusals that a connection keeps by others of a constant size.
FILL_REFUSAL_LOG = """
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 512)
    SELECT count(try_oplog_metadata_upsert('filler', 'k', 0, md5(i))) FROM n"""
# It may be the second call of a transaction that is refused. Nothing is stored, so the same two
# numbers serve every time.
TRIES = [1, 2]


def status(what):
    now, highest = ctypes.c_int64(), ctypes.c_int64()
    assert LIBRARY.sqlite3_status64(what, ctypes.byref(now), ctypes.byref(highest), 0) == 0
    return now.value


def used_bytes():
    """Fence allocates through SQLite. Cached pages are left out: they grow with the file."""
    return status(MEMORY_USED) - status(PAGECACHE_OVERFLOW)


def text(value):
    return "NULL" if value is None else str(value)


class Session(sqlite3.Connection):
    """Waits for no lock, so that one that was left behind is an error."""

    @classmethod
    def open(cls, path, cache, **options):
        db = connect(f"file:{path}?cache={cache}", uri=True, factory=cls, isolation_level=None,
                     timeout=0, **options)
        db.place, db.attachable, db.probes = (path, cache), path.with_name("other.db"), []
        db.call = db.hidden_error = db.kept = None
        db.create_function("md5", 1, md5)
        db.create_function("called", 1, db.called)
        db.create_function("keep", 1, functools.partial(setattr, db, "kept"))
        return db

    def another(self):
        new = self.open(*self.place)
        new.call = self.call
        return new

    def column(self, sql, parameters=()):
        with self.errors_of_called():
            return [row[0] for row in self.execute(sql, parameters)]

    def executemany(self, sql, parameters):
        with self.errors_of_called():
            super().executemany(sql, parameters)

    def run(self, script):
        """Unlike executescript, this does not commit first."""
        for sql in script.split(";"):
            self.column(sql)

    def probe(self):
        self.probes.append(used_bytes())

    def call_with(self, number):
        for sql in self.call.sql.split(";") if self.is_script() else [f"SELECT {self.call.sql}"]:
            results = self.column(sql, {"1": number})
        [result] = results
        return result

    def is_script(self):
        return self.call.is_write or ";" in self.call.sql

    def expression(self, number):
        """A statement is not one, so a function of the application runs it."""
        return f"called({number})" if self.is_script() else self.call.sql.replace("$1", number)

    def called(self, number):
        try:
            return self.call_with(number)
        except sqlite3.Error as error:
            self.hidden_error = error
            raise

    @contextlib.contextmanager
    def errors_of_called(self):
        """Python replaces the message of an error in a function."""
        try:
            yield
        except sqlite3.Error as error:
            hidden, self.hidden_error = self.hidden_error, None
            raise hidden or error from None


class SqliteCell(Cell):
    warm_up, repetitions, noise_bytes = 4, 16, 100

    def __init__(self, call, context, session, helper):
        super().__init__(call, context, session, helper)
        session.call = call
        if call.is_resend and context.writes:
            self.error = self.error or "ZF013"
        for trait in call.refused.keys() & context.traits.split():
            self.error = call.refused[trait]

    def ask(self, *statements):
        return [text(value) for sql in statements for value in self.helper.column(sql)]

    def used_bytes(self):
        if self.session.column("SELECT 1 FROM fence_refusals"
                               " WHERE namespace <> 'filler' AND code <> 'ZF005'"):
            self.session.column(FILL_REFUSAL_LOG)
        return used_bytes()

    def check(self):
        self.ask(*self.call.setup.split(";"))
        self.repeat()

    def in_context(self, numbers):
        def wrap(inner, layer):
            return lambda db, numbers: layer(db, numbers, inner)
        outermost = functools.reduce(wrap, reversed(self.context.layers), None)
        self.session.probes.clear()
        try:
            return outermost(self.session, numbers)
        finally:
            self.check_nothing_is_left()

    def check_nothing_is_left(self):
        assert not self.session.in_transaction, "a transaction is left open"
        try:
            self.ask("PRAGMA main.user_version = 1")
        except sqlite3.OperationalError as error:
            raise AssertionError(f"another connection cannot write: {error}") from None
        # In WAL mode a reader blocks no writer, but it does block this.
        assert self.ask("PRAGMA main.wal_checkpoint(RESTART)") == ["0"], "a snapshot is left open"

    def take_notes(self):
        """Returns how many rows the application has committed, and removes them."""
        return len(self.ask("DELETE FROM main.noted RETURNING i",
                            "DELETE FROM other.noted RETURNING i"))

    def succeed(self, numbers):
        self.prepare(numbers)
        self.check_results(numbers, [text(result) for result in self.in_context(numbers)])
        notes = self.take_notes()
        assert notes == len(numbers) or not self.context.notes, f"{notes} of its rows are stored"
        early, late = self.session.probes or (0, 0)
        return late - early - len(numbers) // 2 * self.call.keeps

    def refuse(self, numbers):
        if numbers[0] == 1:
            self.prepare(TRIES)
        for _ in numbers:
            try:
                outcome = self.in_context(TRIES)
            except sqlite3.Error as error:
                outcome = error
            assert str(outcome).startswith(self.error), f"{outcome} instead of {self.error}"
        assert self.take_notes() == 0, "a row of the application is stored"
        return 0


def failures(path, context, table):
    """Runs calls in a context, and returns a line for each cell that fails."""
    cache = "shared" if "shared" in context.traits else "private"

    def open_both():
        session = Session.open(path, cache)
        helper = session.neighbour = Session.open(path, cache, cached_statements=0)
        helper.run(f"ATTACH '{helper.attachable}' AS other;"
                   " DELETE FROM main.noted; DELETE FROM other.noted")
        session.column(FILL_REFUSAL_LOG)  # so that a context's own refusals take no more memory
        return session, helper

    failed, sessions = [], open_both()
    for name, call in table.items():
        try:
            SqliteCell(call, context, *sessions).check()
        except (AssertionError, sqlite3.Error) as error:
            failed.append(f"{name}: {error}")
            for session in sessions:
                session.close()
            sessions = open_both()
    for session in sessions:
        session.close()
    return "\n".join(failed)
