"""What the scenes leave out of stalls."""
import asyncio
import math
import threading
import uuid
from datetime import timedelta

import psycopg
import pytest
from client.python.either import (connector, do, everywhere, fencedb, in_loop, inside, leases, only,
                                  stored)
from program import LONGEST, wait_until

NEVER = 600  # seconds of a max_stall or a lease that does not end during a test
SLOW = {"sqlite": "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i FROM n)"
                  " SELECT count(*) FROM n"}


def in_background(awaits, coroutine):
    """On a task, or else on a thread."""
    return asyncio.ensure_future(coroutine if awaits else asyncio.to_thread(asyncio.run, coroutine))


async def until(condition):
    await asyncio.to_thread(wait_until, condition)


@pytest.mark.parametrize("make", [
    lambda **options: fencedb.Session(print, **options),
    lambda **options: fencedb.AsyncSession(print, **options),
    lambda **options: fencedb.Owner(print, "bank", 7, **options),
    lambda **options: fencedb.AsyncOwner(print, "bank", 7, **options),
    lambda **options: fencedb.lead(print, "bank", 7, print, **options),
    lambda **options: asyncio.run(fencedb.lead_async(print, "bank", 7, print, **options))])
def test_a_wrong_max_stall_is_refused(make):
    for wrong in 29.9, "29s", 0, -1, math.nan:
        with pytest.raises(ValueError, match="max_stall must be at least the lease of 30 seconds"):
            make(max_stall=wrong)
    with pytest.raises(TypeError, match="max_stall must be a number"):
        make(max_stall=True)


def test_max_stall_may_equal_the_lease_in_any_spelling():
    for same in 0.7, "700ms", timedelta(milliseconds=700), math.inf:
        assert fencedb.Owner(print, "bank", 7, lease="700ms", max_stall=same).loss is None


@pytest.mark.parametrize("engine, awaits", [("sqlite", False), ("postgresql", True)])
@in_loop
async def test_a_stall_is_logged_with_the_calls_that_hang(own, caplog):
    async def hang_here(owner):
        return await do(owner.wait_for_loss())

    async with own(lease=2, max_stall=2) as owner:
        loss = await hang_here(owner)
    assert (type(loss), loss.code) == (fencedb.Refused, None) and "stalled" in str(loss)
    line, = (one for one in caplog.messages if "has stalled" in one)
    assert f"hang_here ({__file__}:" in line and "called by test_a_stall_is_logged" in line
    assert fencedb.__path__[0] not in line


@only("postgresql")
@in_loop
async def test_transactions_of_a_wrapped_pool_are_progress(open_session, open_pool):
    async with open_session(lease=2, max_stall=2) as session, open_pool() as pool:
        busy = session.acquire("bank", 7)
        for key in 8, 9:  # the second stall comes long after one of `busy` would have
            idle = session.acquire("bank", key)
            while not idle.loss:
                with busy.wrap(pool).connection() as db:
                    db.execute("SELECT pg_sleep(0.02)")
            assert "stalled" in str(idle.loss)


@pytest.mark.parametrize("engine, awaits", [("sqlite", False), ("postgresql", True)])
@in_loop
async def test_max_hold_ends_each_term_of_a_healthy_leader(place, awaits):
    async def work(owner):
        while owner.epoch == 1 and not await do(owner.wait_for_loss(0.05)):
            pass
        losses.append(str(owner.loss))
        return owner.epoch

    losses = []
    lead, call = ((fencedb.lead_async, work) if awaits else
                  (fencedb.lead, lambda owner: fencedb._runtime.run_blocking(work(owner))))
    assert await do(lead(lambda: connector(place, awaits)(place[1]), "bank", 7, call, lease=2,
                         max_hold=0.1, max_stall=NEVER)) == 2
    assert losses == ["the key was held for longer than max_hold", "None"]


@everywhere
@in_loop
async def test_release_ends_the_statement_of_another_thread_or_task(own, database, engine, awaits):
    async def write(owner):
        async with inside(owner.transaction()) as db:
            await do(db.execute("INSERT INTO account VALUES (7, 100)"))
            if engine == "sqlite":
                db.set_progress_handler(running.set, 10_000)
            await do(db.execute(SLOW.get(engine, f"SELECT pg_sleep({NEVER})")))

    def sleepers():
        return database.rows("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
                             " AND datname = current_database()")

    running = threading.Event()
    async with own(lease=NEVER, max_stall=NEVER) as owner:
        writer = in_background(awaits, write(owner))
        await until(running.is_set if engine == "sqlite" else sleepers)
        await do(owner.release())
        with pytest.raises(fencedb.Refused, match="released"):
            await writer
    await until(lambda: not leases(database) and (engine == "sqlite" or not sleepers()))
    assert stored(database) == ([], [])


