"""Tracks a job's transactions, so that its run is done only if they have committed."""
from typing import Any

from .._connection.statements import Run
from .._lease.job import FAILED, Calls, Job


class Committed(str):
    """A step whose COMMIT a hook has seen."""


class JobSteps(Job):
    def __init__(self, calls: Calls) -> None:
        super().__init__(calls)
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

    def replace(self, earlier: list[object], committed: str) -> None:
        self.steps[object()] = Committed(committed)
        for entry in earlier:
            self.steps.pop(entry, None)

    def has_failed(self) -> bool:
        return FAILED in self.steps.copy().values()

    def may_have_failed(self, entries: list[object]) -> bool:
        return any(not isinstance(self.steps.get(one, Committed()), Committed) for one in entries)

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
