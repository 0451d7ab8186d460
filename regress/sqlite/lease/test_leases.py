"""Waiting for a lease between processes, in autocommit and after a deferred BEGIN."""
import contextlib
import json
import shutil
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fenced_file import EPOCH, EXTENSION, OTHER, OWNER, claim, connect, steps
from program import wait_until
from sqlite.fenced_process import BOUND, Process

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
        for statement in statements:
            assert process.ask(f"sql {statement}").startswith("ok")
        before = last_place(db)
        process.order(WAIT)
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


@pytest.mark.quick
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


@pytest.mark.quick
def test_the_next_waiter_gets_the_key_after_a_kill_and_after_a_rollback(db, queue_up):
    killed, undone, last = queue_up(), queue_up("BEGIN"), queue_up()
    killed.kill()
    release(db)
    assert acquired(undone)[0] == EPOCH + 1
    assert undone.ask("sql ROLLBACK") == "ok None"
    assert acquired(last)[0] == EPOCH + 1


def test_a_lock_passes_waiters_that_need_the_write_lock_of_its_transaction(db, queue_up):
    queue_up().kill()  # Its place stays, and it cannot take the key first.
    release(db)
    db.executescript("BEGIN; SELECT fence_lock('n', 'first')")
    (owner,), = db.execute("SELECT fence_lock('n', 'k')")
    assert json.loads(owner)["epoch"] == str(EPOCH + 1)


def test_a_trigger_locks_for_each_of_2000_rows(db):
    db.executescript("""CREATE TEMP TABLE noted(part); CREATE TEMP TABLE told(held);
        CREATE TEMP TRIGGER lock_again AFTER INSERT ON noted
          BEGIN INSERT INTO told VALUES (fence_lock('n', 'rows')); END; BEGIN""")
    first = db.execute("SELECT fence_lock('n', 'rows')").fetchone()
    db.execute("WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 2000)"
               " INSERT INTO noted SELECT i FROM n")
    assert db.execute("SELECT held, count(*) FROM told GROUP BY 1").fetchall() == [(*first, 2000)]


def test_a_lock_has_another_writer_after_the_savepoint_that_began_its_transaction_is_undone(db):
    db.execute("SAVEPOINT s")
    undone, = db.execute("SELECT fence_lock('n', 'undone')").fetchone()
    db.execute("ROLLBACK TO s")
    again, = db.execute("SELECT fence_lock('n', 'undone')").fetchone()
    assert again != undone and json.loads(again)["epoch"] == json.loads(undone)["epoch"]


@pytest.mark.parametrize("begin", ["BEGIN", "BEGIN IMMEDIATE"])
def test_a_try_passes_no_waiter(db, queue_up, begin):
    waiter = queue_up()
    waiter.kill()  # Its place stays, and it cannot take the key first.
    release(db)
    db.executescript(begin)
    assert db.execute("SELECT try_fence_lock('n', 'k')").fetchone() == (0,)


@pytest.mark.parametrize("begin", ["SAVEPOINT s", "BEGIN", "BEGIN IMMEDIATE"])
def test_a_lock_that_was_rolled_back_refuses_no_try(db, begin):
    release(db)
    db.executescript(f"BEGIN; SELECT fence_lock('n', 'k'); ROLLBACK; {begin}")
    assert db.execute("SELECT try_fence_lock('n', 'k')").fetchone() == (1,)


@pytest.mark.parametrize("begin", ["SAVEPOINT s", "BEGIN"])
def test_a_try_waits_for_a_locked_file_as_a_write_does(db, path, begin):
    release(db)
    with contextlib.closing(connect(path, isolation_level=None, timeout=0.05,
                                    check_same_thread=False)) as rival:
        db.executescript("BEGIN; SELECT fence_lock('n', 'k')")
        rival.executescript(begin)
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            rival.execute("SELECT try_fence_lock('n', 'k')")
        rival.execute(f"PRAGMA busy_timeout = {1000 * BOUND}")
        with ThreadPoolExecutor() as pool:
            tried = pool.submit(lambda: rival.execute("SELECT try_fence_lock('n', 'k')").fetchone())
            db.execute("COMMIT")
            assert tried.result() == (1,)


# What a waiter runs on the caller's connection: after it has stored its turn, to get the write
# lock, and between two polls.
HAS_TURN, LOCKS, POLLS = "busy_timeout", "SET epoch = epoch WHERE 0", "SELECT 1"


