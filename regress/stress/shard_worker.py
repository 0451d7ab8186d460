"""An executor of test_shard_fleet.py: a process that serves the keys of the shards it owns.

    shard_worker.py NUMBER PLACE KEYS

PLACE is what open_database takes, KEYS the keys of the fleet, both as JSON. Orders come as lines:

    units N   finish the units 1..N of work of every key, then set the key's status
    freeze N  begin unit N of every key of one's own, stop by SIGSTOP, and finish it when thawed
    end

It says in lines what a test may wait for. Work is finished by an entry `finish UNIT NUMBER` at an
idx that no other worker uses: nothing but the fence keeps a unit from being finished twice.
"""
import json
import os
import select
import signal
import sys
import time
import uuid

from databases import Refused, answer, code_of, one, open_database

SPACE, NAMESPACE = "fleet", "jobs"
OWNERSHIP = ("ZF001", "ZF002", "ZF003", "ZF004")
APPEND = "SELECT fenced_append(?, ?, ?, ?, ?, ?)"
PUT = "SELECT fenced_put(?, ?, ?, ?, 'status', ?)"
CLAIM = "SELECT oplog_metadata_upsert(?, ?, ?, ?)"


def say(*words):
    print(*words, flush=True)


def held(shards):
    return json.dumps([{"shard": shard, "epoch": str(epoch)} for shard, epoch in shards.items()])


class Worker:
    def __init__(self, number, place, keys):
        self.number, self.database = number, open_database(place)
        self.keys = {key: one(self.database, "SELECT shard_of(?, ?)", SPACE, key) for key in keys}
        self.executor = self.writer = None
        self.shards = {}     # shard -> epoch, as last answered
        self.claimed = {}    # key -> epoch
        self.conflicts = []  # met since the last renewal
        self.renew_at = 0.0
        self.units = 0
        self.unread = b""

    # ---- the lease ---------------------------------------------------------------------

    def register(self):
        """With a new UUID, since an old lease may have ended, and a new writer: what is still in
        flight under the old one stays refused."""
        self.executor, self.writer = str(uuid.uuid4()), str(uuid.uuid4())
        self.claimed = {}
        self.take(answer(self.database, "SELECT executor_register(?, ?, ?, ?, ?)", SPACE,
                         self.executor, self.writer, f"worker-{self.number}", held(self.shards)))
        say("registered")

    def renew(self):
        try:
            found = answer(self.database, "SELECT executor_renew(?, ?, ?, ?)", SPACE, self.executor,
                           held(self.shards), json.dumps(self.conflicts))
        except Refused as refused:
            if refused.code != "ZF021":
                raise
            say("lapsed")
            self.register()
            return
        self.conflicts = []
        self.take(found)
        if found["revoke"]:
            back = [one["shard"] for one in found["revoke"]]
            one(self.database, "SELECT shard_release(?, ?, ?)", SPACE, self.executor,
                json.dumps(back))
            for shard in back:
                self.shards.pop(shard, None)

    def take(self, found):
        self.shards = {one["shard"]: int(one["epoch"]) for one in found["shards"]}
        self.renew_at = time.monotonic() + int(found["remaining_ms"]) / 1000 / 8

    # ---- the work ----------------------------------------------------------------------

    def own(self, key):
        """The epoch at which the key is ours, claimed; None: it is not."""
        epoch = self.shards.get(self.keys[key])
        if epoch is not None and self.claimed.get(key) != epoch:
            one(self.database, CLAIM, NAMESPACE, key, epoch, self.writer)
            self.claimed[key] = epoch
        return epoch

    def entry(self, key, epoch, unit, word):
        idx = unit * 100 + self.number * 2 + (word == "finish")
        one(self.database, APPEND, NAMESPACE, key, epoch, self.writer, idx,
            f"{word} {unit} {self.number}".encode())

    def finished(self, key):
        rows = self.database.rows("SELECT payload FROM oplog_read(?, ?)", NAMESPACE, key)
        words = [bytes(payload).decode().split() for payload, in rows]
        return {int(unit) for word, unit, _ in words if word == "finish"}

    def serve(self, key):
        try:
            epoch = self.own(key)
            if epoch is None:
                return
            for unit in sorted(set(range(1, self.units + 1)) - self.finished(key)):
                self.entry(key, epoch, unit, "finish")
            one(self.database, PUT, NAMESPACE, key, epoch, self.writer,
                f"done {self.units}".encode())
        except Refused as refused:
            if refused.code not in OWNERSHIP:
                raise
            self.claimed.pop(key, None)
            if refused.detail["stored_epoch"] is not None:
                self.conflicts.append({"shard": self.keys[key],
                                       "epoch": refused.detail["stored_epoch"],
                                       "other_writer": refused.code == "ZF002"
                                       or refused.detail["deleted"] is True})
            self.renew_at = 0.0

    # ---- orders ------------------------------------------------------------------------

    def freeze(self, unit):
        """What it does when it is thawed it does without asking whether it still may."""
        begun = {key: epoch for key in self.keys if (epoch := self.own(key)) is not None}
        for key, epoch in begun.items():
            self.entry(key, epoch, unit, "begin")
        say("begun", *begun)
        os.kill(os.getpid(), signal.SIGSTOP)
        for key, epoch in begun.items():
            idx = unit * 100 + self.number * 2 + 1
            late = f"finish {unit} {self.number}".encode()
            say("late append", code_of(self.database, APPEND, NAMESPACE, key, epoch, self.writer,
                                       idx, late))
            say("late put", code_of(self.database, PUT, NAMESPACE, key, epoch, self.writer,
                                    f"done by {self.number}".encode()))
            say("late claim", code_of(self.database, CLAIM, NAMESPACE, new_key(self, key), epoch,
                                      self.writer))
        say("thawed")

    def orders(self, seconds):
        """Those that came; waits so long for one."""
        if not select.select([0], [], [], max(0.0, seconds))[0]:
            return []
        read = os.read(0, 65536)
        if not read:
            return ["end"]
        *lines, self.unread = (self.unread + read).split(b"\n")
        return [line.decode() for line in lines]

    def run(self):
        self.register()
        while True:
            for order in self.orders(self.renew_at - time.monotonic()):
                word, *numbers = order.split()
                if word == "end":
                    self.database.rows("SELECT executor_deregister(?, ?)", SPACE, self.executor)
                    return
                if word == "freeze":
                    self.freeze(int(numbers[0]))
                else:
                    self.units = int(numbers[0])
            if time.monotonic() >= self.renew_at:
                self.renew()
            if self.units:
                for key in self.keys:
                    self.serve(key)


def new_key(worker, key):
    """A key of the same shard that nobody has claimed yet."""
    for i in range(100000):
        name = f"{key} {worker.number} {i}"
        if one(worker.database, "SELECT shard_of(?, ?)", SPACE, name) == worker.keys[key]:
            return name
    raise AssertionError("no key of that shard")


if __name__ == "__main__":
    Worker(int(sys.argv[1]), json.loads(sys.argv[2]), json.loads(sys.argv[3])).run()
