"""One run of a scheduled job. The database decides whether it is due, and whether it is done."""
from __future__ import annotations

import json
from typing import Any, Awaitable, Callable

from .._connection import statements as sql
from .._connection.statements import Run

FAILED = "failed"  # the step that never counts
Answer = dict[str, Any]


class Calls:
    """fence_once, fence_step and fence_finish. _before_once.py stands in for them."""

    def __init__(self, tick: int | None, interval_ms: int | None) -> None:
        self.tick, self.interval_ms = tick, interval_ms
        self.run = ""

    async def once(self, run: Run, who: tuple[str, ...], lease_ms: int, label: str, waited_ms: int,
                   campaign: Callable[[], Awaitable[Answer]]) -> Answer:
        text, = await run(sql.ONCE, *who, self.tick, self.interval_ms, lease_ms, label, waited_ms)
        answer: Answer = json.loads(text)
        self.run = answer.get("run", "")
        return answer

    async def step(self, run: Run, me: tuple[Any, ...], steps: str) -> tuple[str, int]:
        """Returns the steps that replace those given, and PostgreSQL's ID of the transaction."""
        answer, xid = await run(sql.STEP, *me, steps)
        return answer, xid

    async def finish(self, run: Run, me: tuple[Any, ...], steps: str | None) -> bool:
        return bool((await run(sql.FINISH, *me, self.run, steps))[0])


class Job:
    def __init__(self, calls: Calls) -> None:
        self.calls = calls
        # Threads and tasks can overlap, so each removes only the entries that it has sent.
        self.steps: dict[object, str] = {}
        self.finished = False  # whether the application has called finish, which may roll back

    def attempt(self) -> None:
        """Call when a transaction is begun, which counts as failed until it has taken a step."""
        self.steps[object()] = FAILED

    async def step(self, run: Run, me: tuple[Any, ...]) -> int:
        """Asserts the key, and returns PostgreSQL's ID of the transaction."""
        self.attempt()
        sent = self.steps.copy()
        answer, xid = await self.calls.step(run, me, words(sent))
        self.steps[object()] = answer
        for entry in sent:
            self.steps.pop(entry, None)
        return xid

    async def finish(self, run: Run, me: tuple[Any, ...]) -> None:
        await self.calls.finish(run, me, None)
        self.finished = True

    async def conclude(self, run: Run, me: tuple[Any, ...]) -> bool:
        """At the normal end of the job. Returns whether the run is done."""
        return await self.calls.finish(run, me, FAILED if self.finished else words(self.steps))

    def why_not_done(self) -> str:
        what = "the run" if self.calls.tick is None else f"tick {self.calls.tick}"
        return f"{what} is not done, because " + (
            "the transaction given to finish was rolled back; a retry must call finish again"
            if self.finished else
            "a transaction of the job is still open or was rolled back, perhaps after an ignored"
            " error, or the server has crashed since")


def words(steps: dict[object, str]) -> str:
    return " ".join(sorted(set(" ".join(steps.copy().values()).split())))
