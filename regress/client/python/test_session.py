"""What the scenes leave out of Session."""
import asyncio
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta

import psycopg
import pytest
from client.python.either import (EXTENSIONS, connector, do, fencedb, in_loop, leases, only, stored,
                                  terminate_others)
from databases import one
from program import LONGEST, wait_until

OTHER = "aaaaaaaa-0000-4000-8000-000000000001"
on_extensions = pytest.mark.parametrize("engine, awaits", EXTENSIONS)


@only("postgresql", awaits=True)
@in_loop
async def test_the_transactions_of_two_owners_can_be_nested(open_session, database):
    async with open_session() as session:
        a, b = await session.acquire("bank", 1), await session.claim("bank", 2, 5)
        async with a.transaction(), b.transaction():
            assert await asyncio.gather(a.append("x"), b.append("x")) == [1, 1]
    assert (stored(database)[1], leases(database)) == ([b"x", b"x"], [])


@only("postgresql", awaits=True)
@in_loop
async def test_releases_are_retried_after_the_background_has_found_nothing_to_do(open_session,
                                                                                 database):
    async with open_session() as session:
        owner, releases = await session.acquire("bank", 1), session._state.releases
        releases.queue(who := ("bank", "2", OTHER))
        releases.start()
        del releases.pending[who]  # as when another task has sent it meanwhile
        await asyncio.sleep(0)
        await session._state.give_up(owner._lease, at_once=False)
        await asyncio.to_thread(wait_until, lambda: not leases(database))


@only("sqlite")
@in_loop
async def test_on_sqlite_they_get_advice(open_session):
    async with open_session({"timeout": 0.2}) as session:
        a, b = session.acquire("bank", 1), session.acquire("bank", 2)
        with a.transaction():
            b.check()
            with pytest.raises(fencedb.FenceError, match="has a transaction open"), b.transaction():
                pass
        assert b.append("x") == 1


@pytest.mark.parametrize("engine, awaits", EXTENSIONS[:2])
@in_loop
async def test_threads_take_turns_on_one_session(open_session, database):
    def job(_):
        with session.acquire("bank", 7) as owner:
            return owner.append("x")

    async with open_session() as session:
        with ThreadPoolExecutor(4) as pool:
            assert sorted(pool.map(job, range(20))) == list(range(1, 21))
            session.acquire("bank", 7)
            waiter = pool.submit(job, 0)
            wait_until(lambda: one(database, "SELECT count(*) FROM fence_candidates") == 2)
            database.rows("BEGIN")  # or the waiter could take the key before it has a lease
            database.rows("SELECT oplog_metadata_upsert('bank', '7', 99, ?)", OTHER)
            database.rows("SELECT fence_renew('bank', '7', 99, ?)", OTHER)
            database.rows("COMMIT")
            session.close()
            with pytest.raises(RuntimeError, match="closed"):
                waiter.result(LONGEST)
    assert one(database, "SELECT count(*) FROM fence_candidates") == 1


@on_extensions
@in_loop
async def test_another_owner_in_the_same_thread_does_not_wait_for_the_first(own):
    async with own():
        with pytest.raises(fencedb.Contended, match="already holds"):
            async with own():
                pass


@pytest.mark.parametrize("engine", ["sqlite", "postgresql"])
def test_a_wait_with_a_limit_outlasts_an_owner_of_the_same_thread(place, database):
    """As when a web framework runs the dependencies of two requests on one thread."""
    with fencedb.Session(lambda: connector(place, False)(place[1])) as session:
        with ThreadPoolExecutor(1) as thread:
            first = thread.submit(session.acquire, "bank", 7).result()
            second = thread.submit(session.acquire, "bank", 7, wait=LONGEST)
            wait_until(lambda: one(database, "SELECT count(*) FROM fence_candidates") == 2)
            first.release()
            assert second.result().epoch == 2


