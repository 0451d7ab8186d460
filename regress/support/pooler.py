"""A pgbouncer in transaction mode, with one connection to the server for all clients.

    with Pooler(server) as pooler:
        psycopg.connect(pooler.dsn(), prepare_threshold=None)
"""
import os
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import pghost
import pgserver
from sql_edition import APP, INSTALLER

PORT = "6432"
PROGRAM = shutil.which("pgbouncer") or shutil.which("pgbouncer", path="/usr/sbin")


class Pooler:
    port = PORT

    def __init__(self, server, connections=1, **settings):
        """The settings of pgbouncer.ini replace the usual ones."""
        self.server = server
        self.settings = settings
        self.connections = connections
        self.folder = self.process = None

    def __enter__(self):
        self.folder = Path(tempfile.mkdtemp(prefix="fence-pool-"))
        self.start()
        return self

    def start(self):
        self.configure()
        who = pghost.identity()  # it does not run as root either
        if who:
            for path in (self.folder, *self.folder.iterdir()):
                os.chown(path, who["user"], who["group"])
        self.process = subprocess.Popen([PROGRAM, "-q", self.folder / "pgbouncer.ini"],
                                        stdin=subprocess.DEVNULL, cwd=self.folder,
                                        start_new_session=True, **who)
        deadline = time.monotonic() + 30
        while not self.listens():
            if self.process.poll() is not None or time.monotonic() > deadline:
                log = self.folder / "log"
                said = log.read_text() if log.exists() else "nothing"
                self.__exit__()
                raise RuntimeError(f"pgbouncer does not start: {said}")
            time.sleep(0.01)

    def configure(self):
        self.write_settings(f"* = host={self.server.folder} port={pgserver.PORT}",
                            listen_addr="", auth_type="trust", admin_users=pgserver.USER,
                            server_login_retry=1,  # or a PAUSE during a login costs 15 s
                            ignore_startup_parameters="extra_float_digits")  # lib/pq sends it

    def write_settings(self, database, password="", **settings):
        self.write("users", "".join(f'"{user}" "{password}"\n'
                                    for user in (pgserver.USER, INSTALLER, APP)))
        self.write("pgbouncer.ini", f"""[databases]
{database}
[pgbouncer]
pool_mode = transaction
max_client_conn = 300
default_pool_size = {self.connections}
listen_port = {self.port}
unix_socket_dir = {self.folder}
auth_file = {self.folder}/users
logfile = {self.folder}/log
""" + "".join(f"{name} = {value}\n" for name, value in (settings | self.settings).items()))

    def __exit__(self, *_):
        self.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def listens(self):
        """The file of the socket is there a moment before."""
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(f"{self.folder}/.s.PGSQL.{self.port}") == 0

    def write(self, name, text):
        (self.folder / name).write_text(text)

    def dsn(self, user=pgserver.USER, dbname=pgserver.DATABASE):
        return f"host={self.folder} port={self.port} user={user} dbname={dbname}"
