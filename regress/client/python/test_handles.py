"""session.leader and session.every."""
import asyncio
import sys
import threading
import time

import pytest
from client.python.either import (connector, do, everywhere, fencedb, in_loop, inside, leases, only,
                                  tick)
from client.python.handle_work import FOR_EVER, as_work, on_both_runtimes, until
from program import LONGEST


@pytest.mark.quick
@everywhere
@in_loop
async def test_a_leader_hands_over_at_its_stop_and_ends_with_its_session(open_session, database):
    async with open_session(lease=300) as one, open_session(lease=300) as other:
        async with inside(one.leader("app", "a")) as first:
            await until(lambda: first.is_leader)
            second = other.leader("app", "a").start()
            with first.use() as owner:
                assert fencedb.current_owner() is owner and first.epoch == owner.epoch == 1
            with pytest.raises(fencedb.Refused, match="not the leader"):
                second.use()
        assert (first.is_leader, first.epoch) == (False, None)
        await until(lambda: second.epoch == 2)
        first.start()
        await until(lambda: len(database.rows("SELECT 1 FROM fence_candidates")) == 2)
        await do(first.stop(timeout=None))
    assert not second.is_leader and database.rows("SELECT 1 FROM fence_candidates") == []


@on_both_runtimes
@in_loop
async def test_work_that_has_returned_keeps_the_key_and_runs_in_the_next_term(
        open_session, database, awaits, caplog):
    terms = []
    work = as_work(lambda _: terms.append(fencedb.carry(fencedb.current_owner)), awaits)
    async with open_session(lease=3, max_stall=3) as session:
        async with inside(session.leader("app", "a", work)):
            await until(lambda: terms)
            end = time.monotonic() + 5
            await until(lambda: time.monotonic() > end)
            assert "stalled" not in caplog.text and terms[-1]().loss is None
            database.rows("SELECT fence_depose('app', 'a')")
            await until(lambda: len(terms) >= 2)


@on_both_runtimes
@in_loop
async def test_stop_ends_a_leaders_work_before_the_release(open_session, place, awaits):
    def note_lease():
        with connector(place, False)(place[1]) as db:
            seen.append(db.execute("SELECT key FROM fence.fence_leases").fetchall())

    def plain(owner):
        seen.append("began")
        owner.wait_for_loss()
        note_lease()

    async def awaiting(owner):
        seen.append("began")
        try:
            await asyncio.Event().wait()
        finally:
            note_lease()

    seen = []
    async with open_session() as session:
        leader = session.leader("app", "a", awaiting if awaits else plain).start()
        await until(lambda: seen)
        await do(leader.stop(timeout=None))
        note_lease()
    assert seen == ["began", [("a",)], []]


@on_both_runtimes
@pytest.mark.parametrize("kind", ["leader", "every"])
@in_loop
async def test_a_handle_logs_each_error_and_retries(open_session, awaits, caplog, kind,
                                                    monkeypatch):
    def fail(*_):
        if errors:
            raise errors.pop()
        succeeded.append(True)

    errors = [KeyError("first"), fencedb.Refused("second"),
              (asyncio.CancelledError if awaits else SystemExit)("third")]
    succeeded, period = [], [FOR_EVER] * (kind == "every")
    # Short pauses without a short lease, after whose loss an error would only be a warning.
    for module in fencedb._lead, fencedb._timing:
        monkeypatch.setattr(module, "fleet_interval", lambda lease: 0.05)
    async with open_session(lease=300) as session:
        async with inside(getattr(session, kind)("app", "a", *period, as_work(fail, awaits))):
            await until(lambda: succeeded)
    logged = str([one.getMessage() for one in caplog.records if one.levelname == "ERROR"])
    assert all(word in logged for word in ("first", "second", "third"))


@on_both_runtimes
@in_loop
async def test_refused_logins_never_end_a_handle(place, proxy, awaits, caplog):
    kind = fencedb.AsyncSession if awaits else fencedb.Session
    session = kind(lambda: connector(place, awaits)(proxy.dsn), lease=0.3)
    terms, ticks = [], []
    proxy.obey(refusal := "refuse 28P01 password authentication failed")
    session.leader("app", "a", as_work(terms.append, awaits)).start()
    session.every("app", "b", 1, as_work(lambda _, tick: ticks.append(tick), awaits)).start()
    for seconds in 0, 5:  # at the start, and later for more than ten leases
        end = time.monotonic() + seconds
        await until(lambda: "authentication failed" in caplog.text and time.monotonic() > end)
        terms.clear(), ticks.clear()
        proxy.obey("admit")
        await until(lambda: terms and ticks)
        proxy.obey(refusal)
        proxy.obey("cut")
    proxy.obey("admit")
    await do(session.close())
    assert "giving up" not in caplog.text


