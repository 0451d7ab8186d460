"""For FENCE=off only: an actor's log in an ordinary table, which a former owner can still write."""
from contextlib import nullcontext
from typing import Any

import psycopg

db = psycopg.connect(autocommit=True)


class PlainLog:
    def __init__(self, actor: str) -> None:
        self.actor = actor

    def read(self, from_idx: int) -> list[Any]:
        return db.execute("SELECT id, NULL, payload FROM plain_log WHERE actor = %s AND id >= %s"
                          " ORDER BY id", [self.actor, from_idx]).fetchall()

    def append(self, payload: str) -> Any:
        return db.execute("INSERT INTO plain_log(actor, payload) VALUES (%s, %s) RETURNING id",
                          [self.actor, payload]).fetchall()[0][0]

    # It keeps every event, and so needs no snapshot.
    transaction = nullcontext

    def get(self, name: str) -> None: ...
    def put(self, name: str, value: str) -> None: ...
    def trim(self, through_idx: int) -> None: ...
