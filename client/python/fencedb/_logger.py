"""The logger, and names that are safe to print."""
import logging
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ._current import unfenced

# The characters that core/base/escape.cc escapes: controls, line separators and direction marks.
CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
LONG_WAIT = 5  # seconds until a call says what it waits for
MOST_TOLD = 4096
logger = logging.getLogger("fencedb")
told: dict[str, object] = {}


def escape(text: str) -> str:
    return CONTROL.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def describe(namespace: str, key: str) -> str:
    return escape(f"key '{key}' in namespace '{namespace}'")


def summary(error: BaseException) -> str:
    """Only the first line, because the rest can quote values."""
    return f"{type(error).__name__}: " + str(error).partition("\n")[0]


def log(level: int, message: str, *values: object, stacklevel: int = 2, **options: Any) -> None:
    """The values can come from other processes, so they are escaped. A handler may write to the
    database, so it runs without an owner, and its error must not end the caller's work."""
    texts = tuple(escape(str(value)) for value in values)
    try:
        with unfenced():
            logger.log(level, message, *texts, stacklevel=stacklevel, **options)
    except Exception:
        with suppress(Exception):  # Standard error may be closed.
            record = logging.makeLogRecord({"msg": message, "args": texts})
            logging.NullHandler().handleError(record)


def warn(message: str, *values: object) -> None:
    log(logging.WARNING, message, *values, stacklevel=3)


def log_event(level: int, event: str, fields: Mapping[str, object], message: str,
              *values: object, exc_info: BaseException | None = None) -> None:
    """An event of docs/operations/monitoring.md#the-clients-log. Fields that are None are left out.
    For the events of a key that is or was owned, use `Lease.log`."""
    known: dict[str, object] = {"event": event}
    known.update((name, value) for name, value in fields.items() if value is not None)
    log(level, message, *values, stacklevel=3, exc_info=exc_info, extra={"fence": known})


def warn_once(message: str, remedy: str) -> None:
    """For what every connection or call repeats. This takes no lock, which a fork could copy."""
    if len(told) >= MOST_TOLD:
        told.clear()
    if told.setdefault(message, mine := object()) is mine:
        warn("%s; %s", message, remedy)
