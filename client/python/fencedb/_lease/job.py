"""One run of a scheduled job. The database decides whether it is due, and whether it is done."""
from __future__ import annotations

import json
from typing import Any, Awaitable, Callable

from .._connection import statements as sql

FAILED = "failed"  # the step that never counts
Answer = dict[str, Any]


class Calls:
    """fence_once, fence_step and fence_finish. older_jobs.py stands in for them."""

    def __init__(self, tick: int | None, interval_ms: int | None) -> None:
        self.tick, self.interval_ms = tick, interval_ms
        self.run = ""

    def describe(self) -> str:
        return "the run" if self.tick is None else f"tick {self.tick}"

    async def once(self, run: sql.Run, who: tuple[str, ...], lease_ms: int, label: str,
                   waited_ms: int, campaign: Callable[[], Awaitable[Answer]]) -> Answer:
        text, = await run(sql.ONCE, *who, self.tick, self.interval_ms, lease_ms, label, waited_ms)
        answer: Answer = json.loads(text)
        self.run = answer.get("run", "")
        return answer

    async def step(self, run: sql.Run, me: tuple[Any, ...], steps: str) -> tuple[str, int]:
        """Returns the steps that replace those given, and PostgreSQL's ID of the transaction."""
        answer, xid = await run(sql.STEP, *me, steps)
        return answer, xid

    async def finish(self, run: sql.Run, me: tuple[Any, ...], steps: str | None) -> bool:
        return bool((await run(sql.FINISH, *me, self.run, steps))[0])


class Job:
    def __init__(self, calls: Calls) -> None:
        self.calls = calls  # a campaign replaces them, to suit the database's version
