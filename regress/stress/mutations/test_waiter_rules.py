"""Removes one rule at a time from Go's queues of waiters and of calls. Its scene must then fail."""
import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed

# a part of the scene's name: the file, what stands there, and what is put in its place
RULES = {
    "inherits_the_place": ("lease_campaign.go", "&w.queue.place\n",
                           "&w.queue.place\n\t*p = newPlace()\n"),
    "as_one_call": ("lease_campaign.go", "q.started = true", ""),
    "without_an_outcome": ("lease_waiters.go", "\t\t\tawait(ctx, w.woken)", "return &outcome{}"),
    "during_a_poll": ("lease_campaign.go", "q.started = true", "w.forgetWake()"),
    "release_wakes": ("lease_release_queue.go", "r.owner.name.wakeWaiters()", ""),
    "polls_often": ("lease_waiters.go", "p.position == 1", "false"),
    "by_default_calls_share": ("session.go", "max(s.maxConnections-1, 1)", "64"),
}


def witness(scene):
    file = "test_many_callers.py" if scene == "by_default_calls_share" else "test_waiters.py"
    return f"scenes/{file}", f"{scene} and {{client}}-postgresql"


@pytest.mark.long("mutants")
@pytest.mark.parametrize("scene", RULES)
def test_a_removed_rule_is_noticed(scene, tmp_path):
    assert_noticed("go_pq", (*RULES[scene], witness(scene)), tmp_path)


def test_the_gate_runs_every_witness():
    assert_in_gate(("go_pq", witness(scene)) for scene in RULES)
