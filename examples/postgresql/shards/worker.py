#!/usr/bin/env python3
"""Handles the rows of the table message whose keys belong to this worker's shards.

    worker.py ADDRESS CONNINFO

Start several workers with different addresses, and they divide the shards. A worker that is
paused for longer than its lease loses its shards to the others. When it resumes, its pending
write is refused and it is assigned shards again.
"""
import argparse
import json
import signal
import time
import uuid

import psycopg

REGISTER = "SELECT fence.executor_register('workers', %s, %s, %s, %s)"
REBALANCE = "SELECT fence.shard_rebalance('workers')"
RENEW = "SELECT fence.executor_renew('workers', %s, %s, %s)"
RELEASE = "SELECT fence.shard_release('workers', %s, %s)"
DEREGISTER = "SELECT fence.executor_deregister('workers', %s)"
CLAIM = "SELECT fence.oplog_metadata_upsert('messages', %s, %s, %s)"
APPEND = "SELECT fence.fenced_append('messages', %s, %s, %s, %s, %s)"
# FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
NEXT = """
    WITH on_primary AS (
      SELECT id, key, body, fence.shard_of('workers', key) FROM message AS m
      WHERE fence.shard_of('workers', key) = ANY(%s) AND NOT EXISTS (
        SELECT FROM fence.oplog_entries AS e
        WHERE e.namespace = 'messages' AND e.key = m.key AND e.idx = m.id)
      ORDER BY id LIMIT 1)
    SELECT * FROM on_primary FOR SHARE"""

PAUSE = 0.1  # seconds between two looks for messages
REFUSED = {"ZF001", "ZF002", "ZF003", "ZF004", "ZF021"}  # the key, or the lease, is not ours


class Worker:
    def __init__(self, address):
        self.conn, self.address = None, address
        # Both are secrets: who knows them can act as this process.
        self.executor, self.writer = str(uuid.uuid4()), str(uuid.uuid4())
        self.shards, self.claimed = {}, {}  # the epochs of our shards, and of the keys we claimed
        self.held, self.fenced = [], []  # for the next call: what was ours, what was in our way
        self.registered, self.renew_at = False, 0

    def call(self, sql, *values):
        return self.conn.execute(sql, values).fetchone()[0]

    def lease(self, sql, *values):
        """Each answer is the whole truth: what is not in it is not ours any more."""
        sent = time.monotonic()  # before the call: the lease begins after that
        answer = self.call(sql, self.executor, *values)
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

    def give_up(self, error, key, shard):
        """What was refused: the lease, or the key. The next renewal, at once, says what is ours."""
        print(f"{self.address} is refused:", error.sqlstate, error.diag.message_primary,
              flush=True)
        self.renew_at = 0
        if error.sqlstate == "ZF021":
            # After a lapse the same UUID will do, and keeps what nobody has taken. If that is
            # refused as well, the lease has ended for good: a new one. And if another process works
            # at our address this one is ZF012, and the end of the program.
            if not self.registered:
                self.executor = str(uuid.uuid4())
            self.registered = False
            return
        self.claimed.pop(key, None)
        detail = json.loads(error.diag.message_detail)
        if detail["stored_epoch"] is not None:
            # If the shard is ours all the same, this gets it an epoch above the one in the way.
            self.fenced.append({"shard": shard, "epoch": detail["stored_epoch"],
                                "other_writer": error.sqlstate == "ZF002" or detail["deleted"]})

    def serve(self):
        key = shard = None
        while True:
            try:
                if time.monotonic() >= self.renew_at:
                    self.renew()  # where it fails no new work is begun
                found = self.conn.execute(NEXT, [list(self.shards)]).fetchone()
                if found:
                    number, key, body, shard = found
                    self.handle(number, key, body, self.shards[shard])
                else:
                    time.sleep(PAUSE)
            except KeyboardInterrupt:
                self.call(DEREGISTER, self.executor)  # the others have our shards at once
                raise
            except psycopg.DatabaseError as error:
                if error.sqlstate not in REFUSED:
                    raise
                self.give_up(error, key, shard)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("address")
    parser.add_argument("conninfo")
    options = parser.parse_args()
    worker = Worker(options.address)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # as Ctrl-C
    while True:
        try:
            with psycopg.connect(options.conninfo, autocommit=True) as worker.conn:
                worker.serve()
        except psycopg.OperationalError as error:
            print(options.address, "is reconnecting:", error.sqlstate or "connection lost",
                  flush=True)
            # The lease outlives the connection. But after a failover the epochs of before do not
            # count: the renewal, which answers new ones, comes first.
            worker.renew_at = 0
            time.sleep(1)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        pass
