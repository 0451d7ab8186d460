"""Notes what Django's objects have read, and checks their saves by the rule of stale_objects.py."""
from collections.abc import Container, Sequence
from contextvars import ContextVar
from functools import lru_cache, partial, update_wrapper
from importlib import import_module
from typing import Any

from .._current import scopes
from . import stale_django_updates as updates
from .connection_state import require_names
from .stale_objects import (MOST_MODELS, Outcome, Own, Reading, after_read, after_save, copy_of,
                            covers, current_owners, is_expression, refuse, replace,
                            require_unchanged, savepoints_of, standing)

COLUMN_TYPE = ("SELECT pg_catalog.format_type(atttypid, atttypmod) FROM pg_catalog.pg_attribute"
               " WHERE attrelid = pg_catalog.to_regclass(%s) AND attname = %s")
hooked: Container[str] = ()  # These are the hooked aliases.
# While refresh_from_db runs, it collects the objects that are loaded.
reloaded: ContextVar[list[Any] | None] = ContextVar("fencedb_reloaded", default=None)
in_bulk_update: ContextVar[bool] = ContextVar("fencedb_in_bulk_update", default=False)


class Notes(tuple[Any, ...]):
    """An object's alias, the names of its fields, their values, and the owners that read them.

    Loading a row must stay cheap, so it creates no Reading. Later, the values are Readings and the
    owners are None. Copies of an object share their notes, which are therefore never changed."""

    __slots__ = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return tuple, ()

    def __deepcopy__(self, memo: object) -> Notes:
        return self


def is_same_database(instance: Any, source: str, alias: str, saves: bool) -> bool:
    """Whether one alias is the other's replica. Only a save asks the router, because some routers
    take that question for a write, and then send all reads to the primary."""
    db = import_module("django.db")
    names = {db.connections.settings.get(one, {}).get("NAME") for one in (source, alias)}
    return bool(db.router.routers) and len(names) == 1 and (
        not saves or db.router.db_for_write(instance._meta.model, instance=instance) == alias)


def readings_of(instance: Any, alias: str, saves: bool = False) -> dict[str, Reading]:
    """A replica may lag, so what another alias has read never counts as read under a key."""
    if not (notes := getattr(instance._state, "_noted", ())):
        return {}
    source, names, values, owners = notes
    readings = {name: value if owners is None else Reading(value, owners)
                for name, value in zip(names or (), values)}
    if source == alias:
        return readings
    if is_same_database(instance, source, alias, saves):
        return {name: one._replace(owners=()) for name, one in readings.items()}
    return {}


def keep(instance: Any, alias: str, readings: dict[str, Reading]) -> None:
    instance._state._noted = Notes((alias, tuple(readings), tuple(readings.values()), None))


def note_read(instance: Any, alias: str, values: dict[str, Any]) -> None:
    readings, owners = readings_of(instance, alias), current_owners()
    for name, value in values.items():
        readings[name] = after_read(readings.get(name), value, owners)
    keep(instance, alias, readings)


def is_copy(instance: Any, model: Any, readings: dict[str, Reading]) -> bool:
    """Whether the program has given the object another ID."""
    return any(field.attname in readings
               and readings[field.attname].value != getattr(instance, field.attname)
               for field in (*model._meta.pk_fields, *instance._meta.pk_fields))


def values_of(instance: Any) -> dict[str, Any]:
    """`request.user` is a lazy proxy, which has another __dict__ but passes on the methods."""
    values: dict[str, Any] = vars(instance.get_deferred_fields.__self__)
    return values


def outcome_on(alias: str) -> Outcome | None:
    wrapper = import_module("django.db").connections[alias]
    return None if wrapper.autocommit else savepoints_of(wrapper).current()


def note_saved(alias: str, model: Any, instances: Sequence[Any], fields: Sequence[Any]) -> None:
    owners, outcome = current_owners(), outcome_on(alias)
    names = {field.attname for field in (*model._meta.pk_fields, *fields)}
    for instance in instances:
        readings, values = readings_of(instance, alias, saves=True), values_of(instance)
        if readings and is_copy(instance, model, readings):
            for field in model._meta.local_concrete_fields:
                readings.pop(field.attname, None)
        for name in names & values.keys():
            readings[name] = after_save(readings.get(name), values[name], owners, outcome)
        keep(instance, alias, readings)


