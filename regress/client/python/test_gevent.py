"""Leaders and members in a process that gevent has patched."""
import signal
import sys

import pytest
from client.python.either import PACKAGE, leases, stored
from program import LONGEST, wait_until

pytestmark = pytest.mark.parametrize("engine", ["postgresql"])

PRELUDE = """
from gevent import monkey
monkey.patch_all()
import signal, sys, time, fencedb, gevent, psycopg
def connect():
    return psycopg.connect(sys.argv[1])
def say(*words):
    print(*words, flush=True)
"""


@pytest.fixture(name="run")
def run_patched(place, bank, start):
    return lambda text: start(sys.executable, "-c", PRELUDE + text, place[1], environment=PACKAGE)


def test_a_leader_renews_while_its_statement_runs(run, database):
    def has_renewed():
        left.extend(database.rows("SELECT remaining_ms FROM fence_leases"))
        return left[-1] > min(left)

    left = []
    database.rows("SELECT pg_advisory_lock(7)")
    program = run("""
def work(owner):
    with owner.transaction() as db:
        say("ready")
        db.execute("INSERT INTO account SELECT 7, 100 FROM pg_advisory_xact_lock(7)")
    return owner.epoch
say("returned", gevent.spawn(fencedb.lead, connect, "bank", 7, work, lease=10).get())""")
    program.wait_until_it_says("ready")
    wait_until(has_renewed)
    database.rows("SELECT pg_advisory_unlock(7)")
    assert (program.process.wait(LONGEST), program.said()) == (0, "ready\nreturned 1\n")
    assert (leases(database), stored(database)[0]) == ([], [(100,)])


@pytest.mark.parametrize("call", ["lead()", "gevent.spawn(lead).get()"])
def test_stuck_work_is_interrupted_in_its_greenlet(run, call):
    program = run(f"""
def lead():
    try:
        fencedb.lead(connect, "bank", 7, lambda _: time.sleep(600), lease=1, max_stall=1)
    except fencedb.Refused as loss:
        return type(loss.__cause__).__name__
other = gevent.spawn(time.sleep, 600)
say({call}, other.dead)""")
    assert program.process.wait(LONGEST) == 0 and program.said().endswith("Stuck False\n")


SIGNALLED = """
def spin():
    say("ready")
    while not signals:
        pass
    time.sleep(600)
def idle():
    say("ready")
    time.sleep(600)
def work(owner):
    try:
        {work}
    finally:
        owner.append("cleaned up")
def note(number, frame):
    signals.append(number)
    handlers[number](number, frame)
def begin(owner):  # so that `spin` lasts until a handler has run in it
    handlers.update((one, signal.signal(one, note)) for one in (signal.SIGTERM, signal.SIGINT))
    work(owner)
signals, handlers, others = [], {{}}, [gevent.spawn(time.sleep, 600)]
try:
    say("returned", fencedb.lead(connect, "bank", 7, begin, lease=600))
except KeyboardInterrupt:
    say("interrupted")
say(any(one.dead for one in others))"""


@pytest.mark.parametrize("work, sent", [
    ("idle()", signal.SIGTERM), ("spin()", signal.SIGTERM),
    *(("others.append(gevent.spawn(spin)); time.sleep(600)", one)
      for one in (signal.SIGTERM, signal.SIGINT))],
    ids=["in the hub", "in the work", "in another greenlet", "SIGINT in another greenlet"])
def test_a_signal_ends_the_leader_and_no_other_greenlet(run, database, work, sent):
    program = run(SIGNALLED.format(work=work))
    program.wait_until_it_says("ready\n")
    program.process.send_signal(sent)
    end = "returned None" if sent == signal.SIGTERM else "interrupted"
    assert (program.process.wait(LONGEST), program.said()) == (0, f"ready\n{end}\nFalse\n")
    assert (leases(database), len(stored(database)[1])) == ([], 1)


def test_sigterm_drains_a_member(run, database):
    program = run("""
def work(shard):
    while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        time.sleep(0.01)
    say("ready")
    shard.wait_for_stop()
    shard.append("drained")
with fencedb.Session(connect) as session:
    session.join("fleet", 1, work, warmup=0).wait()""")
    program.wait_until_it_says("ready")
    program.process.send_signal(signal.SIGTERM)
    assert (program.process.wait(LONGEST), program.said()) == (0, "ready\n")
    assert (leases(database), len(stored(database)[1])) == ([], 1)


def test_greenlets_share_queues_and_connections(run, database):
    program = run("""
def job(key):
    with session.acquire("bank", key, wait=600) as owner, owner.transaction():
        owner.append("x")
        return owner.epoch
with fencedb.Session(connect, 600, max_connections=4) as session:
    jobs = [gevent.spawn(job, number % 3) for number in range(9)]
    say(*(one.get() for one in jobs))""")
    assert program.process.wait(LONGEST) == 0 and program.said().endswith("1 1 1 2 2 2 3 3 3\n")
    assert len(stored(database)[1]) == 9


def test_fence_does_not_import_gevent(place, start):
    program = start(sys.executable, "-c", """
import sys, fencedb, psycopg
fencedb.lead(lambda: psycopg.connect(sys.argv[1]), "bank", 7, lambda _: None, max_stall=600)
print("gevent" in sys.modules)""", place[1], environment=PACKAGE)
    assert (program.process.wait(LONGEST), program.said()) == (0, "False\n")
