"""What the scenes leave out of lead."""
import contextlib
import logging
import re
import signal
import sqlite3
import sys
import time
from datetime import timedelta

import psycopg
import pytest
import transcript
from client.python.either import PACKAGE, connector, fencedb, leases, stored, terminate_others
from program import LONGEST, wait_until


class OrmError(Exception):
    pass


@pytest.mark.parametrize("engine", ["sqlite"])
def test_lead_repeats_only_work_that_lost_its_key(place, database):
    def lead(work, retry=False):
        return fencedb.lead(lambda: sqlite3.connect(place[1]), "bank", 7, work,
                            lease=timedelta(seconds=2), retry=retry)

    def work(owner):
        if owner.epoch < 3:
            database.rows("SELECT fence_depose('bank', '7')")
            owner.wait_for_loss() if owner.epoch == 1 else owner.append("late")
        return owner.epoch

    async def coroutine(owner):
        pass

    assert lead(work) == 3
    with pytest.raises(ZeroDivisionError):
        lead(lambda owner: 1 / 0)
    for wrong in coroutine, lambda owner: coroutine(owner):
        with pytest.raises(TypeError, match="lead_async"):
            lead(wrong, retry=True)
    with pytest.raises(SystemExit):
        lead(sys.exit, retry=True)
    with pytest.raises(TypeError, match="retry must be True or False"):
        lead(work, retry=3)
    assert leases(database) == []


def test_it_campaigns_again_after_errors_that_a_library_has_wrapped(place, database, engine):
    def connect():
        return connector(place, False)(place[1])

    def work(owner):
        if owner.epoch == 1:  # only the database can tell what this error hides
            database.rows("SELECT fence_depose('bank', '7')")
            raise OrmError
        if owner.epoch == 2 and engine == "sqlite":
            with contextlib.closing(sqlite3.connect(place[1], timeout=0,
                                                    isolation_level=None)) as db:
                fencedb.load(db)
                db.execute("BEGIN")
                database.rows("BEGIN IMMEDIATE")
                try:
                    owner.assert_on(db)
                finally:
                    database.rows("ROLLBACK")
        elif owner.epoch == 2:
            try:
                with connect() as db:
                    terminate_others(database)
                    db.execute("SELECT 1")
            except psycopg.Error as error:
                raise OrmError from error
        return owner.epoch

    assert fencedb.lead(connect, "bank", 7, work) == 3


def failures(caplog):
    return [one for one in caplog.records
            if getattr(one, "fence", {}).get("event") == "work-failed"]


@pytest.mark.parametrize("engine", ["sqlite"])
def test_pauses_grow_until_work_returns_or_lasts(place, database, caplog, monkeypatch):
    def work(owner):
        if owner.epoch == 7:
            database.rows("SELECT fence_depose('bank', '7')")
            with contextlib.suppress(fencedb.Refused):
                owner.check()
        if owner.epoch in (7, 10):
            return "done"
        clock[0] += owner.epoch == 9
        raise KeyError

    clock = [0]  # or any term would last on a busy machine
    for module in fencedb._lead, fencedb._lease.work_pause:
        monkeypatch.setattr(module, "now", lambda: clock[0])
    monkeypatch.setattr(fencedb._lead, "TERM_INTERVAL", 0)
    monkeypatch.setattr(fencedb._lead, "fleet_interval", lambda _: 0.01)
    assert fencedb.lead(lambda: sqlite3.connect(place[1]), "bank", 7, work, label="a",
                        retry=True) == "done"
    assert [re.search(r" in (\S+) s, after", one.message)[1] for one in failures(caplog)] == [
        "0.02", "0.04", "0.08", "0.16", "0.32", "0.32", "0.02", "0.02"]
    first = failures(caplog)[0]
    assert (first.levelno, first.exc_info[0], first.fence) == (logging.ERROR, KeyError, {
        "event": "work-failed", "label": "a", "namespace": "bank", "key": "7", "epoch": 1})


@pytest.mark.parametrize("engine", ["sqlite"])
@pytest.mark.parametrize("role", ["leader", "member"])
def test_a_full_disk_causes_a_pause_without_retry(place, caplog, tmp_path, role):
    def connect():
        return sqlite3.connect(place[1])

    def work(owner):
        began.append(time.monotonic())
        if len(began) == 1:
            with contextlib.closing(sqlite3.connect(tmp_path / "full.db")) as db:
                try:
                    db.executescript("PRAGMA max_page_count = 1; CREATE TABLE t(a)")
                except sqlite3.Error as error:
                    raise OrmError from error

    began = []
    if role == "leader":
        fencedb.lead(connect, "bank", 0, work, lease=5)
    else:
        with fencedb.Session(connect, lease=5) as session:
            session.join("bank", 1, work, warmup=0)
            wait_until(lambda: len(began) > 1)
    failure, = failures(caplog)
    assert began[1] - began[0] >= 1 and "disk is full" in caplog.text
    assert (failure.levelno, failure.fence["key"]) == (logging.ERROR, "0")


