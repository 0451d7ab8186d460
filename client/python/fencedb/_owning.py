"""The decorator that runs a function as the owner of a key."""
import inspect
import re
from annotationlib import Format
from collections.abc import Callable
from datetime import date
from decimal import Decimal
from enum import Enum
from functools import wraps
from string import Formatter
from typing import Any
from uuid import UUID

from ._arguments import Duration, Key, Tick, key_text, schedule, seconds, short_text, tick_number
from ._async_owner import AsyncOwner
from ._current import require_function, unless_generator
from ._errors import Contended
from ._hook.current_block import current_blocks
from ._lease.campaign import acquire
from ._lease.job import Job
from ._lease.session_state import SessionState
from ._logger import warn_once
from ._owner import Owner
from ._runtime import run_blocking
from ._skips import is_due, log_skip
from ._transaction.ownership import Ownership

WRONG_KIND = "owning needs AsyncSession for an async function, and Session for a plain one"
WRONG_ORDER = "put owning below that decorator"
# A worker finds these in its queue's registry, so it never calls a decorator above them.
TASKS = {"celery.app.task.Task", "django.tasks.base.Task", "dramatiq.actor.Actor",
         "huey.api.TaskWrapper", "procrastinate.tasks.Task",
         "taskiq.decor.AsyncTaskiqDecoratedTask"}
COMMAND, GROUP = "click.core.Command", "click.core.Group"


def classes_of(value: object) -> set[str]:
    """Unlike `type`, `__class__` looks through a proxy, such as that of Celery's shared_task."""
    return {f"{one.__module__}.{one.__name__}" for one in value.__class__.__mro__}


def check_order(function: Any) -> None:
    """Looks for a decorator below `owning` that has registered the function without it."""
    inner = inspect.unwrap(function, stop=lambda one: classes_of(one) & {*TASKS, COMMAND})
    if tasks := (classes := classes_of(inner)) & TASKS:
        raise TypeError(f"owning stands above the decorator of a {tasks.pop()}, which a worker"
                        f" would run without its key; {WRONG_ORDER}")
    if COMMAND in classes and GROUP not in classes:  # A direct call of the result does get the key.
        warn_once(f"owning stands above the decorator of the command '{inner.name}', which a group"
                  " of click would run without its key", WRONG_ORDER)


def signature_of(function: Callable[..., Any], **options: Any) -> inspect.Signature:
    # Otherwise this would evaluate annotations whose names exist only for a type checker.
    return inspect.signature(function, annotation_format=Format.FORWARDREF, **options)


class KeyFormatter(Formatter):
    """Another object's text may differ between processes, which would then own different keys."""

    def get_field(self, field_name: str, args: Any, kwargs: Any) -> Any:
        try:
            value, root = super().get_field(field_name, args, kwargs)
        except (AttributeError, LookupError) as error:
            raise TypeError(f"the key's field {{{field_name}}} does not exist: {error}") from None
        if not isinstance(value := value.value if isinstance(value, Enum) else value,
                          (str, int, UUID, date, Decimal)):
            raise TypeError(f"the key's field {{{field_name}}} must be a str, an int, a UUID, a"
                            f" date or a Decimal, not {type(value).__name__}")
        return value, root


class Owning:
    def __init__(self, session: SessionState, namespace: str, key: Key, wait: Duration | None,
                 max_hold: Duration | None, min_interval: Duration | None,
                 tick: Callable[[], Tick] | None) -> None:
        self.session, self.namespace = session, short_text("namespace", namespace)
        self.pattern = key_text(key)
        self.wait, self.max_hold = seconds("wait", wait), seconds("max_hold", max_hold)
        if tick is not None and (not callable(tick) or inspect.iscoroutinefunction(tick)):
            raise TypeError("tick must be a plain function, which owning calls at each call; pass"
                            " the function without calling it")
        self.tick, self.is_job = tick, tick is not None or min_interval is not None
        self.interval_ms = None if min_interval is None else schedule(None, min_interval)[1]

    def decorate(self, function: Any) -> Any:
        check_order(function)
        require_function("owning", function)
        if inspect.iscoroutinefunction(function) != self.session.runtime.awaits:
            raise TypeError(WRONG_KIND)
        signature = signature_of(function)
        for _, field, _, _ in Formatter().parse(self.pattern):
            if field is not None and re.split(r"[.\[]", field)[0] not in signature.parameters:
                raise TypeError(f"the key's field {{{field}}} is none of the function's parameters:"
                                f" {', '.join(signature.parameters) or 'it has none'}; for one of"
                                " **options, write {options[name]}")

        def plain(*arguments: Any, **options: Any) -> Any:
            if not (ownership := self.needed(signature.bind(*arguments, **options))):
                return function(*arguments, **options)
            if run_blocking(self.get(ownership)):
                with Owner[Any]._of(ownership):
                    return eager(function(*arguments, **options))

        async def awaiting(*arguments: Any, **options: Any) -> Any:
            if not (ownership := self.needed(signature.bind(*arguments, **options))):
                return await function(*arguments, **options)
            if await self.get(ownership):
                async with AsyncOwner[Any]._of(ownership):
                    return eager(await function(*arguments, **options))
        return wraps(function)(awaiting if self.session.runtime.awaits else plain)

    def needed(self, call: inspect.BoundArguments) -> Ownership | None:
        """None if the call joins the key's current owner."""
        call.apply_defaults()
        key = KeyFormatter().vformat(self.pattern, (), call.arguments)
        if self.is_job:
            tick = None if self.tick is None else tick_number(self.tick())
            return Ownership(self.session, self.namespace, key, self.max_hold,
                             Job(tick, self.interval_ms))
        for block in current_blocks():
            if block.holds(self.session, (self.namespace, key)):
                block.require()
                return None
        return Ownership(self.session, self.namespace, key, self.max_hold)

    async def get(self, ownership: Ownership) -> bool:
        if not self.is_job:
            return bool((await acquire(ownership, self.wait))["owned"])
        try:
            return await is_due(ownership, self.wait)
        except Contended as busy:
            if busy.detail.get("failover"):  # Nobody holds the key, so a skip would hide the wait.
                raise
            log_skip(ownership, f"{busy.detail.get('label') or 'another owner'} holds the key")
            return False


def eager(result: Any) -> Any:
    """Another decorator can hide what kind of function it has wrapped."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(WRONG_KIND)
    return unless_generator(result)
