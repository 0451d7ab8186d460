"""Decides whether a job whose work has returned is done, and marks it in the database."""
from __future__ import annotations

from enum import Enum, auto
from typing import Any

from .._connection.statements import Run
from .._errors import FenceError
from .._lease.job import FAILED
from .job_steps import JobSteps, Result, as_text


class Verdict(Enum):
    DONE = auto()  # The database still checks the key, and the steps whose end nobody has seen.
    DONE_IF_FINISH_COMMITTED = auto()
    DUE = auto()


def verdict(job: JobSteps) -> Verdict:
    if job.has_called_finish:
        return Verdict.DONE_IF_FINISH_COMMITTED
    if job.has(Result.FAILED):
        return Verdict.DUE
    return Verdict.DONE


async def mark(job: JobSteps, run: Run, me: tuple[Any, ...]) -> bool:
    """Returns whether the run is done. With the step `failed`, fence_finish marks nothing, but it
    still reports a lost key, or that the application's own `finish` has committed."""
    steps = as_text(job.steps()) if verdict(job) is Verdict.DONE else FAILED
    return await job.calls.finish(run, me, steps)


def not_done(job: JobSteps) -> FenceError:
    what = "the run" if job.calls.tick is None else f"tick {job.calls.tick}"
    return FenceError(f"{what} is not done, because " + (
        "the transaction given to finish was rolled back; a retry must call finish again"
        if job.has_called_finish else
        "a transaction of the job is still open or was rolled back, perhaps after an ignored"
        " error, or the server has crashed since"))
