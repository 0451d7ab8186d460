"""The clock on which leases are counted. It goes on while the machine sleeps."""
import sys
import time
from collections.abc import Callable
from functools import partial

now: Callable[[], float] = time.monotonic  # right on Windows
if sys.platform == "linux":
    now = partial(time.clock_gettime, getattr(time, "CLOCK_BOOTTIME", 7))  # some builds lack it
elif sys.platform == "darwin" and hasattr(time, "CLOCK_MONOTONIC"):
    now = partial(time.clock_gettime, time.CLOCK_MONOTONIC)  # time.monotonic is another clock there
