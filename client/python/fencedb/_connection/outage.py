"""What a session logs while it cannot reach the database."""
from .._logger import warn


class Outage:
    """Logs only the first of a session's failures, until something succeeds again."""

    def __init__(self) -> None:
        self.logged = False
        self.failover_told_until = 0.0  # the end of the wait after a failover, if that was logged

    def report(self, action: str, error: Exception) -> None:
        if not self.logged:
            self.logged = True
            warn("could not %s, and will try again: %s", action, " ".join(str(error).split()))

    def end(self) -> None:
        self.logged = False
