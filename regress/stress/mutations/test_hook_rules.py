"""Removes one rule of the hooks for the current owner at a time. A test must then fail."""
import pytest
import variant
from stress.mutations.patched_client import assert_in_gate, assert_noticed


def in_python(case):
    return "python/test_current_owner.py", f"{case} and pool_manual-"


def in_node(case):
    return "node/hooked/test_hooked.py", f"{case} and drizzle"


CALL_PY, CALL_JS = "_transaction/guarded_call.py", "transaction/guarded_call.js"
# client: {rule: (file, what stands there, what is put in its place, the test)}
RULES = {
    "python": {
        "assertion": (CALL_PY, "for ownership in self.unasserted():\n            assertion",
                      "for ownership in []:\n            assertion", in_python("an_autocommit")),
        "savepoint": ("_transaction/assertion.py", "return bool(self.savepoints)", "return True",
                      in_python("asserts_again")),
        "writable again": (CALL_PY, "elif one.is_skipped and", "elif False and",
                           in_python("writable_again")),
        "silent rollback": (CALL_PY, "status == INERROR", "False", in_python("silent_rollback")),
        "ended block": ("_transaction/block.py", "self.ended = True", "pass",
                        in_python("outlives_its_block")),
        "swallowed": (CALL_PY, "self.remember(explained)", "pass", in_python("has_replaced")),
        "last write": ("_transaction/assertion.py", "and self.counts:", ":",
                       in_python("its_last_write")),
        "mark": ("_transaction/of_application.py", "if writers:", "if False:",
                 in_python("decides_it")),
        "late flush": ("_transaction/unflushed.py", "block.require()", "pass",
                       ("python/test_hook_sqlalchemy.py", "cannot_flush")),
        "first listener": ("_transaction/hook_sqlalchemy.py", "appendleft", "append",
                           ("python/test_hook_sqlalchemy.py", "a_listener and psycopg2"))},
    "node": {
        "assertion": (CALL_JS, "const transactions of this.#unasserted", "const transactions of []",
                      in_node("an_autocommit")),
        "savepoint": ("transaction/assertion.js", "this.savepoints.length > 0", "true",
                      in_node("asserts_again")),
        "silent rollback": (CALL_JS, "if (guard.status === 'E')", "if (false)",
                            in_node("silent_rollback")),
        "ended block": ("transaction/block.js", "this.endedAt = ++Block.clock;", "",
                        in_node("outlives_its_block")),
        "last write": ("transaction/assertion.js", "if (this.#counts)", "",
                       in_node("its_last_write")),
        "Prisma's turns": ("transaction/hook_prisma.js", "const context = storage.getStore();",
                           "const context = enclosing()[0]?.isProbe && enclosing();",
                           ("node/hooked/test_hooked.py", "mixed-postgresql"))},
}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("client, rule", [(one, rule) for one in RULES for rule in RULES[one]])
def test_a_removed_rule_is_noticed(client, rule, tmp_path):
    assert_noticed(client, RULES[client][rule], tmp_path, variant.built("python/bin/python3"))


def test_the_gate_runs_every_witness():
    assert_in_gate((client, rule[-1]) for client in RULES for rule in RULES[client].values())
