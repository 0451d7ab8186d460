"""The event store of examples/recipes/feed, and the same store on a plain table."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import collections
import contextlib
import json
import runpy
from typing import Any

import psycopg
from parts.sql_edition import SqlStage
from pgserver import TOP
from stage import Stage

RECIPE = TOP / "examples/recipes/feed"
ORDERS = runpy.run_path(str(RECIPE / "orders.py"))
Store: Any = ORDERS["Store"]
PLAIN_SETUP = """
    CREATE TABLE events(
      id bigint GENERATED ALWAYS AS IDENTITY, tx xid8 NOT NULL DEFAULT pg_current_xact_id(),
      key text NOT NULL, idx bigint NOT NULL, payload bytea NOT NULL,
      PRIMARY KEY (tx, id), UNIQUE (key, idx));
    CREATE TABLE summary(order_id text PRIMARY KEY, events text NOT NULL);
    CREATE TABLE summary_cursor(tx xid8 NOT NULL, id bigint NOT NULL);
    INSERT INTO summary_cursor VALUES ('0', 0);
    CREATE ROLE shop LOGIN;
    CREATE ROLE projector LOGIN;
    GRANT ALL ON events, summary, summary_cursor TO shop, projector"""
# Each transaction below the snapshot's xmin has ended, so no event can appear behind the cursor.
PLAIN_READ = """
    SELECT tx, id, payload FROM events
    WHERE (tx, id) > (%(tx)s::xid8, %(id)s) AND tx < pg_snapshot_xmin(pg_current_snapshot())
    ORDER BY tx, id LIMIT %(most)s"""


class PlainStore(Store):
    """Takes the recipe's steps. The unique index refuses the second of two writers of a key, and
    the lock on the cursor's row lets one projector at a time apply events."""

    def add(self, order: str, name: str) -> bool:
        with self.transaction():
            log = self.run("SELECT payload FROM events WHERE key = %(key)s ORDER BY idx",
                           key=order).fetchall()
            if name in [json.loads(payload)["name"] for payload, in log]:
                return False
            event = json.dumps({"order": order, "idx": len(log) + 1, "name": name}).encode()
            self.run("INSERT INTO events(key, idx, payload) VALUES (%(key)s, %(idx)s, %(event)s)",
                     key=order, idx=len(log) + 1, event=event)
            return True

    def unapplied(self, most: int, lock: str = "") -> list[Any]:
        tx, last = self.run(f"SELECT tx, id FROM summary_cursor {lock}").fetchone()
        return list(self.run(PLAIN_READ, tx=tx, id=last, most=most))

    def project(self) -> bool:
        if not self.unapplied(1):
            return False
        with self.transaction():
            entries = self.unapplied(100, "FOR UPDATE")
            for _, _, event in entries:
                self.run(ORDERS["APPLY"], **json.loads(event))
            if entries:
                self.run("UPDATE summary_cursor SET tx = %(tx)s, id = %(id)s",
                         tx=entries[-1][0], id=entries[-1][1])
        return bool(entries)


class Shop:
    """One of the stores "plain", "extension" and "sql", on a server that has no other.
    It remembers the events that it wrote."""

    def __init__(self, server: Any, name: str) -> None:
        self.stage = (SqlStage if name == "sql" else Stage)(server)
        self.kind = PlainStore if name == "plain" else Store
        self.written: dict[str, list[str]] = collections.defaultdict(list)
        setup = PLAIN_SETUP if name == "plain" else (RECIPE / "setup.sql").read_text()
        # The SQL edition's installer owns the tables, but may not create roles.
        self.stage.sql(setup.replace("CREATE ROLE", "RESET SESSION AUTHORIZATION; CREATE ROLE", 1))

    def connect(self, role: str) -> Any:
        dsn = self.stage.server.dsn(dbname=self.stage.database, user=role)
        return self.kind(self.stage.enter_context(
            contextlib.closing(psycopg.connect(dsn, autocommit=True))))

    def add(self, store: Any, *orders: str) -> None:
        """One event for each order, each in its own transaction."""
        for order in orders:
            self.written[order].append(f"event-{len(self.written[order]) + 1}")
            store.add(order, self.written[order][-1])

    def check(self, projector: Any) -> None:
        """Each event must have been applied exactly once, in its key's order."""
        found = dict(projector.run("SELECT order_id, events FROM summary").fetchall())
        if found != {order: " ".join(names) for order, names in self.written.items()}:
            raise RuntimeError("the projection differs from the events that were written")


def catch_up(projector: Any) -> None:
    while projector.project():
        pass
