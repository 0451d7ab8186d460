"""A session's connection to PostgreSQL."""
import socket
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from .._errors import TOO_OLD, ConnectionLost, FenceError, ReadOnly, SetupError, Unconfirmed
from .._logger import escape, warn_once
from .._runtime import GiveUp, Runtime, never
from . import statements as sql
from .connection import ENDED, Connection
from .deadline import await_reply
from .secret import Secret
from .transient_errors import (connection_lost, ignoring_database_errors, is_disconnect, is_fatal,
                               one_line, refusal_in, sqlstate)

MISSING = ("Fence is not installed in this database, '{}'; check that name, and run your"
           " migrations. To add Fence, run CREATE EXTENSION fence or `fence install` as a"
           " superuser; on a managed server, run `fence install --edition sql` or the SQL that"
           " fencedb.sql_edition() returns")
NO_LIBRARY = ("the server cannot find Fence's library; install the extension's current files on the"
              " server")
GRANT = "as an administrator, run SELECT fence.fence_grant_writer"
NO_GRANT = (f"this role may not write the namespace; {GRANT}({{}}) for all namespaces, or add one"
            " as the second argument (42501: permission denied for schema fence)")
READ_ONLY = "the connection is read-only; connect to the primary, without a read-only default"
IDLE, ACTIVE, INTRANS, INERROR, BROKEN = range(5)  # libpq's transaction status
BOOL, BYTEA, INT8, JSONB = 16, 17, 20, 3802
FATAL_ERROR, PIPELINE_SYNC = 7, 10  # libpq's result status
CANNOT_EVICT = "01Z01"
Statement = tuple[sql.Sql, Sequence[object]]


def literal(name: str) -> str:
    """A string of SQL. Only the form with E understands the escapes of control characters."""
    text = escape(name.replace("\\", "\\\\").replace("'", "''"))
    return f"E'{text}'" if "\\" in text else f"'{text}'"


def setup_error(state: str, message: str) -> SetupError:
    error = SetupError(escape(message))
    error._code = state
    return error


async def discard(runtime: Runtime, db: Any) -> None:
    """Ends a connection. Its close() alone might hand it to a pool, still in autocommit."""
    db.pgconn.finish()
    pool = getattr(db, "_pool", None)  # of psycopg_pool, where its slot would stay taken
    await runtime.result(pool.putconn(db) if pool else db.close())


