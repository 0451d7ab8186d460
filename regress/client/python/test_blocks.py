"""Where an owner is current, and the decorator `owning`. The hook is that of psycopg_pool."""
import asyncio
import contextvars
import datetime
import functools
import subprocess
import sys
import threading
import types

import psycopg
import pytest
from client.current_owner.stage import EXPECTED_IN_LOG
from client.python.either import PACKAGE, do, everywhere, fencedb, in_loop, inside, only
from places import NOT_ON_SQLITE, ON_POSTGRESQL
from program import LONGEST, wait_until

pytestmark = EXPECTED_IN_LOG
refused = functools.partial(pytest.raises, fencedb.Refused)


@pytest.fixture(name="pool")
def hooked_pool(place, stage):
    pools = pytest.importorskip("psycopg_pool")
    with fencedb.follow_owner(pools.ConnectionPool(place[1], min_size=1, max_size=5)) as pool:
        yield pool


def write(pool, n):
    with pool.connection() as db:
        db.execute("INSERT INTO note VALUES (%s)", [n])


@pytest.mark.quick
def test_the_package_imports_no_framework():
    modules = subprocess.check_output(
        [sys.executable, "-c", "import fencedb, sys; print(*sys.modules)"], env=PACKAGE, text=True)
    assert not {"django", "sqlalchemy", "psycopg", "psycopg_pool", "asgiref"} & set(modules.split())
    with pytest.raises(fencedb.SetupError, match="not str"):
        fencedb.follow_owner("default")


@everywhere
@in_loop
async def test_each_kind_of_block_makes_its_owner_current(open_session, awaits):
    def note(shard):
        seen.append(fencedb.current_owner() is shard)

    async def note_async(shard):
        note(shard)

    seen = []
    async with open_session(lease=5) as session:
        async with inside(session.claim("app", "a", 7)) as owner:
            note(owner)
            fleet = await do(session.join("fleet", 1, note_async if awaits else note, warmup=0))
        await asyncio.to_thread(wait_until, lambda: len(seen) == 2)
        async with fleet.admit("key") as shard:
            await asyncio.to_thread(note, shard or "no shard")
        await do(session.acquire("app", "b"))
        note(None)
    assert seen == [True] * 4


@ON_POSTGRESQL
def test_a_leaders_and_a_shards_work_are_fenced(place, pool, stage, session):
    def work(owner):
        write(pool, base + owner.epoch)
        if owner.epoch == 1:
            stage.rows(f"SELECT fence_depose('{owner.namespace}', '{owner.key}')")
            write(pool, 0)
        ended.set()

    base, ended = 0, threading.Event()
    fencedb.lead(lambda: psycopg.connect(place[1]), "app", "a", work)
    base, ended = 10, threading.Event()
    with session.acquire("app", "b"):  # the shard's work must not inherit it
        session.join("fleet", 1, work, warmup=0)
    assert ended.wait(LONGEST)
    stage.stored("1 2 11 12")


@ON_POSTGRESQL
def test_generators_fence_their_caller_and_end_in_any_order(pool, stage, session, caplog):
    def holding(key):
        with session.acquire("app", key):
            yield

    first, second, third = map(holding, "abc")
    next(first), next(second), next(first, None)
    write(pool, 1)
    stage.depose("b")
    with refused():
        write(pool, 2)
    with refused():
        next(second)
    write(pool, 3)
    stage.stored("1 3")

    assert "another context" not in caplog.text
    for _ in range(2):
        contextvars.copy_context().run(next, third, None)
    assert "ended in another context" in caplog.text


@NOT_ON_SQLITE
def test_fences_own_connections_and_wrap_assert_only_their_key(pool, stage, session):
    with session.acquire("app", "a"):
        stage.depose("a")
        with fencedb.Session(pool.getconn) as inner, inner.acquire("app", "b") as owner:
            with owner.transaction() as db:
                db.execute("INSERT INTO note VALUES (1)")
            write(owner.wrap(pool), 2)
    stage.stored("1 2")


@NOT_ON_SQLITE
def test_the_snapshot_is_younger_than_a_lock_that_opens_the_transaction(place, pool, stage,
                                                                        session):
    def commit_once_it_waits():
        wait_until(lambda: stage.rows("SELECT 1 FROM pg_locks WHERE NOT granted"))
        other.commit()

    with psycopg.connect(place[1]) as other, refused(), session.acquire("app", "a"):
        other.execute("INSERT INTO note VALUES (1)")
        threading.Thread(target=commit_once_it_waits).start()
        with pool.connection() as db:
            db.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
            db.execute("LOCK TABLE note")
            seen = db.execute("TABLE note").fetchall()
            stage.depose("a")
    assert seen == [(1,)]


@NOT_ON_SQLITE
def test_an_owner_of_another_database_is_an_error_of_setup(make_place, pool):
    with fencedb.Owner(functools.partial(psycopg.connect, make_place()[1]), "app", "a") as owner:
        with pytest.raises(fencedb.SetupError, match="another database"):
            write(pool, 1)
        assert owner.loss is None


@everywhere
@in_loop
async def test_owning_holds_the_key_of_each_call(open_session, awaits):
    def plain(order, day=datetime.date(2027, 1, 1)):
        return fencedb.current_owner()

    async def awaiting(order, day=datetime.date(2027, 1, 1)):
        return plain(order)

    order, function = types.SimpleNamespace(id=17), awaiting if awaits else plain
    async with open_session() as session:
        settle = session.owning("app", "{order.id}/{day:%Y}")(function)
        nightly = session.owning("app", "17/2027", min_interval="1h")(function)
        assert (await do(settle(order=order))).key == "17/2027"
        other = await do(session.acquire("app", "17/2027", wait=0))
        with pytest.raises(fencedb.Contended):
            await do(settle(order))
        with other.use():
            assert await do(settle(order)) is other
            assert await do(nightly(order)) is None
        await do(other.release())
        assert [bool(await do(nightly(order))) for _ in range(2)] == [True, False]

        for wrong in object(), types.SimpleNamespace(id=object()), types.SimpleNamespace(id=None):
            with pytest.raises(TypeError, match="field {order.id}"):
                await do(settle(wrong))
        for key, wrong, words in [("{oder}", function, "none of.*order, day"),
                                  ("{}", function, "none of"), ("a", lambda: (yield), "generator"),
                                  ("a", plain if awaits else awaiting, "AsyncSession")]:
            with pytest.raises(TypeError, match=words):
                session.owning("app", key)(wrong)


@only("sql")
@pytest.mark.expects_in_log("restore")
def test_a_job_of_owning_raises_during_the_wait_after_a_failover(session, database, awaits):
    database.rows("SELECT fence_declare_restore()")
    with pytest.raises(fencedb.Contended, match="failover"):
        session.owning("app", "a", min_interval="1h")(lambda: None)()
