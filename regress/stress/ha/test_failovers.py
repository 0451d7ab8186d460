"""Failovers by Patroni under the policy quorum, judged by the history checker."""
import contextlib
import itertools
import os
import shutil
import signal

import pooler
import pytest
import variant
from history import LOST, SUPERSEDED
from stress.ha import failovers
from stress.soak import is_unexpected

# PostgreSQL logs this as XX000 when a node that is ahead of the new primary asks it for WAL.
DIVERGED = ("requested starting point .* is not in this server's history",
            "This server's history forked from timeline", "STATEMENT:  START_REPLICATION")

pytestmark = [pytest.mark.long("ha"), pytest.mark.expects_in_log(*DIVERGED), pytest.mark.skipif(
    not (shutil.which("patroni") and shutil.which("etcd") and pooler.PROGRAM),
    reason="Patroni, etcd or pgbouncer is not installed; run scripts/deps ha")]

FAILOVERS = int(os.environ.get("FAILOVERS", 12))  # each scene at each durability


@pytest.fixture(autouse=True)
def clean_up_on_signals():
    before = {number: signal.signal(number, signal.default_int_handler)
              for number in (signal.SIGTERM, signal.SIGHUP)}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@contextlib.contextmanager
def running(world):
    with world:
        try:
            world.set_up()
            yield world
        except Exception:
            kept = variant.built("ha")
            shutil.rmtree(kept, ignore_errors=True)
            shutil.copytree(world.folder, kept)
            print(f"the histories and logs are in {kept}")
            raise


@pytest.mark.expects_in_log("canceling (the )?wait for synchronous replication")
def test_ownership_survives_and_writers_go_on():
    plays = itertools.cycle(itertools.product(["local", "on", "off"], failovers.SCENES))
    with running(failovers.Patroni(variant.built(""))) as world:
        for number, (durability, scene) in enumerate(itertools.islice(plays, FAILOVERS), 1):
            if scene is failovers.SCENES[0]:
                world.start_with(durability)
            pause, last = scene(world, world.cluster.leader)
            print(f"{number:3} {scene.__name__:17} synchronous_commit = {durability:6}"
                  f" writers paused for {pause:.2f} s ({last})", flush=True)
            world.settle()
            assert world.violations()[:10] == []
        world.end_actors()
        print("acknowledged:", dict(world.totals()))
        assert list(filter(is_unexpected, world.histories.read())) == []
        assert world.ask("SELECT * FROM fence_verify(NULL, NULL) WHERE severity = 'error'") == []


@pytest.mark.expects_in_log("canceling (the )?wait for synchronous replication")
def test_without_the_check_of_the_policy_scenes_fail():
    with running(failovers.Patroni(variant.pg_build("quorum"))) as world:
        world.start_with("local")
        for scene, kind in (failovers.cut_off_and_kill, LOST), (failovers.freeze, SUPERSEDED):
            scene(world, world.cluster.leader)
            world.settle()
            assert kind in {violation.kind for violation in world.violations()}
