"""Signals, forks and sleep, each in a process of its own."""
import signal
import sys

import pytest
from client.python.either import PACKAGE, leases, stored
from program import LONGEST, wait_until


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


@pytest.mark.parametrize("engine", ["sqlite"])
def test_a_child_of_a_sqlite_transaction_is_refused_the_file(run):
    program = run("""
with fencedb.Session(connect) as session, session.acquire("bank", 7).transaction():
    if os.fork() == 0:
        session.acquire("bank", 8, wait=0)
    os.wait()""")
    assert program.process.wait(LONGEST) == 0 and "SetupError: this process was" in program.said()


@pytest.mark.parametrize("used", [False, True])
def test_a_session_starts_afresh_in_a_child(run, database, used):
    program = run(f"""
session = fencedb.Session(connect)
held = {used} and session.acquire("bank", 1)
closed, tell = os.pipe()
if (child := os.fork()) == 0:
    with session.acquire("bank", 2) as owner:
        say("child", os.getpid())
        os.read(closed, 1)
        owner.append("child")
    session.close()
    sys.exit()
sys.stdin.readline()
session.close()
os.write(tell, b"x")
sys.exit(os.wait()[1])""", takes_orders=True)
    pid = program.answer().split()[1]
    labels = database.rows("SELECT label FROM fence_candidates ORDER BY key")
    assert [label.rpartition(":")[2] for label, in labels] == [
        *[str(program.process.pid)] * used, pid]
    program.order("close")
    assert program.process.wait(LONGEST) == 0
    assert (stored(database)[1], leases(database)) == ([b"child"], [])


def test_a_child_takes_its_own_locks_on_a_sqlite_file(start, tmp_path):
    """Without them, the parent's last close would delete the write-ahead log under the child."""
    program = start(sys.executable, "-c", """
import gc, os, sqlite3, sys, warnings, fencedb
from concurrent.futures import ThreadPoolExecutor
warnings.filterwarnings("ignore", ".* use of fork")
fencedb.load(db := sqlite3.connect(sys.argv[1]))
db.executescript("PRAGMA journal_mode = WAL; SELECT fence_install()").connection.close()
session = fencedb.Session(lambda: sqlite3.connect(sys.argv[1]))
session.acquire("bank", 1)
(thread := ThreadPoolExecutor()).submit(session.acquire, "bank", 3).result()
(acquired, tell_parent), (closed, tell_child) = os.pipe(), os.pipe()
if os.fork() == 0:
    owner = session.acquire("bank", 2)
    os.write(tell_parent, b"x")
    os.read(closed, 1)
    os._exit(owner.append("child"))
os.close(tell_parent)
os.read(acquired, 1)
thread.shutdown(), session.close(), gc.collect()
os.write(tell_child, b"x")
os.wait()
fencedb.load(db := sqlite3.connect(sys.argv[1]))
print(db.execute("SELECT payload FROM oplog_entries").fetchall())""", tmp_path / "app.db",
                    environment=PACKAGE)
    assert (program.process.wait(LONGEST), program.said()) == (0, "[(b'child',)]\n")


@pytest.mark.parametrize("engine", ["sqlite"])
@pytest.mark.parametrize("platform, clock", [("linux", "BOOTTIME"), ("darwin", "MONOTONIC")])
def test_a_key_is_lost_when_the_machine_wakes(place, start, platform, clock):
    """Only the named clock counts a sleep on that platform."""
    program = start(sys.executable, "-c", f"""
import asyncio, sqlite3, sys, time
slept, real = 0, time.clock_gettime
time.clock_gettime = lambda clock: real(clock) + slept * (clock == time.CLOCK_{clock})
sys.platform = "{platform}"
import fencedb
fencedb._extension.SUFFIX = ".so"
with fencedb.Owner(lambda: sqlite3.connect(sys.argv[1]), "bank", 7, lease=600) as owner:
    slept = 600
    assert owner.loss""", place[1], environment=PACKAGE)
    assert program.process.wait(LONGEST) == 0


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
    program = run("""
if psycopg.pq.__impl__ == "python":
    del psycopg.pq.PGresult.__del__  # it runs in each poll, and would drop a KeyboardInterrupt
fencedb.Session(connect, label="waiter").acquire("bank", 7)""")

    def waits():
        return database.rows("SELECT 1 FROM fence_candidates WHERE label = 'waiter'")
    wait_until(waits)
    program.process.send_signal(signal.SIGINT)
    assert program.process.wait(LONGEST) == -signal.SIGINT and not waits()


def test_a_sleep_ends_even_if_its_time_is_up_before_it_blocks(start):
    """On a loaded machine that happens to the pauses of campaigns and renewals."""
    program = start(sys.executable, "-c", """
from fencedb._runtime import Threads, run_blocking
for nanoseconds in range(1, 5000):
    run_blocking(Threads.sleep(nanoseconds / 1e9, [], bool))""", environment=PACKAGE)
    assert program.process.wait(LONGEST) == 0
