"""The workloads of test_lock_stress.py: three holders take one record lock from each other, and
under it read a number, add one and write it, in a protected table. Whoever has lost the lock goes on
all the same, as a process does that was paused and knows nothing. On PostgreSQL some transactions stand
for a while between reading and writing, some began before the lock was theirs.

Each section of work leaves a row in the transaction that adds one, so what counts is known also of
those whose COMMIT was never answered. Everything else that a holder was told is in its notes."""

import time
import uuid
from collections import Counter

import psycopg
from databases import ERRORS, code_in, one
from workers import LOST_CONNECTION, Worker

LEASE_MS = 200
WAIT_MS = 1000
SETTINGS = {"fence.recall_grace": "40ms", "fence.lease_skew": "20ms", "fence.evict_after": "200ms",
            "track_commit_timestamp": "on",
            "wal_writer_delay": "10s"}  # a crash takes along what waited for no flush
LEVELS = ("READ COMMITTED", "REPEATABLE READ")

TABLES = """
CREATE TABLE counter(id bigint PRIMARY KEY, value bigint NOT NULL);
INSERT INTO counter VALUES (1, 0);
CREATE TABLE section(id bigint NOT NULL, value bigint NOT NULL, name text PRIMARY KEY,
                     token text NOT NULL, began timestamptz NOT NULL);
CREATE INDEX ON section(value);
SELECT fence_protect('counter', 'stress', '["id"]', by => 'delegation');
SELECT fence_protect('section', 'stress', '["id"]', by => 'delegation');
"""
GRANT = "SELECT delegation_grant('stress', '1', ?, ?, ?)->>'token'"
RENEW = "SELECT delegation_renew('stress', '1', ?, ?, ?)->>'token'"
RELEASE = "SELECT delegation_release('stress', '1', ?, ?)"
ASSERT = "SELECT delegation_assert('stress', '1', ?, ?)"
# Where the number stands. In one row PostgreSQL itself refuses a REPEATABLE READ transaction that
# would overwrite what it has not seen; where each number is a row of its own it does not.
READ = {"row": "SELECT value, clock_timestamp() FROM counter",
        "rows": "SELECT coalesce(max(value), 0), clock_timestamp() FROM section"}
ADD = "INSERT INTO section VALUES (1, ?, ?, ?, ?)"

FILE_TABLES = [
    "CREATE TABLE counter(value INTEGER)", "INSERT INTO counter VALUES (0)",
    "CREATE TABLE section(value INTEGER, holder TEXT)",
    *(f"SELECT fence_protect('{table}', 'stress', '[]', '1', 'delegation')" for table in ("counter", "section"))]


class FileHolder(Worker):
    """On SQLite. In the part `thinking` of all cases it thinks for longer than its lease lasts."""
    EXPECTED = {"ZF008", "ZF016"}
    me = None

    def step(self):
        self.me = me = self.me or str(uuid.uuid4())
        token = one(self.db, "SELECT json_extract(delegation_grant('stress', '1', ?, ?, 5000), '$.token')",
                    me, self.lease_ms)
        read = one(self.db, "SELECT value FROM counter")
        time.sleep(self.random.random() * (0.8 if self.chance(self.thinking) else 0.002))
        self.reach("between read and write")
        self.db.rows("BEGIN IMMEDIATE")
        self.db.rows(ASSERT, me, token)
        self.db.rows("UPDATE counter SET value = ?", read + 1)
        self.db.rows("INSERT INTO section VALUES (?, ?)", read + 1, me)
        self.db.rows("COMMIT")
        self.db.rows(RELEASE, me, token)


