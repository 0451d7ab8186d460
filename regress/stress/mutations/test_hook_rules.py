"""Removes one rule of Python's hook or of its jobs at a time. A test must then fail."""
import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed


def shared(case):
    return "python/test_current_owner.py", f"{case} and pool_manual-"


CALL, STATE = "_hook/assert_statement.py", "_hook/transaction_state.py"
PIPELINE, END, JOB = "_hook/pipeline_psycopg.py", "_hook/end_of_block.py", "_lease/job.py"
VERDICT, PERIODIC = "python/test_job_verdict.py", "python/test_periodic.py"
ONCE, EARLY_END = "python/test_once.py", "python/test_early_end.py"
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
    "savepoint": (STATE, "return bool(self._savepoints)", "return True", shared("asserts_again")),
    "writable again": (CALL, "and may_be_writable", "and False", shared("writable_again")),
    "silent rollback": (CALL, "status == INERROR", "False", shared("silent_rollback")),
    "ended block": ("_hook/current_block.py", "self.ended = True\n        self.flushes",
                    "self.flushes", shared("outlives_its_block")),
    "swallowed": (CALL, "self.remember(explained)", "pass", shared("has_replaced")),
    "finish is noted first": ("_transaction/of_application.py", "job.has_called_finish = True",
                              "job.has_called_finish = connection is not None",
                              (ONCE, "a_finish_that_fails and sqlite3")),
    "finish decides": (JOB, '"failed" if self.has_called_finish else ""', '""',
                       (ONCE, "a_finish_that_fails and sqlite3")),
    "enclosing key": (END, "block.require()", "pass", (VERDICT, "an_enclosing_key")),
    "cancellation": (JOB, "self.keep_due(CANCELLED)", "pass", (VERDICT, "cancelled_job and True")),
    "open wrap": (END, "job.keep_due(STILL_OPEN)", "pass", (ONCE, "a_wrapped and False")),
    "unflushed": ("_hook/adapter_sqlalchemy_orm.py", "job.keep_due(UNFLUSHED)", "pass",
                  ("python/test_hook_sqlalchemy.py", "which_it_cannot_flush")),
    "aborted": (END, "if one.has_run_statement:", "if False:", shared("an_aborted_transaction")),
    "first statement": (END, "if one.has_run_statement:", "if True:",
                        shared("an_aborted_transaction")),
    "aborted after assert_on": (END, "await joined.is_aborted()", "False",
                                (ONCE, "an_aborted and asyncpg")),
    "the hook's own error": (CALL, "hook_has_failed(error) if", "error if",
                             shared("only_the_hook_has_caused")),
    "stale object": (JOB, "self.keep_due(STALE)", "pass",
                     ("python/test_stale_django.py", "for_a_job")),
    "caught error": (JOB, " and sqlstate not in DUPLICATES", "", shared("a_duplicate_or")),
    "lent file": ("_transaction/of_owner.py", "await self.connection.run(sql.LEND, (), 0)", "pass",
                  (EARLY_END, "sqlites_own_rollback")),
    "mark": (END, "not isinstance(transaction, HookedTransaction):\n"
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
