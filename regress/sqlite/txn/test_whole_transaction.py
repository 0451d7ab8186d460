"""What else a transaction has done decides about a lock, a late release and a resent entry.

The conformance files have the cases that every engine shares.
"""
import contextlib
import sqlite3
from collections.abc import Callable

import pytest
from fenced_file import EPOCH, OTHER, OWNER, STALE, append_by_insert, claim, steps, stored

Open = Callable[..., sqlite3.Connection]

KEY = f"'n', 'k', {EPOCH}, '{OWNER}'"
WRITE = "INSERT INTO work VALUES (1)"
LATE = f"fence_release('n', 'k', {STALE}, '{OWNER}')"
RESEND = f"SELECT fenced_append({KEY}, 1, 'x')"
STAGE = "CREATE TEMP TABLE staged(idx); INSERT INTO staged VALUES (1), (2)"
REPEATED = "^ZF013.*idx 1 of key .* would repeat its other writes"


def entries(*idxs: int) -> str:
    return "INSERT INTO fenced_append VALUES " + ", ".join(f"({KEY}, {i}, 'x')" for i in idxs)


@pytest.fixture(name="db")
def with_one_entry(open_file: Open) -> sqlite3.Connection:
    """It begins a transaction before each INSERT, UPDATE and DELETE, as sqlite3 does by default."""
    db = open_file()
    db.executescript(entries(1))
    return db


@pytest.mark.parametrize("lock", ["fence_lock('n', 7)", "try_fence_lock('n', 7)"])
def test_a_lock_needs_a_transaction_of_any_kind(db: sqlite3.Connection, lock: str) -> None:
    with pytest.raises(sqlite3.Error, match="^ZF012.*outside a transaction block.*run BEGIN"):
        db.execute(f"SELECT {lock}")
    db.execute(WRITE)
    db.execute(f"SELECT {lock}")
    db.commit()
    db.executescript(f"""SAVEPOINT s; SELECT {lock}; RELEASE s;
                         BEGIN; SELECT {lock}; SELECT * FROM work; COMMIT;
                         UPDATE work SET step = 2 WHERE {lock} IS NOT NULL""")
    assert db.execute("SELECT epoch FROM oplog_metadata WHERE key = '7'").fetchall() == [(4,)]


def test_a_late_release_dooms_an_implicit_transaction(db: sqlite3.Connection) -> None:
    db.execute(WRITE)
    with pytest.raises(sqlite3.Error, match='^ZF001.*"n/k"'):
        db.execute(f"SELECT {LATE}")
    with pytest.raises(sqlite3.Error, match="^ZF009"):
        db.commit()
    with pytest.raises(sqlite3.Error, match="^ZF001"):
        db.executescript(f"INSERT INTO work SELECT {LATE}")
    assert steps(db) == []


@pytest.mark.parametrize("before", [
    WRITE, f"{WRITE}; BEGIN", f"{WRITE}; SELECT {LATE}; BEGIN IMMEDIATE", f"BEGIN; {STAGE}",
    f"{entries(2, 3)}; BEGIN IMMEDIATE", "BEGIN; SELECT fence_depose('n', 'k')",
    f"BEGIN; SELECT {LATE}; SAVEPOINT s; {WRITE}; ROLLBACK TO s",
    f"BEGIN; {WRITE}; SELECT fence_lock('n', 7)"])
def test_a_late_release_is_false_without_unasserted_writes(db: sqlite3.Connection,
                                                           before: str) -> None:
    db.executescript(before)
    assert db.execute(f"SELECT {LATE}").fetchall() == [(0,)]
    db.commit()


def test_a_repeated_implicit_transaction_is_refused(db: sqlite3.Connection,
                                                    append: Callable[..., None]) -> None:
    def pay() -> None:
        with db:
            db.execute(WRITE)
            append(db, EPOCH, 2)

    pay()
    for _ in range(2):
        with pytest.raises(sqlite3.IntegrityError, match="^ZF013.*idx 2 of key"):
            pay()
    assert (steps(db), stored(db), db.in_transaction) == ([1], [1, 2], False)


@pytest.mark.parametrize("script", [
    f"INSERT INTO work {RESEND}",
    f"SAVEPOINT s; {RESEND}; {WRITE}; RELEASE s",
    f"BEGIN; {entries(1)}; {WRITE}; COMMIT",
    f"BEGIN; {entries(2, 1)}; {WRITE}; COMMIT",
    f"BEGIN; {WRITE}; SAVEPOINT s; {WRITE}; {RESEND}; ROLLBACK TO s; {RESEND}; COMMIT",
    f"BEGIN; {RESEND}; SAVEPOINT s; {WRITE}; RELEASE s; SAVEPOINT t; ROLLBACK TO t; COMMIT",
    f"BEGIN; {STAGE}; INSERT INTO fenced_append SELECT {KEY}, idx, 'x' FROM staged; {WRITE}; END",
    f"BEGIN; {STAGE}; {WRITE}; INSERT INTO fenced_append SELECT {KEY}, idx, 'x' FROM staged; END",
    f"""BEGIN; {WRITE}; {STAGE}; SELECT fenced_append({KEY}, idx, 'x') FROM "staged"; COMMIT""",
    f"BEGIN; {STAGE}; INSERT INTO fenced_append SELECT {KEY}, idx, 'x' FROM temp.staged; COMMIT",
    f"""BEGIN; SAVEPOINT s; SELECT fenced_drop_prefix({KEY}, 1); {entries(2)}; ROLLBACK TO s;
        {RESEND}; {WRITE}; COMMIT""",
    f"ATTACH '' AS a; CREATE TABLE a.t(x); BEGIN; INSERT INTO a.t VALUES (1); {RESEND}; COMMIT"])
