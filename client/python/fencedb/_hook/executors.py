"""Carries the current owners into a ThreadPoolExecutor whose with statement is inside their block.

That with statement waits for the calls. Other threads may outlive the block, which would refuse
their writes, so they inherit no owner, even where threads inherit their context."""
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial, wraps
from threading import Thread
from typing import Any

from .._connection.connection import is_a
from .._current import Scope, also_within, only_within, visible_scopes
from .copies import THIS_COPY

AT_ENTER = f"_fence_scopes_{THIS_COPY}"  # An executor keeps the scopes of its with statement here.


def call_within(carried: tuple[Scope, ...], function: Callable[..., Any], /, *arguments: Any,
                **options: Any) -> Any:
    with also_within(carried):
        return function(*arguments, **options)


def start_threads_without_scopes() -> None:
    """It is `start` that copies the context, and a block may start the thread of a shared pool."""
    kind: Any = Thread
    start = kind.start

    @wraps(start)
    def on_start(thread: Thread) -> Any:
        with only_within(()):
            return start(thread)

    kind.start = on_start


@cache
def hook() -> None:
    if sys.flags.thread_inherit_context:
        start_threads_without_scopes()
    kind: Any = ThreadPoolExecutor
    enter, submit = kind.__enter__, kind.submit

    @wraps(enter)
    def on_enter(executor: Any) -> Any:
        # Another interpreter gets its calls as pickles, and cannot share an owner.
        if not is_a(executor, "concurrent.futures.interpreter", "InterpreterPoolExecutor"):
            setattr(executor, AT_ENTER, visible_scopes())
        return enter(executor)

    @wraps(submit)
    def on_submit(executor: Any, function: Any, /, *arguments: Any, **options: Any) -> Any:
        at_enter = getattr(executor, AT_ENTER, ())
        if carried := tuple(one for one in visible_scopes() if one in at_enter):
            function = partial(call_within, carried, function)
        return submit(executor, function, *arguments, **options)

    kind.__enter__, kind.submit = on_enter, on_submit
