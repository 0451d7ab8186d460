"""Real processes on one file: one is stopped, another takes over, the first is thawed."""

import contextlib
import sqlite3
import uuid
from collections import Counter

import pytest
from fenced_file import EPOCH, OTHER, OWNER, connect
from sqlite.fenced_process import IMPATIENT, assert_superseded

pytestmark = pytest.mark.quick


@pytest.fixture(name="wal")
def wal_file(path):
    with contextlib.closing(connect(path, isolation_level=None)) as connection:
        assert connection.execute("PRAGMA journal_mode = WAL").fetchone() == ("wal",)


def log_of(path):
    with contextlib.closing(connect(path, isolation_level=None)) as connection:
        return connection.execute("SELECT idx, epoch FROM oplog_read('n', 'k')").fetchall()


def test_process_stopped_outside_a_call_holds_up_nobody_and_is_refused_when_thawed(start, path):
    a = start(OWNER)
    assert a.ask("append 5 1") == "ok 1"
    assert a.ask("insert 5 2") == "ok 2"
    a.freeze()

    b = start(OTHER, IMPATIENT)
    assert b.ask("claim 6") == "ok 2"
    assert b.ask("append 6 3") == "ok 3"
    a.thaw()

    assert_superseded(a.ask("append 5 3"))
    assert_superseded(a.ask("insert 5 4"))
    assert_superseded(a.ask("check 5"))
    assert_superseded(a.ask("claim 5"))
    assert b.ask("insert 6 4") == "ok 4"
    assert log_of(path) == [(1, 5), (2, 5), (3, 6), (4, 6)]


def test_process_stopped_in_a_read_transaction_is_refused_when_thawed(start, path, wal):
    a = start(OWNER)
    a.ask("append 5 1")
    a.ask("sql BEGIN")
    assert a.ask("sql SELECT count(*) FROM oplog_entries") == "ok 1"
    a.freeze()

    b = start(OTHER, IMPATIENT)
    assert b.ask("claim 6") == "ok 1"
    assert b.ask("append 6 2") == "ok 2"
    a.thaw()

    # In its old snapshot it still is the owner. It may neither write nor be told so.
    assert a.ask("append 5 2").startswith("error SQLITE_BUSY_SNAPSHOT ")
    assert a.ask("check 5").startswith("error SQLITE_ERROR ZF012 ")
    assert a.ask("sql COMMIT").startswith("ok")
    assert_superseded(a.ask("append 5 2"))
    assert log_of(path) == [(1, 5), (2, 6)]


def test_process_stopped_after_a_write_holds_up_the_next_until_it_ends(start, path):
    a = start(OWNER)
    a.ask("append 5 1")
    a.ask("sql BEGIN")
    assert a.ask("append 5 2") == "ok 2"
    a.freeze()

    impatient = start(OTHER, IMPATIENT)
    assert impatient.ask("claim 6").startswith("error SQLITE_BUSY "), "busy is no refusal"
    b = start(OTHER)
    b.order("claim 6")
    a.kill()

    assert b.answer() == "ok 1"
    assert log_of(path) == [(1, 5)], "what was not committed is not there"
    assert b.ask("append 6 2") == "ok 2"


def test_stale_process_is_told_so_while_another_one_is_writing(start, path):
    a = start(OWNER, IMPATIENT)
    b = start(OTHER)
    assert b.ask("claim 6") == "ok None"
    b.ask("sql BEGIN IMMEDIATE")
    assert b.ask("append 6 1") == "ok 1"
    b.freeze()

    assert_superseded(a.ask("append 5 1"))
    assert_superseded(a.ask("claim 5"))

    b.thaw()
    assert b.ask("sql COMMIT") == "ok None"
    assert log_of(path) == [(1, 6)]


def test_process_refused_by_what_it_has_read_locks_nobody_out(start, path, wal):
    b = start(OTHER, IMPATIENT)
    assert b.ask("claim 6") == "ok None"
    a = start(OWNER)
    a.ask("sql BEGIN")
    assert a.ask("sql SELECT count(*) FROM oplog_entries") == "ok 0"
    assert_superseded(a.ask("append 5 1"))
    a.freeze()

    assert b.ask("append 6 1") == "ok 1"

    a.thaw()
    assert a.ask("sql COMMIT").startswith("error SQLITE_AUTH ZF009 transaction_refused: ")
    assert log_of(path) == [(1, 6)]


def test_killed_process_loses_nothing_that_was_acknowledged(start, path):
    a = start(OWNER)
    assert [a.ask(f"append 5 {idx}") for idx in (1, 2, 3)] == ["ok 1", "ok 2", "ok 3"]
    a.kill()

    assert log_of(path) == [(1, 5), (2, 5), (3, 5)]
    b = start(OTHER, IMPATIENT)
    assert b.ask("append 5 4").startswith("error SQLITE_AUTH ZF002 other_writer: ")
    assert b.ask("claim 6") == "ok 3"


def test_S58_one_of_many_claimants_of_an_epoch_owns_it(start, path):
    claimants = [start(str(uuid.uuid4())) for _ in range(4)]
    for claimant in claimants:
        claimant.order("claim 6")
    answers = [claimant.answer() for claimant in claimants]

    winners = [who for who, answer in zip(claimants, answers) if answer == "ok None"]
    refused = [answer for answer in answers if answer.startswith("error SQLITE_AUTH ZF002 ")]
    assert (len(winners), len(refused)) == (1, 3), answers
    for idx, claimant in enumerate(claimants):
        assert claimant.ask(f"append 6 {idx}").startswith("ok ") == (claimant in winners)
    assert len(log_of(path)) == 1


def test_S58_claims_that_race_win_each_epoch_once(start, path):
    claimants = [start(str(uuid.uuid4())) for _ in range(3)]
    won = []
    for epoch in range(6, 36):
        for claimant in claimants:
            claimant.order(f"claim {epoch}")
        for claimant in claimants:
            if claimant.answer().startswith("ok "):
                won.append(epoch)
    assert won == list(range(6, 36))


def test_a_busy_file_is_never_a_fault_of_configuration(open_file):
    """Another connection has the file during just one of the statements of a call, each in turn."""
    db, other = (open_file(isolation_level=None, timeout=0) for _ in range(2))
    busy, started = Counter(), []

    def lock_in_turn(_statement):
        started.append(True)
        with contextlib.suppress(sqlite3.OperationalError):
            other.execute("BEGIN EXCLUSIVE" if len(started) == turn else "ROLLBACK")

    db.set_trace_callback(lock_in_turn)
    for call in (f"SELECT fence_check('n', 'k', {EPOCH}, '{OWNER}')", "SELECT try_fence_acquire('n', 'free', 0)",
                 "SELECT fence_acquire('n', 'free', 0, 1)", "SELECT * FROM fence_leases", "SELECT home_of('s', 'k')"):
        for turn in range(1, 20):
            started.clear()
            try:
                db.execute(call).fetchall()
            except sqlite3.Error as error:
                busy[call, error.sqlite_errorname, str(error)[:18]] += 1
            other.rollback()
    assert {kind[1:] for kind in busy} == {("SQLITE_BUSY", "database is locked")}, busy
