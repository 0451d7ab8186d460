"""For how long a leader or a member leaves a key alone after its work has failed."""
from .._clock import now
from .._connection.transient_errors import is_disk_full

LONGEST_PAUSE = 32  # times fleet_interval
Pause = tuple[int, float]  # the latest one's length in intervals, and when it ends
NO_PAUSE: Pause = 1, 0


def has_full_disk(error: BaseException | None) -> bool:
    """It always needs a pause. An ORM may have wrapped the driver's error in one of its own."""
    seen = []
    while error and error not in seen and not is_disk_full(error):
        seen.append(error)
        error = error.__cause__
    return error is not None and is_disk_full(error)


def kept_pause(before: Pause, began: float, interval: float) -> Pause:
    """Work that has run since `began` for as long as the longest pause has a fresh start."""
    return NO_PAUSE if now() - began >= LONGEST_PAUSE * interval else before


def doubled_pause(before: Pause, interval: float) -> Pause:
    intervals = min(2 * before[0], LONGEST_PAUSE)
    return intervals, now() + intervals * interval