def older_values(instance: Any, alias: str, model: Any, fields: Sequence[Any]) -> dict[Any, Any]:
    """Returns what was read before a current key, for those of `fields` that a save overwrites."""
    readings, owners = readings_of(instance, alias, saves=True), current_owners()
    if instance._state.adding or is_copy(instance, model, readings):
        return {}
    return {field: reading.value for field in fields
            if (reading := standing(readings.get(field.attname)))
            and not (covers(reading.owners, owners) or getattr(field, "auto_now", False)
                     or is_expression(reading.value)
                     or is_expression(values_of(instance).get(field.attname)))}


def as_stored(rows: Any, field: Any, value: Any) -> Any:
    """It asks for the column's type, because an existing table may differ from its model."""
    wrapper = import_module("django.db").connections[rows.db]
    with wrapper.cursor() as cursor:
        cursor.execute(COLUMN_TYPE, [wrapper.ops.quote_name(field.model._meta.db_table),
                                     field.column])
        kind, = cursor.fetchone() or [field.cast_db_type(wrapper)]
    cast = import_module("django.db.models.expressions").RawSQL(
        f"CAST(%s AS {kind})", [field.get_db_prep_save(value, wrapper)], output_field=field)
    return next(iter(rows.values_list(cast, flat=True)[:1]), value)


def check(alias: str, model: Any, instances: Sequence[Any], fields: Sequence[Any],
          may_insert: bool) -> None:
    """Call before `fields` are written. `may_insert` is whether a missing row would be inserted."""
    def read(pks: list[Any]) -> dict[Any, dict[Any, Any]]:
        return {pk: dict(zip(columns, values)) for pk, *values in table.filter(
            pk__in=pks).values_list("pk", *(one.attname for one in columns))}

    suspects = [(one, one._get_pk_val(model._meta), older) for one in instances
                if (older := older_values(one, alias, model, fields))] if current_owners() else []
    if not suspects:
        return
    table = model._base_manager.using(alias).order_by()
    columns = list({field for *_, older in suspects for field in older})
    rows = read([pk for _, pk, _ in suspects])
    primary = alias if import_module("django.db").router.routers else None
    # As after any other failed write, the enclosing atomic must not commit the rest of its work.
    with import_module("django.db.transaction").mark_for_rollback_on_error(alias):
        for instance, pk, older in suspects:
            name, saved = f"{instance._meta.object_name} {pk}", values_of(instance)
            # The database may spell the ID differently, if the program has supplied it.
            if row := rows.get(pk) or next(iter(read([pk]).values()), None):
                expected = {field: updates.expected(alias, pk, field, old, saved.get(field.attname),
                                                    row[field])
                            for field, old in older.items()}
                require_unchanged(name, expected, row, partial(as_stored, table.filter(pk=pk)),
                                  primary)
            elif may_insert:
                refuse(name, "its row has been deleted since", primary)


def written(model: Any, names: Any) -> list[Any]:
    """Returns the fields that a save writes, which are all of them without `names`."""
    return [field for field in model._meta.concrete_fields
            if not (field.generated or field in field.model._meta.pk_fields)
            and (not names or field.name in names or field.attname in names)]


def save_table(own: Own, instance: Any, /, raw: bool = False, cls: Any = None,
               force_insert: Any = False, force_update: bool = False, using: Any = None,
               update_fields: Any = None, *rest: Any, **options: Any) -> Any:
    """It runs between the signals pre_save and post_save, once for each table of the model."""
    save = partial(own, instance, raw, cls, force_insert, force_update, using, update_fields, *rest,
                   **options)
    if using not in hooked:
        return save()
    fields = [field for field in written(cls, update_fields) if field.model is cls]
    if not force_insert:
        check(using, cls, [instance], fields, may_insert=not (force_update or update_fields))
    result = save()
    note_saved(using, cls, [instance], fields)
    return result


def alias_for_write(queryset: Any) -> str:
    queryset._for_write = True
    return str(queryset.db)


def bulk_update(own: Own, queryset: Any, /, objs: Any, fields: Any, *rest: Any,
                **options: Any) -> Any:
    if not fields or (alias := alias_for_write(queryset)) not in hooked:
        return own(queryset, objs, fields, *rest, **options)
    model, objs, fields = queryset.model, tuple(objs), list(fields)
    columns = written(model, fields)
    check(alias, model, objs, columns, may_insert=False)
    with in_bulk_update.set(True):  # Its `update` must not let another object's save pass.
        result = own(queryset, objs, fields, *rest, **options)
    note_saved(alias, model, objs, columns)
    return result


