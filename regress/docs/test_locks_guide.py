"""The simplest holder of guide/locks.md as printed, and holders that follow its further steps."""
import itertools
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import transcript
from databases import answer, one, open_database
from docs import psql_session
from manual import statements
from program import wait_until

GUIDE = transcript.TOP / "docs/guide/locks.md"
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


def test_three_of_the_printed_holders_lose_no_update(page_server, tmp_path):
    for _, sql, _ in statements(GUIDE, "PostgreSQL"):
        page_server.sql(sql)
    program, = psql_session.sessions(GUIDE)
    definitions, _ = program.text.split("if __name__")
    rival = program._replace(text=definitions + """
holder = Holder("a-1")
while True:
    print("stored", holder.deposit(1))
    if holder.db.execute("SELECT to_regclass('the_end')").fetchone()[0]:
        break
""")
    with ThreadPoolExecutor(3) as threads:
        runs = [threads.submit(psql_session.run_python, rival, page_server, tmp_path)
                for _ in range(3)]
        tokens = set()

        def has_changed_hands_often():
            tokens.add(page_server.sql("SELECT token FROM fence.delegations"))
            return len(tokens) > 6

        try:
            wait_until(has_changed_hands_often)
        finally:
            page_server.sql("CREATE TABLE the_end()")
    said = "".join(run.result() for run in runs)
    assert "Traceback" not in said and "refused" in said
    assert page_server.sql("SELECT cents FROM account") == str(said.count("stored"))
