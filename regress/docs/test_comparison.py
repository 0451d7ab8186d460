"""The guide's steps for moving a lock that outlasts its transaction, with a paused process."""
from contextlib import closing
from itertools import dropwhile

import pytest
import transcript
from databases import answer, code_of, one, open_database
from manual import statements
from places import AND_SQL_EDITION, NOT_ON_SQLITE
from program import wait_until

PAGE = transcript.TOP / "docs/guide/transaction-locks.md"


class Process:
    def __init__(self, database, token):
        self.database, self.token = database, token
        *_, self.begin, self.acquire, self.check, self.commit = (
            sql.replace("my token", token) for sql in printed(database))

    def take_old_lock(self):
        self.database.rows("UPDATE old_lock SET token = ?", self.token)

    def begin_step_one(self):
        self.database.rows(self.begin)
        owner = answer(self.database, self.acquire)
        self.owner = int(owner["epoch"]), owner["writer"]

    def end_step_one(self):
        """Returns whether the process may start its work."""
        holds = one(self.database, self.check) == 1
        self.database.rows(self.commit if holds else "ROLLBACK")
        return holds

    def step_one(self):
        self.begin_step_one()
        return self.end_step_one()

    def begin_work(self):
        """Returns the code of the assertion's refusal, or None."""
        self.database.rows(self.database.BEGIN)
        return code_of(self.database, "SELECT fence_assert('workflows', 17, ?, ?)", *self.owner)

    def finish_work(self):
        assert self.begin_work() is None
        self.database.rows("INSERT INTO result VALUES (17, ?)", self.token)
        self.database.rows("COMMIT")


def printed(database):
    page = [sql for _, sql, _ in statements(PAGE, "SQLite" if database.is_sqlite else "PostgreSQL")]
    return list(dropwhile(lambda sql: "old_lock" not in sql, page))


@pytest.fixture(name="processes")
def first_holder_and_successor(place, database):
    for sql in printed(database)[:2]:
        database.rows(sql)
    database.rows("CREATE TABLE result(id bigint NOT NULL, token text)")
    database.rows("""SELECT fence_protect('result', 'workflows', '["id"]')""")
    with closing(open_database(place)) as first, closing(open_database(place)) as second:
        processes = Process(first, "first"), Process(second, "successor")
        processes[0].take_old_lock()
        yield processes


@AND_SQL_EDITION
def test_the_successor_finishes_after_a_late_acquire(processes, database):
    paused, successor = processes
    successor.take_old_lock()
    assert successor.step_one()

    assert not paused.step_one()

    successor.finish_work()
    assert database.rows("SELECT token FROM result") == [("successor",)]


@AND_SQL_EDITION
def test_a_late_acquire_that_commits_stops_both(processes):
    paused, successor = processes
    successor.take_old_lock()
    assert successor.step_one()

    paused.database.rows(paused.acquire)

    assert one(paused.database, paused.check) == 0
    assert successor.begin_work() == "ZF001"


@pytest.mark.long
@pytest.mark.expects_in_log("fence terminated process")
@NOT_ON_SQLITE
def test_the_successor_finishes_after_a_pause_before_the_commit(processes):
    paused, successor = processes
    paused.begin_step_one()
    assert one(paused.database, paused.check) == 1

    successor.take_old_lock()
    assert successor.step_one()

    successor.finish_work()


@pytest.mark.long
@pytest.mark.expects_in_log("fence terminated process")
@NOT_ON_SQLITE
def test_a_successor_that_a_late_acquire_evicts_still_owns_the_key(processes, place, database):
    paused, successor = processes
    successor.take_old_lock()
    assert successor.step_one() and successor.begin_work() is None
    successor.database.rows("INSERT INTO result VALUES (17, 'evicted')")
    pid = successor.database.connection.info.backend_pid

    assert not paused.step_one()
    wait_until(lambda: not database.rows("SELECT 1 FROM pg_stat_activity WHERE pid = ?", pid))

    with closing(open_database(place)) as successor.database:
        successor.finish_work()
    assert database.rows("SELECT token FROM result") == [("successor",)]
