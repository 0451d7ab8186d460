"""session.every after runs that fail or hang, and the skips of jobs."""
import asyncio
import datetime
import itertools
import json
import logging
import threading
import time

import psycopg
import pytest
import variant
from client.python.either import do, fencedb, in_loop, inside, only, tick
from client.python.handle_work import FOR_EVER, as_work, on_both_runtimes, until
from program import LONGEST


def events(caplog, name):
    return [one for one in caplog.records if getattr(one, "fence", {}).get("event") == name]


@on_both_runtimes
@in_loop
async def test_each_failed_run_doubles_the_pause(open_session, awaits, monkeypatch):
    def fail(*_):
        starts.append(time.monotonic())
        raise next(errors)

    starts, interval = [], 0.002
    errors = itertools.cycle([psycopg.errors.QueryCanceled(), KeyError(), fencedb.Refused("other")])
    monkeypatch.setattr(fencedb._timing, "fleet_interval", lambda lease: interval)
    monkeypatch.setattr(fencedb._background, "TERM_INTERVAL", 0)
    async with open_session(lease=300) as session:
        session.every("app", "a", FOR_EVER, as_work(fail, awaits)).start()
        await until(lambda: len(starts) > 9)
    for failures in range(1, 10):
        assert starts[failures] - starts[failures - 1] >= interval * 2 ** failures


@only("postgresql")
@in_loop
async def test_the_next_tick_ends_the_pause(open_session, awaits, monkeypatch):
    def pause(lease, failures):
        counted.append(failures)
        return 3600

    counted = []
    monkeypatch.setattr(fencedb._periodic, "job_pause", pause)
    async with open_session(lease=300) as session:
        session.every("app", "a", 1, lambda *_: 1 / 0).start()
        await until(lambda: counted.count(1) >= 2)


@only("postgresql")
@in_loop
async def test_a_tick_whose_key_is_busy_is_skipped_with_the_cause(open_session, awaits, caplog):
    caplog.set_level(logging.INFO, "fencedb")
    async with open_session(label="rival") as rival, open_session() as session:
        await do(rival.acquire("app", "a"))
        session.every("app", "a", 1, as_work(pytest.fail, awaits)).start()
        await until(lambda: any("leased to rival" in one.getMessage()
                                for one in events(caplog, "skipped")))


@on_both_runtimes
@in_loop
async def test_later_ticks_run_after_a_hang_on_each_replica(open_session, database, awaits, caplog):
    def work_of(replica):
        def plain(owner, _):
            if hung.setdefault(replica, owner) is owner:
                assert freed.wait(LONGEST)

        async def awaiting(owner, _):
            if hung.setdefault(replica, owner) is owner:
                try:
                    await asyncio.Event().wait()
                finally:
                    cancelled.append(replica)
        return awaiting if awaits else plain

    hung, cancelled, freed = {}, [], threading.Event()
    async with open_session(lease=1) as one, open_session(lease=1) as other:
        first = one.every("app", "a", 1, work_of("one"), max_hold=0.5).start()
        await until(lambda: hung)
        other.every("app", "a", 1, work_of("other"), max_hold=0.5).start()
        await until(lambda: len(events(caplog, "abandoned")) >= 2)
        before = tick(database) or 0
        await until(lambda: (tick(database) or 0) > before)
        assert not first.is_stuck and sorted(cancelled) == ["one", "other"] * awaits
        for owner in hung.values():
            with pytest.raises(fencedb.Refused):
                await do(owner.append("late"))
    assert "has not ended within" not in caplog.text
    freed.set()


@on_both_runtimes
@in_loop
async def test_three_abandoned_runs_stop_the_campaigns_until_one_ends(open_session, database,
                                                                      awaits, caplog):
    def plain(*_):
        runs.append(freed := threading.Event())
        assert freed.wait(LONGEST)

    async def deaf(*_):
        runs.append(freed := threading.Event())
        while not freed.is_set():
            try:
                await until(freed.is_set)
            except asyncio.CancelledError:
                pass

    runs = []
    async with open_session(lease=0.5) as session:
        job = session.every("app", "a", FOR_EVER, deaf if awaits else plain, max_hold=0.1).start()
        try:
            await until(lambda: job.is_stuck)
            end = time.monotonic() + 1  # Its pause is shorter than that.
            await until(lambda: time.monotonic() > end)
            assert len(runs) == 3 and "restart it" in events(caplog, "abandoned")[-1].getMessage()
            runs[0].set()
            await until(lambda: len(runs) == 4)
            await until(lambda: job.is_stuck)
            await do(job.stop(timeout=None))
        finally:
            for freed in runs:
                freed.set()
    assert tick(database) is None


@on_both_runtimes
@in_loop
async def test_owning_takes_a_tick_and_logs_each_skip(open_session, database, awaits, caplog):
    caplog.set_level(logging.INFO, "fencedb")
    days, runs = [datetime.date(2020, 1, day) for day in (1, 1, 2, 2, 1, 3)], []
    async with open_session() as session, open_session(label="rival") as rival:
        job = session.owning("app", "a", tick=lambda: days.pop(0))(
            as_work(lambda: runs.append(len(days)), awaits))
        for _ in range(5):
            await do(job())
        other = await do(rival.acquire("app", "a"))
        await asyncio.create_task(do(job())) if awaits else await asyncio.to_thread(job)
        await do(other.release())
        hourly = session.owning("app", "b", min_interval="1h")(as_work(bool, awaits))
        await do(hourly()), await do(hourly())
        with pytest.raises(TypeError, match="without calling it"):
            session.owning("app", "a", tick=datetime.date.today())
        with pytest.raises(TypeError, match="not NoneType"):
            await do(session.owning("app", "a", tick=lambda: None)(as_work(bool, awaits))())
    assert (runs, tick(database)) == ([5, 3], 1577923200)
    assert [(one.levelname, one.getMessage().split("because ")[1]) for one in caplog.records] == [
        ("INFO", "it is done"), ("INFO", "it is done"),
        ("WARNING", "the later tick 1577923200 (2020-01-02) is done"),
        ("INFO", "rival holds the key"), ("INFO", "it last ran less than 3600 s ago")]


@on_both_runtimes
@in_loop
async def test_a_job_that_its_own_caller_keeps_out_is_a_warning(open_session, awaits, caplog):
    async with open_session() as session:
        inner = session.owning("app", "a", tick=time.time_ns)(as_work(pytest.fail, awaits))

        async def in_task(*_):
            await asyncio.create_task(inner())
        async with inside(session.every("app", "a", FOR_EVER,
                                        in_task if awaits else lambda *_: inner())):
            await until(lambda: caplog.records)
    assert caplog.records[0].levelname == "WARNING" and "the caller itself holds" in caplog.text


@pytest.mark.quick
@pytest.mark.parametrize("zone", ["Pacific/Kiritimati", "America/Adak"])
def test_a_date_is_its_midnight_in_utc(zone, monkeypatch, request):
    vectors = json.loads((variant.TOP / "regress/conformance/vectors/ticks.json").read_bytes())
    request.addfinalizer(lambda: (monkeypatch.undo(), time.tzset()))
    monkeypatch.setenv("TZ", zone)
    time.tzset()
    assert {text: fencedb._arguments.tick_number(datetime.date.fromisoformat(text))
            for text in vectors["dates"]} == vectors["dates"]