def acquire_after_begin(path, *events):
    """Each event is the end of a statement, and what happens just before the call runs that."""
    pending = list(events)

    def trace(sql):
        if pending and sql.endswith(pending[0][0]):
            pending.pop(0)[1]()

    with contextlib.closing(connect(path, isolation_level=None, timeout=2 * BOUND)) as waiter:
        waiter.executescript("BEGIN; SAVEPOINT s")
        waiter.set_trace_callback(trace)
        try:
            (owner,), = waiter.execute(f"SELECT fence_acquire('n', 'k', 0, {2000 * BOUND})")
        finally:
            waiter.set_trace_callback(None)
            assert waiter.execute("PRAGMA busy_timeout").fetchone() == (2000 * BOUND,)
        assert not pending
        waiter.execute("RELEASE s")
        waiter.commit()
        return int(json.loads(owner)["epoch"])


@pytest.fixture(name="rival")
def impatient_connection(db, open_file):
    """The key is free."""
    release(db)
    return open_file(isolation_level=None, timeout=0, check_same_thread=False)


def overtake(rival):
    """In autocommit mode, it passes a waiter that does not use its turn within 100 ms."""
    (owner,), = rival.execute("SELECT fence_acquire('n', 'k', 600000)")
    return json.loads(owner)["epoch"], json.loads(owner)["writer"]


def test_a_waiter_that_is_overtaken_after_it_has_stored_its_turn_waits_on(path, rival):
    owner = []
    assert acquire_after_begin(path, (HAS_TURN, lambda: owner.extend(overtake(rival))),
                               (POLLS, lambda: release(rival, *owner))) == EPOCH + 2


def test_a_waiter_that_finds_the_write_lock_taken_waits_on(path, rival):
    owner, polled = [], threading.Event()

    def take():
        rival.execute("BEGIN IMMEDIATE")
        owner.extend(overtake(rival))

    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(acquire_after_begin, path, (LOCKS, take), (POLLS, polled.set))
        polled.wait(BOUND)
        rival.execute(f"PRAGMA busy_timeout = {1000 * BOUND}")
        rival.commit()
        wait_until(lambda: polled.is_set() or waiting.done())
        release(rival, *owner)
        assert waiting.result() == EPOCH + 2


def test_only_in_wal_mode_is_a_waiter_overtaken_just_before_it_locks(db, path, rival):
    """With a rollback journal the rival's commit is busy, and Python drops that error."""
    if db.execute("PRAGMA journal_mode").fetchone() == ("wal",):
        with pytest.raises(sqlite3.Error, match="^ZF016.* another connection took the key just"):
            acquire_after_begin(path, (LOCKS, lambda: overtake(rival)))
    else:
        assert acquire_after_begin(path, (LOCKS, lambda: overtake(rival))) == EPOCH + 1


@pytest.mark.parametrize("db", ["wal"], indirect=True)
def test_a_waiter_that_is_slow_to_lock_is_not_refused_for_a_killed_one(db, path, queue_up):
    """After such a delay, a connection no longer knows that the lock was free for the other."""
    queue_up().kill()
    release(db)
    assert acquire_after_begin(path, (LOCKS, lambda: time.sleep(0.3))) == EPOCH + 1


@pytest.mark.quick
@pytest.mark.parametrize("call", ["fence_campaign('n', 'k', ?)", "fence_once('n', 'k', ?, 1)"])
def test_an_old_writer_is_told_that_its_frozen_successor_locks_the_file(open_file, call):
    """Nobody can be evicted, but the old writer's polls do not pass for a lost campaign."""
    owner = open_file(isolation_level=None, timeout=0)
    successor = open_file(isolation_level=None)
    successor.execute("BEGIN")
    (won,), = successor.execute("SELECT fence_campaign('n', 'k', ?)", (OTHER,))
    assert json.loads(won)["owned"]
    with pytest.raises(sqlite3.OperationalError, match="database is locked"):
        owner.execute(f"SELECT {call}", (OWNER,))
    successor.rollback()
    assert json.loads(owner.execute(f"SELECT {call}", (OWNER,)).fetchone()[0])["owned"]