@pytest.mark.parametrize("engine", ["sqlite"])
@pytest.mark.parametrize("joins", [False, True])
def test_a_later_transaction_waits_for_the_busy_timeout(place, database, joins):
    """The thread's first transaction has ended, so it is not what locks the file."""
    db, other = (sqlite3.connect(place[1], isolation_level=None, check_same_thread=False)
                 for _ in range(2))
    with fencedb.Owner(lambda: sqlite3.connect(place[1], timeout=LONGEST), "bank", 7) as owner:
        with owner.transaction():
            pass
        if joins:
            db.execute("BEGIN")
            owner.assert_on(db)
            db.executescript("BEGIN")  # this commits first
        other.execute("BEGIN IMMEDIATE")
        threading.Timer(0.8, other.rollback).start()
        with owner.transaction():
            db.rollback()


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("acquires_again", [False, True])
def test_a_session_renews_in_a_second_event_loop(place, database, acquires_again):
    def remaining():
        return one(database, "SELECT min(remaining_ms) FROM fence_leases")

    async def acquire():
        return await session.acquire("bank", 7)

    async def hold(owner):
        owner, least = owner or await acquire(), 4000
        while least >= (least := remaining()):  # until it is renewed
            assert not await owner.wait_for_loss(0.05)
        await session.close()

    session = fencedb.AsyncSession(lambda: psycopg.AsyncConnection.connect(place[1]), lease=4)
    asyncio.run(session.__aenter__())
    asyncio.run(hold(None if acquires_again else asyncio.run(acquire())))
    assert leases(database) == []


def test_waiters_share_their_attempts_to_connect_and_log_the_outage_once(tmp_path, caplog):
    def connect():
        attempts.append(time.monotonic())
        return psycopg.connect(host=tmp_path)

    attempts, session = [], fencedb.Session(connect)
    with ThreadPoolExecutor(8) as threads:
        waits = [threads.submit(session.acquire, "bank", key, wait=LONGEST) for key in range(8)]
        wait_until(lambda: len(attempts) >= 5)
        session.close()
    assert all(isinstance(wait.exception(), RuntimeError) for wait in waits)
    assert all(attempts[n + 1] - attempts[n] >= 0.05 * 2**n for n in range(4))
    assert len(caplog.messages) == 1


def test_a_long_wait_says_once_whom_it_waits_for(place, database, caplog, monkeypatch):
    monkeypatch.setattr(fencedb._lease.campaign, "LONG_WAIT", 0.05)
    database.rows("SELECT fence_campaign('bank', '7', ?, 60000, 'web-1:4711')", OTHER)
    with fencedb.Session(lambda: connector(place, False)(place[1])) as session:
        with pytest.raises(fencedb.Contended, match="web-1:4711"):
            session.acquire("bank", 7, wait="1s")
    assert caplog.text.count("web-1:4711") == 1


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_release_that_fails_is_repeated_in_the_background(place, database):
    def connect():
        return psycopg.connect(place[1], **({} if reachable.is_set() else {"dbname": "gone"}))

    (reachable := threading.Event()).set()
    with fencedb.Owner(connect, "bank", 7, lease=300):
        reachable.clear()
        terminate_others(database)
    assert leases(database) == [("7",)]
    reachable.set()
    wait_until(lambda: not leases(database))


@pytest.mark.parametrize("engine", ["sqlite"])
@pytest.mark.parametrize("lease, seconds", [("1h30m", 5400), ("30000ms", 30), (30000, 30000),
                                            (timedelta(minutes=2), 120)])
def test_the_forms_of_a_duration(place, database, caplog, lease, seconds):
    with fencedb.Owner(lambda: sqlite3.connect(place[1]), "bank", 7, lease=lease):
        assert 0 <= seconds - one(database, "SELECT remaining_ms FROM fence_leases") / 1000 < 10
    assert ("is in seconds" in caplog.text) == (lease == 30000)


