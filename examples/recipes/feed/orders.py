"""An event store and a projection, with only a driver and SQL. See ../README.md.

usage: orders.py add ORDER EVENT | orders.py project"""
import contextlib
import importlib
import json
import os
import re
import sys
import time
from typing import Any, Iterator, Optional

APPEND = """
    INSERT INTO unsent(payloads) SELECT ARRAY[%(event)s]
    WHERE fence.fenced_append_many(%(namespace)s, %(key)s, %(epoch)s, %(writer)s,
        ARRAY[%(idx)s], ARRAY[%(event)s], %(last)s) > 0"""
APPEND_ON_SQLITE = """
    SELECT fenced_append_many(:namespace, :key, :epoch, :writer,
        json_array(:idx), fence_blobs(:event), :last)"""
APPLY = """
    INSERT INTO summary VALUES (%(order)s, %(name)s)
    ON CONFLICT (order_id) DO UPDATE SET events = summary.events || ' ' || excluded.events"""


class Store:
    def __init__(self, connection: Any) -> None:
        """connection: of psycopg or sqlite3, in autocommit."""
        self.connection, self.is_sqlite = connection, type(connection).__module__ == "sqlite3"

    def run(self, sql: str, **values: Any) -> Any:
        if self.is_sqlite:
            sql = re.sub(r"%\((\w+)\)s", r":\1", sql.replace("fence.", ""))
        return self.connection.execute(sql, values)

    def lock(self, namespace: str, key: str) -> dict[str, Any]:
        """Returns the arguments of the key's next append."""
        locked = json.loads(self.run("SELECT CAST(fence.fence_lock(%(n)s, %(k)s, 5000) AS text)",
                                     n=namespace, k=key).fetchone()[0])
        last = int(locked["last"] or -1)  # NULL would skip the check.
        return {"namespace": namespace, "key": key, "epoch": int(locked["epoch"]),
                "writer": locked["writer"], "last": last, "idx": max(last, 0) + 1}

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        self.run("BEGIN")
        try:
            yield
            self.run("COMMIT")
        except BaseException:
            with contextlib.suppress(Exception):  # A lost connection must not hide the cause.
                self.run("ROLLBACK")
            raise

    def add(self, order: str, name: str) -> bool:
        """Adds the event unless the order has it, so a try of unknown outcome can be repeated."""
        with self.transaction():
            owner = self.lock("orders", order)
            log = self.run("SELECT payload FROM fence.oplog_read('orders', %(key)s, 0, NULL,"
                           " %(idx)s)", **owner).fetchall()
            if name in [json.loads(payload)["name"] for payload, in log]:
                return False
            event = json.dumps({"order": order, "idx": owner["idx"], "name": name}).encode()
            if self.is_sqlite:
                self.run(APPEND_ON_SQLITE, event=event, **owner)
                self.run(APPEND_ON_SQLITE, event=event, **self.lock("feeds", "orders"))
            else:
                self.run(APPEND, event=event, **owner)
            return True

    def read_after(self, idx: int, epoch: Optional[int], most: int) -> list[Any]:
        """Returns the feed's next entries. It reads the cursor's entry again, because a trim,
        a failover or a restore may have removed that entry or replaced it."""
        rows = self.run("SELECT idx, epoch, payload FROM fence.oplog_read('feeds', 'orders',"
                        " %(idx)s, NULL, %(most)s + 1)", idx=idx, most=most).fetchall()
        if idx == 0 and (not rows or rows[0][0] == 1):
            return list(rows)
        if not rows or rows[0][:2] != (idx, epoch):
            raise LookupError(f"the feed does not continue at entry {idx}: rebuild the projection")
        return list(rows[1:])

    def unapplied(self, most: int) -> list[Any]:
        idx, epoch = self.run("SELECT idx, epoch FROM summary_cursor").fetchall()[0]
        return self.read_after(idx, epoch, most)

    def project(self) -> bool:
        """Applies the next events, and returns whether there were any."""
        if not self.is_sqlite:
            self.run("SELECT advance_feed()")
        if not self.unapplied(1):  # An idle poll then writes nothing.
            return False
        with self.transaction():
            self.lock("projections", "summary")
            entries = self.unapplied(100)  # Another projector may have moved the cursor.
            for _, _, event in entries:
                self.run(APPLY, **json.loads(event))
            if entries:
                self.run("UPDATE summary_cursor SET idx = %(idx)s, epoch = %(epoch)s",
                         idx=entries[-1][0], epoch=entries[-1][1])
        return True


def main(words: list[str]) -> None:
    file = os.environ.get("SQLITE")
    driver = importlib.import_module("sqlite3" if file else "psycopg")

    def connect() -> Any:
        if not file:
            return contextlib.closing(driver.connect(autocommit=True))
        connection = driver.connect(file, isolation_level=None)
        connection.enable_load_extension(True)
        connection.load_extension(os.environ.get("FENCE_EXTENSION", "fence"))
        return contextlib.closing(connection)

    if len(words) == 3 and words[0] == "add":
        with connect() as connection:
            print("added" if Store(connection).add(*words[1:]) else "already there")
    elif words == ["project"]:
        while True:
            try:
                with connect() as connection:
                    while True:
                        if not Store(connection).project():
                            time.sleep(0.2)
            except driver.Error as error:
                print("trying again:", error, file=sys.stderr)
                time.sleep(1)
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
