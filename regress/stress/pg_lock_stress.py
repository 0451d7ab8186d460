"""The stress of test_pg_lock_stress.py: three holders take one record lock from each other, and
under it read a number, add one and write it, in a protected table. Whoever has lost the lock goes on
all the same, as a process does that was paused and knows nothing. Some transactions stand for a while
between reading and writing, some began before the lock was theirs. Meanwhile the chaos of lock_chaos.py.

Each section of work leaves a row in the transaction that adds one, so what counts is known also of
those whose COMMIT was never answered. Everything else that a holder was told is in its diary, which
outlives it."""

import json
import multiprocessing
import os
import random
import time
import uuid
from collections import Counter
from dataclasses import dataclass, field

import psycopg
from program import wait_until

HOLDERS = 3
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
SELECT fence.fence_protect('counter', 'stress', '["id"]', by => 'delegation');
SELECT fence.fence_protect('section', 'stress', '["id"]', by => 'delegation');
"""
GRANT = "SELECT fence.delegation_grant('stress', '1', %s, %s, %s)->>'token'"
RENEW = "SELECT fence.delegation_renew('stress', '1', %s, %s, %s)->>'token'"
RELEASE = "SELECT fence.delegation_release('stress', '1', %s, %s)"
ASSERT = "SELECT fence.delegation_assert('stress', '1', %s, %s)"
# Where the number stands. In one row PostgreSQL itself refuses a REPEATABLE READ transaction that
# would overwrite what it has not seen; where each number is a row of its own it does not.
READ = {"row": "SELECT value, clock_timestamp() FROM counter",
        "rows": "SELECT coalesce(max(value), 0), clock_timestamp() FROM section"}
ADD = "INSERT INTO section VALUES (1, %s, %s, %s, %s)"

# After these nobody knows whether a COMMIT came through.
NO_ANSWER = {"57P01", "57P02", "57P03", "none"}
# ZF008: the lock is lost. ZF016: others have it, or want it. 40001: the snapshot is too old.
EXPECTED = {"ZF008", "ZF016", "40001"}


def connect(dsn):
    return psycopg.connect(dsn, autocommit=True)


class Holder:
    def __init__(self, dsn, numbers_in, orders, diary, seed):
        self.dsn, self.numbers_in, self.orders = dsn, numbers_in, orders
        self.random = random.Random(seed)
        self.diary = os.open(diary, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        self.me = str(uuid.uuid4())
        self.locks = self.work = None  # two sessions: a lock is not asked for in a transaction

    def write_down(self, *what):
        os.write(self.diary, (json.dumps(what) + "\n").encode())

    def run(self):
        self.connect()
        self.orders.send("ready")
        while not self.orders.poll():
            try:
                self.hold()
            except psycopg.Error as error:
                self.write_down("code", error.sqlstate or "none")
                self.connect()

    def connect(self):
        """Also while the server comes up again."""
        while not self.orders.poll():
            try:
                for old in filter(None, (self.locks, self.work)):
                    old.close()
                self.locks, self.work = connect(self.dsn), connect(self.dsn)
                return
            except psycopg.OperationalError:
                time.sleep(0.01)

    def hold(self):
        """One tenure, until somebody says that it is over."""
        flushed = self.random.random() < 0.3
        self.work.execute(f"SET synchronous_commit = {'on' if flushed else 'off'}")
        if self.random.random() < 0.5:
            self.work.execute(f"BEGIN ISOLATION LEVEL {self.random.choice(LEVELS)}")
            self.work.execute(READ[self.numbers_in])  # it has its snapshot before it has the lock
        token = self.ask(GRANT, LEASE_MS, WAIT_MS)
        self.write_down("granted", token, self.me)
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
        return self.locks.execute(sql, [self.me, *values]).fetchone()[0]

    def add_one(self, token, flushed, release):
        """False: it was refused, and that is no matter of the snapshot."""
        name = str(uuid.uuid4())
        self.write_down("tried", name)
        try:
            self.section(token, name, release)
        except psycopg.Error as error:
            code = error.sqlstate or "none"
            if code in NO_ANSWER:
                raise
            self.write_down("refused", name)
            self.write_down("code", code)
            self.work.rollback()
            return code == "40001"
        self.write_down("kept", name, token, self.me, flushed)
        return True

    def section(self, token, name, release):
        if self.work.info.transaction_status == psycopg.pq.TransactionStatus.IDLE:
            self.work.execute(f"BEGIN ISOLATION LEVEL {self.random.choice(LEVELS)}")
        self.work.execute(ASSERT, [self.me, token])
        value, began = self.work.execute(READ[self.numbers_in]).fetchone()
        self.linger()
        if self.numbers_in == "row":
            self.work.execute("UPDATE counter SET value = %s", [value + 1])
        self.work.execute(ADD, [value + 1, name, token, began])
        if release:
            self.work.execute(RELEASE, [self.me, token])
        self.work.execute("COMMIT")

    def linger(self):
        """Who waits for its client can be ended by the next holder, who is at work cannot."""
        chance = self.random.random()
        if chance < 0.05:
            time.sleep(self.random.random() * 0.1)
        elif chance < 0.1:
            self.work.execute("SELECT pg_sleep(%s)", [self.random.random() * 0.1])


def holder_process(*arguments):
    Holder(*arguments).run()


@dataclass
class Outcome:
    sections: int = 0
    tenures: int = 0
    codes: Counter = field(default_factory=Counter)
    events: Counter = field(default_factory=Counter)
    unanswered: int = 0                                # neither kept nor refused, as far as told
    updates: list = field(default_factory=list)        # numbers that are there twice, or missing
    overlaps: list = field(default_factory=list)       # began before the one before was committed
    disorder: list = field(default_factory=list)       # by an older lock than the one before
    lost: list = field(default_factory=list)           # acknowledged and not there
    misreported: list = field(default_factory=list)    # refused and there
    unexpected: list = field(default_factory=list)

    def violations(self):
        return {name: found for name in ("updates", "overlaps", "disorder", "lost", "misreported",
                                         "unexpected") if (found := getattr(self, name))}

    def __str__(self):
        def listed(counts):
            return ", ".join(f"{n} {what}" for what, n in sorted(counts.items()))
        return (f"{self.sections} sections in {self.tenures} tenures, {self.unanswered} not "
                f"answered; {listed(self.codes)}; {listed(self.events) or 'undisturbed'}")


class Stress:
    """folder: for the diaries. numbers_in: row or rows, see READ."""

    def __init__(self, server, folder, numbers_in, seed=1):
        self.server, self.folder, self.numbers_in = server, folder, numbers_in
        self.random = random.Random(seed)
        self.context = multiprocessing.get_context("spawn")
        self.processes, self.orders = [], []
        self.outcome = Outcome()
        server.sql(TABLES)

    def spawn(self, number):
        """In the place of the one with that number."""
        ours, theirs = self.context.Pipe()
        process = self.context.Process(target=holder_process, daemon=True, args=(
            self.server.dsn(application_name=f"holder{number}"), self.numbers_in, theirs,
            str(self.folder / f"diary{number}"), self.random.random()))
        process.start()
        theirs.close()
        self.processes[number:number + 1] = [process]
        self.orders[number:number + 1] = [ours]

    def run(self, seconds, chaos=None, stop_at_first=False):
        """chaos: the class, or nothing befalls them but each other."""
        try:
            for number in range(HOLDERS):
                self.spawn(number)
            for orders in self.orders:
                orders.recv()
            chaos = chaos and chaos(self, seconds)
            deadline = time.monotonic() + seconds
            while time.monotonic() < deadline and not (stop_at_first and self.found_any()):
                if chaos:
                    chaos.disturb()
                time.sleep(0.01)
            self.finish(chaos)
        finally:
            for process in self.processes:
                process.kill()
                process.join()
        self.judge()
        return self.outcome

    def found_any(self):
        return self.server.sql("SELECT count(*) <> count(DISTINCT value) FROM section") == "t"

    def finish(self, chaos):
        if chaos:
            chaos.end()
        for orders in self.orders:
            orders.send(None)
        for process in self.processes:
            process.join(30)
            if process.exitcode != 0:
                self.outcome.unexpected.append(f"a holder ended with {process.exitcode}")

    # ---- the judgement --------------------------------------------------------------

    def reach(self):
        try:
            return connect(self.server.dsn())
        except psycopg.OperationalError:
            return None  # it is still coming up

    def judge(self):
        with wait_until(self.reach) as connection:
            rows = connection.execute("SELECT value, name, token, began, pg_xact_commit_timestamp(xmin)"
                                      " FROM section ORDER BY value, began").fetchall()
            counter = connection.execute("SELECT value FROM counter").fetchone()[0]
        self.judge_history(rows)
        if self.numbers_in == "row" and counter != len(rows):
            self.outcome.updates.append(f"the row says {counter}")
        self.judge_diaries({name for _, name, _, _, _ in rows})

    def judge_history(self, rows):
        self.outcome.sections = len(rows)
        times = Counter(value for value, *_ in rows)
        self.outcome.updates = [value for value in range(1, max(times, default=0) + 1)
                                if times[value] != 1]
        for (_, _, token, _, committed), (value, _, next_token, began, _) in zip(rows, rows[1:]):
            if began < committed:
                self.outcome.overlaps.append((value, committed, began))
            if next_token < token:
                self.outcome.disorder.append((value, token, next_token))

    def judge_diaries(self, stored):
        granted, kept, tried, refused = {}, [], set(), set()
        for what, *values in self.diaries():
            if what == "granted":
                token, holder = values
                if token in granted:
                    self.outcome.unexpected.append(f"{token} was granted twice")
                granted[token] = holder
            elif what == "kept":
                kept.append(values)
            elif what == "code":
                self.outcome.codes[values[0]] += 1
            else:
                (tried if what == "tried" else refused).add(values[0])
        self.outcome.tenures = len(granted)
        self.outcome.unanswered = len(tried) - len(refused) - len(kept)
        self.outcome.unexpected += [code for code in self.outcome.codes
                                    if code not in EXPECTED | NO_ANSWER]
        self.outcome.misreported = list(refused & stored) + list(stored - tried)
        self.outcome.lost = [name for name, token, holder, flushed in kept if name not in stored and
                             (flushed or was_handed_on(token, holder, granted))]

    def diaries(self):
        for path in self.folder.glob("diary*"):
            yield from map(json.loads, path.read_text().splitlines())


def was_handed_on(token, holder, granted):
    """Has another one got the lock later, in the same life of the server? Then what was done under
    the token is there for good, also where its COMMIT waited for no flush."""
    life = token[:-16]
    return any(other > token and other.startswith(life) and its_holder != holder
               for other, its_holder in granted.items())
