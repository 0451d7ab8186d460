"""contender.py DSN NAMESPACE SEED: takes turns at keys, for the part `campaigns`.

For each line WAY KEYS WORK SECONDS, it prints one line when it starts, and then its number of
turns. It chooses among KEYS keys by a Zipf distribution, and sleeps for WORK seconds in a turn."""
import random
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import accumulate
from typing import Any

import fencedb
import psycopg


def main(dsn: str, namespace: str, seed: str) -> None:
    locks = {"advisory": "SELECT pg_advisory_xact_lock(%s::bigint)",
             "fence_lock": f"SELECT fence.fence_lock('{namespace}', %s::bigint)"}

    @contextmanager
    def locked(way: str, key: int) -> Iterator[Any]:
        if way == "acquire":
            with session.acquire(namespace, key) as owner, owner.transaction() as db:
                yield db
        else:
            with plain.transaction():
                plain.execute(locks[way], [key])
                yield plain

    random.seed(seed)
    with (fencedb.Session[object](lambda: psycopg.connect(dsn)) as session,
          psycopg.connect(dsn, autocommit=True) as plain):
        for way, keys, work, seconds in map(str.split, sys.stdin):
            weights = list(accumulate(1 / (n + 1) for n in range(int(keys))))
            print("started", flush=True)
            turns, end = 0, time.monotonic() + float(seconds)
            while time.monotonic() < end:
                key, = random.choices(range(len(weights)), cum_weights=weights)
                with locked(way, key) as db:
                    n, = db.execute("SELECT n FROM counter WHERE id = %s", [key]).fetchone()
                    time.sleep(float(work))
                    db.execute("UPDATE counter SET n = %s WHERE id = %s", [n + 1, key])
                turns += 1
            print(turns, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
