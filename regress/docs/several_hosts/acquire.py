"""Acquires a key through each URL, and prints its epoch."""
import functools
import sys

import fencedb
import psycopg

for url in sys.argv[1:]:
    session = fencedb.Session(functools.partial(psycopg.connect, url))
    with session.acquire("hosts", "k", wait=60) as owner:
        print("epoch", owner.epoch)
    session.close()
