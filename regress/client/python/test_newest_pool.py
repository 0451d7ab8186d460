"""psycopg_pool 3.3, where close() can return a connection to its pool."""
import subprocess
import sys

import pytest
from client.python.either import PACKAGE
from program import LONGEST

PROGRAM = """
import asyncio, inspect, sys, fencedb, psycopg_pool as pools

async def do(result):
    return await result if inspect.isawaitable(result) else result

async def main(kind, session_kind):
    pool = kind(sys.argv[1], min_size=3, close_returns=True, open=False)
    await do(pool.open(wait=True))
    session = session_kind(pool.getconn)
    owner = await do(session.acquire("bank", 7))
    wrapped = await do(owner.wrap(pool).getconn())
    await do(wrapped.close())
    await do(session.close())
    for db in [await do(pool.getconn()) for _ in range(3)]:
        await do(db.execute("SELECT 1"))  # it would be refused if it still asserted the key
        print(db.autocommit, db.prepare_threshold)
    assert pool.get_stats()["connections_num"] == 5  # the session's two were replaced, once each
    await do(pool.close())

asyncio.run(main(pools.ConnectionPool, fencedb.Session))
asyncio.run(main(pools.AsyncConnectionPool, fencedb.AsyncSession))
"""


@pytest.mark.parametrize("engine", ["postgresql"])
def test_the_pool_gets_no_connection_back_that_fence_has_changed(place):
    assert subprocess.check_output([sys.executable, "-B", "-c", PROGRAM, place[1]], env=PACKAGE,
                                   text=True, timeout=LONGEST) == "False 5\n" * 6
