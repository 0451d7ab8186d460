"""The hook for Django. docs/internals/hooks.md lists what it replaces.

Each thread has its own DatabaseWrapper, so the methods are replaced in the backend's class, and
look at the alias."""
import inspect
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import lru_cache, partial, wraps
from importlib import import_module
from typing import Any

from .._connection import statements as sql
from .._current import Scope, also_within, only_within, scopes
from .._errors import FenceError, SetupError
from .._lease.session_state import all_sessions
from .._logger import warn_once
from .._runtime import run_blocking
from .._transaction.control import COMMIT, ROLLBACK, STATEMENT, statements_in, text_of
from .._transaction.watched_connection import MOST_CLASSES
from .assert_statement import HookedCall, through_hook
from .connection_state import HookedConnection, require_names
from .copies import reserve
from .current_block import Block, current_blocks
from .pipeline_psycopg import can_pipeline, is_original
from .stale_django import watch_models
from .stale_objects import savepoints_of

aliases: dict[str, bool] = {}  # Each hooked alias has its require_owner here.
Own = Callable[..., Any]  # This is Django's method, bound to its object.
# It is set while a callback of on_commit runs without the block in which it was registered.
outlasted_block: ContextVar[Block | None] = ContextVar("fencedb_outlasted_block", default=None)
OVERWRITE = re.compile(r"(UPDATE|DELETE|MERGE)\b", re.I)


class DjangoConnection(HookedConnection):
    def __init__(self, wrapper: Any) -> None:
        super().__init__(wrapper.connection, False)
        self.wrapper = wrapper

    def to_pipeline(self, cursor: Any, sender: Any) -> Any:
        is_direct = is_original(sender, "django") and sender.__name__ == "_execute"
        return self.db if is_direct and can_pipeline(cursor, cursor.execute, self.db) else None

    def never_commits(self) -> bool:
        return is_in_test_case(self.wrapper)

    async def run(self, query: sql.Sql, *values: object) -> Any:
        with self.wrapper.wrap_database_errors:
            return await super().run(query, *values)

    def discard(self) -> None:
        self.db.close()
        self.wrapper.close()


def is_in_test_case(wrapper: Any) -> bool:
    return any(block._from_testcase for block in wrapper.atomic_blocks)


def state_of(wrapper: Any) -> HookedConnection:
    """Between connections it returns the last one's, because old cursors still refer to that."""
    hooked: HookedConnection | None = vars(wrapper).get("_fence_hooked")
    if not hooked or wrapper.connection is not None and hooked.db is not wrapper.connection:
        hooked = wrapper._fence_hooked = DjangoConnection(wrapper)
    hooked.require_owner = aliases[wrapper.alias]
    return hooked


def execute(cursor: Any, own: partial[Any], query: Any, *rest: Any) -> Any:
    cursor.db.validate_no_broken_transaction()  # Its error is clearer than the assertion's.
    result = through_hook(state_of(cursor.db), query, partial(own, query, *rest), cursor.cursor,
                          own.func)
    if (block := outlasted_block.get()) and not scopes.get():
        warn_if_it_overwrites(block, cursor, query)
    return result


def warn_if_it_overwrites(block: Block, cursor: Any, query: Any) -> None:
    """An INSERT stays silent, because callbacks queue their tasks that way."""
    tag = getattr(cursor.cursor, "statusmessage", None) or ""  # It tells what follows a WITH.
    if any(map(OVERWRITE.match, [tag, *statements_in(text_of(query, cursor.db.connection))])):
        warn_once("an on_commit callback has sent an UPDATE, DELETE or MERGE after its block in"
                  f" namespace '{block.ownership.lease.name[0]}' had ended, so it can overwrite the"
                  " key's next owner",
                  "write in the transaction, or take the key again in the callback; if the write"
                  " needs no key, run it in fencedb.unfenced()")


def call(cursor: Any, own: Own, *arguments: Any, **options: Any) -> Any:
    return through_hook(state_of(cursor.db), STATEMENT, partial(own, *arguments, **options))


