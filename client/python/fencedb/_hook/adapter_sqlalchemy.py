"""The hook for SQLAlchemy. docs/internals/hooks.md lists what it replaces.

Under asyncio, SQLAlchemy calls it in a greenlet, where a blocking call waits for the event loop."""
from collections.abc import Awaitable, Callable
from contextlib import closing
from functools import lru_cache, partial, wraps
from importlib import import_module
from typing import Any

from .._connection import statements as sql
from .._connection.connection import first
from .._connection.postgresql import BROKEN, IDLE, INERROR, INTRANS
from .._connection.transient_errors import driver_error
from .._current import scopes, unfenced
from .._errors import FenceError, SetupError
from .._transaction.application_drivers import Joined
from .._transaction.control import COMMIT, ROLLBACK, Control, Kind
from . import adapter_sqlalchemy_orm as orm_changes
from .assert_statement import through_hook
from .connection_state import HookedConnection, require_names
from .copies import is_in_foreign_block, reserve
from .pipeline_psycopg import can_pipeline, is_original
from .stale_sqlalchemy import keep_reading, watch_objects

EXECUTES = "do_execute", "do_executemany", "do_execute_no_params"
ENDS = {"do_commit": COMMIT, "do_rollback": ROLLBACK, "do_close": ROLLBACK, "do_terminate": None}
TWO_PHASE = {"do_begin_twophase": Control(Kind.BEGIN), "do_rollback_twophase": ROLLBACK}


async def wait_in_greenlet(awaitable: Awaitable[Any]) -> Any:
    return import_module("sqlalchemy.util").await_only(awaitable)


def is_own_execute(sender: Any) -> bool:
    return is_original(sender, "sqlalchemy") and sender.__name__ != "do_executemany"


class SyncConnection(HookedConnection):
    def to_pipeline(self, cursor: Any, sender: Any) -> Any:
        is_direct = is_own_execute(sender) and can_pipeline(cursor, cursor.execute, self.db)
        return self.db if is_direct else None


class AsyncPsycopgConnection(HookedConnection):
    """Its `db` is SQLAlchemy's adapter."""

    wait = staticmethod(wait_in_greenlet)

    def to_pipeline(self, cursor: Any, sender: Any) -> Any:
        db, inner = self.db.driver_connection, getattr(cursor, "_cursor", None)
        is_direct = is_own_execute(sender) and is_original(cursor.execute, "sqlalchemy")
        return db if is_direct and inner and can_pipeline(inner, inner.execute, db) else None

    async def run(self, query: sql.Sql, *values: object) -> Any:
        return await wait_in_greenlet(Joined(self.db.driver_connection).run(query, *values))


class AsyncpgConnection(HookedConnection):
    """Its statements go through SQLAlchemy's adapter, which sends BEGIN only before one."""

    wait = staticmethod(wait_in_greenlet)
    has_failed = False

    def status(self) -> int:
        if (driver := self.db.driver_connection).is_closed():
            return BROKEN
        return IDLE if not driver.is_in_transaction() else INERROR if self.has_failed else INTRANS

    def autocommits(self) -> bool:
        """The adapter does not notice a COMMIT in SQL."""
        return bool(self.db.autocommit or self.db._transaction)

    def note_result(self, error: BaseException | None) -> None:
        """An error that asyncpg itself has found has a SQLSTATE too, but no severity."""
        self.has_failed = error is not None and (
            self.has_failed or bool(getattr(driver_error(error), "severity", None)))

    async def run(self, query: sql.Sql, *values: object) -> Any:
        with closing(self.db.cursor()) as cursor:
            cursor.execute(query.numbered, values)
            return first(cursor.fetchall())

    def discard(self) -> None:
        self.db.driver_connection.terminate()


class Hook:
    """The hook of one dialect, which belongs to an engine and to its copies with other options."""

    def __init__(self, dialect: Any) -> None:
        self.require_owner = False
        self.connection_class = (SyncConnection if not dialect.is_async else
                                 AsyncpgConnection if dialect.driver == "asyncpg" else
                                 AsyncPsycopgConnection)
        # A DBAPI connection takes no attribute, so its id is the key while it is in a transaction.
        self.states: dict[int, HookedConnection] = {}

    def is_idle(self) -> bool:
        """Whether no connection can need the hook. It saves creating a state for each statement."""
        return not (self.states or self.require_owner or scopes.get() or is_in_foreign_block())

    def state_of(self, connection: Any) -> HookedConnection:
        db = getattr(connection, "dbapi_connection", connection)  # The pool lends a proxy.
        return self.states.get(id(db)) or self.connection_class(db, self.require_owner)

    def call(self, hooked: HookedConnection, query: Any, own: Callable[[], object],
             cursor: Any = None, sender: Any = None) -> None:
        self.states[id(hooked.db)] = hooked
        try:
            through_hook(hooked, query, own, cursor, sender)
        finally:
            if not hooked.has_owned_transaction() and not hooked.is_in_call():
                self.states.pop(id(hooked.db), None)

    def end(self, control: Control | None, own: Callable[[Any], object], connection: Any) -> None:
        if self.is_idle():
            own(connection)
            return
        hooked = self.state_of(connection)
        if control is COMMIT or control and hooked.has_owned_transaction():
            return self.call(hooked, control, partial(own, connection))
        try:
            own(connection)
        finally:
            # A terminated connection may be busy, and the garbage collector has no greenlet.
            if hooked.has_owned_transaction():
                hooked.wait = None
                self.call(hooked, ROLLBACK, lambda: None)

    def two_phase(self, control: Control, own: Callable[..., object], connection: Any, *rest: Any,
                  **options: Any) -> None:
        """If the hook missed this, a new transaction would pass for the last, asserted one."""
        self.call(self.state_of(connection.connection), control,
                  partial(own, connection, *rest, **options))

    def handle_error(self, context: Any) -> None:
        connection = context.connection
        if not connection or connection.closed or connection.invalidated:
            return
        hooked = self.state_of(connection.connection)
        hooked.note_result(context.original_exception)  # A fetch can fail too.
        if isinstance(context.original_exception, FenceError) and hooked.status() == BROKEN:
            context.is_disconnect, context.invalidate_pool_on_disconnect = True, False


