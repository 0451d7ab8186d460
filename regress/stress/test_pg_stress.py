"""Claims against appends on PostgreSQL, from real processes.

PG_STRESS_SECONDS is how long each run takes, 30 by default."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pg_stress
import pytest
import variant
from pgserver import Server
from sql_edition import SqlServer

pytestmark = pytest.mark.slow

SECONDS = float(os.environ.get("PG_STRESS_SECONDS", "30"))
LEVELS = ["read committed", "repeatable read", "serializable"]


def start(level=LEVELS[0], build=None):
    wal_level = "logical" if level == "repeatable read" else "replica"  # appends take another path
    return Server(build=build, conf={"default_transaction_isolation": level, "wal_level": wal_level})


def check(outcome, seconds):
    print(outcome)
    assert outcome.violations() == {}
    # The test has met what it is about: takeovers, work between them, zombies refused.
    assert outcome.claims > 10 * seconds
    assert outcome.stored > outcome.claims
    assert outcome.codes["ZF001"] > outcome.claims


@pytest.mark.parametrize("level", LEVELS)
def test_no_entry_of_an_older_epoch_appears_after_a_claim_has_returned(tmp_path, level):
    with start(level) as server:
        check(pg_stress.Stress(server, tmp_path).run(SECONDS), SECONDS)


@pytest.mark.parametrize("level", LEVELS[:2])
def test_nor_when_clients_are_paused_and_killed(tmp_path, level):
    with start(level) as server:
        outcome = pg_stress.Stress(server, tmp_path, disturbed=True).run(SECONDS)
        check(outcome, SECONDS)
        assert len(outcome.events) == 3


@pytest.mark.long
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.expects_in_log("fence terminated process", "is not a PostgreSQL")
def test_nor_on_the_sql_edition(tmp_path, level):
    with SqlServer(conf={"default_transaction_isolation": level}) as server:
        outcome = pg_stress.Stress(server, tmp_path, disturbed=True, sql_edition=True).run(SECONDS)
    check(outcome, SECONDS)
    assert len(outcome.events) == 3


def test_nor_on_partitions_while_records_leave_the_places_that_sessions_remember(tmp_path):
    def rewrite():
        times = 0
        with pg_stress.connect(server.dsn()) as session:
            while not stop.wait(0.05):
                session.execute("VACUUM FULL fence_internal.record")
                times += 1
        return times

    stop, seconds = threading.Event(), SECONDS / 2
    with Server(conf={"fence.entry_partitions": 3}) as server, ThreadPoolExecutor() as pool:
        rewrites = pool.submit(rewrite)
        try:
            check(pg_stress.Stress(server, tmp_path).run(seconds), seconds / 2)  # all wait for each rewrite
        finally:
            stop.set()
        assert rewrites.result() > seconds


@pytest.mark.long
@pytest.mark.parametrize("layer", ["commit_check", "bare_check"])
def test_without_a_check_the_same_stress_finds_violations(tmp_path, layer):
    with start(build=variant.pg_build(layer)) as server:
        outcome = pg_stress.Stress(server, tmp_path).run(120, stop_at_first=True)
    print(outcome)
    assert outcome.late != []