@contextmanager
def copy(cursor: Any, own: Own, *arguments: Any, **options: Any) -> Iterator[Any]:
    with HookedCall(state_of(cursor.db), STATEMENT), own(*arguments, **options) as value:
        yield value


def stream(cursor: Any, own: Own, *arguments: Any, **options: Any) -> Iterator[Any]:
    with HookedCall(state_of(cursor.db), STATEMENT):
        yield from own(*arguments, **options)


@lru_cache(MOST_CLASSES)
def hooked_cursor(base: Any, driver_class: Any) -> type:
    def through(way: Own, name: str) -> Own:
        def method(cursor: Any, *arguments: Any, **options: Any) -> Any:
            own = (partial(getattr(base, name), cursor) if hasattr(base, name)
                   else getattr(cursor.cursor, name))
            return way(cursor, own, *arguments, **options)
        return method

    ways: dict[str, Own] = {
        "_execute": execute, "_executemany": execute, "callproc": call, "copy_expert": call,
        "copy_from": call, "copy_to": call, "copy": copy, "stream": stream}
    return type(base.__name__, (base,), {name: through(way, name) for name, way in ways.items()
                                         if hasattr(base, name) or hasattr(driver_class, name)})


def prepare_cursor(wrapper: Any, own: Own, driver_cursor: Any) -> Any:
    state_of(wrapper)
    cursor = own(driver_cursor)
    cursor.__class__ = hooked_cursor(cursor.__class__, driver_cursor.__class__)
    return cursor


def connect(wrapper: Any, own: Own) -> None:
    """The receivers of connection_created need no owner, and must not be left half done."""
    try:
        with only_within((Scope(), *current_blocks())):  # This leaves out a skipped job.
            own()
    except FenceError:
        wrapper.close()
        raise


def commit(wrapper: Any, own: Own) -> None:
    try:
        if wrapper.connection is None:
            own()
        else:
            through_hook(state_of(wrapper), COMMIT, own)
        savepoints_of(wrapper).end(has_committed=True)
    except FenceError:
        # atomic does this only after Django's errors. It drops the callbacks of on_commit.
        try:
            wrapper.rollback()
        except Exception:
            wrapper.close()
        raise


def roll_back(wrapper: Any, own: Own) -> None:
    savepoints_of(wrapper).end(has_committed=False)
    if wrapper.connection is None or not (hooked := state_of(wrapper)).has_owned_transaction():
        own()
        return
    try:
        through_hook(hooked, ROLLBACK, own)
    except FenceError as loss:  # After the error below, atomic closes the connection.
        raise import_module("django.db").OperationalError(str(loss)) from loss


def set_savepoint(wrapper: Any, own: Own, sid: str) -> None:
    own(sid)
    savepoints_of(wrapper).begin(sid)


def roll_back_to(wrapper: Any, own: Own, sid: str) -> None:
    own(sid)
    savepoints_of(wrapper).return_to(sid)


class Callback:
    """A callback of on_commit. It runs in the scopes in which it was registered, except for the
    blocks that its transaction has outlasted, whose keys the commit has released."""

    def __init__(self, function: Own) -> None:
        self.__wrapped__, self._scopes = function, scopes.get()
        self._open = [one for one in self._scopes if isinstance(one, Block) and not one.ended]

    def __call__(self) -> Any:
        # A lost owner stays refused, and so does a task or a thread that has outlived its block.
        outlasted = [one for one in self._open
                     if one.ended and not one.ownership.lease.lost and one not in scopes.get()]
        token = outlasted_block.set(outlasted[-1] if outlasted else outlasted_block.get())
        try:
            with also_within(tuple(one for one in self._scopes if one not in outlasted)):
                return self.__wrapped__()
        finally:
            outlasted_block.reset(token)

    def __getattr__(self, name: str) -> Any:
        """Django logs the name of a callback that fails, and a partial has only its text. To take
        that text earlier would evaluate a QuerySet among its arguments."""
        function = self.__getattribute__("__wrapped__")
        if name == "__qualname__" and not hasattr(function, name):
            return str(function)
        return getattr(function, name)


