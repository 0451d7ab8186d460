"""What guide/transaction-locks.md says of try_fence_lock in a query, and of a rolling deploy."""
import psycopg
import pytest
import transcript
from manual import statements
from places import NOT_ON_SQLITE
from pooler import Pooler
from psycopg.conninfo import conninfo_to_dict

pytestmark = NOT_ON_SQLITE

PRINTED = [sql for _, sql, _ in
           statements(transcript.TOP / "docs/guide/transaction-locks.md", "PostgreSQL")]


def printed(words):
    return next(sql for sql in PRINTED if words in sql)


@pytest.fixture(name="sessions")
def two_sessions_through_pgbouncer(place, database):
    database.rows(printed("CREATE TABLE payout"))
    database.rows(printed("INSERT INTO payout"))
    where = conninfo_to_dict(place[1])
    with Pooler(place.server, connections=2) as pooler:
        dsn = pooler.dsn(where["user"], where["dbname"])
        with psycopg.connect(dsn, prepare_threshold=None) as first, \
                psycopg.connect(dsn, prepare_threshold=None) as second:
            yield first, second


@pytest.mark.parametrize("locks, clause, found", [(True, "", 3), (True, "FOR UPDATE", 3),
                                                  (False, "", 2), (False, "FOR UPDATE", 3)])
def test_a_row_that_was_paid_after_the_snapshot(sessions, locks, clause, found):
    worker, rival = sessions
    query = printed("FROM payout WHERE")
    # A cursor takes its snapshot at once, and makes its calls at the first FETCH.
    worker.execute(f"DECLARE due CURSOR FOR {query.replace('LIMIT 1', f'LIMIT 1 {clause}')}")
    if locks:
        assert rival.execute(query).fetchall() == [(2,)]
    rival.execute(printed("UPDATE payout"))
    rival.commit()
    assert worker.execute("FETCH due").fetchall() == [(found,)]


@pytest.mark.parametrize("order, left", [("", [(3,)]), ("ORDER BY id + 0", [])])
def test_a_sort_before_limit_locks_every_due_row(sessions, order, left):
    worker, rival = sessions
    query = printed("FROM payout WHERE")
    assert worker.execute(query.replace("LIMIT", f"{order} LIMIT")).fetchall() == [(2,)]
    assert rival.execute(query).fetchall() == left
    assert rival.execute("SELECT fence.try_fence_lock('payouts', 1)").fetchall() == [(True,)]


def test_only_successive_versions_of_a_rolling_deploy_exclude_each_other(sessions):
    """Version 0 has only the advisory lock, version 1 both locks, and version 2 only Fence's."""
    waits = [[printed("SELECT pg_advisory_xact_lock")], [printed("SELECT fence.fence_lock")]]
    waits.insert(1, waits[0] + waits[1])
    tries = ["SELECT pg_try_advisory_xact_lock(7)", printed("CASE WHEN"),
             printed("SELECT fence.try_fence_lock")]
    holder, rival = sessions
    for version in range(3):
        for calls in waits[version], [tries[version]]:
            for other in range(3):
                for call in calls:
                    holder.execute(call)
                assert rival.execute(tries[other]).fetchall() == [(abs(version - other) == 2,)]
                holder.commit()
                rival.commit()
