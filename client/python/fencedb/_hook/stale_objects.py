"""Refuses to save an object that was read before the key, if its row has changed since.

The modules for Django and SQLAlchemy note a Reading for each field. This one decides."""
import weakref
from collections.abc import Callable, Iterable, Mapping
from decimal import Decimal
from enum import Enum
from functools import wraps
from typing import Any, NamedTuple, NoReturn
from uuid import UUID

from .._errors import StaleObject
from .._logger import describe
from .._transaction.job_steps import Result
from .copies import THIS_COPY
from .current_block import current_blocks

# A program cannot change such a value in place, as it can JSON.
COMPARED = int, float, Decimal, str, UUID, Enum
# The references are weak, so that an object does not keep a session of Fence alive.
type Owners = tuple[weakref.ref[Any], ...]
type Own = Callable[..., Any]  # This is the ORM's method.


def current_owners() -> Owners:
    return tuple(weakref.ref(block.ownership) for block in current_blocks())


def covers(earlier: Owners, owners: Owners) -> bool:
    """Whether all of `owners` were already current, so that none of their keys has moved since."""
    return all(one in earlier for one in owners)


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
    return Reading(value, owners, outcome,
                   last.earlier if last and last.outcome is outcome else last)


def after_read(last: Reading | None, value: Any, owners: Owners) -> Reading:
    """A rollback does not undo a read, unless that has seen the object's own uncommitted save."""
    last = standing(last)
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
    if isinstance(value, COMPARED) and isinstance(stored, COMPARED):
        return value == stored or (value != value and stored != stored)  # NaN differs from itself.
    return True


def require_unchanged(name: str, expected: Mapping[Any, Iterable[Any]], row: Mapping[Any, Any],
                      as_stored: Callable[[Any, Any], Any]) -> None:
    """Raises StaleObject unless each column of `row` holds one of its expected values.

    The database may have rounded or converted a value that was saved. `as_stored` asks it what a
    column makes of a value, so it is called only after a difference."""
    changed = [column.name for column, values in expected.items()
               if not any(may_equal(value, row[column])
                          or may_equal(as_stored(column, value), row[column]) for value in values)]
    if changed:
        refuse(name, f"its row has changed since, in {', '.join(changed)}")


def refuse(name: str, change: str) -> NoReturn:
    blocks = current_blocks()
    for block in blocks:
        if job := block.ownership.job:
            job.fail(Result.FORGIVABLE, StaleObject.__name__)
    raise StaleObject(f"{name} was read before {describe(*blocks[-1].ownership.lease.name)} was"
                      f" taken, and {change}; load the object inside the block")


def replace(kind: Any, name: str, way: Own) -> None:
    """Lets `way` run instead of a method of the ORM, which becomes its first argument."""
    @wraps(own := getattr(kind, name))
    def method(self: Any, /, *arguments: Any, **options: Any) -> Any:
        return way(own, self, *arguments, **options)
    setattr(kind, name, method)
