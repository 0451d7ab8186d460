"""Owners beside two sweeps of age 0. Each has a key of its own, so only a sweep can take it."""
import json
import time

from databases import Refused, decoded, open_database
from stress.stress_oracle import SWEPT, payload
from stress.stress_workloads import Owner, Writer

HOUR = 3_600_000
STANDINGS = ["renewed", "renewed in a batch", "has a value", "in a transaction", SWEPT]


class Sweeper(Writer):
    EXPECTED = {"55P03"}

    def open(self):
        return open_database(self.place, administrator=True)

    def step(self):
        self.call("fence_sweep", 0, None)
        time.sleep(self.random.uniform(0, 0.02))


class Tenant(Writer):
    EXPECTED = {"ZF003", "55P03"}  # ZF003: the sweep came first
    stalls = 0
    lease_ms = 100  # grows until this machine can assert a key within it

    def failed(self, code):
        self.stalls += code == "55P03"  # the key may have kept its lease or value

    def step(self):
        self.random.choice([self.renew, self.renew_in_batch, self.put, self.abandon] * 2
                           + [self.outlast_lease])()

    def acquire(self, lease_ms=None):
        """Without a lease the owner races with the sweeps, and on a busy machine seldom wins."""
        if lease_ms is None:
            lease_ms = self.random.choice([0, 0, self.lease_ms])
        key = f"k{self.seed}.{self.stalls}"
        taken = decoded(self.call("fence_acquire", key, lease_ms, HOUR))
        owner = Owner(key, int(taken["epoch"]), taken["writer"])
        self.note("claimed", key, owner.epoch, None, True)
        self.note("saw", key, owner.epoch, self.older(key, owner.epoch), False)
        self.linger()
        return owner

    def linger(self):
        time.sleep(self.random.uniform(0, 0.01))

    def begin(self, owner):
        self.db.rows(self.db.BEGIN)
        self.call("fence_assert", *owner)

    def write(self, owner, standing, begun=False):
        """Notes for the oracle whether a protected row was accepted."""
        self.linger()
        try:
            if not begun:
                self.begin(owner)
            self.db.rows("INSERT INTO work VALUES (?, ?, ?, ?)", owner.key, owner.epoch,
                         owner.epoch, payload(owner.epoch, owner.epoch))
            self.db.rows("COMMIT")
        except Refused:
            self.note("wrote", owner.key, owner.epoch, standing, False)
            raise
        self.note("wrote", owner.key, owner.epoch, standing, True)
        self.note("stored", owner.key, owner.epoch, [owner.epoch])

    def renew(self):
        owner = self.acquire()
        self.call("fence_renew", *owner, HOUR)
        self.write(owner, "renewed")
        self.call("fence_release", *owner)

    def renew_in_batch(self):
        owner = self.acquire()
        self.db.rows(self.db.BEGIN)
        refused = decoded(self.db.call(
            "fence_renew_many", json.dumps([{"namespace": "stress", **owner._asdict()}]), HOUR))
        self.linger()
        self.db.rows("COMMIT")
        if not refused:
            self.write(owner, "renewed in a batch")
            self.call("fence_release", *owner)

    def put(self):
        owner = self.acquire()
        self.call("fenced_put", *owner, "v", b"v")
        self.write(owner, "has a value")
        self.call("fenced_remove", *owner, "v")
        self.call("fence_release", *owner)

    def outlast_lease(self):
        lease_ms, self.lease_ms = self.lease_ms, min(2 * self.lease_ms, 3200)
        leased_until = time.monotonic() + 0.9 * lease_ms / 1000
        owner = self.acquire(lease_ms)
        self.begin(owner)
        if time.monotonic() < leased_until:  # otherwise a sweep may already have decided
            self.lease_ms = max(lease_ms // 2, 100)
            time.sleep(1.2 * lease_ms / 1000)
            self.write(owner, "in a transaction", begun=True)
        else:
            self.db.rows("ROLLBACK")

    def abandon(self):
        owner = self.acquire(0)
        self.linger()
        if not self.db.rows("SELECT 1 FROM oplog_metadata WHERE namespace = 'stress' AND key = ?",
                            owner.key):
            self.call("try_oplog_metadata_upsert", *owner)  # only the floor refuses this
            self.write(owner, SWEPT)


SWEEPS = [Sweeper, Sweeper, Tenant, Tenant]
