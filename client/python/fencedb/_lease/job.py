"""One run of a scheduled job. The database decides whether it is due, and whether it is done."""
from typing import Any

Answer = dict[str, Any]


class Job:
    def __init__(self, tick: int | None, interval_ms: int | None) -> None:
        self.tick, self.interval_ms = tick, interval_ms
        self.run = ""  # This is what fence_once has returned for fence_finish.

    def describe(self) -> str:
        return "the run" if self.tick is None else f"tick {self.tick}"
