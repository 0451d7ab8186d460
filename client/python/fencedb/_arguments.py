"""Checks and converts what callers pass."""
import math
import os
import re
import socket
from datetime import date, datetime, timedelta
from uuid import UUID

from ._logger import warn, warn_once

Duration = float | str | timedelta
"""Seconds, a timedelta, or text with units from ms to weeks, such as `"1h30m"` or `"5 min"`."""
Key = str | int | UUID
"""A key is stored as text, so `17` and `"17"` are the same key."""
Tick = int | date | datetime
"""Identifies a run of a job. A date stands for its midnight in UTC, and a datetime must have a time
zone. Both count as whole Unix seconds."""

# The other clients read the same texts: see regress/conformance/vectors/durations.json.
UNITS = {name: length for length, names in {
    0.001: "ms msec msecs millisecond milliseconds", 1: "s sec secs second seconds",
    60: "m min mins minute minutes", 3600: "h hr hrs hour hours", 86400: "d day days",
    604800: "w week weeks"}.items() for name in names.split()}
PART = r"(\d+(?:\.\d*)?) *([A-Za-z]+) *"


def parse_duration(name: str, value: Duration | None) -> float:
    """In seconds, of either sign. None is no limit."""
    if value is None:
        return math.inf
    if isinstance(value, str):
        # M could be a minute or a month.
        if not re.fullmatch(f"0| *({PART})+", value) or any(
                unit == "M" or unit.lower() not in UNITS for _, unit in re.findall(PART, value)):
            raise ValueError(f"{name} must be a duration such as '30s' or '1h30m', not {value!r}")
        value = sum(float(number) * UNITS[unit.lower()] for number, unit in re.findall(PART, value))
    elif isinstance(value, timedelta):
        value = value.total_seconds()
    elif isinstance(value, bool) or not hasattr(value, "__float__"):
        raise TypeError(f"{name} must be a number of seconds, a timedelta or text such as '30s',"
                        f" not {type(value).__name__}")
    return float(value)


def seconds(name: str, value: Duration | None) -> float:
    parsed = parse_duration(name, value)
    if not parsed >= 0:
        raise ValueError(f"{name} must be at least 0 seconds, not {value}")
    return parsed


def timeout_seconds(value: Duration | None) -> float:
    """A timeout that was computed from a deadline may be overdue."""
    return 0 if isinstance(value, (int, float)) and value < 0 else seconds("timeout", value)


def lease_seconds(value: Duration) -> float:
    lease = parse_duration("lease", value)
    if not 0.1 <= lease <= UNITS["d"]:
        raise ValueError(f"lease must be 0.1 to {UNITS['d']} seconds, not {value}")
    if lease == value and lease % 1000 == 0:
        warn("lease=%s is in seconds, so a crash blocks the key for %s minutes; write '%sms' or"
             " '%ss' to say which you mean", value, round(lease / 60), round(lease), round(lease))
    return lease


def stall_seconds(value: Duration | None, lease: float) -> float | None:
    """With less than a lease, an outage that the lease outlasts would pass for a stall."""
    if value is None:
        return None
    if not (limit := parse_duration("max_stall", value)) >= lease - 1e-9:  # "700ms" is above 0.7
        raise ValueError(f"max_stall must be at least the lease of {lease:g} seconds, not {value}")
    return limit


def valid_text(name: str, value: str) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a str, not {type(value).__name__}")
    if re.search("[\0\ud800-\udfff]", value):
        raise ValueError(f"{name} must be valid Unicode without NUL, not {value!r}")
    return value


def only_text(name: str, value: object, plain: str) -> str:
    """A member of `class Job(str, Enum)` equals its value, but prints as its name. Choosing either
    text would give a key two owners, or hide what is stored under the other."""
    if str(value) != plain:
        raise TypeError(f"{name} has two texts, {str(value)!r} and {plain!r}; pass str(member) for"
                        " the first, or member.value for the second")
    return plain


def text(name: str, value: str) -> str:
    return only_text(name, value, str.__str__(valid_text(name, value)))


def short_text(name: str, value: str, most: int = 255) -> str:
    """For a fleet's namespace, to which the database would object only in the background, and a
    value's name, which the view would take for that of a missing value."""
    if not 1 <= (size := len(text(name, value).encode())) <= most:
        raise ValueError(f"{name} must have 1 to {most} bytes, not {size}")
    return value


def key_text(key: Key) -> str:
    if isinstance(key, bool) or not isinstance(key, (str, int, UUID)):
        raise TypeError(f"key must be a str, an int or a UUID, not {type(key).__name__}")
    if isinstance(key, int):
        return only_text("key", key, int.__repr__(key))
    return text("key", key if isinstance(key, str) else str(key))


def label_text(label: str | None) -> str:
    if label is None:
        return f"{socket.gethostname()[:200]}:{os.getpid()}"
    if len(valid_text("label", label).encode()) > 255:
        raise ValueError("label must have at most 255 bytes")
    return label


def integer(name: str, value: int, kinds: str = "an int") -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} must be {kinds}, not {type(value).__name__}")
    if not -2**63 <= value < 2**63:
        raise ValueError(f"{name} must fit into 64 bits, unlike {value}")
    return int(value)


def shard_count(shards: int, most: int = 4096) -> int:
    if not 1 <= integer("shards", shards) <= most:
        raise ValueError(f"shards must be 1 to {most}, not {shards}")
    return int(shards)


def connection_count(most: int | None) -> int | None:
    if most is not None and integer("max_connections", most) < 3:
        raise ValueError("max_connections must be at least 3, for renewals, calls and"
                         f" transactions, not {most}")
    return most


def tick_number(tick: Tick) -> int:
    if not isinstance(tick, date):
        return integer("tick", tick, "an int, a date, or a datetime with a time zone")
    if not isinstance(tick, datetime):
        return int((tick - date(1970, 1, 1)).total_seconds())
    if tick.utcoffset() is None:
        raise ValueError("tick must have a time zone, so that all hosts agree on it")
    return math.floor(tick.timestamp())


def schedule(tick: Tick | None, min_interval: Duration | None) -> tuple[int | None, int | None]:
    """The tick and the interval in milliseconds, as fence_once takes them."""
    if min_interval is None:
        if tick is None:
            raise TypeError("once needs a tick or a min_interval")
        return tick_number(tick), None
    interval_ms = parse_duration("min_interval", min_interval) * 1000
    if not 0 < interval_ms < 2**63:
        raise ValueError(f"min_interval must be positive and finite, not {min_interval}")
    # Whole minutes in milliseconds are seldom a round time in seconds.
    if isinstance(min_interval, (int, float)) and min_interval % 60_000 == 0:
        warn_once(f"min_interval={min_interval} is in seconds, so the job runs at most once in"
                  f" {min_interval / UNITS['d']:.1f} days",
                  f"write '{min_interval:.0f}ms' or '{min_interval:.0f}s' to say which you mean")
    return None if tick is None else tick_number(tick), max(round(interval_ms), 1)
