"""Record locks between processes: who waits gets the key in his turn, whoever is killed or frozen
meanwhile. R- and M-numbers are those of the scenarios."""

import contextlib
import json
import sqlite3
import time

import pytest
from fenced_file import connect
from log_file import code_of
from program import wait_until
from sqlite.fenced_process import BOUND, PATIENT, Process

LEASE_MS = 300000  # no lease lapses here unless a test says so


def holder(number):
    return f"{number:08d}-0000-4000-8000-000000000001"


class Holder(Process):
    """A process that asks for the key ('s', 'k')."""

    def __init__(self, path, number):
        super().__init__(path, holder(number), PATIENT)
        self.id = holder(number)
        self.token = None

    def ask_grant(self, wait_ms, lease_ms=LEASE_MS):
        self.order(f"sql SELECT delegation_grant('s', 'k', '{self.id}', {lease_ms}, {wait_ms})")

    def granted(self):
        """What the grant answers, or the code of its refusal."""
        answer = self.answer()
        if not answer.startswith("ok "):
            return code_of(answer.split(" ", 2)[2])
        found = json.loads(answer[3:])
        self.token = found["token"]
        return found

    def grant(self, wait_ms=0, lease_ms=LEASE_MS):
        self.ask_grant(wait_ms, lease_ms)
        return self.granted()

    def release(self):
        return self.ask(f"sql SELECT delegation_release('s', 'k', '{self.id}', '{self.token}')")

    def pending(self):
        return self.ask(f"sql SELECT count(*) FROM delegation_pending('{self.id}')") == "ok 1"

    def assertion(self):
        return f"sql SELECT delegation_assert('s', 'k', '{self.id}', '{self.token}')"


@pytest.fixture(name="db", params=["wal", "delete"])
def fixture_db(path, request):
    with contextlib.closing(connect(path, isolation_level=None, timeout=BOUND)) as connection:
        connection.execute(f"PRAGMA journal_mode = {request.param}").fetchone()
        yield connection


@pytest.fixture(name="start")
def fixture_start(path, db):
    """Starts a holder of that number."""
    assert db
    with contextlib.ExitStack() as started:
        yield lambda number: started.enter_context(contextlib.closing(Holder(path, number)))


def waiters(db):
    return db.execute("SELECT count(*) FROM delegation_waiters").fetchone()[0]


def set_grace(db, ms):
    """How long a holder has, from the moment at which somebody waits."""
    db.execute("SELECT fence_config('recall_grace', ?)", (ms,)).fetchone()


def test_r13_a_holder_is_asked_and_hands_over(db, start):
    set_grace(db, 60000)
    first, second = start(1), start(2)
    assert first.grant()["recovery"] is False
    assert not first.pending()
    second.ask_grant(wait_ms=30000)
    wait_until(first.pending)
    assert db.execute("SELECT scope, key, waited_ms < 60000 FROM delegation_waiters").fetchall() == [
        ("s", "k", 1)]
    assert first.ask(f"sql SELECT delegation_renew('s', 'k', '{first.id}', '{first.token}', 1000)"
                     ).startswith("error SQLITE_ERROR ZF016")
    assert first.release() == "ok 1"
    answer = second.granted()
    assert answer["recovery"] is False
    assert answer["token"] > first.token
    assert first.release() == "ok 0"
    assert waiters(db) == 0


def test_r12_who_has_waited_in_vain_leaves_nothing_behind(db, start):
    set_grace(db, 60000)
    first, second = start(1), start(2)
    first.grant()
    assert second.grant(wait_ms=200) == "ZF016"
    assert db.execute("SELECT count(*) FROM fence_waiter_v1").fetchone() == (0,)
    assert not first.pending()
    assert isinstance(first.grant(), dict), "it may renew again"


def test_r31_a_frozen_holder_loses_the_key_after_the_grace_and_can_do_nothing_with_it(db, start):
    db.execute("CREATE TABLE t(id TEXT PRIMARY KEY, v INTEGER DEFAULT 0)")
    db.execute("SELECT fence_protect('t', 's', '[\"id\"]', NULL, 'delegation')").fetchone()
    frozen, second = start(1), start(2)
    frozen.grant()
    frozen.freeze()
    began = time.monotonic()
    assert second.grant(wait_ms=30000)["recovery"] is True
    assert time.monotonic() - began > 0.25
    frozen.thaw()
    assert frozen.release() == "ok 0"
    frozen.ask("sql BEGIN IMMEDIATE")
    assert frozen.ask(frozen.assertion()).startswith("error SQLITE_AUTH ZF008")
    assert frozen.ask("sql INSERT INTO t(id) VALUES ('k')").startswith("error SQLITE_AUTH ZF009")
    assert frozen.ask("sql COMMIT").startswith("error SQLITE_AUTH ZF009")
    for command in ("sql BEGIN IMMEDIATE", second.assertion(),
                    "sql INSERT INTO t(id) VALUES ('k')", "sql COMMIT"):
        assert second.ask(command) == "ok None"


def test_r14_nobody_takes_over_while_the_holder_is_writing(db, start):
    set_grace(db, 0)
    db.execute("CREATE TABLE t(id TEXT PRIMARY KEY, v INTEGER DEFAULT 0)")
    db.execute("SELECT fence_protect('t', 's', '[\"id\"]', NULL, 'delegation')").fetchone()
    first, second = start(1), start(2)
    first.grant()
    for command in ("sql BEGIN IMMEDIATE", first.assertion(), "sql INSERT INTO t VALUES ('k', 7)"):
        assert first.ask(command) == "ok None"
    second.ask_grant(wait_ms=30000)
    assert first.ask("sql COMMIT") == "ok None"
    assert isinstance(second.granted(), dict)
    assert second.ask("sql SELECT v FROM t") == "ok 7"