def test_a_resend_beside_a_write_is_refused(db: sqlite3.Connection, script: str) -> None:
    with pytest.raises(sqlite3.Error, match=REPEATED):
        db.executescript(script)
    db.commit()
    assert (steps(db), stored(db)) == ([], [1])


@pytest.mark.parametrize("script", [
    f"{WRITE}; {RESEND}; {WRITE}; {entries(1, 2)}",
    f"{WRITE}; BEGIN; {RESEND}; COMMIT",
    f"{entries(2, 3)}; BEGIN IMMEDIATE; {entries(1, 2)}; {entries(3, 4)}; {entries(5)}; COMMIT",
    f"BEGIN; {entries(2)}; {WRITE}; COMMIT; BEGIN IMMEDIATE; {RESEND}; COMMIT",
    f"BEGIN; {RESEND}; SAVEPOINT s; {WRITE}; ROLLBACK TO s; COMMIT",
    f"BEGIN; {RESEND}; UPDATE work SET step = 2; SELECT fence_release({KEY}); COMMIT",
    f"{STAGE}; INSERT INTO fenced_append SELECT {KEY}, idx, 'x' FROM staged",
    f"""BEGIN IMMEDIATE; {STAGE};
        SELECT fenced_append_many({KEY}, json_array(idx), fence_blobs('x')) FROM staged; END""",
    f"""BEGIN; {entries(2)}; SELECT fenced_drop_prefix({KEY}, 2); {entries(3)}; {WRITE};
        {entries(3)}; COMMIT""",
    f"""BEGIN; SELECT fenced_append_many({KEY}, '{list(range(2, 66))}',
        fence_blobs({", ".join(["'x'"] * 64)})); {WRITE}; {entries(2, 65)}; COMMIT"""],
    ids=lambda script: script.replace(KEY, "key")[:70])
def test_a_resend_without_other_writes_passes(db: sqlite3.Connection, script: str) -> None:
    db.executescript(script)
    assert not db.in_transaction


def test_one_statement_that_finishes_again_and_writes_is_refused(db: sqlite3.Connection) -> None:
    both = f"INSERT INTO work SELECT fence_finish({KEY}, '7/')"
    db.executescript(both)
    with pytest.raises(sqlite3.IntegrityError, match="^ZF013.*already finished this run"):
        db.executescript(both)
    assert steps(db) == [1]


def test_rows_of_a_failed_insert_hide_no_write(db: sqlite3.Connection) -> None:
    db.executescript(f"BEGIN; {RESEND}")
    with pytest.raises(sqlite3.Error, match="^ZF010"):
        db.execute(entries(2, -1))
    db.execute(WRITE)
    with pytest.raises(sqlite3.Error, match=REPEATED):
        db.commit()


def test_an_import_can_be_repeated_after_a_write_that_fence_did_not_see_end(
        db: sqlite3.Connection) -> None:
    def load() -> None:
        with db:
            db.executemany(f"INSERT INTO fenced_append VALUES ({KEY}, ?, 'x')", [(1,), (2,), (3,)])

    load()
    load()
    db.executescript(WRITE)
    with contextlib.suppress(sqlite3.IntegrityError):
        load()
    load()
    assert stored(db) == [1, 2, 3]


@pytest.mark.parametrize("epoch", [EPOCH + 1, None], ids=["successor", "unfenced"])
def test_an_identical_repeat_of_another_epoch_is_a_resend(db: sqlite3.Connection,
                                                          epoch: int | None) -> None:
    db.execute("SELECT fence_namespace_set('n', 'optional', 1)")
    claim(db, EPOCH + 1, OTHER)
    with db:
        append_by_insert(db, epoch, 1, writer=OTHER)
    with pytest.raises(sqlite3.Error, match=REPEATED), db:
        append_by_insert(db, epoch, 1, writer=OTHER)
        db.execute(WRITE)


def test_a_read_without_max_ends_although_each_row_appends(db: sqlite3.Connection) -> None:
    db.executescript(entries(*range(2, 201)))
    copy = f"SELECT fenced_append({KEY}, idx + 200, payload) FROM oplog_read('n', 'k') LIMIT 999"
    db.executescript(f"BEGIN; {copy}; COMMIT")
    assert stored(db) == list(range(1, 401))
