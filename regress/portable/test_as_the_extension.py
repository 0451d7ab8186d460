"""Tests of regress/pg with several sessions, which the SQL edition passes as they are."""
import os

import interleaved
import pytest
from app_scene import app_scene, restricted_server  # noqa: F401
from lease.test_leases import (  # noqa: F401
    test_a_role_needs_the_namespace,
    test_a_takeover_ends_the_frozen_transaction_that_holds_its_rows,
    test_a_wait_that_runs_out_leaves_the_transaction_usable_and_no_lock,
    test_waiters_get_the_key_in_order_of_arrival)
from protect.test_protect_freeze import (  # noqa: F401
    test_pooled_connection_brings_no_assertion_along)
from sql_edition import INSTALLER
from txn.test_commit import (  # noqa: F401
    test_commit_is_refused_exactly_for_what_savepoints_have_left)
from txn.test_freeze import (  # noqa: F401
    test_resend_waits_for_the_frozen_transaction_until_it_is_evicted, zombie)
from txn.test_open_claims import test_a_stale_writer_is_refused_before_it_waits  # noqa: F401

pytestmark = [pytest.mark.slow, pytest.mark.expects_in_log("fence terminated process")]


@pytest.fixture(autouse=True)
def short_evict_after(scene):
    """They set the extension's parameter, which this edition ignores."""
    scene.configure(evict_after=200)


@pytest.mark.parametrize("seed", range(int(os.environ.get("FENCE_INTERLEAVED_SEEDS", "1"))))
def test_what_is_committed_is_what_was_acknowledged(scene, seed):
    scene.configure(commit_wait=30, evict_after=3_600_000)
    interleaved.Run(lambda: scene.connect(user=INSTALLER), seed, ["sql", "purge"]).go(600)