@pytest.mark.parametrize("call, error, cause", [
    (lambda session: fencedb.Session(psycopg.connect, True), TypeError, "lease .* not bool"),
    (lambda session: fencedb.Session(psycopg.connect, -1), ValueError, "0.1 to 86400"),
    (lambda session: fencedb.Session(psycopg.connect, "30"), ValueError, "such as '30s'"),
    (lambda session: fencedb.Session(psycopg.connect, None), ValueError, "0.1 to"),
    (lambda session: fencedb.Session(psycopg.connect, label="é" * 128), ValueError, "255 bytes"),
    (lambda session: fencedb.Session(psycopg.connect, max_connections=2), ValueError, "least 3"),
    (lambda session: fencedb.Session(psycopg.connect, max_connections="9"), TypeError, "an int"),
    (lambda session: session.acquire("n", "a\0b"), ValueError, "key .* without NUL"),
    (lambda session: session.acquire("n", "\udc80"), ValueError, "valid Unicode"),
    (lambda session: session.acquire(None, "k"), TypeError, "namespace"),
    (lambda session: session.acquire("n", "k", max_hold=-1), ValueError, "max_hold"),
    (lambda session: session.claim("n", "k", "3"), TypeError, "epoch"),
    (lambda session: session.once("n", "k").__enter__(), TypeError, "a tick or a min_interval"),
    (lambda session: session.once("n", "k", min_interval=0).__enter__(), ValueError, "positive"),
    (lambda session: session.once("n", "k", min_interval=-1).__enter__(), ValueError, "positive"),
    (lambda session: session.once("n", "k", 1, on_overtaken=1).__enter__(), TypeError, "function"),
    (lambda session: session.once("n", "k", 1.5).__enter__(), TypeError, "date, or a datetime"),
    (lambda session: session.once("n", "k", datetime.now()).__enter__(), ValueError, "time zone")])
def test_wrong_arguments_fail_before_connecting(call, error, cause):
    with pytest.raises(error, match=cause):
        call(fencedb.Session(lambda: pytest.fail("it connected")))


def test_a_read_only_connection_is_refused(place):
    def connect():
        if place[0] == "sqlite":
            return sqlite3.connect(f"file:{place[1]}?mode=ro", uri=True)
        return psycopg.connect(place[1], options="-c default_transaction_read_only=on")

    for wait in None, 0.1:
        with pytest.raises(fencedb.SetupError, match="read-only"):
            fencedb.Owner(connect, "bank", 7, wait=wait).__enter__()


@on_extensions
@in_loop
async def test_a_claim_under_a_shard_takes_the_executors_writer(open_session, database):
    database.rows("SELECT shard_space_create('workers', 1)")
    database.rows("SELECT fence_namespace_set('sharded', 'required', false, 'workers')")
    database.rows("SELECT executor_register('workers', ?, ?, 'here')", OTHER, OTHER)
    async with open_session() as session:
        with pytest.raises(fencedb.Refused):
            await do(session.claim("sharded", 1, 0))
        owner = await do(session.claim("sharded", 1, 0, writer=OTHER))
        assert await do(owner.append("x")) == 1


@on_extensions
@in_loop
async def test_one_round_renews_in_batches_and_the_oldest_lease_first(open_session, database,
                                                                      monkeypatch):
    def as_json(batch, original=fencedb._lease.renewal.as_json):
        sent.append([int(lease.name[1]) for lease in batch])
        return original(batch)

    sent = []
    monkeypatch.setattr(fencedb._lease.renewal, "RENEWAL_BATCH", 2)
    monkeypatch.setattr(fencedb._lease.renewal, "as_json", as_json)
    async with open_session(lease=600) as session:
        owners = [await do(session.acquire("bank", key)) for key in range(5)]
        database.rows("SELECT fence_depose('bank', '4')")
        for owner in owners:  # nearly due, so that they all join the round that one begins
            owner._lease.renew_at -= 150
        session._state.renewal.hurry([owners[3]._lease])
        assert (await do(owners[4].wait_for_loss())).code == "ZF003"
        assert sent == [[0, 1], [2, 3], [4]]
        assert [owner.loss for owner in owners[:4]] == [None] * 4
