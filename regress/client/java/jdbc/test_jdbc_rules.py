"""Removes one rule of Java's hook at a time. A case that test_jdbc.py passes must then fail."""
import contextlib

import gate
import pytest
from client.current_owner.stage import EXPECTED_IN_LOG, Players
from client.java.jdbc import orders
from client.java.mutant import mutated

pytestmark = EXPECTED_IN_LOG

BLOCK, CONNECTION = "CurrentBlock", "HookedConnection"
PART, JOB, PROXY = "HookedTransaction", "Job", "JdbcProxy"
BY_THE_HOOK, LEFT_ABORTED = "only_the_hook_has_caused", "leaves_an_aborted"
# rule: (class, what stands there, what is put in its place, a part of the case's name)
RULES = {
    "first assertion": ("AssertedStatement", "part.addAssertionIfDue(trip)", "{}", "autosaveHides"),
    "second assertion": (PART, "transaction.hasSetRole() &&", "", "OlderThanTheBlock"),
    "needless assertion": (PART, "|| state != State.ASSERTED", "|| true", "ShortPath"),
    "short path": (PART, "concat(", "concat(left(pg_current_xact_id()::text, 0), ", "ShortPath"),
    "autocommit": (CONNECTION, "alone(control, statement, call)", "call.call()", "statement_is_f"),
    "savepoint": (PART, "isUndoneBy(control) ||", "", "OlderThanTheBlock"),
    "writable again": (PART, "&& !isQuery", "&& false", "read_only_twice"),
    "ended early": ("AssertedCommit", "if (id != null)", "if (false)", "is_prepared"),
    "control": (CONNECTION, "BEGIN, COMMIT, ROLLBACK, MIXED", "BEGIN", "controlAsSql"),
    "earlier BEGIN": (CONNECTION, "requireNoBegin();", "", "controlAsSql"),
    "implicit commit": (PROXY, "null : hooked.commit(call)", "null : call.call()", "eachWayToEnd"),
    "unwrap": (PROXY, "hooked.unwrap(call)", "call.call()", "unwrapForCopy"),
    "refcursor": (PROXY, "hooked.fetch(() -> result);", "", "cursorsThatWrite"),
    "fetch size": (CONNECTION, "setFetchSize(statement, 0);", "", "aFetchSize"),
    "refused batch": (PROXY, "SqlErrors.attempt(statement::clearBatch);", "", "everyKindOfS"),
    "stream": (PROXY, "hooked.write(() -> null)", "hooked.pass(() -> null)", "largeObjects"),
    "unnoticed method": (PROXY, ', "refreshRow"', "", "everyMethod"),
    "unwrapped object": (PROXY, "Array.class,", "", "everyMethod"),
    "ended block": (BLOCK, "if (entry.isCarried ||", "if (", "outlives_its_block"),
    "known loss": ("Hold", "throw SqlErrors.asSql(Errors.copy(loss));", "", "swallowed_refusal"),
    "swallowed": (BLOCK, "hold.throwLoss(failure);", "", "has_replaced"),
    "unknown outcome": ("AssertedCommit", '"aborted".equals(status)', "true", "WithoutAnAnswer"),
    "doubt stays": (BLOCK, "&& !SqlErrors.isUnknownOutcome(failure)", "", "WithoutAnAnswer"),
    "outlasting": ("Hold", "blocks > 0 || !open.isEmpty()", "blocks > 0", "a_failed_block"),
    "later statement": ("Control", "at <= lastSemicolon ||", "", "control_in_sql"),
    "enclosing key": (BLOCK, "throw Errors.copy(loss);", "", "knows_that_an_enclosing"),
    "interrupt": (JOB, "Thread.currentThread().isInterrupted()", "false", "anInterruptedJob"),
    "open writer": (JOB, "writers.size() == 1", "false", "outlasts_a_job_decides"),
    "open reader": (JOB, "readers.size() == 1", "false", "only_read_in_the_job"),
    "reader's rollback": (JOB, "losesNothing ?", "false ?", "outlasts_a_job_decides"),
    "enlisted": (PART, "isEnlisted = true;", "", "anEnlisted"),
    "undone": ("AssertedStatement", "part.beforeRollback();", "", "its_caller_undoes_it"),
    "mark in the commit": (PART, "addMark.run();", "", "WithoutAnAnswer"),
    "own transaction": (JOB, "decide(Decider.COMMIT, own);", "", "OwnTransactionCarries"),
    "several open": (JOB, "writers.size() > 1", "false", "ofSeveralOpen"),
    "aborted": (JOB, "stakes.containsKey(Stake.ABORTED)", "false", LEFT_ABORTED),
    "first statement": (PART, "return hasSucceeded ?", "return true ?", LEFT_ABORTED),
    "refused text": (CONNECTION, "return refusedByHook(", "return (", BY_THE_HOOK),
    "needs autocommit": (CONNECTION, "refusedByHook(e)", "e", BY_THE_HOOK),
    "finish": (BLOCK, "running.expectFinish();", "", "aFinishThatFails"),
    "warning": (JOB, "lastFailure = sqlState;", "", "with_one_warning"),
    "duplicate": (JOB, "&& !DUPLICATES.contains(sqlState)", "", "without_a_warning"),
    "progress": (PART, "control.kind() != Kind.FETCH", "false", "each_statement_is_progress"),
    "fetch": (PART, "control.kind() != Kind.FETCH", "true", "onlyFetching"),
    "cancel": ("OpenTransaction", "SqlErrors.attempt(statement::cancel);", "", "a_loss_cancels"),
}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("engine", ["sql"])  # which lets a transaction outlive a swallowed refusal
@pytest.mark.parametrize("rule", RULES)
def test_a_removed_rule_is_noticed(rule, place, request, tmp_path):
    name, intact, broken, part = RULES[rule]
    cases = (*orders.CASES, *orders.TRAPS, orders.COUNTS_CALLS, "everyMethod")
    [case] = [one for one in cases if part in one]
    *java, path, main = orders.command()
    path = f"{mutated(name, intact, broken, tmp_path)}:{path}"

    with contextlib.closing(Players([*java, path, main])) as players:
        with pytest.raises(AssertionError) as noticed:
            orders.play(request, players, case, "pgjdbc")
    print("noticed by", noticed.value)
    assert "it has ended" not in str(noticed.value)


def test_the_gate_runs_every_witness():
    parts = (rule[-1].replace("everyMethod", "every_method") for rule in RULES.values())
    assert gate.left_out(("client/java/jdbc/test_jdbc.py", part) for part in parts) == []
