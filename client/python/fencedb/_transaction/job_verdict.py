"""Decides whether a job whose work has returned is done, and marks it in the database."""
import logging
from enum import Enum, auto

from .._connection.statements import Run
from .._errors import FenceError
from .._lease.states import Lease
from .._logger import describe
from .job_steps import FAILED, JobSteps, Result, Step, as_text


class Verdict(Enum):
    DONE = auto()
    DONE_DESPITE_FAILURE = auto()
    DONE_IF_FINISH_COMMITTED = auto()
    DUE_BY_CANCELLATION = auto()
    DUE_BY_LAST_TRANSACTION = auto()
    DUE_WITHOUT_COMMITTED_WRITE = auto()

    def is_due(self) -> bool:
        return self in (Verdict.DUE_BY_CANCELLATION, Verdict.DUE_BY_LAST_TRANSACTION,
                        Verdict.DUE_WITHOUT_COMMITTED_WRITE)


def verdict(job: JobSteps) -> Verdict:
    """This is the table "When a job is done" of docs/reference/clients.md. A failure that was
    followed by a committed write is no longer among the steps."""
    if job.has_called_finish:
        return Verdict.DONE_IF_FINISH_COMMITTED
    if job.was_cancelled:
        return Verdict.DUE_BY_CANCELLATION
    if job.has(Result.FAILED):
        return Verdict.DUE_BY_LAST_TRANSACTION
    if not job.has(Result.FORGIVABLE):
        return Verdict.DONE
    if job.has_committed_write:
        return Verdict.DONE_DESPITE_FAILURE
    return Verdict.DUE_WITHOUT_COMMITTED_WRITE


async def mark(job: JobSteps, lease: Lease, run: Run) -> bool:
    """Returns whether the run is done. The database checks the key, and the steps whose end nobody
    has seen. With the step `failed` it marks nothing, but tells whether `finish` has committed."""
    job.note_return()
    if verdict(job) not in (Verdict.DONE, Verdict.DONE_DESPITE_FAILURE):
        return await job.mark(run, lease.me, FAILED)
    steps = [step for step in job.steps() if step.result is not Result.FORGIVABLE]
    return await job.mark(run, lease.me, as_text(steps))


def caught_failure(steps: list[Step]) -> str:
    code = next((step.sqlstate for step in reversed(steps) if step.sqlstate), "")
    return f"a transaction failed with {code}" if code else "a transaction was rolled back"


def warn_of_failure(job: JobSteps, lease: Lease) -> None:
    """Call when the run is done."""
    if verdict(job) is Verdict.DONE_DESPITE_FAILURE:
        lease.log(logging.WARNING, "done-despite-failure",
                  "%s of %s is done, although %s and the hook has seen no later write commit",
                  job.describe(), describe(*lease.name), caught_failure(job.steps()))


def not_done(job: JobSteps) -> FenceError:
    if (found := verdict(job)) is Verdict.DONE_IF_FINISH_COMMITTED:
        why = "the transaction given to finish was rolled back; a retry must call finish again"
    elif found is Verdict.DUE_BY_CANCELLATION:
        why = ("its task was cancelled, so the work may have stopped halfway; let CancelledError"
               " leave the work, or call finish if the job is done all the same")
    elif found is Verdict.DUE_WITHOUT_COMMITTED_WRITE:
        why = (f"{caught_failure(job.steps())}, and the hook has seen no write of the job commit;"
               " make a write succeed and commit, or call finish if the job needs none")
    else:
        why = ("a transaction of the job is still open or was rolled back, perhaps after an ignored"
               " error, or the server has crashed since; commit the job's last transaction, or call"
               " finish first in the one that completes the job")
    return FenceError(f"{job.describe()} is not done, because {why}")
