"""Holders that follow "What a holder does" in guide/locks.md, in plain SQL."""
import itertools
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from databases import answer, one, open_database
from program import wait_until

TURNS = 12


def critical_section(db, holder, token):
    db.rows(db.BEGIN)
    db.rows("SELECT delegation_assert('accounts', 'a-1', ?, ?)", holder, token)
    (cents,), = db.rows("SELECT cents FROM account")
    time.sleep(0.02)  # The work is long enough for a recall to arrive during it.
    db.rows("UPDATE account SET cents = ?", cents + 1)
    db.rows("COMMIT")


def hold(place, turns):
    """Returns how many critical sections it has committed."""
    holder, committed = str(uuid.uuid4()), 0
    with (closing(open_database(place)) as db, closing(open_database(place)) as poller,
          ThreadPoolExecutor(1) as thread):
        if not db.is_sqlite:
            db.rows("SET fence.recall_grace = 20000")
        while True:
            token = answer(db, "SELECT delegation_grant('accounts', 'a-1', ?, 300000, 30000)",
                           holder)["token"]
            if next(turns) >= TURNS:
                db.rows("SELECT delegation_release_all(?)", holder)
                return committed
            pending = thread.submit(wait_until, lambda: poller.rows(
                "SELECT scope, key, token FROM delegation_pending(?)", holder))
            for _ in range(3):  # On SQLite, endless writes would keep waiters out of the queue.
                critical_section(db, holder, token)
                committed += 1
                if pending.done():
                    break
            (scope, key, listed), = pending.result()
            assert db.call("delegation_release", scope, key, holder, listed)


def test_three_holders_take_turns_without_a_refusal_or_a_lost_update(place, database):
    database.rows("CREATE TABLE account(cents bigint)")
    database.rows("INSERT INTO account VALUES (0)")
    if database.is_sqlite:
        database.rows("SELECT fence_config('recall_grace', 20000)")
    with ThreadPoolExecutor(3) as threads:
        committed = sum(threads.map(hold, [place] * 3, [itertools.count()] * 3))
    assert one(database, "SELECT cents FROM account") == committed >= TURNS
