"""Removes one rule of Python's hook or of its jobs at a time. A test must then fail."""
import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed


def shared(case):
    return "python/test_current_owner.py", f"{case} and pool_manual-"


CALL, STATE = "_hook/assert_statement.py", "_hook/transaction_state.py"
PIPELINE = "_hook/pipeline_psycopg.py"
VERDICT, PERIODIC = "python/test_job_verdict.py", "python/test_periodic.py"
# rule: (file, what stands there, what is put in its place, the test)
RULES = {
    "assertion": (CALL, "for ownership in self.unasserted():\n            transaction =",
                  "for ownership in []:\n            transaction =",
                  ("python/test_current_owner.py", "an_autocommit and asyncpg")),
    "pipelined assertion": (PIPELINE, "on_row in self.assertions:", "on_row in []:",
                            shared("an_autocommit")),
    "wrapper": (PIPELINE, "return type(function) is FunctionType and", "return True or",
                ("python/test_pipeline.py", "a_wrappers")),
    "cancel of a COMMIT": (STATE, "sql.CANCEL_UNLESS_COMMIT", "sql.CANCEL",
                           ("python/test_pipeline.py", "waits_for_a_standby")),
    "cancel in a pipeline": (PIPELINE, "pgconn.send_flush_request()", "pass",
                             shared("a_loss_cancels")),
    "savepoint": (STATE, "return is_later", "return True", shared("asserts_again")),
    "writable again": (CALL, "elif one.is_read_only() and", "elif False and",
                       shared("writable_again")),
    "silent rollback": (CALL, "status == INERROR", "False", shared("silent_rollback")),
    "ended block": ("_hook/current_block.py", "self.ended = True\n        self.flushes",
                    "self.flushes", shared("outlives_its_block")),
    "swallowed": (CALL, "self.remember(explained)", "pass", shared("has_replaced")),
    "a read makes up for nothing": (STATE, " and self._replaces_earlier:", ":",
                                    shared("none_of_its_writes")),
    "a committed write": ("_transaction/job_verdict.py", "if job.has_committed_write:",
                          "if False:", shared("bills_each_customer")),
    "an undone write": (STATE, "_, self._has_changed_rows = self._savepoints[-1]", "pass",
                        shared("with_seed")),
    "failure in a savepoint": (STATE, " or is_write())", ")", shared("every_write_fails")),
    "hidden write": (STATE, "self._may_hide_write or may_hide_write()", "False",
                     shared("forgives_a_failure")),
    "row count": ("_hook/changed_rows.py", "<= 0:", "< -1:", shared("with_seed")),
    "the hook's failures only": ("_transaction/job_steps.py", "fail(Result.FAILED)",
                                 "fail(Result.FORGIVABLE)", (VERDICT, "the_other_ways")),
    "left open": (STATE, "self._failure = Result.FAILED", "pass", (VERDICT, "given_up")),
    "mark": ("_hook/end_of_block.py", "not isinstance(transaction, HookedTransaction):\n"
             "            await mark_now(ownership, job, transaction)",
             "True:\n            await mark_now(ownership, job, None)", shared("decides_it")),
    "progress": (CALL, "block.ownership.lease.progress.restart()", "pass", shared("is_progress")),
    "back-off": ("_periodic.py", "self.failures += 1", "self.failures = min(self.failures + 1, 5)",
                 (PERIODIC, "doubles and False")),
    "most abandoned": ("_periodic.py", "or not self.is_stuck()", "or True",
                       (PERIODIC, "three_abandoned and False")),
    "late flush": ("_hook/adapter_sqlalchemy_orm.py", "block.require()", "pass",
                   ("python/test_hook_sqlalchemy.py", "cannot_flush")),
    "first listener": ("_hook/adapter_sqlalchemy.py", "appendleft", "append",
                       ("python/test_hook_sqlalchemy.py", "a_listener and psycopg2"))}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("rule", RULES)
def test_a_removed_rule_is_noticed(rule, tmp_path):
    assert_noticed("python", RULES[rule], tmp_path)


def test_the_gate_runs_every_witness():
    assert_in_gate(("python", rule[-1]) for rule in RULES.values())
