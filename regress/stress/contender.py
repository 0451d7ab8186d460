"""Takes turns at one key with other processes, and adds 1 to a protected counter in each turn.

usage: contender.py ROLE LEASE_MS ENGINE WHERE...

It reads the counter and writes it in different transactions, so only ownership prevents a lost
update. It prints one JSON list an event: [what, epoch, monotonic time, detail].

An `acquirer` calls fence_acquire, fence_renew and fence_release. A `mixer` replaces each of them,
half of the time, by fence_campaign, fence_renew_many or fence_resign. A `deposer` takes no turns:
at each order `depose` it ends the current one and adds 1 in the same transaction.

Orders are lines on its input. The first one starts it. `stop STAGE` makes it stop itself with
SIGSTOP at that stage, `linger` makes it keep the key for several leases, and `end` ends it."""
import contextlib
import itertools
import json
import os
import random
import signal
import sqlite3
import sys
import threading
import time
import uuid
from typing import Any

import psycopg
from shard_database import Refused, answer, one, open_database

WORK_S = POLL_S = 0.005
OWNER = "'count', 'k', ?, ?"


class Contender:
    def __init__(self, role: str, lease_ms: int, place: list[str]) -> None:
        self.role, self.lease_ms, self.place = role, lease_ms, place
        self.database = open_database(place)
        self.orders: set[str] = set()
        self.owner = 0, ""

    def note(self, what: str, detail: Any = None) -> None:
        print(json.dumps([what, self.owner[0], time.monotonic(), detail]), flush=True)

    def read_orders(self) -> None:
        for line in sys.stdin:
            self.orders.add(line.strip())
        self.orders.add("end")

    def take_order(self, order: str) -> bool:
        found = order in self.orders
        if found:
            self.orders.remove(order)
        return found

    def reach(self, stage: str) -> None:
        if self.take_order(f"stop {stage}"):
            self.note("stops")
            os.kill(os.getpid(), signal.SIGSTOP)

    def varies(self) -> bool:
        return self.role == "mixer" and random.random() < 0.5

    def begin(self) -> None:
        self.database.rows("BEGIN IMMEDIATE" if self.place[0] == "sqlite" else "BEGIN")

    def campaign(self, in_transaction: bool) -> Any:
        writer = str(uuid.uuid4())
        while True:
            lease = answer(self.database, "SELECT fence_campaign('count', 'k', ?, ?)", writer,
                           self.lease_ms)
            if lease["owned"]:
                return {**lease, "writer": writer}
            if in_transaction:
                self.database.rows("COMMIT")
            time.sleep(POLL_S * lease["position"])
            if in_transaction:
                self.begin()

    def acquire(self, in_transaction: bool) -> None:
        if in_transaction:
            self.begin()
        campaigns = self.varies()
        lease = self.campaign(in_transaction) if campaigns else answer(
            self.database, "SELECT fence_acquire('count', 'k', ?, 60000)", self.lease_ms)
        if in_transaction:
            self.database.rows("UPDATE counter SET value = value")
            self.reach("before the claim commits")
            self.database.rows("COMMIT")
        self.owner = int(lease["epoch"]), lease["writer"]
        self.note("acquired", "campaign" if campaigns else "acquire")

    def renew_in_batch(self) -> bool:
        """False if the key was locked."""
        owner = {"namespace": "count", "key": "k", "epoch": self.owner[0], "writer": self.owner[1]}
        others = answer(self.database, "SELECT fence_renew_many(?, ?)", json.dumps([owner]),
                        self.lease_ms)
        if others and others[0]["code"] != "ZF016":
            raise Refused(others[0]["code"], "not renewed", others[0])
        return not others

    def renew(self) -> float:
        """Returns a time until which the lease runs for certain, once the renewal has committed."""
        sent = time.monotonic()
        if not (self.varies() and self.renew_in_batch()):
            self.database.rows(f"SELECT fence_renew({OWNER}, ?)", *self.owner, self.lease_ms)
        return sent + self.lease_ms / 1000

    def release(self) -> Any:
        if self.varies():
            return one(self.database, "SELECT fence_resign('count', 'k', ?)", self.owner[1])
        return one(self.database, f"SELECT fence_release({OWNER})", *self.owner)

    def work(self) -> None:
        self.note("renewed", self.renew())
        if self.take_order("linger"):
            for _ in range(15):
                time.sleep(self.lease_ms / 5000)
                self.note("renewed", self.renew())
            self.note("lingered")
        time.sleep(WORK_S)

    def write(self, value: int) -> None:
        self.begin()
        self.database.rows(f"SELECT fence_assert({OWNER})", *self.owner)
        self.database.rows("UPDATE counter SET value = ?", value)
        self.database.rows("INSERT INTO turn VALUES (?, 0, ?)", self.owner[0], value)
        self.database.rows(f"SELECT fenced_append({OWNER}, ?, ?)", *self.owner, self.owner[0], b"")
        self.reach("with row locks")
        self.renew()
        self.reach("before a renewal commits")
        self.database.rows("COMMIT")
        self.note("wrote", value)

    def take_turn(self, number: int) -> None:
        # On SQLite a waiter inside a transaction could keep the owner from releasing.
        self.acquire(self.place[0] == "postgresql" and number % 2 == 1)
        value = one(self.database, "SELECT value FROM counter")
        self.work()
        self.reach("between read and write")
        self.write(value + 1)
        self.note("releases")
        if not self.release():
            self.note("error", "not the owner at release")

    def depose(self, number: int) -> None:
        """Every other time it names the epoch, and then may write only if it has ended that."""
        stored = "SELECT coalesce(max(epoch), 0) FROM oplog_status"
        epoch = one(self.database, stored) if number % 2 else None
        self.begin()
        ended = one(self.database, "SELECT fence_depose('count', 'k', CAST(? AS bigint))", epoch)
        if not ended and epoch is not None:
            self.database.rows("ROLLBACK")
            return
        self.owner = one(self.database, stored), ""
        value = one(self.database, "SELECT value FROM counter") + 1
        self.reach("between read and write")
        self.database.rows("UPDATE counter SET value = ?", value)
        self.database.rows("INSERT INTO turn VALUES (?, 1, ?)", self.owner[0], value)
        self.database.rows("COMMIT")
        self.take_order("depose")
        self.note("corrected", value)
        if ended:
            self.note("deposed")

    def reconnect(self) -> None:
        self.database.close()
        while True:
            with contextlib.suppress(psycopg.OperationalError):
                self.database = open_database(self.place)
                return
            time.sleep(0.02)

    def run(self) -> None:
        threading.Thread(target=self.read_orders, daemon=True).start()
        self.note("ready")
        while not self.orders:
            time.sleep(0.005)
        for number in itertools.count():
            if "end" in self.orders:
                os._exit(0)  # the other thread is blocked in a read
            try:
                if self.role != "deposer":
                    self.take_turn(number)
                elif "depose" in self.orders:
                    self.depose(number)
                else:
                    time.sleep(POLL_S)
            except (Refused, psycopg.Error, sqlite3.Error) as error:
                lost = isinstance(error, psycopg.Error) and self.database.connection.closed
                code = getattr(error, "code", getattr(error, "sqlstate", None)) or str(error)
                self.note("error", "connection lost" if lost else code)
                self.reconnect()


if __name__ == "__main__":
    Contender(sys.argv[1], int(sys.argv[2]), sys.argv[3:]).run()
