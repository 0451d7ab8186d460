"""Notes what SQLAlchemy's objects have read, and checks their saves by stale_objects.py's rule."""
from collections.abc import Callable, Iterable
from functools import lru_cache, partial
from importlib import import_module
from typing import Any, NamedTuple

from .adapter_sqlalchemy_orm import HOOK
from .copies import THIS_COPY
from .stale_objects import (CONTAINERS, MOST_MODELS, Own, Owners, Reading, after_read, after_save,
                            copy_of, covers, current_owners, is_expression, refuse, replace,
                            require_unchanged, savepoints_of, standing)

COLUMN_TYPE = ("SELECT pg_catalog.format_type(atttypid, atttypmod) FROM pg_catalog.pg_attribute"
               " WHERE attrelid = pg_catalog.to_regclass(pg_catalog.concat_ws('.',"
               " pg_catalog.quote_ident(:schema), pg_catalog.quote_ident(:table)))"
               " AND attname = CAST(:column AS text)")
# An object's state gets these attributes, which SQLAlchemy leaves out of its pickles.
ORIGIN = f"_fence_origin_{THIS_COPY}"  # This is also among the attributes of a query.
READINGS = f"_fence_readings_{THIS_COPY}"  # It has containers, and what was read or saved later.
MERGED = f"_fence_merged_{THIS_COPY}"  # It maps a field to the state from which merge has set it.


class Origin(NamedTuple):
    """All objects of a query share it. SQLAlchemy itself keeps the values that they have read."""

    database: object  # It is None unless the engine is hooked.
    owners: Owners | None  # It is None if the object was not loaded, but inserted or merged.


NOWHERE = Origin(None, None)


def database_of(bind: Any) -> object:
    if not hasattr(bind.dialect, HOOK):
        return None
    return bind.dialect, bind.engine.get_execution_options().get("schema_translate_map")


def origin_of(state: Any) -> Origin:
    origin: Origin = getattr(state, ORIGIN, NOWHERE)
    return origin


def columns_of(state: Any) -> dict[str, Any]:
    """Returns the columns to compare, by attribute. A version counter does that work itself."""
    if (mapper := state.mapper).version_id_col is not None:
        return {}
    return {one.key: column for one in mapper.column_attrs
            if getattr(column := one.columns[0], "table", None) is not None}


def reading_of(state: Any, key: str) -> Reading | None:
    """Returns None for a field that the program has set without reading it, and for a container
    that has no copy, since the program may have changed it in place."""
    if key in (readings := vars(state).get(READINGS, {})):
        return standing(readings[key])
    status = import_module("sqlalchemy.orm.base").LoaderCallableStatus
    value = state.committed_state.get(key, state.dict.get(key, status.NO_VALUE))
    if (owners := origin_of(state).owners) is None or isinstance(value, (status, *CONTAINERS)):
        return None
    return Reading(value, owners)


def keep(state: Any, key: str, reading: Reading | None) -> None:
    vars(state).setdefault(READINGS, {})[key] = reading


def keep_reading(state: Any, attribute: Any) -> None:
    """Call before flag_modified, which makes SQLAlchemy forget the value that it has read."""
    if attribute is not None and origin_of(state).database:
        keep(state, attribute.key, reading_of(state, attribute.key))


def forget(state: Any, keys: Iterable[str] | None) -> None:
    notes = vars(state)
    if keys is None:
        for name in ORIGIN, READINGS, MERGED:
            notes.pop(name, None)
    elif READINGS in notes:
        for key in keys:
            notes[READINGS].pop(key, None)
            notes.get(MERGED, {}).pop(key, None)


def note_query(own: Own, result: Any, /, context: Any) -> Any:
    """A query runs at once, but its result creates the objects only when it is read. The session
    is not asked for the engine, because a router may choose another one each time."""
    connection = getattr(getattr(result, "context", None), "root_connection", None)
    context.attributes[ORIGIN] = Origin(connection and database_of(connection), current_owners())
    return own(result, context)


