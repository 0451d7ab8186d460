"""A database of the SQL edition with every kind of state, and what must hold wherever it goes."""
import itertools
import subprocess
import threading
import time
import uuid
from collections import Counter
from contextlib import contextmanager

import psycopg
import release
from copies import outcome
from release import A, B
from scene import wait_until
from sql_edition import APP, GRANTS, INSTALLER, released_script

RELEASES = release.VERSIONS[1:]  # 0.1.0 had no SQL edition
SUPERUSER = "postgres"
AUDITOR = "DO $$BEGIN CREATE ROLE auditor LOGIN; EXCEPTION WHEN duplicate_object THEN END$$"
# Without what the tests' own set-up causes.
FINDINGS = f"""fence_doctor() WHERE object <> 'setting fsync'
    AND NOT (object = 'role {APP}' AND problem ~ '^has no .*_timeout|holds TRUNCATE on')
    AND NOT (severity = 'info' AND problem ~ '^has privileges on')"""


def old_strings(server):
    """The setting under which a backslash escapes in every string. 19 refuses it."""
    is_allowed = int(server.sql("SHOW server_version_num")) < 190000
    return f"standard_conforming_strings={'off' if is_allowed else 'on'}"


class Database:
    """port: of a replica of the server."""

    def __init__(self, server, name="fence", port=None):
        self.server, self.name, self.port = server, name, port or server.port

    def connect(self, user):
        return self.server.connect(user=user, dbname=self.name, port=self.port,
                                   options="-c search_path=public,fence")

    def ask(self, user, sql):
        """The first value, or the SQLSTATE."""
        with self.connect(user) as db:
            return outcome(db, sql)

    def rows(self, user, sql):
        with self.connect(user) as db:
            return db.execute(sql).fetchall()

    def execute(self, user, sql):
        with self.connect(user) as db:
            db.execute(sql)

    def run(self, user, program, *arguments, **variables):
        """The exit status and the output."""
        where = ["-U", user, "-p", self.port, "-d", self.name]
        done = subprocess.run(
            [self.server.bindir / program, *where, *arguments],
            env={**self.server.environment(), **variables}, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        return done.returncode, done.stdout

    def psql(self, user, script, *arguments, **variables):
        """What plain `psql -f` prints, which goes on after an error."""
        return self.run(user, "psql", "-XAtq", "-v", "VERBOSITY=verbose", *arguments, "-f", script,
                        **variables)[1]

    def dump(self):
        """Everything in it, to show that nothing has changed."""
        status, text = self.run(SUPERUSER, "pg_dump", "--create")
        assert status == 0, text
        return [line for line in text.splitlines() if not line.startswith("\\")]

    def views(self, queries=release.PORTABLE_QUERIES):
        with self.connect(SUPERUSER) as db:
            return release.answers(db, queries)

    def assert_as_recorded(self, version, folder=release.PORTABLE):
        recorded = release.recorded(folder, version)
        assert self.views(recorded) == recorded

    def settings(self):
        return self.rows(SUPERUSER, "SELECT relation::text, columns, inserts, mode, warned_at"
                                    " FROM fence_protected_settings ORDER BY 1")

    def findings(self, user=INSTALLER):
        return self.rows(user, f"SELECT severity, object, problem FROM {FINDINGS} ORDER BY 2, 3")

    def repair(self, user=INSTALLER):
        for repair, in dict.fromkeys(self.rows(user, f"SELECT repair FROM {FINDINGS}")):
            self.execute(user, repair)

    def fill(self, version=None):
        self.execute(SUPERUSER, AUDITOR)
        self.server.psql(INSTALLER, *release.state_files(release.PORTABLE, version),
                         database=self.name)
        return self


def fence_objects(database, schemas="fence*"):
    return database.run(SUPERUSER, "pg_dump", "-s", "-n", schemas)[1].partition("\nSET ")[2] \
        .partition("\\unrestrict")[0]


def install_release(database, version):
    assert database.psql(INSTALLER, released_script(version)) == ""
    database.execute(INSTALLER, GRANTS)
    return database


@contextmanager
def new_database(server, install=True, version=None):
    """version: of a release, instead of the present one."""
    with server.database(install and not version) as name:
        database = Database(server, name)
        yield install_release(database, version) if version else database


def claim(key, epoch, writer, namespace="orders"):
    return f"SELECT oplog_metadata_upsert('{namespace}', '{key}', {epoch}, '{writer}')"


def append(key, epoch, writer, idx, payload="new"):
    return f"SELECT fenced_append('orders', '{key}', {epoch}, '{writer}', {idx}, '{payload}')"


def acquire(key, lease_ms=0):
    return f"SELECT try_fence_acquire('orders', '{key}', {lease_ms})"


def lock(key):
    """A lock that is its transaction's only statement would be refused."""
    return f"SELECT fence_lock('orders', '{key}', wait_ms => 0); SELECT"


def try_lock(key):
    return f"SELECT try_fence_lock('orders', '{key}'); SELECT"


def assert_only_writers_lock(database):
    refused, locked = (database.ask(role, lock("locked")) for role in ("auditor", APP))
    assert (refused, locked["epoch"]) == ("42501", "1")
    assert [database.ask(role, try_lock("locked")) for role in ("auditor", APP)] == ["42501", True]


def assert_fenced(database, epoch=7, writer=A):
    """That owner of o-1 writes and nobody else does, and every floor, trim and grant holds."""
    with database.connect(APP) as db:
        assert outcome(db, append("o-1", 3, B, 13)) == "ZF001"
        assert outcome(db, append("o-1", epoch, writer, 10)) == "ZF013"
        assert outcome(db, append("o-1", epoch, writer, 13)) == 13
        for write in ("UPDATE job SET v = 2", "INSERT INTO \"Lea'der\" VALUES ('me')",
                      "DELETE FROM part_1"):
            assert outcome(db, write) == "ZF005"
        assert outcome(db, claim("y/1", 1, A)) is None
        db.execute(f"""BEGIN; SELECT fence_assert('orders', 'o-1', {epoch}, '{writer}'),
                         fence_assert('orders', 'y/1', 1, '{A}');
                       UPDATE job SET v = 2; INSERT INTO "Lea'der" VALUES ('me');
                       INSERT INTO part VALUES (1, 'y'); COMMIT""")
        assert [outcome(db, claim(*one)) for one in (("deleted", 4, B), ("released", 6, A))] == [
            "ZF001", "ZF001"]
        assert [outcome(db, claim(key, 9, B)) for key in ("trimmed", "emptied", "deleted")] == [
            3, 1, None]
        assert outcome(db, append("trimmed", 9, B, 2)) == "ZF013"
        assert outcome(db, acquire("leased"))["remaining_ms"] > 3_000_000
        assert outcome(db, claim("k", 1, A, "other")) == "42501"
        assert outcome(db, "SELECT fence_purge('orders', 0)") == "42501"
    assert database.ask(INSTALLER, "TRUNCATE part_1") == "ZF005"
    assert database.ask("auditor", "SELECT count(*) FROM oplog_read('orders', 'o-1')") == 6
    assert database.ask("auditor", claim("k", 1, A)) == "42501"
    assert database.ask(INSTALLER, claim("old", 20, B, "purged")) == "ZF001"


class Writer(threading.Thread):
    """Takes the key o-1 from the others, and writes until it is refused."""
    epochs = itertools.count(10)

    def __init__(self, database, first):
        super().__init__()
        self.db, self.first, self.stop = database.connect(APP), first, False
        self.acknowledged, self.errors = [], Counter()

    def run(self):
        me, epoch = str(uuid.uuid4()), None
        while not self.stop:
            try:
                if epoch is None:
                    wanted = next(self.epochs)
                    last, = self.db.execute(claim("o-1", wanted, me)).fetchone()
                    epoch = wanted
                self.db.execute(f"{self.first} {append('o-1', epoch, me, last + 1)}")
                last += 1
                self.acknowledged.append((last, epoch))
            except psycopg.Error as error:
                self.errors[error.sqlstate] += 1
                epoch = None
                time.sleep(0.01)  # gives the others a turn
        self.db.close()


@contextmanager
def writers_at_work(database):
    """No write of theirs is lost or late. Yields their SQLSTATEs, which are counted in the end.

    They lock Fence's tables and views and a protected table in different orders."""
    writers = [Writer(database, first) for first in (
        "", "", "SELECT FROM job;", "SELECT FROM part_1; SELECT FROM oplog_metadata;")]
    errors = Counter()

    def advance():
        before = [len(one.acknowledged) for one in writers]
        wait_until(lambda: all(len(one.acknowledged) > n + 5 for one, n in zip(writers, before)))

    for one in writers:
        one.start()
    try:
        advance()
        yield errors
        advance()
    finally:
        for one in writers:
            one.stop = True
            one.join()
            errors += one.errors
    stored = database.rows(
        APP, "SELECT idx, epoch FROM oplog_read('orders', 'o-1', 13, max => 9999999)")
    assert stored == sorted(sum((one.acknowledged for one in writers), []))
    assert [idx for idx, _ in stored] == list(range(13, 13 + len(stored)))
    assert [epoch for _, epoch in stored] == sorted(epoch for _, epoch in stored)
    assert errors["ZF001"] > 0
