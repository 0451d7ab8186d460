"""What a poll has found, and how to say that to a caller who did not get the key."""
from typing import Any

from .._connection import statements as sql
from .._connection.connection import first
from .._connection.pool import Pool
from .._connection.transient_errors import ignoring_database_errors, is_contention, is_locked
from .._errors import Contended, Locked, Refused
from .._logger import describe, escape
from .._runtime import Detached
from .job import Answer

DETAIL: dict[str, Any] = dict.fromkeys((
    "code", "namespace", "key", "asserted_epoch", "stored_epoch", "asserted_writer",
    "stored_writer", "already_stored", "deleted", "label", "remaining_ms"))


class Outcome:
    def __init__(self, answer: Answer, failure: Exception | None = None,
                 locked: bool = False) -> None:
        self.answer, self.failure = answer, failure
        self.locked = locked or bool(failure and is_locked(failure)) or isinstance(failure, Locked)
        self.record: dict[str, Any] = {}
        self.reading: Detached | None = None  # of the record, for all calls that end with this

    def is_win(self) -> bool:
        return not self.failure and bool(self.answer.get("owned"))

    def skips_job(self) -> bool:
        return self.answer.get("state") in ("done", "overtaken")

    def is_outage(self) -> bool:
        won_and_lost = isinstance(self.failure, Refused) and self.answer.get("owned")
        return bool(self.failure and not (self.locked or is_contention(self.failure)
                                          or won_and_lost))

    def obstacle(self) -> str:
        if self.locked:
            return "an open transaction, maybe the caller's, locks the SQLite file"
        if self.failure:
            return str(self.failure)
        if self.answer.get("failover"):
            return ("a failover or restore may have lost a lease, so new ones wait for another"
                    f" {self.answer['remaining_ms']} ms; an administrator can lower failover_wait")
        if left_ms := self.answer.get("remaining_ms"):
            label = self.answer.get("label") or "another owner"
            return f"it is leased to {label} for another {left_ms} ms"
        return "another caller is ahead"

    async def read_record(self, pool: Pool, name: tuple[str, str]) -> None:
        with ignoring_database_errors():
            row = first(await pool.call(sql.RECORD, name))
            self.record = dict(zip(("stored_epoch", "stored_writer"), row or ()))

    def contended(self, namespace: str, key: str, obstacle: str | None) -> Contended:
        detail = DETAIL | self.answer | {"code": "ZF016", "namespace": namespace, "key": key}
        for name in "owned", "state":
            detail.pop(name, None)
        return Contended(f"ZF016 contended: cannot acquire {describe(namespace, key)}:"
                         f" {escape(obstacle or self.obstacle())}", "ZF016", detail | self.record)
