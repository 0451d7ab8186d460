"""What a soak does its harm to: a database, and processes of actor.cc that work on it."""
import contextlib
import itertools
import subprocess
import sys
import tempfile
from pathlib import Path

import variant
from databases import open_database
from history import Entry, Histories
from pgserver import PORT, Server
from program import Program, wait_until

ROLES = ["writer"] * 3 + ["holder"] * 3 + ["owner"] * 3
LARGEST_BATCH = 3
SCHEMA = """
    SELECT shard_space_create('soak', 3, 1000, 500);
    SELECT fence_namespace_set('soak', 'required', false, 'soak');
    CREATE TABLE journal(idx {serial} PRIMARY KEY, key text NOT NULL, epoch text, payload text);
    SELECT fence_protect('journal', 'soak', '["key"]');
    CREATE TABLE section(idx bigint, key text NOT NULL, epoch text, payload text);
    CREATE INDEX section_last ON section(key, idx);
    SELECT fence_protect('section', 'locks', '["key"]', NULL, 'delegation');
    CREATE TABLE turn(idx bigint, key text NOT NULL, epoch text, payload text);
    CREATE INDEX turn_last ON turn(idx);
    SELECT fence_protect('turn', 'leases', '["key"]')"""
STORED = """
    SELECT 'oplog/' || key, idx, CAST(epoch AS text), {payload} AS payload FROM oplog_entries
    UNION ALL SELECT 'rows/' || key, idx, epoch, payload FROM journal
    UNION ALL SELECT 'lock/' || key, idx, epoch, payload FROM section
    UNION ALL SELECT 'rows/' || key, idx, epoch, payload FROM turn"""


class World(contextlib.ExitStack):
    """build: where the extension under test was built. isolated: this process has namespaces of its
    own for mounts and the network, so the database can lie on a small disk."""
    roles = ROLES

    def __init__(self, build, isolated):
        super().__init__()
        self.build, self.isolated = variant.TOP / build, isolated
        self.actors, self.numbers = {}, itertools.count(1)
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="fence-soak-")))
        self.folder.chmod(0o711)
        self.disk = self.folder / "disk"
        self.histories = Histories(self.folder)
        self.clock_offset, self.pids = 0, []
        self.environment = {
            "LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))),
            "FAKETIME_TIMESTAMP_FILE": str(self.folder / "clock"), "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0",
            "NO_FAKE_STAT": "1",
            "FENCE_EXTENSION": str(self.build / "sqlite/fence.so")}

    def set_up(self, megabytes=200):
        self.set_clock(0)
        self.disk.mkdir()
        self.disk.chmod(0o711)
        if self.isolated:
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "soak", self.disk], check=True)
            self.callback(subprocess.run, ["umount", "--lazy", self.disk])
            self.set_network("up")
        self.callback(self.remove_shared_memory)
        self.make_database()
        for statement in SCHEMA.format(serial=self.serial).split(";"):
            self.ask(statement)
        self.callback(self.end_actors)

    def ask(self, sql):
        with contextlib.closing(open_database(self.place)) as database:
            return database.rows(sql)

    def violations(self):
        return self.histories.check(lambda: [Entry(*row) for row in self.ask(STORED.format(payload=self.payload))])

    def forbid_unstored(self, process, logs):
        """Of a frozen process that has lost these logs: what it has not stored by now must never appear.
        The order of idx would not show that, where it has drawn its idx before it froze."""
        own = (event.words for event in reversed(self.histories.read()) if (event.process, event.what) == (process, "try"))
        tried = {payload for payload, log, _ in itertools.islice(own, LARGEST_BATCH) if log in logs}
        listed = "', '".join(tried)
        stored = self.ask(f"SELECT payload FROM ({STORED.format(payload=self.payload)}) AS s WHERE payload IN ('{listed}')")
        with (self.folder / "soak.history").open("a") as history:
            history.writelines(f"0 refused {payload}\n" for payload in tried if (payload,) not in stored)

    def set_clock(self, offset):
        """Of all actors and the server, in seconds from the true time."""
        new = self.folder / "clock.new"
        new.write_text(f"{offset:+}\n")
        new.chmod(0o644)
        new.replace(self.folder / "clock")
        self.clock_offset = offset

    def remove_shared_memory(self):
        """What libfaketime leaves behind of a process that is killed."""
        for pid in self.pids:
            for name in f"faketime_shm_{pid}", f"sem.faketime_sem_{pid}":
                Path("/dev/shm", name).unlink(missing_ok=True)

    @staticmethod
    def set_network(state):
        subprocess.run(["/bin/ip", "link", "set", "lo", state], check=True)

    # ---- actors --------------------------------------------------------------------

    def start(self, seat, *order):
        """A new process, in the place of the one that had the seat."""
        if seat in self.actors:
            self.actors[seat].kill()
        name = f"{self.roles[seat]}{next(self.numbers)}"
        command = [variant.built("regress/actor"), self.roles[seat], self.url, name, f"seat{seat}",
                   self.folder / f"{name}.history", *order]
        self.actors[seat] = Program(command, self.folder / name, self.environment, takes_orders=True)
        self.pids.append(self.actors[seat].process.pid)
        return self.actors[seat]

    def start_all(self):
        for seat in range(len(self.roles)):
            self.start(seat)

    def end_actors(self):
        for actor in self.actors.values():
            actor.kill()

    def from_now_on(self):
        """A function that lists the events of a kind which have come since."""
        begin = len(self.histories.read())
        return lambda what: [event for event in self.histories.read()[begin:] if event.what == what]

    def wait_until_all_work(self):
        since = self.from_now_on()

        def all_work():
            for actor in self.actors.values():
                assert actor.process.poll() is None, f"{actor.output.name} has died ({actor.process.returncode}): {actor.said()}"
            self.keep_alive()
            # A write that is begun from now on: an answer alone may be of before.
            begun = {event.words[0] for event in since("try")}
            return len({event.process for event in since("ack") if event.words[0] in begun}) == len(self.roles)
        wait_until(all_work)

    def keep_alive(self):
        """What a service manager would do."""


class Sqlite(World):
    engine, serial, payload = "sqlite", "integer", "CAST(payload AS text)"

    def make_database(self):
        self.url = f"sqlite:{self.disk}/soak.db"
        self.place = "sqlite", self.disk / "soak.db", self.environment["FENCE_EXTENSION"]
        self.ask("PRAGMA journal_mode = WAL")
        self.ask("SELECT fence_install()")


class Postgresql(World):
    engine, serial, payload = "postgresql", "bigserial", "convert_from(payload, 'UTF8')"

    def make_database(self):
        conf = {"max_wal_size": "48MB", "min_wal_size": "32MB", "fence.evict_after": 300}
        self.server = self.enter_context(Server(self.build, conf, within=self.disk, variables=self.environment))
        self.pids.append(self.server.pid())
        self.place = "postgresql", self.server.dsn()
        self.proxy = Program([sys.executable, variant.TOP / "regress/support/proxy.py", f"{self.server.folder}/.s.PGSQL.{PORT}",
                              *(["--tcp"] if self.isolated else [])], takes_orders=True, own_session=True)
        self.callback(self.proxy.kill)
        self.url = self.server.url(host="127.0.0.1" if self.isolated else self.server.folder,
                                   port=int(self.proxy.answer()), sslmode="disable", gssencmode="disable")

    def tell_proxy(self, order):
        return int(self.proxy.ask(order))

    def keep_alive(self):
        if self.server.pid() is None:
            self.server.start()
            self.pids.append(self.server.pid())


WORLDS = {world.engine: world for world in (Sqlite, Postgresql)}