@pytest.mark.quick
def test_one_statement_dequeues_and_acquires_with_the_default_settings(open_file):
    db = open_file()
    db.executescript("INSERT INTO work VALUES (7)")
    state = "SELECT (SELECT count(*) FROM work), (SELECT key FROM fence_leases)"
    for end, expected in ((db.rollback, (1, None)), (db.commit, (0, "7"))):
        (owner,), = db.execute("DELETE FROM work RETURNING fence_acquire('jobs', step)")
        assert json.loads(owner)["epoch"] == "1"
        end()
        assert open_file().execute(state).fetchone() == expected


@pytest.mark.quick
def test_a_renewal_does_not_lock_an_attached_file(open_file, path):
    db, other = open_file(timeout=0), path.with_name("other.db")
    db.execute("ATTACH ? AS other", (str(other),))
    with contextlib.closing(sqlite3.connect(other)) as writer:
        writer.executescript("CREATE TABLE t(x)")
        writer.execute("INSERT INTO t VALUES (1)")
        renew(db)
        release(db)


@pytest.mark.quick
def test_fence_is_installed_beside_an_attached_file():
    with contextlib.closing(connect(":memory:")) as db:
        db.execute("ATTACH ':memory:' AS other")
        db.execute("SELECT fence_install()")


@pytest.mark.quick
@pytest.mark.parametrize("statements, tail, why", [
    ("", " FROM sqlite_schema", "has already used the file"),
    ("BEGIN IMMEDIATE", "", "has already used the file"),
    ("PRAGMA locking_mode = EXCLUSIVE; BEGIN", "", "cannot use a second connection")])
def test_a_call_that_cannot_wait_says_why(db, statements, tail, why):
    db.executescript(statements)
    with pytest.raises(sqlite3.Error, match=f"^ZF016.* could not wait because [^;]*{why}"):
        db.execute("SELECT fence_acquire('n', 'k', 0, 5000)" + tail)
    with pytest.raises(sqlite3.Error, match="^ZF016.* is leased to"):
        db.execute("SELECT fence_acquire('n', 'k')" + tail)
    db.executescript(statements or "BEGIN")  # That has committed the transaction before it.
    with pytest.raises(sqlite3.Error, match=f"^ZF016.*{why}.*; hint: run ROLLBACK, and") as refused:
        db.execute("SELECT fence_lock('n', 'k')" + tail)
    assert "outside a transaction" not in str(refused.value)


@pytest.mark.quick
def test_the_second_connection_follows_the_callers_pragmas(db, path):
    """A refused wait writes only through that connection."""
    wal = db.execute("PRAGMA journal_mode").fetchone() == ("wal",)
    db.executescript("PRAGMA wal_autocheckpoint = 0; CREATE TABLE big AS SELECT zeroblob(4e7)"
                     if wal else "PRAGMA journal_mode = TRUNCATE")
    size = path.stat().st_size
    db.execute("BEGIN")
    db.execute("SELECT try_fence_acquire('n', 'k', 0, 100)")
    if wal:
        assert path.stat().st_size == size, "it has run a checkpoint"
    else:
        assert path.with_name(f"{path.name}-journal").exists()


@pytest.mark.quick
def test_the_second_connection_is_opened_once_and_closed_with_the_first(path):
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        db.executescript("PRAGMA journal_mode = WAL; BEGIN; SELECT fence_acquire('n', 1); COMMIT")
        # The limit that docs/limits.md states for this.
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            db.executescript("PRAGMA busy_timeout = 0; PRAGMA journal_mode = DELETE")
    assert not path.with_name(f"{path.name}-wal").exists()


def shared(path):
    return contextlib.closing(connect(f"file:{path}?cache=shared", uri=True, isolation_level=None,
                                      timeout=BOUND, check_same_thread=False))


@pytest.mark.quick
@pytest.mark.parametrize("call", [
    f"fence_acquire('n', 'k', 0, {1000 * BOUND})",
    f"delegation_grant('n', 'k', '{OTHER}', 30000, 30000)"], ids=["lease", "lock"])
def test_a_waiter_outlasts_a_neighbours_lock_in_a_shared_cache(db, path, call):
    release(db)
    with shared(path) as waiter, shared(path) as neighbour, ThreadPoolExecutor() as pool:
        neighbour.execute("BEGIN IMMEDIATE")
        attempts = []
        waiter.set_trace_callback(lambda sql: attempts.append("BEGIN" in sql or "SELECT 1" in sql))
        waiting = pool.submit(lambda: waiter.execute(f"SELECT {call}").fetchone())
        wait_until(lambda: waiting.done() or sum(attempts) > 3)
        neighbour.execute("COMMIT")
        assert waiting.result()