def on_commit(wrapper: Any, own: Own, func: Any, *rest: Any, **options: Any) -> None:
    """A TestCase runs its callbacks late, even those that would otherwise run inside the block."""
    if scopes.get() and callable(func) and not is_in_test_case(wrapper):
        func = Callback(func)
    own(func, *rest, **options)


def destroy_test_db(creation: Any, own: Own, *arguments: Any, **options: Any) -> Any:
    """The connections of a module's Session would make DROP DATABASE fail."""
    ending = f"/{creation.connection.settings_dict['NAME']}"
    for session in all_sessions():
        if session.pool.place.endswith(ending) and not session.runtime.awaits:
            run_blocking(session.close())
    return own(*arguments, **options)


REPLACED: dict[str, Own] = {
    "connect": connect, "_prepare_cursor": prepare_cursor, "_commit": commit,
    "_rollback": roll_back, "_close": roll_back, "on_commit": on_commit,
    "_savepoint": set_savepoint, "_savepoint_rollback": roll_back_to}


def replace(kind: Any, name: str, way: Own, alias_of: Callable[[Any], str]) -> None:
    if getattr(own := inspect.getattr_static(kind, name), "_fence_way", None) is way:
        return
    is_inherited = name not in vars(kind)

    @wraps(own)
    def method(self: Any, *arguments: Any, **options: Any) -> Any:
        # A tracer, a test or the hook of another alias may have patched the base class since.
        bound = getattr(super(kind, self), name) if is_inherited else own.__get__(self)
        if alias_of(self) in aliases and getattr(bound, "_fence_way", None) is not way:
            return way(self, bound, *arguments, **options)
        return bound(*arguments, **options)
    vars(method)["_fence_way"] = way
    setattr(kind, name, method)


def hook(connection: Any, require_owner: bool) -> None:
    django, db = import_module("django"), import_module("django.db")
    version = f"Django {django.__version__}"
    wrapper = connection.ops.connection  # django.db.connection is only a proxy for it.
    if django.VERSION < (5, 2):
        raise SetupError(f"follow_owner needs Django 5.2 or later, not {django.__version__}")
    if (driver := getattr(getattr(wrapper, "Database", None), "__name__", wrapper.vendor)) not in (
            "psycopg", "psycopg2"):
        raise SetupError(f"follow_owner needs PostgreSQL with psycopg 2 or 3, but the alias"
                         f" {wrapper.alias!r} has {driver}")
    require_names(version, wrapper, *REPLACED, "atomic_blocks", "wrap_database_errors",
                  "validate_no_broken_transaction")
    require_names(version, wrapper.creation, "destroy_test_db")
    require_names(version, db.backends.utils.CursorWrapper, "_execute", "_executemany")
    require_names(version, db.transaction.atomic(), "_from_testcase")
    reserve(type(wrapper))
    watch_models(version, aliases)
    for name, way in REPLACED.items():
        replace(type(wrapper), name, way, lambda one: str(one.alias))
    replace(type(wrapper.creation), "destroy_test_db", destroy_test_db,
            lambda one: str(one.connection.alias))
    aliases[wrapper.alias] = aliases.get(wrapper.alias) or require_owner


async def close_old_connections(awaits: bool) -> None:
    """Django does this around each request, and nothing would do it for a handle's work."""
    def close_them() -> None:
        for wrapper in sys.modules["django.db"].connections.all():
            if not wrapper.in_atomic_block:  # Under asyncio, other tasks share the thread.
                wrapper.close_if_unusable_or_obsolete()

    if "django.db" in sys.modules and sys.modules["django.conf"].settings.configured:
        if awaits:
            await import_module("asgiref.sync").sync_to_async(close_them)()
        else:
            close_them()
