"""fencedb 0.8.0 added no name, so this relies on what it newly promised: fence_lock and a session
share a key's epochs, and a call that does not wait leaves no place in the line. It passes on that
release. Never change it.

    written_for_0_8_0.py sqlite|postgresql FILE|DSN"""
import sqlite3
import sys

import psycopg
from fencedb import Contended, Session, load

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]


def connect(**options):
    return sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE, **options)


db = connect(autocommit=True)
if SQLITE:
    load(db)
db.execute(f"SELECT {'' if SQLITE else 'fence.'}fence_lock('bank', 80)").fetchall()
with Session(connect, 60) as session, Session(connect, 60) as rival, \
        session.acquire("bank", 80, wait=0) as owner:
    assert owner.epoch == 2
    try:
        rival.acquire("bank", 80, wait=0)
        raise AssertionError("the key is free")
    except Contended:
        assert SQLITE or not db.execute(
            "SELECT position FROM fence.fence_candidates WHERE position > 0").fetchall()
print("done")
