"""A block's own calls of Django's `update`, which change rows without telling their objects."""
import weakref
from collections import deque
from collections.abc import Iterator
from typing import Any, NamedTuple

from .current_block import current_blocks
from .stale_objects import Outcome, Owners, covers, current_owners, is_expression

MOST_UPDATES = 1000  # A leader's block can last for months, so older ones are forgotten.


class Update(NamedTuple):
    alias: str
    owners: Owners
    outcome: Outcome | None
    values: dict[Any, Any]  # These are by field.
    rows: Any  # This is the result of `changed_rows`.

    def has_changed(self, alias: str, pk: Any, field: Any) -> bool:
        if alias != self.alias or field not in self.values or (
                self.outcome and self.outcome.is_undone):
            return False
        if isinstance(self.rows, set):
            return field.model._meta.pk.get_prep_value(pk) in self.rows
        return bool(self.rows.filter(pk=pk).exists())


by_owner: weakref.WeakKeyDictionary[Any, deque[Update]] = weakref.WeakKeyDictionary()


def changed_rows(queryset: Any, count: int) -> Any:
    """Returns their IDs if the filter tells them, or else a QuerySet. To ask the database for the
    IDs would add a round trip to every `update`."""
    where, meta = queryset.query.where, queryset.model._meta
    for one in where.children if where.connector == "AND" and not where.negated else ():
        if (getattr(one, "lookup_name", None) in ("exact", "in") and one.rhs_is_direct_value()
                and getattr(one.lhs, "target", None) is meta.pk and one.lhs.alias == meta.db_table):
            ids = list(one.rhs) if one.lookup_name == "in" else [one.rhs]
            if not any(map(is_expression, ids)) and len(set(ids)) == count:
                return set(ids)
    rows = queryset.using(queryset.db)
    rows.query.select_for_update = False  # Its transaction may have ended when it is asked.
    return rows


def note(queryset: Any, values: dict[str, Any], count: int, outcome: Outcome | None) -> None:
    """Call when `update` has changed so many rows."""
    by_field = {}
    for name, value in values.items():
        field = queryset.model._meta.get_field(name)
        is_object = field.remote_field and hasattr(value, "prepare_database_save")
        by_field[field] = value.prepare_database_save(field) if is_object else value
    update = Update(queryset.db, current_owners(), outcome, by_field, changed_rows(queryset, count))
    for ownership in {block.ownership for block in current_blocks()}:
        by_owner.setdefault(ownership, deque(maxlen=MOST_UPDATES)).append(update)


def expected(alias: str, pk: Any, field: Any, older: Any, saved: Any) -> Iterator[Any]:
    """Yields the values that the column may hold, where `older` was read and `saved` will be
    written. It is lazy, because an update may need a query."""
    yield older
    owners = current_owners()
    for update in reversed(list(by_owner.get(current_blocks()[-1].ownership, ()))):
        if covers(update.owners, owners) and update.has_changed(alias, pk, field):
            yield from (one for one in (saved, update.values[field]) if not is_expression(one))
