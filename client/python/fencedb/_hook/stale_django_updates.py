"""A block's own calls of Django's `update`, which change rows without telling their objects."""
import sys
import threading
import weakref
from collections import deque
from collections.abc import Iterator
from importlib import import_module
from typing import Any, NamedTuple

from .current_block import current_blocks
from .stale_objects import SCALARS, Outcome, Owners, covers, current_owners, is_expression

# A leader's block can last for months, so older updates are forgotten beyond these limits.
MOST_UPDATES, MOST_BYTES = 1000, 16 << 20
LONGEST_TEXT = 200
PARTS_OF_FILTERS = "_query", "query", "where", "children", "lhs", "rhs", "value"


class Summary(NamedTuple):
    """It stands for a value that may be large. Only a text has a hash. JSON or an array fits
    whatever is stored, because the update has already replaced the previous owner's value."""

    text_hash: int | None

    def fits(self, stored: Any) -> bool:
        return stored is not None and (not isinstance(stored, str)
                                       or self.text_hash in (None, hash(stored)))


COMPUTED = object()  # It stands for an expression, whose result only the database knows.


class Update(NamedTuple):
    alias: str
    owners: Owners
    outcome: Outcome | None
    values: dict[Any, Any]  # These are the results of `to_keep`, by field.
    rows: Any  # This is the result of `changed_rows`.
    size: int  # This estimates the bytes that `rows` keeps alive.

    def has_changed(self, alias: str, pk: Any, field: Any) -> bool:
        if alias != self.alias or field not in self.values or (
                self.outcome and self.outcome.is_undone):
            return False
        if isinstance(self.rows, set):
            return field.model._meta.pk.get_prep_value(pk) in self.rows
        return bool(self.rows.filter(pk=pk).exists())


class Updates:
    """An owner's latest updates. The last one stays, however large it is."""

    def __init__(self) -> None:
        self.latest: deque[Update] = deque()
        self._size, self._lock = 0, threading.RLock()

    def add(self, update: Update) -> None:
        with self._lock:
            self._size += update.size
            while self.latest and (len(self.latest) >= MOST_UPDATES or self._size > MOST_BYTES):
                self._size -= self.latest.popleft().size
            self.latest.append(update)


by_owner: weakref.WeakKeyDictionary[Any, Updates] = weakref.WeakKeyDictionary()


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
    # Unlike a clone, this refers to no object, such as that of a related manager.
    rows = import_module("django.db.models").QuerySet(queryset.model, queryset.query.chain(),
                                                      queryset.db)
    rows.query.select_for_update = False  # Its transaction may have ended when it is asked.
    return rows


def size_of(value: Any) -> int:
    """It follows a filter down to its values, also through subqueries."""
    parts: Any = ()
    if isinstance(value, (dict, list, tuple, set)):
        parts = value.values() if isinstance(value, dict) else value
    elif type(value).__module__.startswith("django."):
        parts = filter(None, map(getattr(value, "__dict__", {}).get, PARTS_OF_FILTERS))
    return sys.getsizeof(value) + sum(map(size_of, parts))


def to_keep(value: Any) -> Any:
    if isinstance(value, str) and len(value) > LONGEST_TEXT:
        return Summary(hash(value))
    if value is None or isinstance(value, SCALARS):
        return value
    return COMPUTED if is_expression(value) else Summary(None)


def note(queryset: Any, values: dict[str, Any], count: int, outcome: Outcome | None) -> None:
    """Call when `update` has changed so many rows."""
    by_field = {}
    for name, value in values.items():
        field = queryset.model._meta.get_field(name)
        is_object = field.remote_field and hasattr(value, "prepare_database_save")
        by_field[field] = to_keep(value.prepare_database_save(field) if is_object else value)
    rows = changed_rows(queryset, count)
    update = Update(queryset.db, current_owners(), outcome, by_field, rows, size_of(rows))
    for ownership in {block.ownership for block in current_blocks()}:
        by_owner.setdefault(ownership, Updates()).add(update)


def expected(alias: str, pk: Any, field: Any, older: Any, saved: Any, stored: Any) -> Iterator[Any]:
    """Yields the values that the column may hold, where `older` was read, `saved` will be written,
    and `stored` is there now. It is lazy, because an update may need a query."""
    yield older
    owners = current_owners()
    for update in reversed(list(by_owner.get(current_blocks()[-1].ownership, Updates()).latest)):
        if covers(update.owners, owners) and update.has_changed(alias, pk, field):
            if not is_expression(saved):
                yield saved
            if isinstance(value := update.values[field], Summary):
                yield stored if value.fits(stored) else older
            elif value is not COMPUTED:
                yield value
