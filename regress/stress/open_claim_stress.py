"""Claims inside transactions on PostgreSQL, against writers that are frozen at random.

Each worker takes a key over, writes under it for a while, and goes on when it has lost it. Every
committed claim stores how many rows of older epochs it saw inside its transaction and just after
its commit, and the tail that it returned. The oracle compares these with the final state."""
import multiprocessing
import os
import random
import signal
import time
import uuid
from collections import Counter

import psycopg

WORKERS = 4
FILLERS = 70  # more asserted keys than a commit locks one by one
SETTINGS = {"fence.evict_after": 100, "fence.log_refusals": "off"}
# Refusals of stale writers and of a takeover above READ COMMITTED, a busy key, a deadlock, and the
# end of a frozen session, for which the driver may have no code.
EXPECTED = {"ZF001", "ZF002", "ZF003", "ZF012", "ZF016", "40P01", "57P01", None}

SCHEMA = """
    CREATE TABLE work(key text NOT NULL, epoch bigint NOT NULL);
    CREATE INDEX ON work(key, epoch);
    SELECT fence.fence_protect('work', 'stress', '["key"]');
    CREATE TABLE claim(key text, epoch bigint, tail bigint, inside bigint, after bigint,
      PRIMARY KEY (key, epoch));
    CREATE TABLE failure(code text);
    CREATE SEQUENCE idx"""
OLDER = "(SELECT count(*) FROM work AS w WHERE w.key = {0} AND w.epoch < {1})"
ORACLE = f"""
    SELECT CASE WHEN after <> {OLDER.format('c.key', 'c.epoch')} THEN 'late write'
      WHEN inside <> {OLDER.format('c.key', 'c.epoch')} THEN 'stale read'
      WHEN tail IS DISTINCT FROM (SELECT max(e.idx) FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key) = ('stress', c.key) AND e.epoch < c.epoch) THEN 'wrong tail'
      ELSE 'sound' END
    FROM claim AS c"""


class Worker:
    def __init__(self, dsn, seed):
        self.dsn, self.random = dsn, random.Random(seed)
        self.owned = {}  # key -> (epoch, writer), true or not
        self.fillers = ([f"{seed}-{n}" for n in range(FILLERS)], 1, str(uuid.uuid4()))
        self.db = self.connect()
        self.db.execute("SELECT fence.oplog_metadata_upsert('stress', k, %s, %s)"
                        " FROM unnest(%s::text[]) AS k", (*self.fillers[1:], self.fillers[0]))

    def connect(self):
        return psycopg.connect(self.dsn, autocommit=True)

    def chance(self, probability):
        return self.random.random() < probability

    def dawdle(self):
        if self.chance(0.5):
            time.sleep(self.random.random() * 0.005)

    def write(self, key, owner):
        self.db.execute("SELECT fence.fenced_append('stress', %s, %s, %s, nextval('idx'), 'p')",
                        (key, *owner))
        self.db.execute("INSERT INTO work VALUES (%s, %s)", (key, owner[0]))

    def work(self, key):
        with self.db.transaction():
            self.write(key, self.owned[key])
            if self.chance(0.3):
                self.db.execute("SELECT fence.fence_assert_keys('stress', %s, %s, %s)",
                                self.fillers)
            self.dawdle()

    def claim(self, key):
        if self.chance(0.5):
            got, = self.db.execute("SELECT fence.fence_acquire('stress', %s, 0)", [key]).fetchone()
            return (int(got["epoch"]), got["writer"]), got["last"]
        # Above every epoch that was minted since the last one of these.
        owner = (time.monotonic_ns() // 1000, str(uuid.uuid4()))
        call = "SELECT fence.oplog_metadata_upsert('stress', %s, %s, %s)"
        return owner, self.db.execute(call, (key, *owner)).fetchone()[0]

    def take_over(self, key):
        with self.db.transaction():
            if self.chance(0.1):
                self.db.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
                self.db.execute("SELECT 1")
            if key in self.owned and self.chance(0.3):
                self.write(key, self.owned[key])
            self.dawdle()
            if self.chance(0.2):
                with self.db.transaction(force_rollback=True):
                    self.write(key, self.claim(key)[0])
                self.dawdle()
                if self.chance(0.5):
                    return
            owner, tail = self.claim(key)
            self.db.execute(f"INSERT INTO claim VALUES (%s, %s, %s, {OLDER.format('%s', '%s')})",
                            (key, owner[0], tail, key, owner[0]))
            self.write(key, owner)
            self.dawdle()
        self.owned[key] = owner
        self.db.execute(f"UPDATE claim AS c SET after = {OLDER.format('c.key', 'c.epoch')}"
                        " WHERE (key, epoch) = (%s, %s)", (key, owner[0]))

    def run(self):
        while True:
            key = f"k{int(time.monotonic())}"  # a new one every second keeps the counts cheap
            try:
                (self.work if key in self.owned and self.chance(0.8) else self.take_over)(key)
            except psycopg.Error as error:
                if self.db.closed:
                    self.db = self.connect()
                if self.chance(0.5):
                    self.owned.pop(key, None)
                self.db.execute("INSERT INTO failure VALUES (%s)", [error.sqlstate])


def run_worker(dsn, seed):
    Worker(dsn, seed).run()


def count(db, query):
    return Counter(value for value, in db.execute(query))


def run(server, seconds, enough):
    """Runs for that long, and then until enough(verdicts, codes). Returns both as counters."""
    server.sql(SCHEMA)
    context = multiprocessing.get_context("spawn")
    workers = [context.Process(target=run_worker, args=(server.dsn(), seed), daemon=True)
               for seed in range(WORKERS)]
    dice, begin = random.Random(1), time.monotonic()
    with psycopg.connect(server.dsn(), autocommit=True) as db:
        def outcome():
            return count(db, ORACLE), count(db, "SELECT code FROM failure")

        try:
            for worker in workers:
                worker.start()
            while time.monotonic() < begin + seconds or not enough(*outcome()):
                assert time.monotonic() < begin + seconds + 90, outcome()
                frozen = dice.choice(workers)
                os.kill(frozen.pid, signal.SIGSTOP)
                time.sleep(dice.choice([0.02, 0.05, 0.25]))
                os.kill(frozen.pid, signal.SIGCONT)
                assert all(worker.is_alive() for worker in workers)
        finally:
            for worker in workers:
                worker.kill()
                worker.join()
        return outcome()
