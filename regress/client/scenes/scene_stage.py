"""A database with the table `work`, and the actors that a scene starts on it. See README.md."""
import contextlib
import itertools
import re
import sys
import time
import zlib
from urllib.parse import urlencode

import pytest
import variant
from client.scenes import cast
from databases import one, open_database
from pgserver import DATABASE
from program import LONGEST, wait_until
from psycopg.conninfo import conninfo_to_dict
from sql_edition import APP, SqlServer

# A scene waits for a SHORT lease to expire, and for a STEADY one to be renewed. Otherwise a lease
# lasts a MINUTE, so that a pause of the machine costs no key.
SHORT, STEADY, MINUTE = 2000, 4000, 60000
ORDERS = itertools.count(1)
EVICTS = pytest.mark.expects_in_log("fence terminated process")  # on the SQL edition
minimal = pytest.mark.minimal  # below `plays`: a scene that every client must pass


def rotation(name, clients, engines):
    """Yields each client with each engine that it has, and that pair's marks. A client has one
    engine without a mark. Its other PostgreSQL edition is spare, if another client plays on it."""
    editions = [one for one in engines if one != "sqlite"]
    rows = []
    for turn, client in enumerate(clients, zlib.crc32(name.encode())):
        own = engines if "sqlite" in cast.HAS[client] else editions
        if own:
            first = own[turn % len(own)]
            edition = editions[turn % len(editions)] if editions and first == "sqlite" else first
            rows.append((client, own, first, edition))
    played = {edition for *_, edition in rows} - {"sqlite"}
    for client, own, first, edition in rows:
        for engine in own:
            is_spare = engine != edition and engine in played
            yield client, engine, [] if engine == first else [
                pytest.mark.spare if is_spare else pytest.mark.long]


def plays(*engines, long=False, without=(), first=None, also=()):
    """Runs a scene with every client on these engines. The engines rotate among the clients, so
    that the gate has each client once and meets every engine. `make check-all` adds the pairs with
    which each client has SQLite and one PostgreSQL edition.

    long: no pair is in the gate. first: a mark for the pairs of cast.QUICK. also: second drivers
    that join the rotation, or a minimal client that has this optional rule."""
    def decorate(scene):
        resting = cast.out_of_rotation(scene.__module__.rpartition(".")[2]) - set(also)
        for_all = minimal.mark in getattr(scene, "pytestmark", [])
        clients = [client for client, parts in cast.HAS.items()
                   if client not in without and (parts or for_all or client in also)]
        cases = []
        for client, engine, marks in rotation(scene.__name__, clients, engines):
            if first and cast.QUICK.get(client) == engine:
                marks = [first]
            elif long or client in resting:
                marks.append(pytest.mark.long)
            cases.append(pytest.param(client, engine, marks=[EVICTS, *marks]))
        return pytest.mark.parametrize("client, engine", cases)(scene)
    return decorate


ENGINES = "sqlite", "postgresql", "sql"
EVERYWHERE = plays(*ENGINES)
ON_POSTGRESQL = plays("postgresql", "sql")
IN_JAVA = plays("postgresql", "sql", without=set(cast.HAS) - {"java"}, also={"java"})


