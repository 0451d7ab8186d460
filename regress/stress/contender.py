"""Takes turns at one key with other processes, and adds 1 to a protected counter in each turn.

It reads the counter and writes it in different transactions, so only ownership prevents a lost
update. Each note has its epoch and a detail. The order `linger` makes it keep the key for several
leases."""
import itertools
import json
import time
import uuid
from typing import Any

from databases import Refused, answer, one
from workers import Worker

WORK_S = POLL_S = 0.005
OWNER = "'count', 'k', ?, ?"


class Acquirer(Worker):
    """Calls fence_acquire, fence_renew and fence_release."""
    EXPECTED = {"ZF001", "ZF003"}
    owner = 0, ""
    numbers = itertools.count()

    def tell(self, what: str, detail: Any = None) -> None:
        self.note(what, self.owner[0], detail)

    def varies(self) -> bool:
        return False

    def begin(self) -> None:
        self.db.rows(self.db.BEGIN)

    def campaign(self, in_transaction: bool) -> Any:
        writer = str(uuid.uuid4())
        while True:
            lease = answer(self.db, "SELECT fence_campaign('count', 'k', ?, ?)", writer,
                           self.lease_ms)
            if lease["owned"]:
                return {**lease, "writer": writer}
            if in_transaction:
                self.db.rows("COMMIT")
            time.sleep(POLL_S * lease["position"])
            if in_transaction:
                self.begin()

    def acquire(self, in_transaction: bool) -> None:
        if in_transaction:
            self.begin()
        campaigns = self.varies()
        lease = self.campaign(in_transaction) if campaigns else answer(
            self.db, "SELECT fence_acquire('count', 'k', ?, 60000)", self.lease_ms)
        if in_transaction:
            self.db.rows("UPDATE counter SET value = value")
            self.reach("before the claim commits")
            self.db.rows("COMMIT")
        self.owner = int(lease["epoch"]), lease["writer"]
        self.tell("acquired", "campaign" if campaigns else "acquire")

    def renew_in_batch(self) -> bool:
        """False if the key was locked."""
        owner = {"namespace": "count", "key": "k", "epoch": self.owner[0], "writer": self.owner[1]}
        others = answer(self.db, "SELECT fence_renew_many(?, ?)", json.dumps([owner]),
                        self.lease_ms)
        if others and others[0]["code"] != "ZF016":
            raise Refused(others[0]["code"], "not renewed", others[0])
        return not others

    def renew(self) -> float:
        """Returns a time until which the lease runs for certain, once the renewal has committed."""
        sent = time.monotonic()
        if not (self.varies() and self.renew_in_batch()):
            self.db.rows(f"SELECT fence_renew({OWNER}, ?)", *self.owner, self.lease_ms)
        return sent + self.lease_ms / 1000

    def release(self) -> Any:
        if self.varies():
            return one(self.db, "SELECT fence_resign('count', 'k', ?)", self.owner[1])
        return one(self.db, f"SELECT fence_release({OWNER})", *self.owner)

    def work(self) -> None:
        self.tell("renewed", self.renew())
        if self.take_order("linger"):
            for _ in range(15):
                time.sleep(self.lease_ms / 5000)
                self.tell("renewed", self.renew())
            self.tell("lingered")
        time.sleep(WORK_S)

    def write(self, value: int) -> None:
        self.begin()
        self.db.rows(f"SELECT fence_assert({OWNER})", *self.owner)
        self.db.rows("UPDATE counter SET value = ?", value)
        self.db.rows("INSERT INTO turn VALUES (?, 0, ?)", self.owner[0], value)
        self.db.rows(f"SELECT fenced_append({OWNER}, ?, ?)", *self.owner, self.owner[0], b"")
        self.reach("with row locks")
        self.renew()
        self.reach("before a renewal commits")
        self.db.rows("COMMIT")
        self.tell("wrote", value)

    def step(self) -> None:
        # On SQLite a waiter inside a transaction could keep the owner from releasing.
        self.acquire(not self.db.is_sqlite and next(self.numbers) % 2 == 1)
        value = one(self.db, "SELECT value FROM counter")
        self.work()
        self.reach("between read and write")
        self.write(value + 1)
        self.tell("releases")
        if not self.release():
            self.tell("not the owner at release")


class Mixer(Acquirer):
    """Half of the time it calls fence_campaign, fence_renew_many or fence_resign instead."""
    # A deposer waits for the rows of an owner whose commit waits for it. The owner must lose.
    EXPECTED = {*Acquirer.EXPECTED, "40P01"}

    def varies(self) -> bool:
        return self.chance(0.5)


class Deposer(Acquirer):
    """At each order `depose` it ends the current turn, and adds 1 in the same transaction."""
    EXPECTED = set()

    def step(self) -> None:
        """Every other time it names the epoch, and then may write only if it has ended that."""
        if not self.has_order("depose"):
            time.sleep(POLL_S)
            return
        stored = "SELECT coalesce(max(epoch), 0) FROM oplog_status"
        epoch = one(self.db, stored) if next(self.numbers) % 2 else None
        self.begin()
        ended = one(self.db, "SELECT fence_depose('count', 'k', CAST(? AS bigint))", epoch)
        if not ended and epoch is not None:
            self.db.rows("ROLLBACK")
            return
        self.owner = one(self.db, stored), ""
        value = one(self.db, "SELECT value FROM counter") + 1
        self.reach("between read and write")
        self.db.rows("UPDATE counter SET value = ?", value)
        self.db.rows("INSERT INTO turn VALUES (?, 1, ?)", self.owner[0], value)
        self.db.rows("COMMIT")
        self.take_order("depose")
        self.tell("corrected", value)
        if ended:
            self.tell("deposed")
