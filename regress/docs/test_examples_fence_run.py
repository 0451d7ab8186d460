"""examples/recipes/fence_run: a Ruby program leads under `fence run`, and is superseded."""
import configparser
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
import variant
from commands import succeed
from pgserver import Server
from program import LONGEST, wait_until
from sql_edition import SqlServer

pytestmark = [pytest.mark.long, pytest.mark.expects_in_log("fence terminated process")]

RECIPE = variant.TOP / "examples/recipes/fence_run"
UNIT = RECIPE / "scheduler.service"


@pytest.fixture(scope="module")
def ruby():
    if not shutil.which("ruby") or subprocess.call(["ruby", "-e", "require 'pg'"]):
        pytest.skip("Ruby or ruby-pg is not installed; run `scripts/deps ruby`")


@pytest.fixture(name="db")
def connection(recipe_server):
    with recipe_server.connect() as db:
        yield db


@pytest.fixture(name="lead")
def leaders(ruby, recipe_server, start, tmp_path):
    """By default no renewal falls within the test, so only the database can stop a write."""
    def lead(name, seconds=600, command=None):
        return start(*command or [RECIPE / "lead.sh", tmp_path / name], environment={
            **recipe_server.variables(), "PGUSER": "scheduler", "PGAPPNAME": name, "FENCE_URL": "",
            "PATH": f"{variant.built('client')}:{os.environ['PATH']}",
            "LEASE": f"{seconds}s", "MAX_STALL": f"{seconds}s"})
    return lead


def epoch_of(leader):
    return int(wait_until(lambda: re.search(r"leading at epoch (\d+)\n", leader.said()))[1])


def epochs(db):
    return [epoch for epoch, in db.execute("SELECT epoch FROM tick ORDER BY at")]


def wait_for_a_waiter(db):
    wait_until(lambda: db.execute("SELECT 1 FROM fence.fence_leases WHERE waiters = 1").fetchone())


def descendants_of(pid):
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        yield child
        yield from descendants_of(child)


def freeze_ruby_between_transactions(db, leader):
    """Inside a transaction it would be evicted, and never see a refusal. Returns its PID."""
    ruby, = (pid for pid in descendants_of(leader.process.pid)
             if Path(f"/proc/{pid}/comm").read_text().startswith("ruby"))

    def attempt():
        os.kill(int(ruby), signal.SIGSTOP)
        wait_until(lambda: ") T " in Path(f"/proc/{ruby}/stat").read_text())
        idle = db.execute("SELECT 1 FROM pg_stat_activity WHERE usename = 'scheduler'"
                          " AND state = 'idle' AND query = 'COMMIT'").fetchone()
        return idle or os.kill(int(ruby), signal.SIGCONT)

    wait_until(attempt)
    return int(ruby)


def test_one_leads_until_sigterm_and_a_superseded_program_is_refused(db, lead, tmp_path):
    first = lead("first")
    wait_until((tmp_path / "first").exists)
    touched = (tmp_path / "first").stat().st_mtime_ns
    second = lead("second")
    wait_for_a_waiter(db)
    wait_until(lambda: (tmp_path / "first").stat().st_mtime_ns != touched)
    assert set(epochs(db)) == {epoch_of(first)} and "leading" not in second.said()

    first.process.send_signal(signal.SIGTERM)
    assert first.process.wait(LONGEST) == 128 + signal.SIGTERM
    wait_until(lambda: epoch_of(second) in epochs(db))

    ruby = freeze_ruby_between_transactions(db, second)
    db.execute("SELECT fence.fence_depose('services', 'scheduler')")
    third = lead("third")
    wait_until(lambda: epoch_of(third) in epochs(db))
    os.kill(ruby, signal.SIGCONT)
    assert second.process.wait(LONGEST) == 3
    assert "failed: ZF001" in second.said()
    assert epochs(db) == sorted(epochs(db))


def test_a_copy_that_starts_during_an_outage_leads_afterwards(recipe_server, lead):
    recipe_server.stop()
    restarted = lead("restarted")
    restarted.wait_until_it_says("Is the server running")
    recipe_server.start()
    assert epoch_of(restarted) == 1


@pytest.mark.parametrize("recipe_server", [SqlServer, Server],
                         indirect=True)
def test_a_leader_that_hangs_hands_over(db, lead):
    with db.transaction():
        db.execute("LOCK tick")
        hung = lead("hung", seconds=3)
        # The stall's clock starts before Ruby does, which on a busy machine may never get to print.
        wait_until(lambda: re.search("leading at epoch|stalled", hung.said()))
        successor = lead("successor")
        assert hung.process.wait(LONGEST) == 3
    assert "stalled" in hung.said()
    assert set(wait_until(lambda: epochs(db))) == {epoch_of(successor)}


def test_systemd_accepts_the_unit():
    if not shutil.which("systemd-analyze"):
        pytest.skip("systemd-analyze is not installed; run `scripts/deps systemd`")
    # A misspelt setting is only a warning, which names the file.
    assert UNIT.name not in succeed("systemd-analyze", "verify", UNIT)


def test_the_unit_expects_the_ways_in_which_a_copy_ends(db, lead, tmp_path):
    (unit := configparser.ConfigParser()).read_string(UNIT.read_text())
    service = unit["Service"]

    def copy(name):
        (folder := tmp_path / name).mkdir()
        return lead(name, command=[
            word.replace("/opt/scheduler", str(RECIPE)).replace(
                f"/run/{service['RuntimeDirectory']}", str(folder))
            for word in service["ExecStart"].split()])

    def status_after(program, number):
        program.process.send_signal(number)  # With KillMode=mixed, only fence run gets it.
        return program.process.wait(LONGEST)

    leader = copy("leader")
    wait_until((tmp_path / "leader/progress").exists)
    for number in signal.SIGHUP, signal.SIGTERM:
        waiter = copy(number.name)
        wait_for_a_waiter(db)
        assert status_after(waiter, number) == -number  # which Restart=on-failure counts as clean
        wait_until(lambda: db.execute("SELECT FROM fence.fence_leases WHERE waiters = 0").rowcount)
    assert status_after(leader, signal.SIGTERM) == 143
    assert [service[name] for name in ("SuccessExitStatus", "Restart", "KillMode")] == [
        "143", "always", "mixed"]
