"""A primary with one synchronous streaming standby, whose link a test cuts and restores."""
import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import psycopg.sql
from pghost import is_running
from pgserver import DATABASE, USER, Server
from program import wait_until
from replica import Replica
from sql_edition import APP, SqlServer

CANCELLED_WAIT = "canceling (the )?wait for synchronous replication"
# How to connect to each edition on the servers of with_both_editions.
EDITIONS = {"extension": {"dbname": "extension", "user": USER},
            "sql": {"dbname": DATABASE, "user": APP}}


class Pair(contextlib.ExitStack):
    def __init__(self, kind: type[Server] = Server, **options: Any) -> None:
        super().__init__()
        self.kind, self.options = kind, options

    def __enter__(self) -> Pair:
        with contextlib.ExitStack() as undo:
            undo.push(self)
            self.primary = self.enter_context(self.kind(**self.options))
            self.standby = Replica(self.primary, "standby", 5433)
            self.callback(self.standby.stop)
            self.standby.start()
            self.link = self.standby.ask("SHOW primary_conninfo")
            self.set_on_standby("wal_retrieve_retry_interval", "20ms")
            self.admin: Any = self.primary.connect(dbname="postgres")
            self.callback(self.disconnect)
            self.restore()
            undo.pop_all()
        return self

    def disconnect(self) -> None:
        self.admin.close()

    def ask(self, sql: str) -> Any:
        return self.admin.execute(sql).fetchall()[0][0]

    def set_on_standby(self, name: str, value: str) -> None:
        with self.standby.connect(dbname="postgres") as db:
            db.execute(psycopg.sql.SQL("ALTER SYSTEM SET {} = {}").format(
                psycopg.sql.Identifier(name), value))
            db.execute("SELECT pg_reload_conf()")

    def cut(self) -> None:
        self.set_on_standby("primary_conninfo", "")
        wait_until(lambda: self.ask("SELECT count(*) = 0 FROM pg_stat_replication"))

    def restore(self) -> None:
        if self.ask("SHOW synchronous_standby_names") == "":
            self.primary.conf(synchronous_standby_names="*")
            self.admin.execute("CHECKPOINT")  # it is the checkpointer that makes commits wait
        self.set_on_standby("primary_conninfo", self.link)
        self.wait_for_standby()

    def wait_for_standby(self) -> None:
        wait_until(lambda: self.ask("SELECT count(*) = 1 FROM pg_stat_replication"
                                    " WHERE sync_state = 'sync' AND state = 'streaming'"))

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        """Meanwhile the standby confirms nothing. Much quicker than cut and restore."""
        self.wait_for_standby()
        with self.standby.connect(dbname="postgres") as db:  # it may be replaying a DROP DATABASE
            receiver, = db.execute("SELECT pid FROM pg_stat_wal_receiver").fetchone()
        os.kill(receiver, signal.SIGSTOP)
        try:
            wait_until(lambda: ") T " in Path(f"/proc/{receiver}/stat").read_text())
            yield
        finally:
            os.kill(receiver, signal.SIGCONT)

    def restart(self) -> None:
        """Also completes the shutdown that end_wait began."""
        self.primary.process.send_signal(signal.SIGINT)
        assert self.primary.process.wait(60) == 0
        self.primary.start()
        self.admin.close()
        self.admin = self.primary.connect(dbname="postgres")

    def set_policy(self, policy: str) -> None:
        with self.primary.connect() as db:
            db.execute("SELECT fence.fence_policy_set(%s)", [policy])

    def waiters(self) -> Any:
        return self.ask("SELECT ARRAY(SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
                        " AND backend_type <> 'autovacuum worker')")

    def end_wait(self, how: str = "cancel", of: int | None = None) -> None:
        """Waits until a commit, or that of this process, waits for the standby, and then until it
        no longer does."""
        pid = wait_until(lambda: [one for one in self.waiters() if of in (None, one)])[0]
        # A client may repeat its call, so that the same process waits again at once.
        waits = ("SELECT max(coalesce(query_start, backend_start)) FROM pg_stat_activity"
                 f" WHERE pid = {pid} AND wait_event = 'SyncRep'")
        since = self.ask(waits)
        if how == "shutdown":
            self.primary.process.send_signal(signal.SIGINT)
            wait_until(lambda: not is_running(pid))
            return
        if how == "unset":
            self.primary.conf(synchronous_standby_names=None)
        elif how != "timeout":
            self.ask(f"SELECT pg_{how}_backend({pid})")
        wait_until(lambda: (again := self.ask(waits)) is None or since and again != since)


@contextlib.contextmanager
def with_both_editions(**conf: Any) -> Iterator[Pair]:
    with Pair(SqlServer, extension=True, conf={"autovacuum": "off", **conf}) as pair:
        pair.primary.sql("CREATE DATABASE extension")
        pair.primary.sql("CREATE EXTENSION fence", "extension")
        yield pair
