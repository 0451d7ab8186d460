"""Waiting for a lease between processes, in autocommit and after a deferred BEGIN."""
import contextlib
import json
import time

import pytest
from fenced_file import EPOCH, OWNER, connect
from fenced_process import BOUND, Process

WAIT = f"sql SELECT fence_acquire('n', 'k', 600000, {1000 * BOUND})"


@pytest.fixture(name="db", params=["wal", "delete"])
def owner_with_a_lease(path, request):
    with contextlib.closing(connect(path, isolation_level=None, timeout=BOUND)) as db:
        db.execute(f"PRAGMA journal_mode = {request.param}").fetchone()
        renew(db)
        yield db


@pytest.fixture(name="queue_up")
def waiters(path, db):
    """Starts a process that runs the statements and then waits, last in the queue."""
    def queue_up(*statements):
        process = started.enter_context(contextlib.closing(Process(path, OWNER)))
        assert process.answer() == "ok ready"
        for statement in statements:
            assert process.ask(f"sql {statement}").startswith("ok")
        before = last_place(db)
        process.tell(WAIT)
        deadline = time.monotonic() + BOUND
        while last_place(db) <= before:
            assert time.monotonic() < deadline, "it did not join the queue"
            time.sleep(0.002)
        return process

    with contextlib.ExitStack() as started:
        yield queue_up


def last_place(db):
    return db.execute("SELECT ifnull(max(seq), 0) FROM fence_waiter_v1").fetchone()[0]


def renew(db):
    db.execute("SELECT fence_renew('n', 'k', ?, ?, 600000)", (EPOCH, OWNER)).fetchone()


def release(db, epoch=EPOCH, writer=OWNER):
    assert db.execute("SELECT fence_release('n', 'k', ?, ?)", (epoch, writer)).fetchone() == (1,)


def acquired(process):
    answer = process.answer()
    assert answer.startswith("ok "), answer
    owner = json.loads(answer[3:])
    return int(owner["epoch"]), owner["writer"]


def test_waiters_block_nobody_and_are_served_in_order(db, queue_up):
    first, second, third = queue_up(), queue_up("BEGIN", "SAVEPOINT s"), queue_up()
    renew(db)
    db.execute("INSERT INTO work VALUES (1)")
    release(db)
    release(db, *acquired(first))
    owner = acquired(second)
    assert second.ask("sql SELECT count(*) FROM work") == "ok 1"
    assert second.ask("sql COMMIT") == "ok None"
    release(db, *owner)
    assert acquired(third)[0] == EPOCH + 3
    assert last_place(db) == 0


def test_the_next_waiter_gets_the_key_after_a_kill_and_after_a_rollback(db, queue_up):
    killed, undone, last = queue_up(), queue_up("BEGIN"), queue_up()
    killed.kill()
    release(db)
    assert acquired(undone)[0] == EPOCH + 1
    assert undone.ask("sql ROLLBACK") == "ok None"
    assert acquired(last)[0] == EPOCH + 1


def test_one_statement_dequeues_and_acquires_with_the_default_settings(open_file):
    db = open_file()
    db.executescript("INSERT INTO work VALUES (7)")
    state = "SELECT (SELECT count(*) FROM work), (SELECT key FROM fence_leases)"
    for end, expected in ((db.rollback, (1, None)), (db.commit, (0, "7"))):
        (owner,), = db.execute("DELETE FROM work RETURNING fence_acquire('jobs', step)")
        assert json.loads(owner)["epoch"] == "1"
        end()
        assert open_file().execute(state).fetchone() == expected
