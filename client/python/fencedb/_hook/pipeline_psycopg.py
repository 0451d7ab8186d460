"""Sends the assertions in the round trip of the application's statement, on psycopg 3.

The server runs the same statements in the same order as without this file. psycopg's public
`pipeline()` would send a Flush after its Sync, which stops the server's idle timeout. So this file
uses private names of psycopg, and a psycopg that lacks one gets a round trip for each statement."""
import sys
from collections import deque
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from types import FunctionType, MethodType
from typing import Any

from .._connection import statements as sql
from .._connection.postgresql import FATAL_ERROR, IDLE, INTRANS
from .._runtime import worker

Exchange = Generator[Any, Any]  # psycopg's `wait` runs it, with threads or with asyncio.
# This is a statement of the hook's own, its values, and the function that gets its row or None.
OwnStatement = tuple[sql.Sql, Sequence[object], Callable[[Any], None]]
COMMAND_OK, TUPLES_OK = 1, 2  # These are libpq's statuses of a result.


@lru_cache(maxsize=None)
def is_supported(psycopg: Any) -> bool:
    return bool(psycopg.__version__.startswith("3.")
                and hasattr(getattr(psycopg, "Pipeline", None), "_process_results")
                and psycopg.Pipeline.is_supported()
                and hasattr(psycopg.Connection, "_get_tx_start_command")
                and all(hasattr(psycopg.generators, name) for name in ("send", "fetch_many")))


def is_original(function: Any, package: str) -> bool:
    """Whether that package has defined it. A tracer's wrapper may send statements of its own."""
    if type(function) is MethodType:
        function = function.__func__
    return type(function) is FunctionType and str(function.__globals__.get("__name__")).startswith(
        f"{package}.")


def can_pipeline(cursor: Any, execute: Any, db: Any) -> bool:
    """Whether a call of `execute` sends exactly one statement, and sends it on `db`."""
    psycopg = sys.modules.get("psycopg")
    # Unlike isinstance, `type` is not deceived by a tracer's proxy.
    return bool(psycopg and issubclass(type(cursor), (psycopg.Cursor, psycopg.AsyncCursor))
                and not hasattr(cursor, "name") and cursor.connection is db
                and issubclass(type(db), psycopg.BaseConnection) and is_supported(psycopg)
                and is_original(execute, "psycopg") and is_original(db.wait, "psycopg")
                and getattr(db, "_pipeline", True) is None
                and db.pgconn.transaction_status in (IDLE, INTRANS))


class Pipeline:
    """From `install` to `remove`, it replaces the connection's `wait` for its creator's next
    statement. With `commits`, that statement gets a transaction of its own."""

    def __init__(self, db: Any, assertions: Sequence[OwnStatement], commits: bool) -> None:
        self.psycopg: Any = sys.modules["psycopg"]
        self.db, self.pgconn, self.caller = db, db.pgconn, worker()
        self.assertions, self.commits = assertions, commits
        self.has_sent_commit = self.is_in_pipeline_mode = False
        self.readers: list[Callable[[Any], None]] = []  # Each gets the results of one command.
        # While this object is the connection's `_pipeline`, psycopg queues its commands here.
        self.command_queue: deque[Callable[[], None]] = deque()
        self.result_queue: deque[Any] = deque()
        self.own_wait = db.wait

    def install(self) -> None:
        self.db.wait = self.wait

    def remove(self) -> None:
        """Closes a connection whose replies an exception has left unread, because the next
        statement would take them for its own. That must not happen before psycopg's `wait` has
        ended, which reads on after Ctrl-C or a cancellation."""
        vars(self.db).pop("wait", None)
        if self.is_in_pipeline_mode:
            self.pgconn.finish()
            self.is_in_pipeline_mode = False

    def wait(self, exchange: Exchange, *rest: Any, **options: Any) -> Any:
        # Another thread or task may share the connection, and must not take the assertions.
        if worker() is self.caller:
            self.remove()
            exchange = self.around(exchange)
        return self.own_wait(exchange, *rest, **options)

    def _communicate_gen(self) -> Exchange:
        """psycopg calls it after queueing the statement. Nothing may be sent before the Sync."""
        yield from ()

    def around(self, statement: Exchange) -> Exchange:
        pgconn, errors = self.pgconn, []
        is_idle = pgconn.transaction_status == IDLE
        self.is_in_pipeline_mode = True
        pgconn.enter_pipeline_mode()
        try:
            # These enter libpq's buffer first, so whatever psycopg sends comes after them.
            if is_idle:
                self.send(b"BEGIN" if self.commits else self.db._get_tx_start_command())
            for query, values, on_row in self.assertions:
                self.send(query.numbered.encode(), values, on_row)
            pgconn.send_flush_request()  # A loss can cancel the statement only after their answer.
            yield from self.queue(statement)
            if self.commits:
                self.has_sent_commit = True
                self.send(b"COMMIT")
        except Exception as error:  # psycopg or libpq may have rejected the parameters.
            errors.append(error)
        pgconn.pipeline_sync()
        errors = (yield from self.receive()) + errors
        with suppress(self.psycopg.OperationalError):  # Replies are outstanding.
            pgconn.exit_pipeline_mode()
            self.is_in_pipeline_mode = False
        if errors:  # An error of the server must not hide the one that a signal's handler raised.
            raise min(errors, key=lambda one: isinstance(one, self.psycopg.Error))

    def send(self, text: bytes, values: Sequence[object] = (),
             on_row: Callable[[Any], None] | None = None) -> None:
        encoding = self.db.info.encoding.replace("ascii", "utf-8") if values else ""
        self.pgconn.send_query_params(text, [str(value).encode(encoding) for value in values])
        self.readers.append(partial(self.read_own, on_row))

    def queue(self, statement: Exchange) -> Exchange:
        try:
            self.db._pipeline = self
            yield from statement
        finally:
            self.db._pipeline = None
        for command, queued in zip(self.command_queue, self.result_queue):
            command()
            self.readers.append(partial(self.psycopg.Pipeline._process_results, self, queued))

    def receive(self) -> Generator[Any, Any, list[Exception]]:
        """Reads all replies through that of the Sync. The first error has caused the others."""
        generators, errors = self.psycopg.generators, []
        try:
            yield from generators.send(self.pgconn)
            for reader in self.readers:
                if results := (yield from generators.fetch_many(self.pgconn)):
                    try:
                        reader(results)
                    except Exception as error:
                        errors.append(error)
            yield from generators.fetch_many(self.pgconn)
        except self.psycopg.OperationalError as error:  # The connection has broken.
            errors.append(error)
        return errors

    def read_own(self, on_row: Callable[[Any], None] | None, results: Any) -> None:
        for result in results:
            if result.status == FATAL_ERROR:
                raise self.psycopg.errors.error_from_result(result, self.db.info.encoding)
            if result.status not in (COMMAND_OK, TUPLES_OK):
                raise self.psycopg.errors.PipelineAborted("pipeline aborted")
        if on_row:
            on_row(result.ntuples and [str(result.get_value(0, column) or b"", "ascii")
                                       for column in range(result.nfields)])