def holds_for(seconds, condition):
    """For what must not change while leases are renewed."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert condition()
        time.sleep(0.05)


class Order:
    def __init__(self, actor, text):
        self.actor, self.id = actor, f"o{next(ORDERS)}"
        actor.program.order(f"{self.id} {text}")

    def reply(self):
        """The words after the ID, or None while the order runs."""
        found = re.search(rf"^{self.id} ((?:ok|error).*)\n", self.actor.said(), re.M)
        return found and found[1].split()

    def answer(self, seconds=LONGEST):
        """The value, "ok" if there is none, or the kind of error."""
        words = wait_until(self.reply, seconds)
        return words[1] if len(words) > 1 else "ok"

    def paused(self):
        self.actor.program.wait_until_it_says(f"{self.id} paused\n")
        return self

    def woke(self):
        return f"{self.id} woke\n" in self.actor.said()

    def go(self):
        self.actor.ask(f"go {self.id}")
        return self.answer()


class Actor:
    def __init__(self, program, parts):
        self.program, self.lacks, self.ignored = program, cast.ALL - parts, 0

    def said(self):
        return self.program.said()[self.ignored:]

    def send(self, text):
        for part in self.lacks:
            if text.split()[0] in cast.PARTS[part]:
                pytest.skip(f"the actor has no {part}")
        return Order(self, text)

    def ask(self, text, seconds=LONGEST):
        return self.send(text).answer(seconds)

    def losses(self):
        return re.findall(r"^lost (\S+)", self.said(), re.M)

    def terms(self):
        return [int(epoch) for epoch in re.findall(r"^leading \S+ (\d+)\n", self.said(), re.M)]

    def warm_up(self):
        """A login and the first calls of two backends can outlast a short lease. This spends that
        time on another key, which it may lose, and stores no row of `work`."""
        assert self.ask("job warm-up 1 - - own[ insert:o fail ] throw") in ("other", "refused")
        self.ignored = len(self.program.said())  # A scene must not count that loss as its own.

    def lead(self, words):
        """Returns the order once its first term has begun."""
        order = self.send(f"lead {words}")
        wait_until(self.terms)
        return order

    def hang(self, words):
        """Returns the order once the work hangs."""
        return self.send(f"hang {words}").paused()

    def close(self):
        self.program.process.stdin.close()
        assert self.program.process.wait(LONGEST) == 0


class Stage:
    """`database` is a connection with an administrator's privileges."""

    def __init__(self, client, place, database, start, protected=True):
        self.client, self.place, self.database, self.start = client, place, database, start
        self.sqlite, self.actors = place[0] == "sqlite", []
        self.commit = "commit" if client in cast.PGX else "COMMIT"  # as its driver spells it
        # For a scene in which any write of the owner will do.
        self.append = "append" if self.has("logs") else "write"
        self.address = {} if self.sqlite else conninfo_to_dict(place[1])
        database.rows("CREATE TABLE work(key text NOT NULL, epoch bigint, note text)")
        if protected:
            self.protect()

    def protect(self):
        self.database.rows("""SELECT fence_protect('work', 'scene', '["key"]')""")

    def has(self, part):
        return part in cast.parts_of(self.client)

    def idx(self, idx):
        """The answer to the verb `self.append`, if it stores that entry of the log."""
        return str(idx) if self.has("logs") else "ok"

    def url(self, **address):
        """`address`: what differs from the database's own, such as a proxy's port."""
        address = {**self.address, **address}
        if self.client == "go_pq":  # lib/pq would send it to the server, as a setting
            address.pop("target_session_attrs", None)
        return (f"sqlite:{self.place[1]}" if self.sqlite else
                f"postgresql:///{address.pop('dbname')}?{urlencode(address, safe='/')}")

    def actor(self, label="a", lease=MINUTE, client=None, late=False, busy_ms=20000, max_stall=None,
              cold=False, **address):
        # Linux's autogroup scheduler gives an equal share of the CPU to each process that has
        # called setsid(), as every backend has. Actors that divide pytest's would renew too late.
        command, variables = cast.command_of(client or self.client)
        variables = {**variables, **({"MAX_STALL_MS": str(max_stall)} if max_stall else {})}
        arguments = [self.url(**address), lease, label, *["late"] * late]
        actor = Actor(self.start(*command, *arguments,
                                 environment={**variables, "BUSY_MS": str(busy_ms)},
                                 takes_orders=True, own_session=True),
                      cast.parts_of(client or self.client))
        wait_until(lambda: "ready\n" in actor.said() or actor.program.process.poll() is not None)
        assert "ready\n" in actor.said(), actor.said()
        self.actors.append(actor)
        if lease <= STEADY and not (late or cold):
            actor.warm_up()
            # A slow release ends in the background.
            wait_until(lambda: not self.one(
                "SELECT count(*) FROM fence_leases WHERE key = 'warm-up'"))
        return actor

    def proxy(self):
        """Returns its port, and a function that gives it an order of support/proxy.py."""
        program = self.start(sys.executable, variant.TOP / "regress/support/proxy.py",
                             "{host}/.s.PGSQL.{port}".format(**self.address), takes_orders=True)

        def order(text):
            return int(program.ask(text))

        order.program = program
        return program.answer(), order

    @contextlib.contextmanager
    def between_writes(self):
        """On SQLite, a process that is frozen with the write lock would block the whole file."""
        if self.sqlite:
            self.database.rows("BEGIN IMMEDIATE")
        yield
        if self.sqlite:
            self.database.rows("ROLLBACK")

    def freeze(self, actor):
        with self.between_writes():
            actor.program.freeze()

    def one(self, sql, *values):
        return one(self.database, sql, *values)

    def notes(self, key="%"):
        return [note for note, in self.database.rows(
            "SELECT note FROM work WHERE key LIKE ? ORDER BY epoch, note", key)]

    def log(self, key="k"):
        return [bytes(payload).decode() for payload, in self.database.rows(
            "SELECT payload FROM oplog_read('scene', ?, 0)", key)]

    def line(self, key="k"):
        """The labels of the owner and of those who wait."""
        return [label for label, in self.database.rows(
            "SELECT label FROM fence_candidates WHERE key = ? ORDER BY position", key)]

    def epoch(self, key, namespace="scene"):
        return self.one("SELECT epoch FROM oplog_status WHERE namespace = ? AND key = ?",
                        namespace, key)

    def leases(self):
        return self.one("SELECT count(*) FROM fence_leases WHERE namespace = 'scene'")

    def has_two_connections(self):
        """Go reserves one of the application's pool, which keeps up to two more."""
        return self.sqlite or 2 <= len(self.backends()) <= (3 if self.client in cast.GO else 2)

    def backends(self):
        return {pid for pid, in self.database.rows(
            "SELECT pid FROM pg_stat_activity WHERE datname = current_database()"
            " AND backend_type = 'client backend' AND pid <> pg_backend_pid()")}


@contextlib.contextmanager
def stage_on(server, client, start, name=DATABASE):
    sql = isinstance(server, SqlServer)
    place = "postgresql", server.dsn(dbname=name, **({"user": APP} if sql else {}))
    with contextlib.closing(open_database(place, administrator=True)) as database:
        yield Stage(client, place, database, start)
