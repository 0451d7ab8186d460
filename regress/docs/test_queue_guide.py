"""The guide's queue in a table of your own, with a worker that freezes in a transaction."""
from contextlib import closing

import pytest
import transcript
from databases import open_database
from manual import statements
from places import NOT_ON_SQLITE
from program import wait_until

*_, CREATE, DEQUEUE = (
    sql for _, sql, _ in statements(transcript.TOP / "docs/guide/queues.md", "PostgreSQL"))


@pytest.mark.long
@pytest.mark.expects_in_log("fence terminated process")
@NOT_ON_SQLITE
@pytest.mark.parametrize("locks_the_job", [False, True])
def test_a_frozen_worker_is_replaced_unless_it_has_locked_the_jobs_row(
        place, database, locks_the_job):
    database.rows(CREATE)
    database.rows("CREATE TABLE state AS SELECT 0 AS n")
    with closing(open_database(place)) as frozen:
        (_, owner), = frozen.connection.execute(DEQUEUE)
        database.rows("UPDATE job SET due = now()")
        frozen.rows("BEGIN")
        frozen.rows("SELECT fence_assert('jobs', 8, 1, ?)", owner["writer"])
        frozen.rows("UPDATE state SET n = n + 1")
        if locks_the_job:
            frozen.rows("DELETE FROM job")
        wait_until(lambda: database.rows(
            "SELECT 1 FROM pg_stat_activity WHERE pid = ? AND now() - state_change > '1.1 s'",
            frozen.connection.info.backend_pid))

        if locks_the_job:
            assert database.rows(DEQUEUE) == []
        else:
            assert database.rows(DEQUEUE)
            assert database.rows("UPDATE state SET n = n + 10 RETURNING n") == [(10,)]