def test_r39_who_was_frozen_in_a_transaction_commits_nothing_behind_the_deadline(db, start):
    db.execute("CREATE TABLE t(id TEXT PRIMARY KEY, v INTEGER DEFAULT 0)")
    db.execute("SELECT fence_protect('t', 's', '[\"id\"]', NULL, 'delegation')").fetchone()
    first = start(1)
    first.grant(lease_ms=500)
    for command in ("sql BEGIN IMMEDIATE", first.assertion(), "sql INSERT INTO t VALUES ('k', 7)"):
        assert first.ask(command) == "ok None"
    first.freeze()
    wait_until(lambda: db.execute("SELECT count(*) FROM delegations").fetchone() == (0,))
    first.thaw()
    assert first.ask("sql COMMIT").startswith("error SQLITE_AUTH ZF008")
    assert db.execute("SELECT count(*) FROM t").fetchone() == (0,)


def queue_up(db, start, numbers):
    queue = [start(number) for number in numbers]
    for place, one in enumerate(queue, 1):
        one.ask_grant(wait_ms=32000 - 2000 * place)
        wait_until(lambda place=place: waiters(db) == place)
    return queue


def test_who_waits_is_served_in_the_order_of_arrival(db, start):
    set_grace(db, 60000)
    first = start(1)
    first.grant()
    queue = queue_up(db, start, [5, 2, 4, 3, 6])
    last = first
    for one in queue:
        assert last.release() == "ok 1"
        assert one.granted()["token"] > last.token
        assert start(7).grant() == "ZF016", "nobody passes the queue"
        last = one


def test_a_killed_waiter_holds_nobody_up(db, start):
    set_grace(db, 60000)
    first = start(1)
    first.grant()
    killed, living = queue_up(db, start, [2, 3])
    killed.kill()
    assert first.release() == "ok 1"
    assert isinstance(living.granted(), dict), "before its wait ends, which is earlier than the other's"


def test_a_long_transaction_of_somebody_else_costs_nobody_his_place(db, start):
    set_grace(db, 60000)
    first = start(1)
    first.grant()
    queue = queue_up(db, start, [2, 3])
    late = [start(number) for number in range(5, 9)]
    assert first.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert first.release() == "ok 1"
    time.sleep(1.5)  # nobody can say that it lives
    for one in late:
        one.ask_grant(wait_ms=0)
    time.sleep(0.1)
    assert first.ask("sql COMMIT") == "ok None"
    assert [one.granted() for one in late] == ["ZF016"] * len(late)
    assert isinstance(queue[0].granted(), dict)
    assert queue[0].release() == "ok 1"
    assert isinstance(queue[1].granted(), dict)


def test_who_waits_goes_on_when_a_backup_is_written_into_the_file(db, start, tmp_path):
    set_grace(db, 60000)
    first, second = start(1), start(2)
    first.grant()

    def grant_other():
        db.execute(f"SELECT delegation_grant('s', 'other', '{holder(3)}', 1000, 0)").fetchone()

    with contextlib.closing(sqlite3.connect(tmp_path / "backup.db")) as backup:
        db.backup(backup)
        grant_other()
        second.ask_grant(wait_ms=30000)
        wait_until(first.pending)
        backup.backup(db, sleep=0.001)
    grant_other()
    assert second.granted()["recovery"] is True, "the key was lost in the life before"


@pytest.mark.parametrize("end, code", [
    ("SELECT fence_purge('s', 0)", "ZF016"),
    ("SELECT membership_stage(2, '[\"local\"]')", "ZF015"),
    ("SELECT membership_install(2, '[\"local\"]')", "ZF015"),
    ("SELECT membership_install(2, '[\"other\"]')", "ZF015"),
    ("SELECT home_set_name('other')", "ZF015"),
])
def test_m16_r17_every_wait_ends_with_an_error(db, start, end, code):
    set_grace(db, 60000)
    first = start(1)
    first.grant()
    queue = queue_up(db, start, [2, 3])
    db.execute(end).fetchone()
    assert [one.granted() for one in queue] == [code, code]
    assert waiters(db) == 0


def test_m15_each_of_many_is_granted_in_his_turn_or_told_that_it_took_too_long(db, start):
    set_grace(db, 100)
    first = start(1)
    first.grant()
    others = [start(number) for number in range(2, 10)]
    for one in others:
        one.ask_grant(wait_ms=400)
    answers = [one.granted() for one in others]
    assert {answer for answer in answers if isinstance(answer, str)} <= {"ZF016"}
    assert [answer for answer in answers if isinstance(answer, dict)], "after the grace"
    assert first.release() == "ok 0"


def test_the_queue_of_a_key_has_an_end(db, start):
    db.execute("SELECT fence_config('max_waiters', 2)").fetchone()
    set_grace(db, 60000)
    first, last = start(1), start(9)
    first.grant()
    queue = queue_up(db, start, [2, 3])
    assert last.grant(wait_ms=30000) == "ZF011"
    assert first.release() == "ok 1"
    assert isinstance(queue[0].granted(), dict)
    assert queue[0].release() == "ok 1"
    assert isinstance(queue[1].granted(), dict)