@only("postgresql")
@pytest.mark.parametrize("max_stall", [1, None])
@in_loop
async def test_stuck_work_is_logged_each_lease_until_it_ends(open_session, database, caplog,
                                                             max_stall):
    terms, freed = [], threading.Event()
    async with open_session(lease=1, max_stall=max_stall) as session:
        with session.leader("app", "a", as_work(terms.append, False, freed)) as leader:
            await until(lambda: terms)
            assert max_stall or not leader.is_stuck
            if not max_stall:
                database.rows("SELECT fence_depose('app', 'a')")
            await until(lambda: caplog.text.count("has not ended since the key was lost") >= 2)
            assert len(terms) == 1 and leader.is_stuck
            freed.set()
            await until(lambda: len(terms) >= 2)
            assert not leader.is_stuck


@everywhere
@in_loop
async def test_each_tick_runs_once_and_a_long_run_skips_some(open_session, database, awaits,
                                                             caplog):
    def wanted_tick(job):
        ownership = job._background.ownership
        return ownership.job.tick if ownership else 0

    ticks, freed = [], threading.Event()
    work = as_work(lambda _, tick: ticks.append(tick), awaits, freed)
    began = int(time.time())
    async with open_session() as one, open_session() as other:
        jobs = [session.every("app", "a", "1s", work).start() for session in (one, other)]
        await until(lambda: caplog.text.count("has outlasted its period") >= 2)
        # A period ends later for the waiting session if its reading of the clock was delayed.
        await until(lambda: max(map(wanted_tick, jobs)) >= ticks[0] + 2)
        assert len(ticks) == 1
        freed.set()
        await until(lambda: len(ticks) >= 3)
    assert began <= ticks[0] <= ticks[1] - 2 and ticks == sorted(set(ticks))
    assert tick(database) == ticks[-1] <= time.time()


@on_both_runtimes
@in_loop
async def test_a_jobs_stop_waits_a_limited_time_for_its_run(open_session, database, awaits, caplog):
    async with open_session() as session:
        for timeout, done in (0.1, None), (LONGEST, 0):
            runs, freed = [], threading.Event()
            job = session.every("app", "a", FOR_EVER,
                                as_work(lambda *_: runs.append(1), awaits, freed)).start()
            await until(lambda: runs)
            if done is not None:
                threading.Timer(0.2, freed.set).start()
            await do(job.stop(timeout))
            assert (tick(database), leases(database)) == (done, [])
            freed.set()
    assert caplog.text.count("has not ended within") == 1


@only("postgresql")
def test_a_handle_belongs_to_one_process_and_stops_at_its_exit(run, database, awaits):
    program = run("""
session = fencedb.Session(connect, 300)
leader = session.leader("app", "a").start()
while not leader.is_leader:
    time.sleep(0.01)
if not os.fork():
    say("child", leader.is_leader)
    sys.exit()
os.wait()
with leader.use() as owner:
    owner.check()
say("parent", signal.getsignal(signal.SIGTERM) is signal.SIG_DFL)
""")
    assert program.process.wait(LONGEST) == 0
    assert (program.said(), leases(database)) == ("child False\nparent True\n", [])


@pytest.mark.quick
def test_a_wrong_argument_fails_at_once():
    session = fencedb.Session(sys.exit)
    for period in 0, 1.5, "500ms", None:
        with pytest.raises(ValueError, match="whole number of seconds"):
            session.every("app", "a", period, print)
    with pytest.raises(TypeError, match=r"arguments \(owner, tick\)"):
        session.every("app", "a", 1, lambda owner: None)
    with pytest.raises(TypeError, match="AsyncSession"):
        session.leader("app", "a", as_work(print, True))
    with pytest.raises(ValueError, match="1 to 1024 bytes"):
        session.leader("app", "")
