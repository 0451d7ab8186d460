"""A database of either edition, in which an administrator's call waits for other sessions."""
import contextlib
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
from installation import Installation
from pg_calls import owner
from program import wait_until
from scene import Background
from sql_edition import SqlServer

EACH_EDITION = pytest.mark.parametrize("edition", ["extension", "sql"])
SWEEP = "SELECT (fence_sweep('n', 0, NULL)->>'removed')::int"
PURGE = "SELECT fence_purge('n', 0)"
PAUSE = "pg_advisory_xact_lock_shared(1)"
JOB = f"fence_once('n', 'job', '{owner(1)}', 1)"
PROTECT = "SELECT fence_protect('{}', 'n', key => 'k')"
STILL_WAITING = pytest.mark.expects_in_log("still waiting .* set lock_timeout")


class Database(Installation):
    def __init__(self, server: SqlServer, database: str, edition: str) -> None:
        super().__init__(server, database, edition)
        self.exits = contextlib.ExitStack()
        self.observer = self.connect()

    def connect(self, **options: Any) -> Any:
        session = self.server.connect(dbname=self.database, options="-c search_path=public,fence",
                                      **options)
        self.exits.callback(session.close)
        return session

    def ask(self, sql: str, by: Any = None) -> Any:
        return (by or self.observer).execute(sql).fetchone()[0]

    def start(self, sql: str, waits_for: str = "Lock") -> Background:
        """Returns once the statement has that type of wait event."""
        session = self.connect()
        event = ("SELECT wait_event_type FROM pg_stat_activity"
                 f" WHERE pid = {session.info.backend_pid}")
        call = Background(lambda: session.execute(sql) and "done")
        wait_until(lambda: call.done() or self.ask(event) == waits_for)
        assert not call.done(), call.error
        return call

    def pause_after(self, call: str, statement: str = "CALL job()") -> Background:
        """Starts an autocommit statement that makes the call, and then works until resume()."""
        body = f"$$ BEGIN PERFORM {call}; INSERT INTO report VALUES (1); PERFORM {PAUSE}; END $$"
        self.observer.execute(f"CREATE TABLE report(n int); SELECT pg_advisory_lock(1);"
                              f" CREATE PROCEDURE job() LANGUAGE plpgsql AS {body}")
        return self.start(statement.format(body=body, call=call))

    def resume(self) -> None:
        self.ask("SELECT pg_advisory_unlock(1)")

    def leave_old_key(self) -> None:
        self.ask(f"SELECT oplog_metadata_upsert('n', 'old', 7, '{owner(7)}')")
        self.ask("SELECT fence_depose('n', 'old')")

    @contextlib.contextmanager
    def dump(self) -> Iterator[None]:
        """A pg_dump that has read the schema, and cannot finish because its pipe is full."""
        self.observer.execute("CREATE TABLE ballast AS SELECT repeat('x', 1000000)")
        with subprocess.Popen([self.server.bindir / "pg_dump", self.database],
                              env=self.server.environment(), stdout=subprocess.PIPE) as dump:
            assert dump.stdout and dump.stdout.read(1)
            yield
            dump.stdout.read()
        assert dump.returncode == 0


@contextlib.contextmanager
def installed(server: SqlServer, edition: str, version: str | None = None) -> Iterator[Database]:
    """A new database with that release, or else with this version. The server must have the
    extension's files."""
    with contextlib.ExitStack() as exits, server.database(install=False) as name:
        database = Database(server, name, edition)
        exits.enter_context(database.exits)
        database.install(version)
        yield database


class Change(Background):
    """Its reports are a LOG for each try that outlasts 150 ms, and its WARNINGs."""

    def __init__(self, db: Database, sql: str) -> None:
        self.db, self.session = db, db.connect()
        self.reports: list[str] = []
        self.pid = self.session.info.backend_pid
        self.session.execute("SET deadlock_timeout = 150; SET log_lock_waits = on;"
                             " SET client_min_messages = log")
        self.session.add_notice_handler(self.note)
        super().__init__(lambda: self.session.execute(sql) and "done")

    def note(self, notice: Any) -> None:
        if "still waiting" in notice.message_primary and self.reports[-1:] != [notice.severity]:
            self.reports.append(notice.severity)  # The server may log one wait several times.

    def wait_until_in(self, event: str) -> None:
        sql = f"SELECT wait_event FROM pg_stat_activity WHERE pid = {self.pid}"
        wait_until(lambda: self.done() or self.db.ask(sql) == event)
        assert not self.done(), self.error
