"""Removes one rule of a lease at a time from a copy of the Java client. A scene must then fail."""
import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed

# rule: (class, what stands there, what is put in its place, the scene's file, a part of its name)
RULES = {
    "loss by the clock": ("Lease", "Clock.now() >= lostAt", "false", "network", "without_a_server"),
    "refused renewal": ("Renewal", "code == null", "true", "sessions", "a_deposed_key"),
    "late win": ("Campaign", "  answer = send(first, channel);", "", "network", "answered_late"),
    "resignation": ("Campaign", "placed || inDoubt", "false", "network", "cancelled_as_it_wins"),
    "deadline": ("Channel", "abort(open);", "", "network", "silent_connections_are_replaced"),
    "maxHold": ("Lease", "Clock.now() >= holdUntil", "false", "ownership", "after_max_hold"),
    "maxStall": ("Lease", "idle > maxStall", "false", "stalls", "progress_keeps_a_key"),
    "queue": ("Waiters", "one.serves(waiter.request())", "false", "waiters", "share_one_place"),
    "order of a key": ("Calls", "ofKeys.computeIfAbsent(task.name(), _ -> new ArrayDeque<>())",
                       "new ArrayDeque<>()", "java", "behind_its_release"),
    "further login": ("Channel", "passTo(kept, other -> other.query(deadline, sql, arguments))",
                      "send(deadline, sql, arguments)", "java", "needs_no_login"),
    "default growth": ("Session", "orElse(2)", "orElse(9)", "many_callers", "by_default_calls"),
}


def witness(rule):
    *_, file, part = RULES[rule]
    return f"scenes/test_{file}.py", f"{part} and {{client}}-postgresql"


@pytest.mark.long("mutants")
@pytest.mark.parametrize("rule", RULES)
def test_a_removed_rule_is_noticed(rule, tmp_path):
    name, intact, broken, *_ = RULES[rule]
    assert_noticed("java", (f"{name}.java", intact, broken, witness(rule)), tmp_path)


def test_the_gate_runs_every_witness():
    assert_in_gate(("java", witness(rule)) for rule in RULES)
