"""An event store and a projection, with only a driver and SQL. See ../README.md.

usage: orders.py add ORDER EVENT | orders.py project | orders.py rebuild"""
import contextlib
import importlib
import json
import os
import re
import sys
import time
from collections.abc import Iterator
from typing import Any

APPEND = """
    SELECT fence.fenced_append(%(namespace)s, %(key)s, %(epoch)s, %(writer)s, %(idx)s, %(event)s)"""
APPLY = """
    INSERT INTO summary VALUES (%(order)s, %(name)s)
    ON CONFLICT (order_id) DO UPDATE SET events = summary.events || ' ' || excluded.events"""
# The feed's end, and then all events that the feed will not deliver after it. One statement reads
# both, so that writers and advance_feed can go on. The end has no epoch if its entry was trimmed.
HISTORY = """
    SELECT '' AS key, last_idx AS idx, (
        SELECT epoch FROM fence.oplog_entries
        WHERE namespace = 'feeds' AND key = 'orders' AND idx = last_idx) AS epoch, NULL AS payload
    FROM fence.oplog_status WHERE namespace = 'feeds' AND key = 'orders' AND last_idx > 0
    UNION ALL
    SELECT key, idx, epoch, payload
    FROM (SELECT * FROM fence.oplog_entries WHERE namespace = 'orders') AS logs {}
    ORDER BY key, idx"""
# NOT EXISTS would read unsent again for each entry if its statistics say that it is empty.
NOT_UNSENT = """
    FULL JOIN (SELECT unnest(payloads) AS event FROM unsent) AS queued ON event = payload
    WHERE event IS NULL"""
MOVE_CURSOR = "UPDATE summary_cursor SET idx = %(idx)s, epoch = %(epoch)s"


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
        return {"namespace": namespace, "key": key, "epoch": int(locked["epoch"]),
                "writer": locked["writer"], "idx": int(locked["last"] or 0) + 1}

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
            self.run(APPEND, event=event, **owner)
            if self.is_sqlite:
                self.run(APPEND, event=event, **self.lock("feeds", "orders"))
            else:
                self.run("INSERT INTO unsent(payloads) VALUES (ARRAY[%(event)s])", event=event)
            return True

    def read_after(self, idx: int, epoch: int | None, most: int) -> list[Any]:
        """Returns the feed's next entries. It reads the cursor's entry again, because a trim,
        a failover or a restore may have removed that entry or replaced it."""
        rows = self.run("SELECT idx, epoch, payload FROM fence.oplog_read('feeds', 'orders',"
                        " %(idx)s, NULL, %(most)s + 1)", idx=idx, most=most).fetchall()
        has_no_entry = idx == 0 or epoch is None  # The cursor is new, or a rebuild found no entry.
        if has_no_entry and (not rows or rows[0][0] == idx + 1):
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
        # Without the lock, the cursor may be out of date, and its entry rightly trimmed.
        with contextlib.suppress(LookupError):
            if not self.unapplied(1):  # An idle poll then writes nothing.
                return False
        with self.transaction():
            self.lock("projections", "summary")
            entries = self.unapplied(100)  # Another projector may have moved the cursor.
            for _, _, event in entries:
                self.run(APPLY, **json.loads(event))
            if entries:
                self.run(MOVE_CURSOR, idx=entries[-1][0], epoch=entries[-1][1])
        return bool(entries)

    def history(self) -> Iterator[Any]:
        """Yields the rows of HISTORY, which may be too many for memory."""
        if self.is_sqlite:
            yield from self.run(HISTORY.format(""))
        else:
            # Without a reader's grant this call fails, whereas the view would only look empty.
            self.run("SELECT fence.oplog_keys('orders', max => 1)")
            self.run("DECLARE history NO SCROLL CURSOR FOR" + HISTORY.format(NOT_UNSENT))
            while rows := self.run("FETCH 100 FROM history").fetchall():
                yield from rows

    def rebuild(self) -> None:
        """Fills the projection from the orders' own logs, and moves its cursor to match."""
        with self.transaction():
            self.lock("projections", "summary")
            self.run("DELETE FROM summary")
            self.run(MOVE_CURSOR, idx=0, epoch=None)
            for _, idx, epoch, event in self.history():
                if event is None:
                    self.run(MOVE_CURSOR, idx=idx, epoch=epoch)
                else:
                    self.run(APPLY, **json.loads(event))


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
    elif words == ["rebuild"]:
        with connect() as connection:
            Store(connection).rebuild()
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
