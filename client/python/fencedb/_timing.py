"""The timers of docs/internals/client-protocol.md, in seconds. Every client has the same ones."""

RENEWAL_BATCH = 2000  # keys in one statement
RELEASE_DEADLINE = 2.0
RELEASE_PAUSE = 0.2
TERM_INTERVAL = 0.25
LONGEST_CONNECT_PAUSE = 1.0
LONGEST_POLL_PAUSE = 0.5
EAGER_POLL_PAUSE = 0.1  # for each key that the session waits for
EAGER_WAIT = 5.0
WAIT_OVERRUN = 2.0
IDLE_LIMIT = 5.0
PING_AFTER = 10.0
PING_DEADLINE = 1.0
QUEUE_NOTICE = 1.0
GROWTH_PAUSE = 5.0
LONGEST_JOB_PAUSE = 3600.0
MOST_ABANDONED_RUNS = 3  # A periodic job campaigns no more while so many are alive.


def renewal_interval(lease: float) -> float:
    return lease / 3


def loss_after(lease: float) -> float:
    return lease * 3 / 4


def renewal_deadline(lease: float) -> float:
    """It leaves time for a second attempt on a new connection."""
    return max(lease / 5, 0.2)


def renewal_pause(lease: float) -> float:
    return min(lease / 20, 0.5)


def connect_pause(previous: float) -> float:
    return min(max(2 * previous, 0.05), LONGEST_CONNECT_PAUSE)


def hanging_connect_pause(hanging: int) -> float:
    """After the latest of so many calls of `connect` that have not returned."""
    return 2.0 * hanging if hanging >= 3 else 0


def refusal_limit(lease: float) -> float:
    """For which logins may be refused without a break."""
    return 10 * lease


def next_reminder(previous: float) -> float:
    """Both count from the start of an outage."""
    return min(max(3 * previous, 10), previous + 3600)


def call_deadline(lease: float) -> float:
    """With the defaults, this is just above the server's own limit, commit_wait."""
    return min(max(lease * 0.4, 5), 30)


def growth_pause_after_break(lease: float) -> float:
    """It outlasts the next call's deadline, so that a series of breaks prolongs it."""
    return 2 * call_deadline(lease)


def commit_deadline(lease: float) -> float:
    return max(call_deadline(lease), lease)


def fleet_interval(lease: float) -> float:
    return min(lease / 10, 1)


def job_pause(lease: float, failures: int) -> float:
    """After so many failed runs of one tick of a periodic job. The next tick ends it."""
    # The exponent has a limit too, because 2.0 ** 1024 raises OverflowError.
    return min(fleet_interval(lease) * 2.0 ** min(failures, 64), LONGEST_JOB_PAUSE)
