#!/usr/bin/env python3
"""Handles the rows of the table message whose keys belong to this worker's shards.

    worker.py [--lease SECONDS] ADDRESS FILE

Start several workers with different addresses, and they divide the shards. A worker that is
paused for longer than its lease loses its shards to the others. When it resumes, its pending
write is refused and it is assigned shards again.
"""
import argparse
import json
import os
import signal
import sqlite3
import time
import uuid

# The library: its name after `make install`, or its path.
FENCE = os.environ.get("FENCE_EXTENSION", "fence")

# Said by each worker; repeated, they change nothing but the lease. The number of shards is fixed
# for good: take some times as many as there will ever be workers.
CREATE = "SELECT shard_space_create('workers', 64, ?)"
BIND = "SELECT fence_namespace_set('messages', 'required', 0, 'workers')"

REGISTER = "SELECT executor_register('workers', ?, ?, ?, ?)"
REBALANCE = "SELECT shard_rebalance('workers')"
RENEW = "SELECT executor_renew('workers', ?, ?, ?)"
RELEASE = "SELECT shard_release('workers', ?, ?)"
DEREGISTER = "SELECT executor_deregister('workers', ?)"
CLAIM = "SELECT oplog_metadata_upsert('messages', ?, ?, ?)"
APPEND = "SELECT fenced_append('messages', ?, ?, ?, ?, ?)"
NEXT = """
    SELECT id, key, body, shard_of('workers', key) AS shard FROM message AS m
    WHERE shard IN (SELECT value FROM json_each(?)) AND NOT EXISTS (
      SELECT 1 FROM oplog_entries WHERE namespace = 'messages' AND key = m.key AND idx = m.id)
    ORDER BY id LIMIT 1"""

PAUSE = 0.1  # seconds between two looks for messages
REFUSED = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF021"}  # the key, or the lease, is not ours


class Worker:
    def __init__(self, db, address):
        self.db, self.address = db, address
        # Both are secrets: who knows them can act as this process.
        self.executor, self.writer = str(uuid.uuid4()), str(uuid.uuid4())
        self.shards, self.claimed = {}, {}  # the epochs of our shards, and of the keys we claimed
        self.held, self.fenced = [], []  # for the next call: what was ours, what was in our way
        self.registered, self.renew_at = False, 0

    def call(self, sql, *values):
        return self.db.execute(sql, values).fetchall()[0][0]

    def lease(self, sql, *values):
        """Each answer is the whole truth: what is not in it is not ours any more."""
        sent = time.monotonic()  # before the call: the lease begins after that
        answer = json.loads(self.call(sql, self.executor, *values))
        self.renew_at = sent + int(answer["remaining_ms"]) / 1000 / 3
        self.held, back = answer["shards"], [one["shard"] for one in answer["revoke"]]
        if back:
            # Asked back for another worker. First finish what is under way for them: here nothing
            # is, since this program does one thing at a time.
            self.call(RELEASE, self.executor, json.dumps(back))
        ours = {one["shard"]: one["epoch"] for one in self.held if one["shard"] not in back}
        if len(ours) != len(self.shards):
            print(f"{self.address} owns {len(ours)} shards", flush=True)
        self.shards = ours

    def renew(self):
        if self.registered:
            self.lease(RENEW, json.dumps(self.held), json.dumps(self.fenced))
            self.fenced = []
        else:
            self.lease(REGISTER, self.writer, self.address, json.dumps(self.held))
            self.call(REBALANCE)  # by itself who comes later gets only what nobody owns
            self.registered = True

    def handle(self, number, key, body, epoch):
        if self.claimed.get(key) != epoch:
            self.call(CLAIM, key, epoch, self.writer)
            self.claimed[key] = epoch
            return  # and look again: until the claim another worker was free to handle it
        # The work itself is done here. Where it takes long, renew the lease meanwhile.
        self.call(APPEND, key, epoch, self.writer, number, body.upper())
        print(f"{self.address} handled message {number}", flush=True)

    def give_up(self, text, key, shard):
        """What was refused: the lease, or the key. The next renewal, at once, says what is ours."""
        print(f"{self.address} is refused:", text.partition(";")[0], flush=True)
        self.renew_at = 0
        if text.startswith("ZF021"):
            # After a lapse the same UUID will do, and keeps what nobody has taken. If that is
            # refused as well, the lease has ended for good: a new one. And if another process works
            # at our address this one is ZF012, and the end of the program.
            if not self.registered:
                self.executor = str(uuid.uuid4())
            self.registered = False
            return
        self.claimed.pop(key, None)
        detail = json.loads(text[text.index("{"):])
        if detail["stored_epoch"] is not None:
            # If the shard is ours all the same, this gets it an epoch above the one in the way.
            self.fenced.append({"shard": shard, "epoch": detail["stored_epoch"],
                                "other_writer": text.startswith("ZF002") or detail["deleted"]})

    def serve(self):
        key = shard = None
        while True:
            try:
                if time.monotonic() >= self.renew_at:
                    self.renew()  # where it fails no new work is begun
                found = self.db.execute(NEXT, [json.dumps(list(self.shards))]).fetchall()
                if found:
                    (number, key, body, shard), = found
                    self.handle(number, key, body, self.shards[shard])
                else:
                    time.sleep(PAUSE)
            except KeyboardInterrupt:
                self.call(DEREGISTER, self.executor)  # the others have our shards at once
                raise
            except sqlite3.DatabaseError as error:
                if str(error)[:5] in REFUSED:
                    self.give_up(str(error), key, shard)
                elif getattr(error, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_BUSY:
                    print("the file is busy", flush=True)
                else:
                    raise


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--lease", type=float, default=10)
    parser.add_argument("address")
    parser.add_argument("file")
    options = parser.parse_args()
    db = sqlite3.connect(options.file, timeout=60, isolation_level=None)
    db.enable_load_extension(True)
    db.load_extension(FENCE)
    db.execute(CREATE, [round(options.lease * 1000)]).fetchall()
    db.execute(BIND).fetchall()
    db.execute("PRAGMA busy_timeout = 1000")  # From here on, a busy file is reported and retried.
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # as Ctrl-C
    Worker(db, options.address).serve()


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        pass
