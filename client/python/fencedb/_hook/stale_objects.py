"""Refuses to save an object that was read before the key, if its row has changed since.

The modules for Django and SQLAlchemy note a Reading for each field. This one decides."""
import marshal
import weakref
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import wraps
from typing import Any, NamedTuple, NoReturn
from uuid import UUID

from .._errors import StaleObject
from .._logger import describe
from .copies import THIS_COPY
from .current_block import current_blocks, current_jobs

SCALARS = int, float, Decimal, str, UUID, Enum, date, time, timedelta
CONTAINERS = dict, list  # These hold JSON and arrays, which a program can change in place.
COMPARED = *SCALARS, *CONTAINERS  # Other types may have no useful ==, or cannot be copied.
MOST_MODELS = 4096  # For so many, the hook remembers whether their fields can hold containers.
# The references are weak, so that an object does not keep a session of Fence alive.
type Owners = tuple[weakref.ref[Any], ...]
type Own = Callable[..., Any]  # This is the ORM's method.


def current_owners() -> Owners:
    return tuple(weakref.ref(block.ownership) for block in current_blocks())


def covers(earlier: Owners, owners: Owners) -> bool:
    """Whether all of `owners` were already current, so that none of their keys has moved since."""
    return all(one in earlier for one in owners)


def copy_of(value: Any) -> Any:
    if not isinstance(value, CONTAINERS):
        return value
    try:
        return marshal.loads(marshal.dumps(value))  # This is much faster than deepcopy.
    except ValueError:  # It takes only the built-in types, and none of their subclasses.
        return ({key: copy_of(one) for key, one in value.items()} if isinstance(value, dict)
                else list(map(copy_of, value)))


class Outcome:
    """What has become of the saves in one transaction or savepoint."""

    is_open, is_undone = True, False


class Reading(NamedTuple):
    """What a column held when the object last read or saved it, and which owners were current."""

    value: Any
    owners: Owners
    outcome: Outcome | None = None  # It is set for a save in a transaction.
    earlier: Reading | None = None  # A rollback of that save makes this one count again.


def standing(reading: Reading | None) -> Reading | None:
    """Leaves out the saves that were rolled back, and the history of one that has committed."""
    while reading and reading.outcome and reading.outcome.is_undone:
        reading = reading.earlier
    if reading and reading.outcome and not reading.outcome.is_open:
        return Reading(reading.value, reading.owners)
    return reading


def after_save(last: Reading | None, value: Any, owners: Owners,
               outcome: Outcome | None) -> Reading:
    last = standing(last) if outcome else None
    return Reading(copy_of(value), owners, outcome,
                   last.earlier if last and last.outcome is outcome else last)


def after_read(last: Reading | None, value: Any, owners: Owners) -> Reading:
    """A rollback does not undo a read, unless that has seen the object's own uncommitted save."""
    last, value = standing(last), copy_of(value)
    return last._replace(value=value, owners=owners) if last else Reading(value, owners)


class Savepoints:
    """The outcomes of one open transaction. Each savepoint begins a new one."""

    def __init__(self) -> None:
        self._levels: list[tuple[object, Outcome]] = []

    def current(self) -> Outcome:
        if not self._levels:
            self.begin(None)
        return self._levels[-1][1]

    def begin(self, name: object) -> None:
        self._levels.append((name, Outcome()))

    def return_to(self, name: object) -> None:
        while self._levels:
            found, outcome = self._levels.pop()
            outcome.is_undone = True
            if found == name:
                break
        self.begin(name)

    def end(self, has_committed: bool) -> None:
        for _, outcome in self._levels:
            outcome.is_open, outcome.is_undone = False, not has_committed
        self._levels.clear()


def savepoints_of(holder: Any) -> Savepoints:
    """`holder` is Django's connection or SQLAlchemy's Session."""
    found: Savepoints = vars(holder).setdefault(f"_fence_savepoints_{THIS_COPY}", Savepoints())
    return found


def is_expression(value: Any) -> bool:
    """Whether it is SQL of either ORM, whose result only the database knows."""
    return any(hasattr(type(value), name) for name in (
        "resolve_expression", "__clause_element__", "is_clause_element"))


def may_equal(value: Any, stored: Any) -> bool:
    if value is None or stored is None:
        return value is stored
    if isinstance(value, dict) and isinstance(stored, dict):
        return value.keys() == stored.keys() and all(may_equal(value[k], stored[k]) for k in value)
    if isinstance(value, list) and isinstance(stored, list):
        return len(value) == len(stored) and all(map(may_equal, value, stored))
    if isinstance(value, COMPARED) and isinstance(stored, COMPARED):
        if isinstance(value, bool) != isinstance(stored, bool):  # In JSON, true is not 1.
            return False
        return value == stored or (value != value and stored != stored)  # NaN differs from itself.
    return True


def may_hold(stored: Any, value: Any) -> bool:
    """A stamp such as last_login changes without a key, so only whether it is NULL is compared.
    Unlike a deadline, it cannot lie after tomorrow, whatever its time zone is."""
    is_stamp = isinstance(stored, date) and stored.toordinal() <= datetime.now(UTC).toordinal() + 1
    return value is not None if is_stamp else may_equal(value, stored)


def require_unchanged(name: str, expected: Mapping[Any, Iterable[Any]], row: Mapping[Any, Any],
                      as_stored: Callable[[Any, Any], Any], primary: str | None = None) -> None:
    """Raises StaleObject unless each column of `row` holds one of its expected values.

    The database may have rounded or converted a value that was saved. `as_stored` asks it what a
    column makes of a value, so it is called only after a difference."""
    changed = [column.name for column, values in expected.items()
               if not any(may_hold(row[column], value)
                          or may_hold(row[column], as_stored(column, value)) for value in values)]
    if changed:
        refuse(name, f"its row has changed since, in {', '.join(changed)}", primary)


def refuse(name: str, change: str, primary: str | None = None) -> NoReturn:
    """`primary` is the alias of the save, if a router of Django may send reads elsewhere."""
    for job in current_jobs():
        job.lacks_stale_save = True
    when = f"before {describe(*current_blocks()[-1].ownership.lease.name)} was taken"
    remedy = "load the object inside the block"
    if primary:
        when, remedy = f"from a replica or {when}", f"{remedy}, with using({primary!r})"
    raise StaleObject(f"{name} was read {when}, and {change}; the cause may be another owner or"
                      f" this program's own SQL; {remedy}")


def replace(kind: Any, name: str, way: Own) -> None:
    """Lets `way` run instead of a method of the ORM, which becomes its first argument."""
    @wraps(own := getattr(kind, name))
    def method(self: Any, /, *arguments: Any, **options: Any) -> Any:
        return way(own, self, *arguments, **options)
    setattr(kind, name, method)
