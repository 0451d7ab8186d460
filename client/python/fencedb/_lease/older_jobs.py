"""The three calls for scheduled jobs as plain statements, for Fence 0.2 and 0.3.

On PostgreSQL a step is the ID of its transaction, so a rollback to a savepoint goes unnoticed."""
from __future__ import annotations

from typing import Any, Awaitable, Callable
from uuid import uuid4

from .._connection import statements as sql
from .._errors import SetupError
from .job import FAILED, Answer, Calls

TICK, STEP = "fence.tick", "fence.step"
PUT = sql.Sql("SELECT fenced_put_text(?, ?, ?, ?, ?, ?)")
REMOVE = sql.Sql("SELECT fenced_remove(?, ?, ?, ?, ?)")
XIDS = "pg_catalog.unnest(pg_catalog.string_to_array(?, ' ')::bigint[]) AS xid"
JOIN = sql.Sql("", "SELECT fence.fence_assert(?, ?, ?, ?)::text, txid_current(), (SELECT"
               f" string_agg(xid::text, ' ') FROM {XIDS} WHERE txid_status(xid) = 'in progress')")
STAND = sql.Read("", f"SELECT count(*) = 0 FROM {XIDS} WHERE txid_status(xid) <> 'committed'"
                 " AND xid IS DISTINCT FROM txid_current_if_assigned()")


async def value(run: sql.Run, who: tuple[Any, ...], name: str) -> str:
    try:
        row = await run(sql.VALUE, *who[:2], name)
    except Exception as error:
        if "no such table" not in str(error):  # then the campaign says what to install
            raise
        row = None
    return bytes(row[0]).decode(errors="replace") if row else ""


class OlderCalls(Calls):
    def __init__(self, calls: Calls, sqlite: bool) -> None:
        if calls.interval_ms or calls.tick is None:
            raise SetupError("min_interval needs Fence 0.4 or later; upgrade Fence, or pass a tick")
        super().__init__(calls.tick, None)
        self.due, self.sqlite = calls.tick, sqlite

    async def skip(self, run: sql.Run, who: tuple[Any, ...]) -> Answer | None:
        stored = await value(run, who, TICK)
        try:
            if not stored or int(stored) < self.due:
                return None
        except ValueError:
            raise SetupError(f"the key's value {TICK} is no integer; acquire the key, and correct"
                             " it with fenced_put_text") from None
        return {"state": "done" if int(stored) == self.due else "overtaken", "owned": False,
                "tick": stored}

    async def once(self, run: sql.Run, who: tuple[str, ...], lease_ms: int, label: str,
                   waited_ms: int, campaign: Callable[[], Awaitable[Answer]]) -> Answer:
        answer = await self.skip(run, who) or await campaign()
        # The previous owner may have finished just now.
        return answer["owned"] and await self.skip(run, who) or answer

    async def step(self, run: sql.Run, me: tuple[Any, ...], steps: str) -> tuple[str, int]:
        if self.sqlite:
            await run(PUT, *me, STEP, step := uuid4().hex)
            return step, 0
        _, xid, still_open = await run(JOIN, *me, " ".join(set(steps.split()) - {FAILED}))
        return f"{xid} {still_open or ''}", xid

    async def finish(self, run: sql.Run, me: tuple[Any, ...], steps: str | None) -> bool:
        if steps == FAILED and await self.skip(run, me):
            return True
        if steps and (FAILED in steps or not (
                await value(run, me, STEP) == steps if self.sqlite
                else (await run(STAND, steps))[0])):
            await run(sql.CHECK, *me)
            return False
        await run(PUT, *me, TICK, str(self.tick))
        if self.sqlite and steps != "":
            await run(REMOVE, *me, STEP)
        return True