class Holder(Worker):
    """On PostgreSQL. numbers_in: row or rows, see READ."""
    # ZF008: the lock is lost. ZF016: others have it, or want it. 40001: the snapshot is too old.
    EXPECTED = {"ZF008", "ZF016", "40001", *LOST_CONNECTION}
    me = work = None

    def connect(self):
        """Two sessions: a lock is not asked for in a transaction."""
        self.me = self.me or str(uuid.uuid4())
        self.db, self.work = self.open(), self.open()

    def failed(self, code):
        for old in filter(None, (self.db, self.work)):
            old.close()
        self.db = None

    def step(self):
        """One tenure, until somebody says that it is over."""
        flushed = self.random.random() < 0.3
        self.work.rows(f"SET synchronous_commit = {'on' if flushed else 'off'}")
        if self.random.random() < 0.5:
            self.work.rows(f"BEGIN ISOLATION LEVEL {self.random.choice(LEVELS)}")
            self.work.rows(READ[self.numbers_in])  # it has its snapshot before it has the lock
        token = self.ask(GRANT, LEASE_MS, WAIT_MS)
        self.note("granted", token, self.me)
        end = self.random.choice(["release", "release in the last section", "lapse"])
        for left in reversed(range(self.random.randint(1, 20))):
            if self.random.random() < 0.1:
                token = self.ask(RENEW, token, LEASE_MS)
            release = left == 0 and end == "release in the last section"
            if not self.add_one(token, flushed, release):
                return
        if end == "release":
            self.ask(RELEASE, token)

    def ask(self, sql, *values):
        return one(self.db, sql, self.me, *values)

    def add_one(self, token, flushed, release):
        """False: it was refused, and that is no matter of the snapshot."""
        name = str(uuid.uuid4())
        self.note("tried", name)
        try:
            self.section(token, name, release)
        except ERRORS as error:
            if code_in(error) in LOST_CONNECTION:  # nobody knows whether a COMMIT came through
                raise
            self.note("refused", name)
            self.work.connection.rollback()
            return self.note_failure(error) == "40001"
        self.note("kept", name, token, self.me, flushed)
        return True

    def section(self, token, name, release):
        if self.work.connection.info.transaction_status == psycopg.pq.TransactionStatus.IDLE:
            self.work.rows(f"BEGIN ISOLATION LEVEL {self.random.choice(LEVELS)}")
        self.work.rows(ASSERT, self.me, token)
        value, began = self.work.rows(READ[self.numbers_in])[0]
        self.linger()
        self.reach("between read and write")
        if self.numbers_in == "row":
            self.work.rows("UPDATE counter SET value = ?", value + 1)
        self.work.rows(ADD, value + 1, name, token, began)
        if release:
            self.work.rows(RELEASE, self.me, token)
        self.work.rows("COMMIT")

    def linger(self):
        """Who waits for its client can be ended by the next holder, who is at work cannot."""
        chance = self.random.random()
        if chance < 0.05:
            time.sleep(self.random.random() * 0.1)
        elif chance < 0.1:
            self.work.rows("SELECT pg_sleep(?)", self.random.random() * 0.1)


def violations(crew):
    """Of Holders. updates: numbers that are there twice, or missing. overlaps: began before the one before
    was committed. disorder: by an older lock than the one before. lost: acknowledged and not there.
    misreported: refused and there."""
    def facts(what):
        return [note.facts for note in crew.notes(what)]

    rows = crew.ask("SELECT value, name, token, began, pg_xact_commit_timestamp(xmin)"
                    " FROM section ORDER BY value, began")
    stored, times, granted = {row[1] for row in rows}, Counter(row[0] for row in rows), dict(facts("granted"))
    pairs = list(zip(rows, rows[1:]))
    found = {
        "updates": [value for value in range(1, max(times, default=0) + 1) if times[value] != 1],
        "counter": crew.options["numbers_in"] == "row" and crew.ask("SELECT value FROM counter") != [(len(rows),)],
        "overlaps": [(one, after) for one, after in pairs if after[3] < one[4]],
        "disorder": [(one, after) for one, after in pairs if after[2] < one[2]],
        "granted twice": len(facts("granted")) - len(granted),
        "lost": [name for name, token, holder, flushed in facts("kept")
                 if name not in stored and (flushed or was_handed_on(token, holder, granted))],
        "misreported": stored & {name for name, in facts("refused")} | stored - {name for name, in facts("tried")},
        "unexpected": facts("unexpected")}
    return {kind: cases for kind, cases in found.items() if cases}


def was_handed_on(token, holder, granted):
    """Has another one got the lock later, in the same life of the server? Then what was done under
    the token is there for good, also where its COMMIT waited for no flush."""
    life = token[:-16]
    return any(other > token and other.startswith(life) and its_holder != holder
               for other, its_holder in granted.items())
