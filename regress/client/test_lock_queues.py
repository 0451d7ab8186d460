"""The clients and the command, while an administrator's call waits for a lock.
pg/admin/test_lock_queues.py tests those calls themselves."""
import subprocess
import sys
import time

import pytest
import variant
from lock_queues import EACH_EDITION, JOB, PROTECT, PURGE, STILL_WAITING, SWEEP, Change, installed
from pgserver import TOP
from program import LONGEST, Program, wait_for_count, wait_until
from scene import Background
from sql_edition import SqlServer

MEMBERS = """
import sys, fencedb, psycopg

def work(shard):
    shard.wait_for_stop(3600)
    print("lost", flush=True)

for name in "abc":
    session = fencedb.Session(lambda: psycopg.connect(sys.argv[1]), lease=10)
    fleet = session.join(name, 1, work, warmup=0)
fleet.wait()
"""
OWNER = """
import sys, fencedb, psycopg

with fencedb.Session(lambda: psycopg.connect(sys.argv[1]), lease=10).acquire("n", "k") as owner:
    while True:
        with owner.transaction() as db:
            db.execute("INSERT INTO job SELECT FROM pg_sleep(0.1)")
"""


@pytest.fixture(name="server", scope="module")
def server_for_both_editions():
    with SqlServer(extension=True) as server:
        yield server


@pytest.fixture
def version():
    return None


@pytest.fixture
def db(server, edition, version):
    with installed(server, edition, version) as database:
        yield database


@pytest.mark.long
@pytest.mark.parametrize("edition, version", [("sql", "0.5.0")])
def test_the_command_says_to_repeat_the_upgrade(db):
    command = [variant.command(), "install", "--edition", "sql", "--url",
               db.server.url(user=db.installer, dbname=db.database)]
    with db.dump():
        done = subprocess.run(command, capture_output=True, text=True, timeout=LONGEST)
    assert done.returncode != 0 and "repeat the upgrade" in done.stderr
    subprocess.run(command, check=True)


@pytest.mark.long
@EACH_EDITION
@pytest.mark.parametrize("removal, version", [(SWEEP, None), (PURGE, None), (None, "0.5.0")],
                         ids=["sweep", "purge", "upgrade"])
def test_members_keep_their_keys_and_their_connections(db, removal):
    db.leave_old_key()
    members = Program([sys.executable, "-c", MEMBERS,
                       db.server.dsn(dbname=db.database, application_name="member")],
                      environment={"PYTHONPATH": f"{TOP}/client/python"})
    db.exits.callback(members.kill)
    owners = ("SELECT ARRAY(SELECT (namespace, key, epoch)::text FROM fence_leases"
              " WHERE namespace <> 'n' ORDER BY 1)")
    connections = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'member'"
    wait_until(lambda: len(db.ask(owners)) == 6)  # Each has a shard and a key of its own.
    before = db.ask(owners)
    db.pause_after(JOB)
    with db.dump():
        call = Background(db.ask, removal, db.connect()) if removal else Background(db.upgrade)
        for _ in range(100):  # That takes two and a half leases.
            time.sleep(0.25)
            assert db.ask(owners) == before and "lost" not in members.said()
            assert db.ask(connections) <= 9  # Each has two, and may be replacing one.
        assert call.get() == (1 if removal else "55P03")


@STILL_WAITING
@EACH_EDITION
@pytest.mark.long
@pytest.mark.parametrize("seconds, long_tries", [(30, 1), (60, 2)])
def test_an_owner_works_on_while_its_table_waits_for_protection(db, seconds, long_tries):
    db.observer.execute("CREATE TABLE job()")
    program = Program([sys.executable, "-c", OWNER, db.server.dsn(dbname=db.database)],
                      environment={"PYTHONPATH": f"{TOP}/client/python"})
    db.exits.callback(program.kill)

    def await_a_write():
        wait_for_count(lambda: db.ask(rows), db.ask(rows) + 1)

    rows, writer = "SELECT count(*) FROM job", db.connect()
    await_a_write()
    with writer.transaction():
        writer.execute("INSERT INTO job DEFAULT VALUES")
        began, call = time.monotonic(), Change(db, PROTECT.format("job"))
        while time.monotonic() - began < seconds:
            await_a_write()
        wait_until(lambda: call.reports.count("WARNING") == long_tries)
        assert time.monotonic() - began >= 5 + 64 * (long_tries - 1)
    assert (call.get(), call.reports) == ("done", ["LOG", "WARNING"] * long_tries)
    await_a_write()
    assert db.ask("SELECT epoch FROM fence_leases WHERE key = 'k'") == 1