@lru_cache(maxsize=None)
def listener_for(event: str) -> Callable[..., bool]:
    """It calls the event's other listeners itself, because any of them may run the statement."""
    def listener(cursor: Any, statement: str, *rest: Any) -> bool:
        def execute() -> None:
            if not any(other(cursor, statement, *rest) for other in others):
                getattr(dialect, event)(cursor, statement, *rest)

        dialect: Any = getattr(context := rest[-1], "dialect", None)
        if not (found := getattr(dialect, orm_changes.HOOK, None)) or found.is_idle():
            return False
        if not (hooked := found.state_of(context.root_connection.connection)).needs_hook():
            return False
        others = [one for one in getattr(dialect.dispatch, event) if one is not listener]
        found.call(hooked, statement, execute, cursor, None if others else getattr(dialect, event))
        return True
    return listener


@lru_cache(maxsize=None)
def watch_sessions() -> None:
    """No public event reports every change of an object."""
    orm, listen = import_module("sqlalchemy.orm"), import_module("sqlalchemy.event").listen
    modified, attach = orm.InstanceState._modified_event, orm.Session._before_attach
    flush = orm.Session._flush

    @wraps(modified)
    def on_modified(state: Any, *arguments: Any, **options: Any) -> Any:
        orm_changes.note_change(state)
        if options.get("is_userland"):
            keep_reading(state, arguments[1])
        return modified(state, *arguments, **options)

    @wraps(attach)
    def on_attach(session: Any, state: Any, *rest: Any) -> Any:
        orm_changes.note_change(state, session)
        return attach(session, state, *rest)

    @wraps(flush)
    def on_flush(session: Any, *arguments: Any, **options: Any) -> Any:
        with orm_changes.with_their_owners(session):
            return flush(session, *arguments, **options)

    orm.InstanceState._modified_event, orm.Session._before_attach = on_modified, on_attach
    orm.Session._flush = on_flush
    listen(orm.Session, "before_flush", lambda session, *_: orm_changes.refuse_late(session))
    listen(orm.Session, "after_transaction_end", lambda session, _: orm_changes.pending(session))
    watch_objects()


def require_support(dialect: Any) -> None:
    number, orm = import_module("sqlalchemy").__version__, import_module("sqlalchemy.orm")
    if number.startswith("1."):
        raise SetupError(f"follow_owner needs SQLAlchemy 2 or later, not {number}")
    if dialect.driver not in ("psycopg", "psycopg2", "asyncpg"):
        raise SetupError("follow_owner needs PostgreSQL with psycopg, psycopg2 or asyncpg, not"
                         f" {dialect.name}+{dialect.driver}")
    require = partial(require_names, f"SQLAlchemy {number}")
    require(dialect, *EXECUTES, *ENDS, *TWO_PHASE, "initialize")
    require(dialect.dispatch.do_execute, "parent_listeners")
    require(import_module("sqlalchemy.util"), "await_only", "greenlet_spawn")
    require(orm.InstanceState, "_modified_event")
    require(orm.Session, "_before_attach", "_flush", "_merge")
    if dialect.driver == "asyncpg":
        module = import_module("sqlalchemy.dialects.postgresql.asyncpg")
        require(getattr(module, "AsyncAdapt_asyncpg_connection", None), "_transaction")


def hook(engine: Any, require_owner: bool) -> None:
    dialect = engine.dialect
    if not (found := getattr(dialect, orm_changes.HOOK, None)):
        require_support(dialect)
        reserve(dialect)
        watch_sessions()
        setattr(dialect, orm_changes.HOOK, found := Hook(dialect))
        import_module("sqlalchemy.event").listen(dialect, "handle_error", found.handle_error)
        for event in EXECUTES:  # `listen` cannot insert before the listeners of the class.
            listeners = getattr(dialect.dispatch, event).parent_listeners
            if listener_for(event) not in listeners:
                listeners.appendleft(listener_for(event))
        for name, control in ENDS.items():
            setattr(dialect, name, partial(found.end, control, getattr(dialect, name)))
        for name, control in TWO_PHASE.items():
            setattr(dialect, name, partial(found.two_phase, control, getattr(dialect, name)))
        dialect.initialize = unfenced()(dialect.initialize)
    found.require_owner |= require_owner
