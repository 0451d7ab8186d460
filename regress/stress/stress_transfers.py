"""Transfers between random wallets. Each reads two balances and then stores new ones. No table is
protected, so only fence_lock or try_fence_lock keeps an update from being lost."""
import time
import uuid

from databases import one
from workers import Worker

TABLES = ["CREATE TABLE wallet(id int PRIMARY KEY, cents bigint NOT NULL)",
          "CREATE TABLE entry(transfer text, wallet int, cents bigint)",
          "INSERT INTO wallet VALUES (0, 0), (1, 0), (2, 0), (3, 0), (4, 0)"]
WRONG_BALANCES = """SELECT id FROM wallet
    WHERE cents <> (SELECT coalesce(sum(cents), 0) FROM entry WHERE wallet = id)"""


class Teller(Worker):
    wallets, locks, sorts = 5, True, True

    def connect(self):
        super().connect()
        # SQLite would itself refuse a write that follows an outdated read on the same connection.
        self.reader = self.open() if self.db.is_sqlite else self.db

    def step(self):
        name, cents = uuid.uuid4().hex, self.random.randrange(1, 10**9)
        changes = list(zip(self.random.sample(range(self.wallets), 2), (-cents, cents)))
        changes = sorted(changes) if self.sorts else changes
        lease_ms = self.random.choice([100, 60000])  # A frozen holder of the first is evicted.
        lock = "try_fence_lock" if self.chance(0.3) else "fence_lock"
        self.db.rows("BEGIN")
        for wallet, _ in changes * self.locks:
            if not self.db.call(lock, "wallets", wallet, lease_ms):
                self.db.rows("ROLLBACK")
                self.note("skipped")
                return
        balances = [one(self.reader, "SELECT cents FROM wallet WHERE id = ?", wallet)
                    for wallet, _ in changes]
        time.sleep(self.random.uniform(0, 0.01))
        self.reach("between read and write")
        for (wallet, change), balance in zip(changes, balances):
            self.db.rows("UPDATE wallet SET cents = ? WHERE id = ?", balance + change, wallet)
            self.db.rows("INSERT INTO entry VALUES (?, ?, ?)", name, wallet, change)
        self.db.rows("COMMIT")
        self.note("transferred", name)
        self.note(lock)