@pytest.mark.quick
def test_waiters_in_a_shared_cache_are_all_served(db, path):
    with shared(path) as a, shared(path) as b, shared(path) as c, ThreadPoolExecutor() as pool:
        sql = f"SELECT fence_acquire('n', 'k', 0, {1000 * BOUND})"
        waiting = [pool.submit(lambda one: one.execute(sql).fetchone(), one) for one in (a, b, c)]
        wait_until(lambda: any(one.done() for one in waiting)
                   or db.execute("SELECT waiters FROM fence_leases").fetchone() == (3,))
        release(db)
        assert sorted(json.loads(one.result()[0])["epoch"] for one in waiting) == ["6", "7", "8"]


@pytest.mark.quick
@pytest.mark.parametrize("db", ["wal"], indirect=True)
@pytest.mark.parametrize("call", ["SELECT fence_check", "BEGIN; SELECT oplog_metadata_upsert"])
def test_a_neighbours_snapshot_in_a_shared_cache_hides_no_takeover(db, path, call):
    with shared(path) as owner, shared(path) as neighbour:
        rows = neighbour.execute("SELECT * FROM sqlite_schema")
        claim(db, EPOCH + 1, OTHER)
        with pytest.raises(sqlite3.DatabaseError, match="^ZF001"):
            owner.executescript(f"{call}('n', 'k', {EPOCH}, '{OWNER}')")
        rows.close()


@pytest.mark.quick
@pytest.mark.parametrize("loaded", [True, False])
def test_a_lease_holds_after_the_files_folder_is_renamed(path, loaded):
    folder = path.parent / "before"
    folder.mkdir()
    name = shutil.copy(path, folder)
    with contextlib.closing(connect(name, isolation_level=None)) as owner:
        owner.execute("PRAGMA journal_mode = WAL").fetchone()
        # Counted from the boot it has ended, on a machine that has been up for a minute.
        owner.execute("SELECT fence_renew('n', 'k', ?, ?, 60000)", (EPOCH, OWNER)).fetchone()
        with contextlib.closing(connect(name) if loaded else sqlite3.connect(name)) as rival:
            rival.execute("SELECT * FROM work").fetchall()
            folder.rename(path.parent / "after")
            rival.enable_load_extension(True)
            rival.load_extension(EXTENSION)
            with pytest.raises(sqlite3.Error, match="^ZF012.*moved"):
                rival.executescript("BEGIN IMMEDIATE; SELECT fence_acquire('n', 'k')")


@pytest.mark.quick
@pytest.mark.parametrize("takeover", [
    "fence_acquire('n', 'new')", "try_fence_acquire('n', 'new', 1000, 1000)",
    f"fence_campaign('n', 'new', '{OTHER}')", f"oplog_metadata_upsert('n', 'new', 9, '{OTHER}')"])
@pytest.mark.parametrize("missed", [
    "BEGIN; SELECT fence_depose('n', 'new'); INSERT INTO work VALUES (1); COMMIT",
    f"""BEGIN; SELECT oplog_metadata_upsert('n', 'new', 1, '{OWNER}'); INSERT INTO work VALUES (1);
        SELECT fence_release('n', 'new', 1, '{OWNER}'); COMMIT; SELECT fence_purge('n', 0)"""],
    ids=["depose", "purge"])
def test_a_snapshot_that_misses_a_key_without_a_record_cannot_take_it(open_file, missed, takeover):
    worker, web = (open_file(isolation_level=None) for _ in range(2))
    web.execute("PRAGMA journal_mode = WAL").fetchone()
    worker.execute("BEGIN")
    assert steps(worker) == []
    web.executescript(missed)
    assert web.execute("SELECT * FROM oplog_status WHERE key = 'new'").fetchall() == []
    with pytest.raises(sqlite3.OperationalError) as refusal:
        worker.execute(f"SELECT {takeover}")
    assert refusal.value.sqlite_errorname == "SQLITE_BUSY_SNAPSHOT"
    worker.rollback()
    worker.executescript(f"BEGIN; SELECT {takeover}")
    assert steps(worker) == [1]
