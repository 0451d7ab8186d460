"""One statement dequeues a job and acquires its key, and a rollback undoes both."""
import json

import pytest
from databases import Refused, code_of, one
from places import AND_SQL_EDITION

DEQUEUE = """
    UPDATE jobs SET state = 'running'
    WHERE id = (SELECT id FROM jobs WHERE state = 'queued' ORDER BY id LIMIT 1 {locking})
    RETURNING id, CAST(fence_acquire('jobs', id, 0) AS text)"""
APPEND = "SELECT fenced_append_text('jobs', ?, ?, ?, 1, 'done')"


@pytest.fixture(name="dequeue")
def dequeue_of(engine, database):
    """A function that returns the job, the epoch and the writer."""
    def dequeue():
        locking = "" if engine == "sqlite" else "FOR UPDATE SKIP LOCKED"
        [(job, text)] = database.rows(DEQUEUE.format(locking=locking))
        lease = json.loads(text)
        return job, int(lease["epoch"]), lease["writer"]

    database.rows("CREATE TABLE jobs(id integer PRIMARY KEY, state text)")
    database.rows("INSERT INTO jobs VALUES (7, 'queued'), (8, 'queued')")
    return dequeue


def state(database):
    """The running jobs, and the keys that have a record."""
    return (database.rows("SELECT id FROM jobs WHERE state = 'running'"),
            database.rows("SELECT key FROM oplog_metadata"))


def test_a_rollback_undoes_both(database, dequeue):
    database.rows("BEGIN")
    undone = dequeue()
    assert state(database) == ([(7,)], [("7",)])
    database.rows("ROLLBACK")
    assert state(database) == ([], [])

    database.rows("BEGIN")
    owner = dequeue()
    database.rows("COMMIT")
    assert state(database) == ([(7,)], [("7",)])
    # The epoch was issued twice, so only the writer tells the two callers apart.
    assert undone[:2] == owner[:2] == (7, 1)
    assert code_of(database, APPEND, *undone) == "ZF002"
    assert one(database, APPEND, *owner) == 1


@AND_SQL_EDITION
def test_a_job_that_is_queued_again_is_taken_from_its_first_worker(database, dequeue):
    first = dequeue()
    database.rows("UPDATE jobs SET state = 'queued'")
    second = dequeue()

    assert code_of(database, APPEND, *first) == "ZF001"
    assert one(database, APPEND, *second) == 1


@AND_SQL_EDITION
def test_a_protected_queue_is_written_after_the_acquire(database, dequeue, engine):
    database.rows("""SELECT fence_protect('jobs', 'jobs', '["id"]')""")
    if engine != "postgresql":
        with pytest.raises(Refused, match="not_asserted"):
            dequeue()

    for statement in ("BEGIN", "SELECT fence_acquire('jobs', 7, 0)",
                      "UPDATE jobs SET state = 'running' WHERE id = 7", "COMMIT"):
        database.rows(statement)
    assert state(database) == ([(7,)], [("7",)])
