"""A round of the soak on each engine, and the proofs that it can fail."""
import subprocess
import sys
from pathlib import Path

import pytest
import variant
from history import FALLING, PRESENT, TWO_HOLDERS
from replica import Replica
from stress.soak_world import Postgresql


def soak(*arguments):
    done = subprocess.run([sys.executable, Path(__file__).with_name("soak.py"), "--seed=1", *arguments],
                          stdout=subprocess.PIPE, text=True, timeout=900, check=False)
    print(done.stdout)
    return done.returncode, done.stdout


@pytest.mark.long
def test_every_fault_and_no_violation(engine):  # L60
    status, said = soak(engine)
    assert (status, said.splitlines()[-1]) == (0, "  no violation")


# With tail_seal, SQLite refuses every call on a log after its first stale entry, and the soak is stuck.
@pytest.mark.long("mutants")
@pytest.mark.parametrize("layers, violation", [(f"{variant.OWNERSHIP_CHECK},tail_seal", FALLING),
                                               (variant.LOCK_CHECK, TWO_HOLDERS)])
def test_without_the_check_a_violation_within_a_minute(engine, layers, violation):  # L60
    build = variant.pg_build(layers) if engine == "postgresql" else Path(variant.build_unchecked(layers)).parents[1]
    status, said = soak(engine, "--minutes=1", f"--build={build}")
    assert status == 1 and any(f"violation: {kind}" in said for kind in (violation, PRESENT))


@pytest.mark.long
def test_kind_that_has_not_come_is_a_failure():
    status, said = soak("sqlite", "--minutes=0.001")
    assert status == 1 and "no fault of the kind" in said


@pytest.mark.long
@pytest.mark.expects_in_log("canceling (the )?wait for synchronous replication")
def test_failover_while_the_old_primary_still_answers():  # pain 35
    with Postgresql(variant.built(""), isolated=False) as world:
        world.set_up()
        old = world.server
        old.conf(fence__failover_wait=2000)
        new = Replica(old, "new", 5433).start()
        world.callback(new.stop)
        old.conf(synchronous_standby_names="*")
        world.url = old.url(host=f"{old.folder},{old.folder}", port="5433,5432")
        world.start_all()
        world.wait_until_all_work()

        since = world.from_now_on()
        old.conf(default_transaction_read_only="on")
        new.promote()
        world.place = "postgresql", old.dsn(port=new.port)
        world.wait_until_all_work()

        assert ["connection", "25006"] in [event.words[:2] for event in since("error")]
        assert world.violations() == []
