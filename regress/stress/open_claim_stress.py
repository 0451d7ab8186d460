"""Claims inside transactions on PostgreSQL, against writers that are frozen and killed at random.

Each worker takes a key over, writes under it for a while, and goes on when it has lost it. Every
committed claim stores how many rows, entries and values of older epochs it saw inside its
transaction and just after its commit, and the tail that it returned. The oracle compares these,
and the writes that were acknowledged, with the final state."""
import itertools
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
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
SETTINGS = {"fence.evict_after": 100, "fence.log_refusals": "off"}
# Refusals of stale writers and of a takeover above READ COMMITTED, a busy key, a deadlock, and the
# end of a frozen session, for which the driver may have no code.
EXPECTED = {"ZF001", "ZF002", "ZF003", "ZF012", "ZF016", "40P01", "57P01", None}

SCHEMA = """
    CREATE TABLE work(key text NOT NULL, epoch bigint NOT NULL, idx bigint);
    CREATE INDEX ON work(key, epoch);
    SELECT fence.fence_protect('work', 'stress', '["key"]');
    CREATE TABLE claim(key text, epoch bigint, tail bigint, inside bigint, after bigint,
      PRIMARY KEY (key, epoch));
    CREATE TABLE failure(code text);
    CREATE TABLE acknowledged(key text, epoch bigint, idx bigint, kind text);
    CREATE VIEW written AS SELECT key, epoch, idx FROM work
      UNION ALL SELECT key, epoch, idx FROM fence.oplog_entries WHERE namespace = 'stress'
      UNION ALL SELECT key, epoch, name::bigint FROM fence.fenced_values WHERE namespace = 'stress';
    GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC"""
OWNER = "'stress', %(key)s, %(epoch)s, %(writer)s"
WRITES = {
    "append": [f"SELECT fence.fenced_append({OWNER}, %(idx)s, 'p')"],
    "batch": [f"SELECT fence.fenced_append_many({OWNER}, ARRAY[%(idx)s - 1, %(idx)s], '{{p,q}}')"],
    "value": [f"SELECT fence.fenced_put({OWNER}, %(idx)s::text, 'p')"],
    "row": [f"SELECT fence.fence_assert({OWNER})",
            "INSERT INTO work VALUES (%(key)s, %(epoch)s, %(idx)s)"]}
OLDER = "(SELECT count(*) FROM written AS w WHERE w.key = {0} AND w.epoch < {1})"
ORACLE = """
    WITH w AS MATERIALIZED (SELECT key, epoch, count(*) FROM written GROUP BY key, epoch)
    SELECT CASE WHEN after <> older THEN 'late write' WHEN inside <> older THEN 'stale read'
      WHEN tail IS DISTINCT FROM (SELECT max(e.idx) FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key) = ('stress', c.key) AND e.epoch < c.epoch) THEN 'wrong tail'
      ELSE 'sound' END
    FROM claim AS c, LATERAL (SELECT coalesce(sum(count), 0) AS older FROM w
      WHERE w.key = c.key AND w.epoch < c.epoch) AS final
    UNION ALL SELECT 'lost write'
    FROM (SELECT key, epoch, idx FROM acknowledged EXCEPT TABLE written) AS lost"""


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

    def write(self, key, owner, kinds=tuple(WRITES)):
        kind = self.random.choice(kinds)
        values = {"key": key, "epoch": owner[0], "writer": owner[1], "idx": time.monotonic_ns()}
        for statement in WRITES[kind]:
            self.db.execute(statement, values)
        return key, owner[0], values["idx"], kind

    def work(self, key):
        level = self.random.choice(LEVELS)
        if self.chance(0.3):
            self.db.execute(f"SET default_transaction_isolation = '{level}'")
            written = self.write(key, self.owned[key], ("append", "batch", "value"))
        else:
            with self.db.transaction():
                self.db.execute(f"SET TRANSACTION ISOLATION LEVEL {level}")
                written = self.write(key, self.owned[key])
                if self.chance(0.3):
                    self.db.execute("SELECT fence.fence_assert_keys('stress', %s, %s, %s)",
                                    self.fillers)
                if self.chance(0.1):
                    self.db.execute("SET CONSTRAINTS ALL IMMEDIATE")
                self.dawdle()
        self.db.execute("INSERT INTO acknowledged VALUES (%s, %s, %s, %s || ' at ' || %s)",
                        (*written, level))

    def claim(self, key):
        if self.chance(0.5):
            got, = self.db.execute("SELECT fence.fence_acquire('stress', %s, 0)", [key]).fetchone()
            return (int(got["epoch"]), got["writer"]), got["last"]
        # Above every epoch that was minted since the last one of these.
        owner = (time.monotonic_ns() // 1000, str(uuid.uuid4()))
        call = "SELECT fence.oplog_metadata_upsert('stress', %s, %s, %s)"
        return owner, self.db.execute(call, (key, *owner)).fetchone()[0]

    def take_over(self, key):
        self.db.execute("RESET default_transaction_isolation")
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


def run(server, seconds, enough, **login):
    """Runs for that long, and then until enough(verdicts, codes). Returns both as counters."""
    def start():
        worker = context.Process(target=run_worker, args=(server.dsn(**login), next(seeds)),
                                 daemon=True)
        worker.start()
        return worker

    server.sql(SCHEMA)
    context = multiprocessing.get_context("spawn")
    workers, seeds, faults = [], itertools.count(), Counter()
    dice, begin = random.Random(1), time.monotonic()
    with psycopg.connect(server.dsn(), autocommit=True) as db:
        def outcome():
            return count(db, ORACLE), count(db, "SELECT code FROM failure")

        try:
            workers += [start() for _ in range(WORKERS)]
            while time.monotonic() < begin + seconds or not enough(*outcome()):
                assert time.monotonic() < begin + seconds + 90, outcome()
                frozen = dice.choice(workers)
                os.kill(frozen.pid, signal.SIGSTOP)
                time.sleep(dice.choice([0.02, 0.05, 0.25]))
                assert all(worker.is_alive() for worker in workers)
                faults["freezes"] += 1
                if faults["freezes"] % 25:
                    os.kill(frozen.pid, signal.SIGCONT)
                else:
                    frozen.kill()
                    frozen.join()
                    workers[workers.index(frozen)] = start()
                    faults["kills"] += 1
        finally:
            for worker in workers:
                worker.kill()
                worker.join()
        print(faults, count(db, "SELECT kind FROM acknowledged"))
        return outcome()
