"""Servers with the pause points of pause.cc, and sessions that run from one point to the next."""
import contextlib
import select
import shutil
import socket
import time
from pathlib import Path
from typing import Any, Iterator

from commands import make_variable, succeed
from pgserver import TOP, Server
from psycopg import Connection, pq
from sql_edition import SqlServer

WRAPPED = ["LockAcquire", "table_close", "WaitLatch"]
WRAP_BUILTINS = """DO $$ DECLARE f record; BEGIN
  FOR f IN SELECT * FROM pg_proc WHERE proname ~ '^pg_(sleep$|.*advisory.*_lock)' LOOP
    EXECUTE format('ALTER FUNCTION %1$s(%2$s) RENAME TO real_%1$s;
      CREATE FUNCTION pg_catalog.%1$s(%2$s) RETURNS %3$s STRICT LANGUAGE c
      AS ''pause'', ''wrap_builtin''', f.proname, oidvectortypes(f.proargtypes),
      f.prorettype::regtype);
  END LOOP; END $$"""
# No pause may lead to an eviction or a timeout.
SETTINGS = {"evict_after": 60000, "commit_wait": 60000}
BOUND_SECONDS = 50


def compile_library(folder: Path) -> Path:
    succeed("g++", "-shared", "-fPIC", *make_variable("TIDY_FLAGS_PG"), "-o", folder / "pause.so",
            Path(__file__).with_name("pause.cc"))
    return folder / "pause.so"


def link_extension(build: Path, target: Path) -> None:
    objects = [build / folder / source.relative_to(TOP / tree).with_suffix(".o")
               for tree, folder in (("core", "obj/library/core"), ("pg_ext", "pg"))
               for source in (TOP / tree).rglob("*.cc")]
    succeed("gcc", "-shared", "-Wl,-S,--version-script=pg_ext/exports.map", "-o", target, *objects,
            *(f"-Wl,--wrap={name}" for name in WRAPPED))


@contextlib.contextmanager
def pausing_server(library: Path, sql_edition: bool, build: Path) -> Iterator[Server]:
    """Has the unchanged script or objects of that build folder."""
    with (SqlServer if sql_edition else Server)() as server:
        shutil.copy(library, server.own["pkglibdir"])
        if isinstance(server, SqlServer):
            # The script binds some of the built-in functions as it is installed.
            server.sql("DROP DATABASE fence", "postgres")
            server.create_database(install=False)
            server.sql(WRAP_BUILTINS)
            server.script = build / "fence.sql"
            server.install()
            for setting in SETTINGS.items():
                server.sql(f"SELECT fence.fence_config{setting}")
        else:
            link_extension(build, server.own["pkglibdir"] / "fence.so")
            server.conf(**{f"fence.{name}": value for name, value in SETTINGS.items()})
        server.conf(session_preload_libraries="pause", search_path="public, fence",
                    plan_cache_mode="force_generic_plan", log_min_error_statement="panic")
        server.sql("CREATE FUNCTION start_pausing(cstring) RETURNS boolean LANGUAGE c AS 'pause'")
        yield server


class Backend:
    """A session. `at` is its pause point, "blocked" in a lock's queue, or "end" after its call.
    Each new value of `at` is added to `trace`, with the session's name."""

    def __init__(self, name: str, server: Server, observer: Connection[Any],
                 trace: list[tuple[str, str]]) -> None:
        self.name, self.observer, self.trace = name, observer, trace
        self.wire = pq.PGconn.connect(server.dsn().encode())
        path = server.log_file.with_name(name)
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
            listener.bind(str(path))
            path.chmod(0o666)
            listener.listen()
            listener.settimeout(BOUND_SECONDS)
            self.prepare(f"SELECT start_pausing('{path}')")
            self.resume()
            self.channel = listener.accept()[0]
        self.wait()
        self.run()

    def close(self) -> None:
        self.channel.close()
        self.wire.finish()

    def prepare(self, sql: str) -> None:
        self.sql, self.at, self.answer = sql, "start", ""
        self.deadline = time.monotonic() + BOUND_SECONDS

    def resume(self) -> None:
        if self.at == "start":
            self.wire.send_query(self.sql.encode())
        elif self.at != "blocked":
            self.channel.send(b".")

    def has_ended(self) -> bool:
        """Keeps the call's value or its SQLSTATE as `answer`."""
        self.wire.consume_input()
        while not self.wire.is_busy():
            if (result := self.wire.get_result()) is None:
                if self.wire.transaction_status == pq.TransactionStatus.INERROR:
                    self.wire.exec_(b"ROLLBACK")
                return True
            if code := result.error_field(pq.DiagnosticField.SQLSTATE):
                self.answer = code.decode()
            elif result.ntuples:
                self.answer = (result.get_value(0, 0) or b"NULL").decode()
        return False

    def wait(self) -> None:
        self.at = ""
        while not self.at:
            assert time.monotonic() < self.deadline, f"the call of {self.name} does not end"
            ready = select.select([self.channel, self.wire.socket], [], [], 0.003)[0]
            if self.channel in ready:
                self.at = self.channel.recv(256).decode()
                assert self.at, f"the backend of {self.name} has exited"
            elif ready:
                self.at = "end" if self.has_ended() else ""
            elif self.observer.execute("SELECT unnest(pg_blocking_pids(%s))",
                                       [self.wire.backend_pid]).rowcount:
                self.at = "blocked"
        self.trace.append((self.name, self.at))

    def run(self, until: int | str | None = None) -> bool:
        """Runs up to the pause point with this name or number, counted from 1. Returns false if the
        call ends first, or must wait."""
        points = 0
        while self.at != "end":
            self.resume()
            self.wait()
            if self.at in ("end", "blocked", "sleep"):
                break
            points += 1
            if until in (points, self.at):
                return True
        return False