@lru_cache(MOST_MODELS)
def container_keys(mapper: Any) -> list[str]:
    """Returns the attributes whose types can hold a container."""
    types = import_module("sqlalchemy.types")
    return [one.key for one in mapper.column_attrs
            if isinstance(one.columns[0].type, (types.Indexable, types.TypeDecorator))]


def on_load(state: Any, context: Any, keys: Iterable[str] | None = None) -> None:
    """This runs for every row, so only one with a container uses `vars`, which creates a dict."""
    if context is None:  # `merge` has none.
        return
    setattr(state, ORIGIN, origin := context.attributes.get(ORIGIN, NOWHERE))
    for key in container_keys(state.manager.mapper) if origin.database else ():
        if isinstance(value := state.dict.get(key), CONTAINERS) and (keys is None or key in keys):
            keep(state, key, Reading(copy_of(value), origin.owners))


def on_refresh(state: Any, context: Any, keys: Iterable[str] | None) -> None:
    if context is None:  # SQLAlchemy has computed the result of an UPDATE from the older values.
        for key in keys or ():
            if key in state.dict and (last := reading_of(state, key)):
                keep(state, key, last._replace(value=copy_of(state.dict[key])))
    elif hasattr(context, "attributes"):  # A composite sends this event without a query.
        origin = context.attributes.get(ORIGIN, NOWHERE)
        if keys is None or not hasattr(state, ORIGIN):
            forget(state, None)
            on_load(state, context, keys)
        elif origin.database:
            for key in state.dict.keys() & keys:
                vars(state).get(MERGED, {}).pop(key, None)
                keep(state, key, after_read(vars(state).get(READINGS, {}).get(key),
                                            state.dict[key], origin.owners or ()))


def written(state: Any) -> list[str]:
    """A merged value counts even if the row already has it, because two increments look so."""
    passive = import_module("sqlalchemy.orm.attributes").PASSIVE_NO_INITIALIZE
    merged = vars(state).get(MERGED, ())
    return [key for key in columns_of(state) if key in state.committed_state
            and (key in merged or state.get_history(key, passive).has_changes())]


def as_stored(connection: Any, column: Any, value: Any) -> Any:
    """It asks for the column's type, because a mapping often omits its precision."""
    sql = import_module("sqlalchemy")
    name = connection.scalar(sql.text(COLUMN_TYPE), {
        "schema": connection.schema_for_object(column.table), "table": column.table.name,
        "column": column.name})
    kind = column.type if name is None else type("Stored", (sql.types.UserDefinedType,), {
        "cache_ok": False, "get_col_spec": lambda self, **_: name})()
    cast = sql.cast(sql.literal(value, column.type), kind)
    return connection.scalar(sql.select(sql.type_coerce(cast, column.type)))


def name_of(state: Any) -> str:
    return f"{state.class_.__name__} {', '.join(map(str, state.identity))}"


def check(connection: Any, state: Any, keys: Iterable[str]) -> None:
    """Call before those fields are written. SQLAlchemy itself objects if the row is missing."""
    owners, columns, mapper = current_owners(), columns_of(state), state.mapper
    older = {columns[key]: [reading.value] for key in keys if (reading := reading_of(state, key))
             and not (covers(reading.owners, owners) or is_expression(state.dict.get(key)))}
    if not older or origin_of(state).database != database_of(connection):
        return
    query = import_module("sqlalchemy").select(*older).select_from(mapper.persist_selectable).where(
        *(column == value for column, value in zip(mapper.primary_key, state.identity)))
    if row := connection.execute(query).first():
        require_unchanged(name_of(state), older, dict(zip(older, row)),
                          partial(as_stored, connection))


def note_saved(session: Any, connection: Any, state: Any, keys: Iterable[str]) -> None:
    """The object from which `merge` has copied a field is saved too, and may be merged again."""
    if origin_of(state).database != (database := database_of(connection)):
        forget(state, None)
        setattr(state, ORIGIN, Origin(database, None))
    autocommits = connection.connection.dbapi_connection.autocommit
    outcome, owners = None if autocommits else savepoints_of(session).current(), current_owners()
    merged = vars(state).pop(MERGED, {})
    for key in keys:
        value = state.dict.get(key)
        for one in filter(None, (state, merged.get(key))):
            keep(one, key, None if is_expression(value) else
                 after_save(reading_of(one, key), value, owners, outcome))


