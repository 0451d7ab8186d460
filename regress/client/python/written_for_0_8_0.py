"""fencedb 0.8.0 added no name, so this relies on what it newly promised: fence_lock and a session
share a key's epochs, a call that does not wait leaves no place in the line, and the advice for a
missing grant can be pasted. It passes on that release. Never change it.

    written_for_0_8_0.py sqlite|postgresql FILE|DSN"""
import re
import sqlite3
import sys

import psycopg
from fencedb import Contended, Session, SetupError, load

SQLITE, WHERE = sys.argv[1] == "sqlite", sys.argv[2]


def connect(**options):
    return sqlite3.connect(WHERE) if SQLITE else psycopg.connect(WHERE, **options)


def acquire_as_stranger():
    """The role is predefined, because a new one would outlast the database."""
    with Session(lambda: connect(options="-c role=pg_read_all_settings"), 60) as stranger, \
            stranger.acquire("bank", 81, wait=0) as owner:
        return owner.epoch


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

if not SQLITE and db.info.parameter_status("is_superuser") == "on":
    try:
        acquire_as_stranger()
        raise AssertionError("the role has a grant")
    except SetupError as error:
        db.execute(re.search(r"SELECT .*?\)", str(error))[0])
    assert acquire_as_stranger() == 1
print("done")
