"""What the scenes leave out of lead."""
import contextlib
import signal
import sqlite3
import sys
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
    def lead(work):
        return fencedb.lead(lambda: sqlite3.connect(place[1]), "bank", 7, work,
                            lease=timedelta(seconds=2))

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
            lead(wrong)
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


@pytest.mark.parametrize("engine", ["postgresql"])
def test_the_server_of_the_guide_hands_over_and_exits(place, database, start, tmp_path):
    page = (transcript.TOP / "docs/guide/python.md").read_text(encoding="utf-8")
    text, = (body for _, body in transcript.BLOCK.findall(page) if body.startswith("# leader.py"))
    (tmp_path / "leader.py").write_text(text.replace("8000", "0"))
    (tmp_path / "app.py").write_text("serve = print\n"
                                     "async def work(owner):\n"
                                     "    print('leading', owner.epoch, flush=True)\n"
                                     "    await owner.wait_for_loss()\n")
    variables = {"PGDATABASE" if name == "dbname" else f"PG{name.upper()}": value
                 for name, value in psycopg.conninfo.conninfo_to_dict(place[1]).items()}

    def server():
        return start(sys.executable, tmp_path / "leader.py", environment=PACKAGE | variables)

    (first := server()).wait_until_it_says("leading 1")
    second = server()
    wait_until(lambda: len(database.rows("SELECT 1 FROM fence_candidates")) == 2)
    first.process.send_signal(signal.SIGTERM)
    assert (first.process.wait(LONGEST), first.said()) == (0, "leading 1\n")
    assert (1,) not in database.rows("SELECT epoch FROM fence_leases")
    second.wait_until_it_says("leading 2")
