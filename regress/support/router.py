"""A pgpool-II that sends every read it can to a standby, whose replay can be paused.

    with Router(server) as router:
        router.lag()
        server.connect(port=router.port)
"""
import contextlib
import re
import shutil
import signal
import subprocess
from typing import Any

import psycopg
import pytest
from pgserver import TOP, USER, Server, quoted
from program import LONGEST, wait_until
from psycopg.rows import dict_row
from replica import Replica

PROGRAM = shutil.which("pgpool") or shutil.which("pgpool", path="/usr/sbin")
PAGE = TOP / "docs/operations/poolers.md"


def manual_s_settings() -> dict[str, str]:
    block, = re.findall(r"`pgpool.conf`.*?```text\n(.*?)```", PAGE.read_text("utf-8"), re.S)
    return dict(line.split(" = ") for line in block.replace("'", "").splitlines())


class Router:
    """Its socket is in the server's folder. What decides a statement's route keeps its default,
    unless `settings` change it."""

    port = "9999"

    def __init__(self, server: Server, **settings: object) -> None:
        assert server.folder
        self.server, self.folder, self.settings = server, server.folder, settings
        self.started, self.read_up_to = contextlib.ExitStack(), 0
        self.log = self.folder / "pgpool.log"

    def __enter__(self) -> Router:
        if not PROGRAM:
            pytest.skip("pgpool is not installed; run `scripts/deps router`")
        with contextlib.ExitStack() as started:
            self.standby: Any = Replica(self.server, "standby", 5433)
            with (self.standby.folder / "postgresql.auto.conf").open("a") as conf:
                # After a pause, replay would otherwise cancel the query that resumes it.
                conf.write("log_statement = all\nmax_standby_streaming_delay = -1\n")
            started.callback(self.standby.start().stop)
            with self.log.open("wb") as output:
                process = subprocess.Popen(
                    ["setpriv", "--pdeathsig=INT", PROGRAM, "-n", *self.configure()],
                    stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd=self.folder,
                    start_new_session=True, **self.server.identity)
            started.callback(process.wait, LONGEST)
            # SIGTERM would wait for its clients, and SIGKILL would leave its children and memory.
            started.callback(process.send_signal, signal.SIGINT)
            wait_until(lambda: process.poll() is not None or self.attached())
            assert process.poll() is None, self.log.read_text()
            self.started = started.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.started.close()

    def configure(self) -> list[str]:
        """Returns the options that name its files."""
        folder = self.folder
        settings = {
            "backend_clustering_mode": "streaming_replication", "load_balance_mode": "on",
            "listen_addresses": "", "socket_dir": folder, "port": self.port,
            "pcp_listen_addresses": "", "pcp_socket_dir": folder, "pool_passwd": "",
            "logdir": folder, "pid_file_name": folder / "pgpool.pid",
            "backend_hostname0": folder, "backend_port0": self.server.port, "backend_weight0": 0,
            "backend_hostname1": folder, "backend_port1": self.standby.port, "backend_weight1": 1,
            "sr_check_user": USER, "num_init_children": 16,
            "connection_cache": "off",  # the tests drop their databases
            **manual_s_settings(), "health_check_user": USER, **self.settings}
        (folder / "pgpool.conf").write_text(
            "".join(f"{name} = {quoted(value)}\n" for name, value in settings.items()))
        (folder / "pcp.conf").touch()
        return ["-f", f"{folder}/pgpool.conf", "-F", f"{folder}/pcp.conf"]

    def attached(self) -> list[str]:
        """The roles of the servers that it uses, or none while it does not answer."""
        with contextlib.suppress(psycopg.OperationalError), \
                self.server.connect(port=self.port, connect_timeout=LONGEST) as db:
            nodes = db.cursor(row_factory=dict_row).execute("SHOW pool_nodes")
            return [node["role"] for node in nodes if node["status"] != "down"]
        return []

    def lag(self) -> None:
        """The standby shows all that is committed now, and nothing more until the next call."""
        self.standby.ask("SELECT pg_wal_replay_resume()")
        self.standby.catch_up()
        self.standby.ask("SELECT pg_wal_replay_pause()")
        wait_until(lambda: self.standby.ask("SELECT pg_get_wal_replay_pause_state()") == "paused")

    def reads_of_standby(self, database: str) -> list[str]:
        """The queries that the standby has run in that database since the last call."""
        log = self.standby.folder.with_suffix(".log").read_text()
        new, self.read_up_to = log[self.read_up_to:], len(log)
        ran = r"(?:LOG: +statement|LOG: +execute \S+|STATEMENT)"
        return re.findall(rf"@{database} {ran}: +((?:SELECT|WITH).*)", new)
