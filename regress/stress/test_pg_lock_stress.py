"""One record lock on PostgreSQL, wanted by three processes that freeze and die, on a server that does.

PG_LOCK_STRESS_SECONDS is how long each run takes, 4 by default."""

import os

import pytest
from lock_chaos import Chaos
from pg_lock_stress import SETTINGS, Stress
from pgserver import Server
from variant import pg_build

pytestmark = pytest.mark.slow

SECONDS = float(os.environ.get("PG_LOCK_STRESS_SECONDS", "4"))


@pytest.mark.parametrize("numbers_in", ["row", "rows"])
def test_no_update_is_lost_whoever_freezes_or_dies(tmp_path, numbers_in):  # R72, R69, R33, R42
    with Server(conf=SETTINGS) as server:
        outcome = Stress(server, tmp_path, numbers_in).run(SECONDS, Chaos)
    print(outcome)
    assert outcome.violations() == {}
    # The test has met what it is about: work, takeovers, holders that had lost the lock.
    assert outcome.sections > 5 * SECONDS
    assert outcome.tenures > SECONDS
    assert outcome.codes["ZF008"] > 0
    assert outcome.events["restart"] == 1 and len(outcome.events) == 4


@pytest.mark.long
def test_without_the_check_at_commit_the_same_stress_loses_updates(tmp_path):
    """Nor the wait for those before, which hides most of it. regress/stress/mutations asks this stress for
    the other layers."""
    with Server(build=pg_build("commit_check,earlier_writers"), conf=SETTINGS) as server:
        outcome = Stress(server, tmp_path, "row").run(60, stop_at_first=True)
    print(outcome)
    assert outcome.updates != []