def bulk_create(own: Own, queryset: Any, /, objs: Any, batch_size: Any = None,
                ignore_conflicts: bool = False, update_conflicts: bool = False,
                update_fields: Any = None, *rest: Any, **options: Any) -> Any:
    def create() -> Any:
        return own(queryset, objs, batch_size, ignore_conflicts, update_conflicts, update_fields,
                   *rest, **options)

    if not objs or ignore_conflicts or (alias := alias_for_write(queryset)) not in hooked:
        return create()
    model, objs = queryset.model, list(objs)
    update_fields = update_fields and list(update_fields)
    columns = written(model, update_conflicts and update_fields)
    if update_conflicts:
        check(alias, model, objs, columns, may_insert=True)
    result = create()
    note_saved(alias, model, objs, columns)
    return result


def update(own: Own, queryset: Any, /, **values: Any) -> Any:
    count = own(queryset, **values)
    if count and scopes.get() and queryset.db in hooked and not in_bulk_update.get():
        updates.note(queryset, values, count, outcome_on(queryset.db))
    return count


def refresh_from_db(own: Own, instance: Any, /, *arguments: Any, **options: Any) -> Any:
    """Django loads a second object and copies its fields. It loads a deferred field so, too."""
    loaded: list[Any] = []
    with reloaded.set(loaded):
        result = own(instance, *arguments, **options)
    for source in [one for one in loaded if isinstance(one, instance._meta.concrete_model)][:1]:
        readings = readings_of(source, alias := source._state.db)
        note_read(instance, alias, {name: one.value for name, one in readings.items()})
    return result


def fetch_many(own: Own, descriptor: Any, /, instances: Any) -> Any:
    """With FETCH_PEERS, Django 6.1 loads a deferred field of several objects at once."""
    name = descriptor.field.attname
    lacking = [one for one in instances
               if name not in one.__dict__ and hasattr(one._state, "_noted")]
    result = own(descriptor, instances)
    for one in lacking:
        if name in one.__dict__:
            note_read(one, one._state.db, {name: one.__dict__[name]})
    return result


@lru_cache(MOST_MODELS)
def may_have_containers(model: Any) -> bool:
    """To look at the values instead would slow down the loading of every row."""
    basic = "django.db.models.fields", "django.db.models.fields.related"
    return any(type(field).__module__ not in basic for field in model._meta.concrete_fields)


def watch_loads(sender: Any, **_: Any) -> None:
    """A model may override from_db without calling Django's, as Django's manual shows."""
    kind = next(one for one in sender.__mro__ if "from_db" in vars(one))
    if not isinstance(method := vars(kind)["from_db"], classmethod) or hasattr(
            own := method.__func__, "_fence_notes"):
        return
    router = import_module("django.db").router

    def from_db(cls: Any, /, db: Any, field_names: Any, values: Any, *, fetch_mode: Any = None,
                **options: Any) -> Any:
        is_noted = db in hooked or router.routers  # A router may read from a replica.
        # The copy comes first, because a model's own __init__ may change its JSON.
        read = list(map(copy_of, values)) if is_noted and may_have_containers(cls) else values
        # Django 6.1 makes this call for every row, and passing on a dict would slow it down.
        if fetch_mode is not None and not options:
            instance = own(cls, db, field_names, values, fetch_mode=fetch_mode)
        else:
            if fetch_mode is not None:
                options["fetch_mode"] = fetch_mode
            instance = own(cls, db, field_names, values, **options)
        if is_noted:
            instance._state._noted = Notes((db, field_names, read,
                                            scopes.get() and current_owners()))
            if (loaded := reloaded.get()) is not None:
                loaded.append(instance)
        return instance
    update_wrapper(from_db, own)
    vars(from_db)["_fence_notes"] = True
    kind.from_db = classmethod(from_db)


def watch_models(version: str, aliases: Container[str]) -> None:
    """The signals would make loading slow, and the bulk methods send none."""
    global hooked
    if hooked is aliases:
        return
    models = import_module("django.db.models")
    require_names(version, models.Model, "_save_table", "_get_pk_val")
    hooked = aliases
    watch_loads(models.Model)
    models.signals.class_prepared.connect(watch_loads)
    for of_app in import_module("django.apps").apps.all_models.values():
        for model in of_app.values():
            watch_loads(model)
    replace(models.Model, "_save_table", save_table)
    replace(models.Model, "refresh_from_db", refresh_from_db)
    for way in bulk_create, bulk_update, update:
        replace(models.QuerySet, way.__name__, way)
    if hasattr(deferred := models.query_utils.DeferredAttribute, "fetch_many"):
        replace(deferred, "fetch_many", fetch_many)
