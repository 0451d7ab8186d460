"""The servers of one fault of the part `recovery`, behind one address that follows the primary."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import contextlib
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg
from pgserver import DATABASE, TOP
from program import Program
from replica import Replica
from sql_edition import APP, INSTALLER, SqlServer

# A database for each edition, and one without Fence for the peers.
DATABASES = {"extension": "with_extension", "sql": DATABASE, "": "without_fence"}
SETTINGS = {"track_commit_timestamp": "on", "max_connections": 200, "shared_buffers": "32MB",
            "autovacuum": "off", "jit": "off", "wal_retrieve_retry_interval": "100ms"}
PORT = "5430"
INTERRUPTED = threading.Event()


def sleep_until(moment: float) -> None:
    """Signals reach only the main thread, which ends the others through this."""
    if INTERRUPTED.wait(moment - time.time()):
        raise InterruptedError


def holds_by(deadline: float, condition: Callable[[], object], pace: float = 1) -> bool:
    while not condition():
        if time.time() > deadline:
            return False
        sleep_until(time.time() + pace)
    return True


def require(what: str, condition: Callable[[], object], pace: float = 0.02) -> None:
    if not holds_by(time.time() + 120, condition, pace):
        raise TimeoutError(f"waited two minutes for {what}")


class Site(contextlib.ExitStack):
    def __init__(self, build: Path, lease: int) -> None:
        super().__init__()
        self.lease, self.port = lease, PORT
        self.server: Any = SqlServer(extension=True, build=build, conf=SETTINGS)
        self.nodes: list[Any] = [self.server]  # the primary, and then each node's standby
        self.connections: dict[tuple[str, str], psycopg.Connection[Any]] = {}

    def start(self, standbys: int) -> None:
        self.enter_context(self.server)
        self.callback(self.disconnect)
        self.server.create_database(DATABASES[""], install=False)
        self.server.create_database(DATABASES["extension"], install=False)
        self.sql("extension", f"CREATE EXTENSION fence; SELECT fence.fence_grant_writer('{APP}')")
        self.address = self.server.folder / f".s.PGSQL.{PORT}"
        self.admit()
        for number in range(1, standbys + 1):
            standby = Replica(self.server, f"standby{number}", 5432 + number,
                              of=self.nodes[-1] if number > 1 else None)
            self.callback(standby.stop)
            self.nodes.append(standby.start())
        self.set_failover_wait(2 * self.lease)  # at full scale, the default

    def connection(self, node: Any, database: str) -> psycopg.Connection[Any]:
        key = node.port, database
        if key not in self.connections:
            self.connections[key] = node.connect(dbname=database)
        return self.connections[key]

    def disconnect(self) -> None:
        while self.connections:
            self.connections.popitem()[1].close()

    def sql(self, edition: str, text: str, *values: object) -> psycopg.Cursor[Any]:
        """As a superuser, on the primary."""
        return self.connection(self.nodes[0], DATABASES[edition]).execute(text, values or None)

    def create(self, edition: str, script: str) -> None:
        """Runs it as whoever installed Fence, and lets the application use its tables."""
        self.sql(edition, f"SET LOCAL ROLE {INSTALLER if edition == 'sql' else 'NONE'}; {script}"
                          f" GRANT ALL ON ALL TABLES IN SCHEMA public TO {APP}")

    def run(self, command: list[object], variables: dict[str, str]) -> Program:
        # A frozen process would not see its input end. With a session of its own, it gets the
        # same share of the CPU as a backend.
        program = Program(["setpriv", "--pdeathsig", "KILL", *command], environment=variables,
                          takes_orders=True, own_session=True)
        self.callback(program.kill)
        return program

    def configure(self, nodes: list[Any], name: str, value: object) -> None:
        for node in nodes:
            db = self.connection(node, DATABASES["extension"])
            db.execute("SELECT fence.fence_capabilities()")  # loading it defines its settings
            db.execute(f"ALTER SYSTEM SET {name} = '{value}'")
            db.execute("SELECT pg_reload_conf()")

    def set_failover_wait(self, seconds: int) -> None:
        self.configure(self.nodes, "fence.failover_wait", 1000 * seconds)
        self.server.sql_as(INSTALLER,
                           f"SELECT fence.fence_config('failover_wait', {1000 * seconds})")

    def set_quorum(self) -> None:
        self.configure(self.nodes, "synchronous_standby_names", "*")
        require("a synchronous standby", lambda: self.sql(
            "", "SELECT FROM pg_stat_replication WHERE sync_state = 'sync'").rowcount)
        self.sql("", "CHECKPOINT")  # it is the checkpointer that makes commits wait
        self.sql("extension", "SELECT fence.fence_policy_set('quorum')")

    def add_proxy(self) -> None:
        self.proxy = self.run([sys.executable, TOP / "regress/support/proxy.py", self.address], {})
        self.port = self.proxy.answer()

    def variables(self, edition: str) -> dict[str, str]:
        return {"PGHOST": str(self.server.folder), "PGPORT": self.port, "PGUSER": APP,
                "PGDATABASE": DATABASES[edition]}

    def admit(self) -> float:
        """Returns the time from which clients can write."""
        now = time.time()
        self.address.symlink_to(f".s.PGSQL.{self.nodes[0].port}")
        return now

    def outage(self, seconds: float, mode: str, promote: bool) -> float:
        """Stops the primary in that mode of pg_ctl. Returns when clients can write again."""
        self.disconnect()
        end = time.time() + seconds
        self.address.unlink()
        self.nodes[0].stop(mode)
        sleep_until(end - 0.5)
        if promote:
            del self.nodes[0]
            self.nodes[0].promote()
        else:
            self.nodes[0].start()
        sleep_until(end)
        return self.admit()
