"""Lets Go and Java accept a Fence that is older than 0.4.0. A scene must then fail."""
from pathlib import Path

import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed

WITNESS = "scenes/test_too_old.py", "refused_until and 0.3.0 and {client}-postgresql"
# client: the file, what stands there, and what is put in its place
RULES = {"go_pq": ("connection_dial.go", "count == 2", "true"),
         "java": ("Campaign.java", " OR fence.fence_once(NULL, NULL, NULL) IS NULL", "")}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("client", RULES)
def test_a_removed_rule_is_noticed(client: str, tmp_path: Path) -> None:
    assert_noticed(client, (*RULES[client], WITNESS), tmp_path)


def test_the_gate_runs_every_witness() -> None:
    assert_in_gate((client, WITNESS) for client in RULES)
