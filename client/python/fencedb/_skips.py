"""Takes a job's key if the job is due, and otherwise logs why it is skipped."""
import inspect
import logging
from collections.abc import Callable

from ._arguments import Duration, seconds
from ._current import scopes
from ._hook.current_block import Block
from ._lease.campaign import acquire
from ._lease.job import Answer, describe_tick
from ._lease.own_traces import OwnTraces
from ._logger import describe, log_event
from ._transaction.ownership import Ownership

OnOvertaken = Callable[[int], object]
"""Gets the later tick that made `Session.once` skip a job."""


async def is_due(ownership: Ownership, wait: Duration | None,
                 on_overtaken: OnOvertaken | None = None) -> bool:
    """Acquires the key, unless the job is to be skipped."""
    awaits = ownership.session.runtime.awaits
    if on_overtaken is not None and (not callable(on_overtaken) or not awaits
                                     and inspect.iscoroutinefunction(on_overtaken)):
        raise TypeError("on_overtaken must be a function; an async one needs AsyncSession")
    answer = await acquire(ownership, seconds("wait", wait))
    if answer["owned"]:
        return True
    log_not_due(ownership, answer, warn_if_overtaken=on_overtaken is None)
    if on_overtaken is not None and answer["state"] == "overtaken":
        if inspect.isawaitable(result := on_overtaken(int(answer["tick"]))) and awaits:
            await result
    return False


def log_not_due(ownership: Ownership, answer: Answer, warn_if_overtaken: bool) -> None:
    assert ownership.job
    job = ownership.job
    if answer["state"] == "overtaken":
        log_skip(ownership, f"the later {describe_tick(int(answer['tick']))} is done",
                 warn_if_overtaken)
    elif job.interval_ms is None or answer.get("tick") == str(job.tick):
        log_skip(ownership, "it is done")
    else:
        log_skip(ownership, f"it last ran less than {job.interval_ms / 1000:.15g} s ago")


def log_skip(ownership: Ownership, reason: str, warn_of_overtaking: bool = False) -> None:
    assert ownership.job
    namespace, key = ownership.lease.name
    level = logging.WARNING if warn_of_overtaking else logging.INFO
    if is_held_by_caller(ownership):
        level = logging.WARNING
        reason += "; the caller itself holds the key, so give this job a key of its own"
    log_event(level, "overtaken" if warn_of_overtaking else "skipped",
              {"label": ownership.session.label, "namespace": namespace, "key": key},
              "skipped %s of %s, because %s", ownership.job.describe(),
              describe(namespace, key), reason)


def is_held_by_caller(ownership: Ownership) -> bool:
    traces = OwnTraces(ownership, ownership.session.runtime.me(), endless=True)
    return bool(traces.deadlock()) or any(  # A task inside a block has not acquired its key.
        isinstance(scope, Block) and scope.holds(ownership.session, ownership.lease.name)
        for scope in scopes.get())
