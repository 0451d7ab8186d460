"""Appends, takeovers, trims and record locks that go on beside a tool, for the history checker."""
import itertools
import random
import threading
import time
import uuid
from collections import Counter

import psycopg
from history import Entry, Histories
from scene import wait_until

LOGS = ["a", "b", "c"]
SECTIONS = "CREATE TABLE sections(idx bigint, token text, payload text PRIMARY KEY)"
PROTECT = "SELECT fence.fence_protect('sections', 'locks', key => 'L', by => 'delegation')"
SUPERSEDED = {"ZF001", "ZF002", "ZF007", "ZF008"}


class Traffic:
    """Three writers that take the logs from each other, and the others: "hold" takes a record lock,
    which needs the extension, and "read" reads the logs. A writer learns that it was superseded
    only by being refused."""

    def __init__(self, dsn, folder, others=("hold",)):
        self.dsn, self.folder, self.others = dsn, folder, others
        self.epochs = itertools.count(1)
        self.done = Counter()
        self.errors = []  # all but the refusals of superseded owners
        self.claimed, self.trimmed = [], []  # acknowledged: (log, epoch), (log, idx)
        self.archive = set()  # what was read before it was trimmed
        self.stop = threading.Event()
        self.ends = {}  # of each log, an idx that has been acknowledged
        self.threads = [threading.Thread(target=self.work, args=(f"p{n}", getattr(self, step)))
                        for n, step in enumerate(["write"] * 3 + [*others])]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join()

    def advance(self):
        """Returns when each kind of call has been made several more times."""
        before = self.done.copy()
        kinds = "append", "claim", "trim", "refused", *self.others
        wait_until(lambda: all(self.done[kind] > before[kind] + 3 for kind in kinds), 60)

    def work(self, name, step):
        me, beliefs, db = str(uuid.uuid4()), {}, None
        with open(self.folder / f"{name}.history", "w", buffering=1) as history:
            def note(*words):
                print(time.time_ns(), *words, file=history)

            while not self.stop.is_set():
                try:
                    db = db or psycopg.connect(self.dsn, autocommit=True,
                                               options="-c search_path=public,fence")
                    step(db, me, beliefs, note)
                except psycopg.Error as error:
                    if error.sqlstate not in SUPERSEDED:
                        self.errors.append(f"{error.sqlstate} {error}")
                        db = db and db.close()
            if db:
                db.close()

    def write(self, db, me, beliefs, note):
        log = random.choice(LOGS)
        if log not in beliefs:
            if random.random() < 0.1:
                epoch = next(self.epochs)
                last, = db.execute("SELECT oplog_metadata_upsert('n', %s, %s, %s)",
                                   (log, epoch, me)).fetchone()
                beliefs[log] = epoch, (last or 0) + 1
                self.claimed.append((log, epoch))
                self.done["claim"] += 1
            return
        epoch, idx = beliefs.pop(log)
        payloads = [uuid.uuid4().hex for _ in range(random.choice([1, 1, 3]))]
        for payload in payloads:
            note("try", payload, log, epoch)
        places = list(range(idx, idx + len(payloads)))
        try:
            db.execute("SELECT fenced_append_many('n', %s, %s, %s, %s::bigint[], %s)",
                       (log, epoch, me, places, [payload.encode() for payload in payloads]))
        except psycopg.Error as error:
            if error.sqlstate in SUPERSEDED:
                note("refused", payloads[0])
                self.done["refused"] += 1
            raise
        for payload, place in zip(payloads, places):
            note("ack", payload, place)
        self.ends[log] = places[-1]
        self.done["append"] += 1
        if random.random() < 0.05 and idx > 40:
            self.archive.update(entry for entry in read_log(db, log) if entry.idx <= idx - 40)
            db.execute("SELECT fenced_drop_prefix('n', %s, %s, %s, %s)", (log, epoch, me, idx - 40))
            self.trimmed.append((log, idx - 40))
            self.done["trim"] += 1
        beliefs[log] = epoch, places[-1] + 1

    def hold(self, db, me, _beliefs, note):
        payload = uuid.uuid4().hex
        token = db.execute("SELECT delegation_grant('locks', 'L', %s, 30000, 5000, %s)",
                           (me, payload)).fetchone()[0]["token"]
        note("try", payload, "lock/L", token)
        with db.transaction():
            db.execute("SELECT delegation_assert('locks', 'L', %s, %s)", (me, token))
            idx, = db.execute("INSERT INTO sections SELECT coalesce(max(idx), 0) + 1, %s, %s"
                              " FROM sections RETURNING idx", (token, payload)).fetchone()
        note("ack", payload, idx)
        db.execute("SELECT delegation_release('locks', 'L', %s, %s)", (me, token))
        self.done["hold"] += 1

    def read(self, db, *_):
        for log, end in list(self.ends.items()):
            places = [entry.idx for entry in read_log(db, log)] or [0]
            keys = [key for key, in db.execute("SELECT * FROM oplog_keys('n')")]
            if places != list(range(places[0], max(end, places[-1]) + 1)) or log not in keys:
                self.errors.append(f"wrong read of {log}, which reaches {end}: {places}, {keys}")
        self.done["read"] += 1

    def violations(self):
        """After the end: what the history checker finds, and claims or trims that were undone."""
        with psycopg.connect(self.dsn, options="-c search_path=public,fence") as db:
            stored = [entry for log in LOGS for entry in read_log(db, log)]
            epochs = dict(db.execute("SELECT key, epoch FROM oplog_metadata"))
            sections, broken = [], []
            if "hold" in self.others:
                sections = [Entry("lock/L", *row) for row in db.execute("TABLE sections")]
                broken = list(db.execute("SELECT * FROM fence_verify() WHERE severity = 'error'"))
        first = {log: min(entry.idx for entry in stored if entry.log == log) for log in LOGS}
        return [*Histories(self.folder).check(lambda: [*self.archive.union(stored), *sections]),
                *(("claim undone", log, n) for log, n in self.claimed if epochs[log] < n),
                *(("trim undone", log, n) for log, n in self.trimmed if first[log] <= n), *broken]


def read_log(db, log):
    return [Entry(log, idx, str(epoch), payload.decode()) for idx, epoch, payload
            in db.execute("SELECT * FROM oplog_read('n', %s, max => 1000000)", (log,))]
