"""One run of a scheduled job. The database decides whether it is due, and whether it is done."""
import asyncio
from typing import Any

from .._runtime import running_loop

Answer = dict[str, Any]


class Job:
    def __init__(self, tick: int | None, interval_ms: int | None) -> None:
        self.tick, self.interval_ms = tick, interval_ms
        self.run = ""  # This is what fence_once has returned for fence_finish.
        self.was_cancelled = False  # The work has returned after a request to stop.
        self._task: asyncio.Task[Any] | None = None
        self._cancellations = 0

    def begin(self) -> None:
        """Call in the task that has acquired the key."""
        if task := asyncio.current_task() if running_loop() else None:
            self._task, self._cancellations = task, task.cancelling()

    def note_return(self) -> None:
        """Only the first call counts, because the job's last transaction may end much later. An
        asyncio.timeout inside the work has withdrawn its cancellation by now."""
        task, self._task = self._task, None
        if task:
            self.was_cancelled = task.cancelling() > self._cancellations

    def describe(self) -> str:
        return "the run" if self.tick is None else f"tick {self.tick}"
