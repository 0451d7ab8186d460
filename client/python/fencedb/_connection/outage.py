"""What a session logs while it cannot use the database."""
import logging
import re
import threading

from .._clock import now
from .._logger import log_event
from .._timing import next_reminder
from .transient_errors import GIVING_UP, code_of, one_line

MOST_KINDS = 32  # of errors that one outage logs at once


class Outage:
    """A source is something that keeps trying: a campaign, a member, the renewals or the releases.
    The outage ends with the first success after which no source is failing."""

    def __init__(self, label: str) -> None:
        self.label = label
        self.host: str | None = None  # the last that was connected
        self.lock = threading.RLock()  # never held while logging, which takes locks of its own
        self.began: float | None = None
        self.failing: set[object] = set()
        self.kinds: set[str] = set()
        self.remind_after = 0.0
        self.failover_told_until = 0.0  # the end of the wait after a failover, if that was logged

    def failed(self, source: object, error: Exception) -> None:
        code, text = code_of(error), one_line(error).removesuffix(GIVING_UP)  # a handle goes on
        kind = code or re.sub(r"\d", "", text)
        with self.lock:
            self.failing.add(source)
            is_first = self.began is None
            if self.began is None:
                self.began, self.kinds, self.remind_after = now(), set(), next_reminder(0)
            lasted = 0 if is_first else now() - self.began
            if is_new := kind not in self.kinds and len(self.kinds) < MOST_KINDS:
                self.kinds.add(kind)
            is_due = lasted >= self.remind_after
            while lasted >= self.remind_after:
                self.remind_after = next_reminder(self.remind_after)
        if is_first:
            self.log("outage", 0, code, "%s cannot use the database%s, and will try again: %s",
                     text)
        elif is_new or is_due:
            self.log("outage-continues", lasted, code,
                     "%s still cannot use the database%s after %s s: %s", f"{lasted:.1f}", text)

    def succeeded(self, source: object) -> None:
        with self.lock:
            self.failing.discard(source)
            if self.began is None or self.failing:
                return
            lasted, self.began = now() - self.began, None
        self.log("outage-ended", lasted, None, "%s can use the database%s again, after %s s",
                 f"{lasted:.1f}")

    def forget(self, source: object) -> None:
        """It tries no more, which does not show that the database works."""
        self.failing.discard(source)

    def log(self, event: str, lasted: float, code: str | None, message: str, *values: str) -> None:
        fields = {"label": self.label, "host": self.host, "duration_ms": round(lasted * 1000),
                  "code": code}
        log_event(logging.WARNING, event, fields, message, self.label,
                  f" at {self.host}" if self.host else "", *values)
