"""Work for the tests of handles, with threads and with asyncio."""
import asyncio

import pytest
from program import LONGEST

on_both_runtimes = pytest.mark.parametrize("engine, awaits", [("postgresql", False), ("sql", True)])
FOR_EVER = "100000d"  # a period whose only tick is 0


async def until(condition):
    while not condition():  # in_loop has the bound
        await asyncio.sleep(0.01)


def as_work(function, awaits, then=None):
    """Afterwards it waits for the event `then`."""
    def plain(*arguments):
        function(*arguments)
        assert not then or then.wait(LONGEST)

    async def awaiting(*arguments):
        function(*arguments)
        await until(lambda: not then or then.is_set())
    return awaiting if awaits else plain
