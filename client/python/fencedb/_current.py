"""The with statements that enclose the running code, kept in a context variable."""
import inspect
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager
from contextvars import ContextVar
from functools import wraps
from typing import Any, cast

# All the functions that one of these decorators returns have the same code.
CONTEXT_MANAGERS = [cast(Any, one)(iter).__code__ for one in (contextmanager, asynccontextmanager)]


class Scope:
    """One with statement. That of `unfenced` has this very class, and hides those outside it."""

    def enter(self) -> None:
        self.token = scopes.set((*(one for one in scopes.get() if not self.replaces(one)), self))

    def replaces(self, outer: Scope) -> bool:
        return False

    def leave(self) -> bool:
        """False if this is not the context in which it was entered."""
        # Generators can end their scopes in any order, so the token's old value may be outdated.
        others = tuple(one for one in scopes.get() if one is not self)
        try:
            scopes.reset(self.token)
        except ValueError:
            return False
        finally:
            del self.token  # it refers to the context, and so to earlier scopes
            scopes.set(others)
        return True


scopes: ContextVar[tuple[Scope, ...]] = ContextVar("fencedb_scopes", default=())  # outermost first


def visible_scopes() -> list[Scope]:
    """Returns the scopes inside the innermost `unfenced`. The outermost comes first."""
    visible: list[Scope] = []
    for scope in scopes.get():
        visible = [] if type(scope) is Scope else [*visible, scope]
    return visible


@contextmanager
def only_within(chosen: tuple[Scope, ...]) -> Iterator[None]:
    token = scopes.set(chosen)
    try:
        yield
    finally:
        scopes.reset(token)


def also_within(carried: tuple[Scope, ...]) -> AbstractContextManager[None]:
    return only_within((*(one for one in scopes.get() if one not in carried), *carried))


@contextmanager
def unfenced() -> Iterator[None]:
    """Makes no owner current in its with statement, and in the tasks that are created there.

    Use it for VACUUM and other statements that cannot run in a transaction, for a task that should
    outlive its block, and to record that a key was lost. A transaction that has already asserted a
    key still needs that key to commit."""
    (scope := Scope()).enter()
    try:
        yield
    finally:
        scope.leave()


def carry[Function: Callable[..., Any]](function: Function) -> Function:
    """Returns a function that runs with the owners that are current now. Give it to a thread,
    which would otherwise run unfenced. A ThreadPoolExecutor needs it only if its with statement is
    not inside their block. Once that block has ended, the function's statements are refused.

    Args:
        function: A plain or async function. A generator function raises TypeError.
    """
    require_function("carry", function)
    carried = scopes.get()

    def plain(*arguments: Any, **options: Any) -> Any:
        with also_within(carried):
            return function(*arguments, **options)

    async def awaiting(*arguments: Any, **options: Any) -> Any:
        with also_within(carried):
            return await function(*arguments, **options)
    chosen: Any = awaiting if inspect.iscoroutinefunction(function) else plain
    return cast(Function, wraps(function)(chosen))


def require_function(caller: str, function: object) -> None:
    if not callable(function):
        raise TypeError(f"{caller} needs a function, not {type(function).__name__}")
    if (inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
            or getattr(function, "__code__", None) in CONTEXT_MANAGERS):
        raise TypeError(f"{caller} cannot take a generator, whose body would run without its owner")


def unless_generator[Result](result: Result) -> Result:
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError("the function has returned a generator, which would run without its owner")
    return result
