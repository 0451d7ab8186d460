"""The line of the key ('n', 'k'), as a connection in autocommit mode sees and changes it."""
import json
import sqlite3
import uuid
from collections.abc import Callable

from fenced_file import EPOCH, OWNER
from program import wait_until

HOUR = 3_600_000
# It takes no lease, so the next waiter follows at once and the epochs show the order.
ACQUIRE = f"SELECT fence_acquire('n', 'k', 0, {HOUR})"
FAR = 8  # A waiter with this many ahead of it is quiet.


def epoch_of(owner: str) -> int:
    return int(json.loads(owner)["epoch"])


class Line:
    """OWNER has a lease on the key until release()."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self.db = db
        self.campaigns: list[str] = []
        db.execute("SELECT fence_renew('n', 'k', ?, ?, ?)", (EPOCH, OWNER, HOUR)).fetchone()

    def places(self) -> dict[int, int]:
        """The seen_ms of each seq."""
        return dict(self.db.execute("SELECT seq, seen_ms FROM fence_waiter_v1"))

    def join(self, begin_to_wait: Callable[[], object]) -> int:
        """Returns the seq of the new place."""
        before = self.places().keys()
        begin_to_wait()
        seq, = wait_until(lambda: self.places().keys() - before)
        return int(seq)

    def add_campaigns(self, count: int) -> None:
        """They lengthen the line without a process for each."""
        for _ in range(count):
            self.campaigns.append(str(uuid.uuid4()))
            self.db.execute("SELECT fence_campaign('n', 'k', ?)", self.campaigns[-1:]).fetchone()

    def end_campaigns(self) -> None:
        while self.campaigns:
            self.db.execute("SELECT fence_resign('n', 'k', ?)", [self.campaigns.pop()]).fetchone()

    def release(self) -> None:
        self.db.execute("SELECT fence_release('n', 'k', ?, ?)", (EPOCH, OWNER)).fetchone()