def before_update(mapper: Any, connection: Any, state: Any) -> None:
    if origin_of(state).database and current_owners():
        check(connection, state, written(state))


def after_update(mapper: Any, connection: Any, state: Any) -> None:
    if database_of(connection):
        note_saved(state.session, connection, state, written(state))


def before_insert(mapper: Any, connection: Any, state: Any) -> None:
    """`merge` inserts an object anew if it does not find its row."""
    for source in vars(state).get(MERGED, {}).values():
        database, owners = origin_of(source)
        if (owners is not None and not covers(owners, current_owners()) and not source.was_deleted
                and database == database_of(connection)):
            refuse(name_of(source), "its row has been deleted since")


def after_insert(mapper: Any, connection: Any, state: Any) -> None:
    forget(state, None)
    if database_of(connection):
        note_saved(state.session, connection, state,
                   columns_of(state).keys() - state.expired_attributes)


def merge(own: Own, session: Any, source: Any, *rest: Any, **options: Any) -> Any:
    """The session's object takes over what `source` has read, together with its values."""
    merged = own(session, source, *rest, **options)
    state, database = import_module("sqlalchemy").inspect(merged), origin_of(source).database
    if (state is not source and database and source.key
            and vars(state).setdefault(ORIGIN, Origin(database, None)).database == database):
        for key in columns_of(source).keys() & source.dict.keys():
            if reading := reading_of(source, key):
                keep(state, key, reading)
                if key in state.committed_state:
                    vars(state).setdefault(MERGED, {})[key] = source
    return merged


def bulk_save_objects(own: Own, session: Any, objects: Any, return_defaults: bool = False,
                      update_changed_only: bool = True, *rest: Any, **options: Any) -> Any:
    """It sends no events, and also writes a field that was set to its old value."""
    objects, saves = list(objects), []
    for state in map(import_module("sqlalchemy").inspect, objects):
        if state.key and origin_of(state).database:
            connection = session.connection(bind_arguments={"mapper": state.mapper})
            keys = columns_of(state).keys() & (state.committed_state if update_changed_only
                                               else state.dict).keys()
            if database_of(connection):
                check(connection, state, keys)
                saves.append((connection, state, keys))
    result = own(session, objects, return_defaults, update_changed_only, *rest, **options)
    for save in saves:
        note_saved(session, *save)
    return result


def on_begin(session: Any, transaction: Any) -> None:
    if transaction.nested:
        savepoints_of(session).begin(id(transaction))


def on_commit(session: Any) -> None:
    if not session.in_nested_transaction():
        savepoints_of(session).end(has_committed=True)


def on_rollback(session: Any) -> None:
    if nested := session.get_nested_transaction():
        savepoints_of(session).return_to(id(nested))


def on_end(session: Any, transaction: Any) -> None:
    """Unlike a rollback, `close` leaves the objects with the values that it has undone."""
    if transaction.parent is None:
        savepoints_of(session).end(has_committed=False)


def watch_objects() -> None:
    orm, listen = import_module("sqlalchemy.orm"), import_module("sqlalchemy.event").listen
    of_objects: dict[str, Callable[..., None]] = {
        "load": on_load, "refresh": on_refresh, "expire": forget,
        "refresh_flush": lambda state, _, keys: forget(state, keys or ()),
        "before_update": before_update, "after_update": after_update,
        "before_insert": before_insert, "after_insert": after_insert}
    of_sessions: dict[str, Callable[..., None]] = {
        "after_transaction_create": on_begin, "after_commit": on_commit,
        "after_rollback": on_rollback, "after_transaction_end": on_end}
    for event, listener in of_objects.items():
        listen(orm.Mapper, event, listener, raw=True)
    for event, listener in of_sessions.items():
        listen(orm.Session, event, listener)
    replace(import_module("sqlalchemy.orm.loading"), "instances", note_query)
    replace(orm.Session, "_merge", merge)  # Unlike `merge`, it also sees the cascades.
    replace(orm.Session, "bulk_save_objects", bulk_save_objects)