@pytest.mark.parametrize("engine", ["postgresql"])
def test_it_campaigns_again_if_the_key_cannot_be_checked(place, proxy, caplog):
    def work(owner):
        if owner.epoch == 1:
            proxy.obey("fail 42501 permission denied at fence_renew")
            raise OrmError
        return owner.epoch

    assert fencedb.lead(lambda: psycopg.connect(proxy.dsn), "bank", 7, work, lease=600) == 2
    assert [one.levelno for one in failures(caplog)] == [logging.WARNING]


LEADERS = {False: """
def work(owner):
    with owner.transaction() as db:
        db.execute("INSERT INTO account VALUES (7, 100)")
        say("leading")
        while True:  # Python misses a signal that comes just before a sleep, until that ends
            time.sleep(0.01)
say("returned", fencedb.lead(connect, "bank", 7, work))""", True: """
async def work(owner):
    say("leading")
    await asyncio.sleep(100)
say("returned", asyncio.run(fencedb.lead_async(connect_async, "bank", 7, work)))"""}


@pytest.mark.parametrize("engine, awaits", [("sqlite", False), ("postgresql", False),
                                            ("postgresql", True)])
@pytest.mark.parametrize("sent, status, last_words", [
    (signal.SIGTERM, 0, "own handler\nreturned None\n"),
    (signal.SIGINT, -signal.SIGINT, "KeyboardInterrupt\n")])
def test_a_signal_interrupts_a_leader(run, database, awaits, sent, status, last_words):
    program = run("signal.signal(signal.SIGTERM, lambda *_: say('own handler'))" + LEADERS[awaits])
    program.wait_until_it_says("leading")
    program.process.send_signal(sent)
    assert program.process.wait(LONGEST) == status and program.said().endswith(last_words)
    assert (leases(database), stored(database)) == ([], ([], []))


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_process_that_outlives_sigterm_says_why_it_does_not_lead(run, database):
    program = run("""
fencedb._signals.LINGER = 0.01
async def main():
    await fencedb.lead_async(connect_async, "bank", 7,
                             lambda _: say("leading") or asyncio.sleep(100))
    await asyncio.sleep(100)
asyncio.run(main())""")
    program.wait_until_it_says("leading")
    program.process.send_signal(signal.SIGTERM)
    program.wait_until_it_says("key '7' in namespace 'bank', but the process still runs")
    assert leases(database) == []


@pytest.mark.parametrize("engine", ["postgresql"])
def test_leaders_that_have_returned_leave_sigterm_alone(run):
    program = run("""
async def main():
    def lead(key, work):
        return asyncio.create_task(fencedb.lead_async(connect_async, "bank", key, work))
    first = lead(1, lambda _: asyncio.sleep(0))
    await lead(2, lambda _: asyncio.wait([first]))  # so it puts the first one's handler back
    signal.raise_signal(signal.SIGTERM)
asyncio.run(main())""")
    assert program.process.wait(LONGEST) == -signal.SIGTERM


@pytest.fixture(name="from_guide")
def save_program_of_guide(place, start, tmp_path):
    def save(old, new, app):
        """Returns a function that starts the program in which `old` stands."""
        page = (transcript.TOP / "docs/guide/python.md").read_text(encoding="utf-8")
        text, = (body for _, body in transcript.BLOCK.findall(page) if old in body)
        (tmp_path / "leader.py").write_text(text.replace(old, new))
        (tmp_path / "app.py").write_text(app)
        variables = {"PGDATABASE" if name == "dbname" else f"PG{name.upper()}": value
                     for name, value in psycopg.conninfo.conninfo_to_dict(place[1]).items()}
        return lambda: start(sys.executable, tmp_path / "leader.py",
                             environment=PACKAGE | variables)
    return save


@pytest.mark.parametrize("engine", ["postgresql"])
def test_the_leader_of_the_guide_exits_although_its_thread_pool_is_stuck(from_guide):
    program = from_guide('max_stall="5m"', "lease=1, max_stall=1", """
import concurrent.futures, time
pool = concurrent.futures.ThreadPoolExecutor()
def work_in_threads(owner):
    pool.submit(time.sleep, 600).result()""")()
    assert program.process.wait(LONGEST) == 1
    assert "the work is stuck" in program.said() and "in work_in_threads" in program.said()


@pytest.mark.parametrize("engine", ["postgresql"])
def test_the_server_of_the_guide_hands_over_and_exits(database, from_guide):
    server = from_guide("8000", "0", """
serve = print
async def work(owner):
    print('leading', owner.epoch, flush=True)
    await owner.wait_for_loss()""")
    (first := server()).wait_until_it_says("leading 1")
    second = server()
    wait_until(lambda: len(database.rows("SELECT 1 FROM fence_candidates")) == 2)
    first.process.send_signal(signal.SIGTERM)
    assert (first.process.wait(LONGEST), first.said()) == (0, "leading 1\n")
    assert (1,) not in database.rows("SELECT epoch FROM fence_leases")
    second.wait_until_it_says("leading 2")
