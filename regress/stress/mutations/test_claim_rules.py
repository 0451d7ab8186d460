"""Removes one condition at a time under which a client must not claim its key after a failover.
A test must then fail. docs/operations/failover.md has the conditions."""
import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed


def scene(name):
    return "scenes/test_resume.py", f"{name} and {{client}}-postgresql"


NO_FAILOVER, FROZEN = scene("without_a_failover"), scene("frozen_beyond_its_trust")
SECOND, RELEASED = scene("no_second_claim"), scene("release_that_went_unanswered")
REFUSED, OTHER_KEYS = scene("after_a_refusal"), scene("for_other_keys")
# What happens on the application's own connection, which the scenes cannot order.
IN_PYTHON = "python/test_claim_after_failover.py", "postgresql"
IN_GO = "go/test_go.py", "claim_after"
IN_NODE = "node/test_node_client.py", "no_claim_after"
CLAIM_PY = "_lease/failover_claim.py"

# client: {condition: (file, what stands there, what is put in its place, the test)}
RULES = {
    "python": {
        "ZF007": (CLAIM_PY, 'code == "ZF007"', "True", NO_FAILOVER),
        "trusted": (CLAIM_PY, "now() < lease.lost_at", "True", FROZEN),
        "once": (CLAIM_PY, "lease.claim_ticket.acquire(blocking=False)", "True", SECOND),
        "unreleased": (CLAIM_PY, "not lease.release_sent", "True", RELEASED),
        "release in a transaction": ("_transaction/of_application.py", "lease.release_sent = True",
                                     "pass", IN_PYTHON),
        "unrefused": (CLAIM_PY, "not lease.superseded", "True", IN_PYTHON),
        "leader or fleet": (CLAIM_PY, "= lease.standing", "= True", OTHER_KEYS)},
    "node": {
        "ZF007": ("lease/failover_claim.js", "code !== 'ZF007'", "false", NO_FAILOVER),
        "trusted": ("lease/failover_claim.js", "now() < lease.lostAt", "true", FROZEN),
        "late answer": ("lease/failover_claim.js", "return;  // the answer may have come late",
                        ";", IN_NODE),
        "once": ("lease/failover_claim.js", "!claimSent.has(lease)", "true", SECOND),
        "unreleased": ("lease/failover_claim.js", "!lease.releaseSent", "true", RELEASED),
        "release in a transaction": ("transaction/of_application.js", "lease.noteReleaseSent();",
                                     "", IN_NODE),
        "unrefused": ("lease/failover_claim.js", "!lease.superseded", "true", IN_NODE),
        "refusal after the loss": ("lease/states.js", "this.#superseded ||=",
                                   "if (!this.#loss) this.#superseded ||=", IN_NODE),
        "leader or fleet": ("lease/failover_claim.js", "lease.resumes", "true", OTHER_KEYS)},
    "go_pq": {
        "ZF007": ("lease_failover_claim.go", 'codeOf(err) == "ZF007"', "true", NO_FAILOVER),
        "trusted": ("lease_failover_claim.go", "o.left() > 0", "true", FROZEN),
        "once": ("lease_failover_claim.go", "!o.claimSent.Swap(true)", "true", SECOND),
        "unreleased": ("lease_failover_claim.go", "!o.releaseSent.Load()", "true", RELEASED),
        "release in a transaction": ("lease_release_queue.go", "\t\to.releaseSent.Store(true)", "",
                                     IN_GO),
        "unrefused": ("lease_failover_claim.go", "!o.superseded.Load()", "true", REFUSED),
        "leader or fleet": ("lease_failover_claim.go", "o.resumes &&", "", OTHER_KEYS)},
    "java": {
        "ZF007": ("FailoverClaim.java", "&& hasFailedOver(channel)", "", NO_FAILOVER),
        "trusted": ("Lease.java", "&& Clock.now() < lostAt", "", FROZEN),
        "once": ("FailoverClaim.java", "queryOnce", "query", SECOND),
        "unreleased": ("FailoverClaim.java", "!decided &&", "", RELEASED),
        "unrefused": ("Lease.java", "!superseded &&", "", REFUSED),
        "leader": ("FailoverClaim.java", "lease.leads &&", "", scene("for_a_lease_or_a_job"))},
}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("client, rule", [(one, rule) for one in RULES for rule in RULES[one]])
def test_a_removed_condition_is_noticed(client, rule, tmp_path):
    assert_noticed(client, RULES[client][rule], tmp_path)


def test_the_gate_runs_every_witness():
    assert_in_gate((client, rule[-1]) for client in RULES for rule in RULES[client].values())
