"""Ends a call soon after its `wait`, while its statement or login keeps its usual deadline.

Closing the connection instead would leave a backend behind for each call, for as long as a
synchronous standby is absent."""
import math
from collections.abc import Callable

from .._clock import now
from .._runtime import Detached
from .._timing import WAIT_OVERRUN
from .session_state import SessionState

STEP = 0.25  # seconds


class WaitLimit:
    def __init__(self, session: SessionState, wait: float) -> None:
        self.session, self.runtime, self.pool = session, session.runtime, session.pool
        self.end = now() + wait
        self.is_bounded = 0 < wait < math.inf
        self.overrun = WAIT_OVERRUN if self.is_bounded else math.inf  # what is left of it

    def is_over(self) -> bool:
        return now() >= self.end

    def end_now(self) -> None:
        self.end, self.overrun = min(self.end, now()), min(self.overrun, WAIT_OVERRUN)

    async def until(self, done: Callable[[], object], sleepers: list[Callable[[], object]]) -> bool:
        """False if the overrun is used up first."""
        while not done():
            if self.overrun <= 0:
                return False
            left = self.end - (began := now())
            await self.runtime.sleep(min(left, 1) if left > 0 else min(self.overrun, STEP),
                                     sleepers, done)
            if left <= 0 and self.session.settings:  # the first connection keeps its deadline
                # A pause of this process says nothing about the database.
                self.overrun -= min(now() - began, 2 * STEP)
        return True

    async def run(self, call: Detached) -> bool:
        """False if it goes on in the background. Any task can be cancelled, so it always leaves
        the call to another. A thread does so only if it must."""
        if self.runtime.awaits or self.is_bounded and not (
                self.pool.sqlite or self.pool.slots.is_used_by_caller()):
            await call.start(self.runtime)
        else:
            try:
                await call.run()
            finally:  # wherever a signal handler has raised
                call.ended = True
        if not await self.until(call.has_ended, call.sleepers):
            return False
        if call.error:
            raise call.error
        return True
