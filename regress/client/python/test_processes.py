"""Signals and forks, each in a process of its own, and programs of earlier releases."""
import signal
import sys
from pathlib import Path

import pytest
from client.python.either import PACKAGE, leases, stored
from program import LONGEST, wait_until

PRELUDE = """
import asyncio, os, signal, sqlite3, sys, time, fencedb, psycopg
signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job inherits SIG_IGN
def connect():
    return (sqlite3 if sys.argv[1] == "sqlite" else psycopg).connect(sys.argv[2])
def say(*words):
    print(*words, flush=True)
"""


@pytest.fixture(name="run")
def run_program(place, bank, start):
    return lambda text: start(sys.executable, "-c", PRELUDE + text, *place[:2], environment=PACKAGE)


def test_a_child_leaves_the_key_and_the_transaction_to_its_parent(run, database):
    program = run("""
with fencedb.Owner(connect, "bank", 7) as owner:
    with owner.transaction() as db:
        db.execute("INSERT INTO account VALUES (7, 100)")
        if os.fork() == 0:
            try:
                owner.append("child")
            except fencedb.Refused as refusal:
                say(refusal)
            sys.exit()
        os.wait()
    owner.append("parent")""")
    assert program.process.wait(LONGEST) == 0
    assert program.said() == "the key belongs to the parent process\n"
    assert stored(database) == ([(100,)], [b"parent"])


@pytest.mark.parametrize("work", ["owner.append('a')", "owner.wait_for_loss()",
                                  "with owner.transaction(): time.sleep(0.01)"])
def test_release_in_a_signal_handler(run, database, work):
    program = run(f"""
for _ in range(10):
    with fencedb.Owner(connect, "bank", 7, wait=10) as owner:
        signal.signal(signal.SIGALRM, lambda *_: owner.release())
        signal.setitimer(signal.ITIMER_REAL, 0.02)
        try:
            while not owner.loss:
                {work}
        except fencedb.Refused:
            pass
say(owner.epoch, owner.loss)""")
    assert (program.process.wait(LONGEST), program.said()) == (0, "10 the key was released\n")
    assert leases(database) == []


def test_ctrl_c_ends_a_wait_and_leaves_the_line(run, database):
    database.rows("SELECT fence_acquire('bank', '7', 60000)")
    program = run("fencedb.Session(connect, label='waiter').acquire('bank', 7)")

    def waits():
        return database.rows("SELECT 1 FROM fence_candidates WHERE label = 'waiter'")
    wait_until(waits)
    program.process.send_signal(signal.SIGINT)
    assert program.process.wait(LONGEST) == -signal.SIGINT and not waits()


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
say("returned", asyncio.run(fencedb.lead_async(
    lambda: psycopg.AsyncConnection.connect(sys.argv[2]), "bank", 7, work)))"""}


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


def test_a_sleep_ends_even_if_its_time_is_up_before_it_blocks(start):
    """On a loaded machine that happens to the pauses of campaigns and renewals."""
    program = start(sys.executable, "-c", """
from fencedb._runtime import Threads, finish
for nanoseconds in range(1, 5000):
    finish(Threads.sleep(nanoseconds / 1e9, [], bool))""", environment=PACKAGE)
    assert program.process.wait(LONGEST) == 0


@pytest.mark.parametrize("release", ["0_2_0", "0_3_0"])
def test_a_program_for_a_release_runs_unchanged(release, place, bank, start):
    if release != "0_2_0":
        pytest.importorskip("psycopg_pool")
    program = start(sys.executable, Path(__file__).with_name(f"written_for_{release}.py"),
                    *place[:2], environment=PACKAGE)
    assert program.process.wait(LONGEST) == 0 and program.said().endswith("done\n")
