"""Transfers under fence_lock and try_fence_lock lose no update and never deadlock, whoever freezes
or dies."""
import os
import time

import pytest
from places import AND_SQL_EDITION, NOT_ON_SQLITE
from program import wait_until
from stress.stress_transfers import TABLES, WRONG_BALANCES, Teller
from workers import Crew, crash, freeze, kill

pytestmark = pytest.mark.expects_in_log("fence terminated process")

SECONDS = float(os.environ.get("STRESS_SECONDS", "30"))
SETTINGS = {"fence.evict_after": 100, "deadlock_timeout": 10}
TRANSFERS = "SELECT DISTINCT transfer FROM entry"


@pytest.fixture(name="tellers")
def start_tellers(make_place, tmp_path):
    def tellers(count, faults=None, **options):
        crew = Crew(make_place(conf=SETTINGS), tmp_path, [Teller] * count, faults, **options)
        crew.ask(*TABLES)
        return crew
    return tellers


def long_freeze(crew, victim):
    """The SQL edition looks for a deadlock only after a second of waiting."""
    freeze(crew, victim)
    crew.thaws[victim] = time.monotonic() + 1.5


@pytest.mark.parametrize("engine, count, seconds", [
    pytest.param("sql", 3, 1.5, id="short"),
    *(pytest.param(engine, 6, SECONDS, id=engine, marks=pytest.mark.long)
      for engine in ("sqlite", "postgresql", "sql"))])
def test_no_update_is_lost(tellers, engine, count, seconds):
    faults = {freeze: 0.25, long_freeze: 3, kill: seconds / 10 + 0.5}
    outcomes = {"fence_lock", "try_fence_lock"}
    if engine != "sqlite":
        faults[crash] = seconds / 5 + 1
        outcomes.add("skipped")  # on SQLite, a try runs after the holder
    with tellers(count, faults) as crew:
        def has_met_all():
            due = [fault.__name__ for fault, gap in faults.items() if gap < seconds]
            return (len(crew.notes("transferred")) > 20 * seconds
                    and all(crew.injected[name] for name in due) and all(map(crew.notes, outcomes)))

        crew.run(seconds, has_met_all)
        assert (crew.ask(WRONG_BALANCES), crew.notes("unexpected"), crew.damage()) == ([], [], [])
        assert {tuple(note.facts) for note in crew.notes("transferred")} <= set(crew.ask(TRANSFERS))
        assert has_met_all()


@pytest.mark.long("mutants")
@AND_SQL_EDITION
def test_without_the_lock_an_update_is_lost(tellers):
    """Any two transfers between three wallets have one in common."""
    with tellers(2, wallets=3, locks=False) as crew:
        crew.go()
        crew.stop_at(crew.members[0], "between read and write")
        before = len(crew.ask(TRANSFERS))
        wait_until(lambda: len(crew.ask(TRANSFERS)) > before)
        crew.members[0].thaw()
        crew.stop()
        assert crew.ask(WRONG_BALANCES)


@pytest.mark.long("mutants")
@NOT_ON_SQLITE
def test_without_the_order_they_deadlock(tellers):
    with tellers(3, wallets=2, sorts=False) as crew:
        crew.run(0, lambda: crew.codes()["40P01"])
        assert crew.codes()["40P01"] and crew.notes("unexpected")
        assert crew.ask(WRONG_BALANCES) == []
