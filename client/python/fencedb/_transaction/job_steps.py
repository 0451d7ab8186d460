"""The record of a job's transactions, from which job_verdict.py decides whether its run is done."""
from collections.abc import Iterable
from enum import Enum, auto
from typing import Any

from .._connection.statements import FINISH, STEP, Run
from .._lease.job import Job

FAILED = "failed"  # the step that never counts


class Result(Enum):
    """What the client knows of the end of a transaction."""

    UNSEEN = auto()  # Only the database knows, and fence_finish checks it.
    COMMITTED = auto()  # A hook has seen its COMMIT.
    FORGIVABLE = auto()  # A hook has seen it fail. Any committed write of the job forgives that.
    FAILED = auto()  # It has failed in another way. Only a later transaction makes up for that.


class Step:
    """One transaction. `text` is what fence_step has answered for it."""

    def __init__(self, result: Result, text: str = FAILED, sqlstate: str = "") -> None:
        self.result, self.text, self.sqlstate = result, text, sqlstate


class JobSteps(Job):
    def __init__(self, tick: int | None, interval_ms: int | None) -> None:
        super().__init__(tick, interval_ms)
        # Threads and tasks can overlap, so each removes only the steps that it has sent.
        self._steps: dict[Step, None] = {}
        self.has_called_finish = False  # That transaction may still roll back.
        self.has_committed_write = False  # The client has seen a write commit.

    def steps(self) -> list[Step]:
        return list(self._steps.copy())

    def add(self, step: Step, replacing: Iterable[Step] = ()) -> None:
        self._steps[step] = None
        for earlier in replacing:
            self._steps.pop(earlier, None)

    def fail(self, result: Result, sqlstate: str = "") -> Step:
        """Replaces the earlier failures of that kind, so that the record does not grow. The step is
        a new object, or a transaction that began before this failure would make up for it."""
        earlier = [step for step in self.steps() if step.result is result]
        sqlstate = sqlstate or (earlier[-1].sqlstate if earlier else "")
        self.add(failure := Step(result, sqlstate=sqlstate), replacing=earlier)
        return failure

    def has(self, result: Result) -> bool:
        return any(step.result is result for step in self.steps())

    def results_of(self, steps: list[Step]) -> set[Result]:
        """It leaves out the steps that a later one has replaced."""
        return {step.result for step in steps if step in self._steps}

    def needs_write_after(self, steps: list[Step]) -> bool:
        """Whether those steps may keep the job due, unless a later transaction writes."""
        harmless = {Result.COMMITTED, *[Result.FORGIVABLE] * self.has_committed_write}
        return bool(self.results_of(steps) - harmless)

    def attempt(self) -> None:
        """Call when a transaction is begun, which counts as failed until it has taken a step."""
        self.fail(Result.FAILED)

    async def take_step(self, run: Run, me: tuple[Any, ...]) -> int:
        """Asserts the key, and returns PostgreSQL's ID of the transaction."""
        self.attempt()
        sent = self.steps()
        answer, xid = await run(STEP, *me, as_text(sent))
        self.add(Step(Result.UNSEEN, answer), replacing=sent)
        return int(xid)

    async def mark(self, run: Run, me: tuple[Any, ...], steps: str | None) -> bool:
        """Marks the run if those steps stand, and returns whether it is done."""
        return bool((await run(FINISH, *me, self.run, steps))[0])

    async def finish(self, run: Run, me: tuple[Any, ...]) -> None:
        await self.mark(run, me, None)
        self.has_called_finish = True


def as_text(steps: Iterable[Step]) -> str:
    """Returns the steps as fence_step and fence_finish take them."""
    return " ".join(sorted({part for step in steps for part in step.text.split()}))