class PostgresConnection(Connection):
    """Speaks through psycopg's libpq layer, because its cursors cannot have a deadline."""

    def __init__(self, runtime: Runtime) -> None:
        self.runtime = runtime
        self.sock: socket.socket | None = None
        self.unconfirmed = False
        self.read_committed = True
        self.role = ""  # as the server names it, because a pooler may log in as another

    async def attach(self, db: Any, limit: float) -> None:
        self.db, self.read_committed = db, True
        # A copy, because libpq may close its descriptor while another thread cuts the connection.
        try:
            self.sock = socket.socket(fileno=socket.dup(db.pgconn.socket))
        except OSError as error:  # no descriptor is free
            raise connection_lost(error) from error
        self.encoding = db.info.encoding.replace("ascii", "utf-8")
        self.host = f"{db.info.host}:{db.info.port}"
        self.place = f"{self.host}/{db.info.dbname}"
        if self.in_transaction():  # keeps what connect has set
            await self.run(sql.COMMIT, (), limit)
        if self.runtime.awaits:
            await db.set_autocommit(True)
        else:
            db.autocommit = True
        db.prepare_threshold = None  # a pooler may lack prepared statements
        db.add_notice_handler(self.take_notice)
        (self.read_committed, read_only, missing, too_old, self.has_tries, self.role,
         denied), = await self.run(sql.GREET, (), limit)
        if missing or too_old:
            raise SetupError(MISSING.format(escape(db.info.dbname)) if missing else TOO_OLD)
        if denied:
            raise setup_error("42501", NO_GRANT.format(literal(self.role)))
        if read_only:
            raise ReadOnly(READ_ONLY)

    def take_notice(self, notice: Any) -> None:
        # The warning of a cancelled wait has no SQLSTATE, and its text is translated.
        self.unconfirmed |= notice.source_function == "SyncRepWaitForLSN"
        if notice.sqlstate == CANNOT_EVICT:
            warn_once(notice.message_primary, notice.message_hint)

    async def settle(self, limit: float) -> None:
        """Lets an interrupted call end, so that a resignation cannot overtake its campaign."""
        with ignoring_database_errors():
            await self.receive(min(limit, 1.5), never)
        if self.db.pgconn.transaction_status != IDLE:
            await self.close()

    async def run(self, query: sql.Sql, values: Sequence[object], limit: float,
                  give_up: GiveUp = never, after: Statement | None = None) -> Any:
        """`after` is a statement that is sent first, in the same round trip."""
        self.unconfirmed = False
        try:
            if after:
                rows = await self.exchange_two(after, query, values, limit, give_up)
            elif self.lent and values:
                rows = await self.run_beside_application(query, values, limit, give_up)
            elif self.read_committed or not values:
                rows = await self.exchange(query, values, limit, give_up)
            else:
                await self.exchange(sql.BEGIN_READ_COMMITTED, (), limit, give_up)
                try:
                    rows = await self.exchange(query, values, limit, give_up)
                finally:  # after an error, this rolls back
                    if self.db.pgconn.transaction_status in (INTRANS, INERROR):
                        await self.exchange(sql.COMMIT, (), limit, give_up)
            if not self.unconfirmed:
                while query is sql.READ and rows and rows[-1][2] is None:
                    rows.pop()
                return rows
        except Exception as error:
            converted = self.convert(error, query, values)
            if converted is error and not isinstance(error, ConnectionLost):
                raise
        if self.unconfirmed:
            converted = Unconfirmed("the wait for the synchronous standbys was cancelled")
        if isinstance(converted, ConnectionLost):
            await self.close()
        raise converted  # outside the handler, because the driver's error can quote the writer

    def convert(self, error: Exception, query: sql.Sql, values: Sequence[object]) -> Exception:
        state = sqlstate(error)
        if isinstance(error, FenceError):
            return error
        if self.is_broken() or is_disconnect(error):
            return connection_lost(error)
        if state == "25006":
            return ReadOnly(READ_ONLY)
        if query in (sql.GREET, sql.CAMPAIGN, sql.CLAIM, sql.ONCE, sql.OWNERS, sql.MEMBERS,
                     sql.LOCATE, sql.OPEN, *sql.TRIES.values()):
            cause = f"({state}: {one_line(error)})"
            if state == "58P01":
                return setup_error(state, f"{NO_LIBRARY} {cause}")
            if state == "42501" and values:
                namespace = literal(str(values[0]))
                return setup_error(state, f"this role may not write the namespace {namespace};"
                                          f" {GRANT}({literal(self.role)}, {namespace}) {cause}")
        return refusal_in(error) or error

    async def run_beside_application(self, query: sql.Sql, values: Sequence[object], limit: float,
                                     give_up: GiveUp) -> Any:
        db, result = self.db, self.runtime.result
        if db.pgconn.pipeline_status:  # only psycopg knows which replies are outstanding
            # Not the connection's own kind of cursor, which may put the writer into the text.
            psycopg = sys.modules["psycopg"]
            kind = psycopg.AsyncCursor if self.runtime.awaits else psycopg.Cursor
            cursor = kind(db, row_factory=lambda _: tuple)
            await result(cursor.execute(query.marked.replace("?", "%s"), values))
            return await result(cursor.fetchall())
        await result(db.lock.acquire())
        try:
            return await self.exchange(query, values, limit, give_up)
        finally:
            db.lock.release()

    async def exchange_two(self, first: Statement, query: sql.Sql, values: Sequence[object],
                           limit: float, give_up: GiveUp) -> Any:
        """Both precede one Sync, so the server skips the query if the first statement fails, and a
        pooler gives both to one backend."""
        pgconn, psycopg = self.db.pgconn, sys.modules["psycopg"]
        if not psycopg.Pipeline.is_supported():  # before libpq 14
            await self.exchange(*first, limit, give_up)
            return await self.exchange(query, values, limit, give_up)
        try:
            pgconn.enter_pipeline_mode()
            self.send(*first)
            self.send(query, values)
            pgconn.pipeline_sync()
            self.result = await self.receive(limit, give_up, replies=3)
            return self.rows_of(self.result)
        finally:
            try:
                pgconn.exit_pipeline_mode()
            except psycopg.OperationalError:  # replies are outstanding, which `settle` cannot read
                pgconn.finish()

    async def exchange(self, query: sql.Sql, values: Sequence[object], limit: float,
                       give_up: GiveUp) -> Any:
        self.send(query, values)
        self.result = await self.receive(limit, give_up)
        return None if query is sql.APPEND else self.rows_of(self.result)

    def send(self, query: sql.Sql, values: Sequence[object]) -> None:
        binary = [type(value) is bytes for value in values]
        self.db.pgconn.send_query_params(
            query.numbered.encode(),
            [value if type(value) is bytes or value is None else str(value).encode(self.encoding)
             for value in values], param_formats=binary, result_format=1)

    def rows_of(self, result: Any) -> Any:
        types = [result.ftype(column) for column in range(result.nfields)]
        return [tuple(self.decode(result.get_value(row, column), kind)
                      for column, kind in enumerate(types)) for row in range(result.ntuples)]

    def decode(self, value: bytes | None, kind: int) -> object:
        if value is None or kind == BYTEA:
            return value
        if kind in (BOOL, INT8):
            return int.from_bytes(value, "big", signed=True)
        if kind == JSONB:  # it begins with its version, and may hold a writer
            return Secret(value[1:], self.encoding)
        return value.decode(self.encoding)

    async def receive(self, limit: float, give_up: GiveUp, replies: int = 1) -> Any:
        """Raises the first error, or returns the last result. A pipeline's Sync has a reply too."""
        pgconn, last, error = self.db.pgconn, None, None
        assert self.sock
        while replies:
            await await_reply(self.runtime, pgconn, self.sock, limit, give_up)
            if (result := pgconn.get_result()) is None:
                replies -= 1
            elif result.status == FATAL_ERROR and not error:
                error = sys.modules["psycopg"].errors.error_from_result(result, self.encoding)
                self.unconfirmed |= error.sqlstate == "08007"
                if is_fatal(error):  # the end of the connection would hide it
                    break
            elif result.status != PIPELINE_SYNC:
                last = result
        if error:
            raise error
        return last

    async def commit(self, limit: float, give_up: GiveUp, txid: int | None = None) -> bool:
        status = self.db.pgconn.transaction_status
        if status == ACTIVE:
            raise FenceError("the transaction was not committed, because one of its statements"
                             " was interrupted or still runs")
        check = (sql.SAME_TRANSACTION, [txid]) if txid and status == INTRANS else None
        try:
            await self.run(sql.COMMIT, (), limit, give_up, check)
        except Exception as error:
            # Even a COMMIT that fails ends the transaction, so this one was skipped.
            if sqlstate(error) == "22P02" and self.in_transaction():
                raise FenceError(ENDED) from None
            raise
        return bool(self.result.command_status != b"ROLLBACK")

    def in_transaction(self) -> bool:
        return bool(self.db.pgconn.transaction_status != IDLE)

    def cut(self) -> None:
        if sock := self.sock:
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)

    async def close(self) -> None:
        db, sock, self.db, self.sock = self.db, self.sock, None, None
        if sock:
            sock.close()
        if db:
            await discard(self.runtime, db)