@pytest.mark.parametrize("engine, awaits", [("postgresql", False), ("postgresql", True)])
@in_loop
async def test_a_statement_is_cancelled_although_the_login_sets_a_role(own, database, awaits):
    async def hang(owner):
        async with inside(owner.transaction()) as db:
            await do(db.execute(f"SELECT pg_sleep({NEVER})"))

    def sleepers():
        return database.rows("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
                             " AND usename = ?", login)

    role, login = (f"{name}_{uuid.uuid4().hex}" for name in ("app", "login"))
    database.connection.execute(f"CREATE ROLE {role}; CREATE ROLE {login} LOGIN IN ROLE {role};"
                                f" ALTER ROLE {login} SET role = {role}")
    database.rows("SELECT fence_grant_writer(?)", role)
    async with own(driver={"user": login}, lease=NEVER, max_stall=NEVER) as owner:
        hanging = in_background(awaits, hang(owner))
        await until(sleepers)
        await do(owner.release())  # ends the transaction as a stall does
        with pytest.raises(fencedb.Refused, match="released"):
            await hanging
    await until(lambda: not sleepers() and not leases(database))


@pytest.mark.parametrize("engine, awaits", [("postgresql", False), ("postgresql", True)])
@pytest.mark.parametrize("max_stall", [None, math.inf, NEVER])
@in_loop
async def test_only_under_max_stall_does_release_leave_a_transaction_behind(
        own, database, awaits, max_stall, monkeypatch):
    async def write(owner):
        async with inside(owner.transaction()) as db:
            await do(db.execute("INSERT INTO account VALUES (7, 100)"))
            inserted.set()
            await until(go.is_set)

    async def release(owner):
        await do(owner.release())

    monkeypatch.setattr(fencedb._owner, "LAST_CALL", 0.01)
    inserted, go = threading.Event(), threading.Event()
    async with own(max_stall=max_stall) as owner:
        writer = in_background(awaits, write(owner))
        await until(inserted.is_set)
        releaser = in_background(awaits, release(owner))
        await asyncio.wait([releaser], timeout=LONGEST if max_stall == NEVER else 0.3)
        assert releaser.done() == (max_stall == NEVER) == (not leases(database))
        if not releaser.done():
            go.set()
    assert not writer.done() or max_stall != NEVER  # nor has the end of the block waited
    go.set()
    error, _ = await asyncio.gather(writer, releaser, return_exceptions=True)
    assert isinstance(error, fencedb.Refused) if max_stall == NEVER else error is None
    assert stored(database)[0] == ([] if max_stall == NEVER else [(100,)])


STUCK = """
def own_handler(*_):
    say("own handler")
def work(owner):
    {}
    while not os.path.exists(os.environ["GO"]):
        time.sleep(0.01)
    os._exit(7)
signal.signal(signal.SIGTERM, own_handler)
fencedb.lead(connect, "bank", 7, work, lease=1, max_stall=1, {})"""


@pytest.mark.parametrize("engine", ["sqlite"])
@pytest.mark.parametrize("first, option, status", [
    ("pass", "", 1), ("signal.signal(signal.SIGTERM, own_handler)", "", 7),
    ("pass", "handle_signals=False", 7)], ids=["installed", "replaced", "unwanted"])
def test_stuck_work_is_interrupted_only_through_the_handler_of_lead(run, tmp_path, monkeypatch,
                                                                    first, option, status):
    monkeypatch.setenv("GO", str(tmp_path / "go"))
    program = run(STUCK.format(first, option))
    program.wait_until_it_says("restart it")
    if status == 7:
        (tmp_path / "go").touch()
    assert program.process.wait(LONGEST) == status and "own handler" not in program.said()
    assert ("in work\n" in program.said()) == (status == 1)  # the traceback says where it hung


@only("postgresql", awaits=True)
@in_loop
async def test_work_in_a_task_of_its_own_ends_as_any_other(place, database, bank, awaits):
    def lead(work):
        return asyncio.create_task(fencedb.lead_async(
            lambda: psycopg.AsyncConnection.connect(place[1]), "bank", 7, work, max_stall=NEVER))

    async def clean_up(owner):
        try:
            began.set()
            await asyncio.sleep(NEVER)
        finally:
            await owner.append("last")

    async def fail(owner):
        raise KeyError

    began = asyncio.Event()
    leader = lead(clean_up)
    await began.wait()
    leader.cancel()
    await asyncio.wait([leader])
    assert leader.cancelled() and [bytes(one) for one in stored(database)[1]] == [b"last"]
    assert await lead(lambda owner: asyncio.sleep(0, owner.epoch)) == 2
    with pytest.raises(KeyError):
        await lead(fail)
    with pytest.raises(TypeError, match="lead_async"):
        await lead(lambda owner: None)
    assert leases(database) == []
