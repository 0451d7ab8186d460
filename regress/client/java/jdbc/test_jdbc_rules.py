"""Removes one rule of Java's hook at a time. A case that test_jdbc.py passes must then fail."""
import contextlib

import gate
import pytest
from client.current_owner.stage import EXPECTED_IN_LOG, Players
from client.java.jdbc import orders
from client.java.mutant import mutated

pytestmark = EXPECTED_IN_LOG

BLOCK, CONNECTION = "CurrentBlock", "HookedConnection"
PART, STEP, PROXY = "HookedTransaction", "HookedStep", "JdbcProxy"
NONE_WRITTEN, ROW_COUNTS = "none_of_its_writes", "everyKindOfRowCount"
# rule: (class, what stands there, what is put in its place, a part of the case's name)
RULES = {
    "first assertion": ("AssertedStatement", "part.addAssertionIfDue(trip)", "{}", "autosaveHides"),
    "second assertion": (PART, "transaction.hasSetRole() &&", "", "OlderThanTheBlock"),
    "needless assertion": (PART, "|| state != State.ASSERTED", "|| true", "ShortPath"),
    "short path": (PART, "concat(", "concat(left(pg_current_xact_id()::text, 0), ", "ShortPath"),
    "autocommit": (CONNECTION, "alone(control, statement, call)", "call.call()", "statement_is_f"),
    "savepoint": (PART, "isUndoneBy(control) ||", "", "OlderThanTheBlock"),
    "writable again": (PART, "(isReadOnly() &&", "(false &&", "read_only_twice"),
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
    "failed write": (STEP, "steps -> steps.withFailure(sqlState)", "steps -> steps", NONE_WRITTEN),
    "failure in a savepoint": (STEP, "(isWrite ||", "(", "every_write_fails"),
    "the caller's write": (STEP, "hasFailedWrite = true;", "", "failure_of_a_savepoint"),
    "a read makes up": (STEP, "hasWritten || withWriteLock", "true", NONE_WRITTEN),
    "a function makes up": (STEP, "hasWritten || withWriteLock", "hasWritten", "forgives_a_fail"),
    "hidden write": (STEP, "mayHideWrite || isHidden", "false", "forgives_a_fail"),
    "lone violation": (STEP, "|| statements > 1", "", "undoes_an_earlier_write"),
    "enlisted": (STEP, "isEnlisted = true;", "", "anEnlisted"),
    "mark in the commit": (STEP, "|| job.awaitsCommit()", "", "WithoutAnAnswer"),
    "forgiven": ("JobVerdict", "steps.hasWritten() ?", "false ?", "wherever_the_bad_one"),
    "abandoned": ("JobVerdict", "steps.hasAbandoned()", "false", "IsNeverForgiven"),
    "closed": (STEP, "ending == Ending.ROLLBACK &&", "", "IsNeverForgiven"),
    "seen error": (STEP, "(error != null && error.isSeenByWork) ||", "", "WithoutARollback"),
    "autosave": (STEP, "abort.isRepeated, false", "abort.isRepeated, true", "WithoutARollback"),
    "undone write": (PART, "laterSavepoints.get(at).hadWritten", "one.hasWritten()", NONE_WRITTEN),
    "not its write": (STEP, "&& isUsedByWork());", ");", "OutsideTheBlock"),
    "needless question": (STEP, "mustAsk &&", "", "takes_no_question"),
    "row count": ("RowCounts", "&& hasRows(results.get(i))", "", ROW_COUNTS),
    "verb": ("RowCounts", "isChange.get(i) &&", "", ROW_COUNTS),
    "empty statement": ("RowCounts", "results.size() == isChange.size()", "i < isChange.size()",
                        ROW_COUNTS),
    "rewritten batch": ("RowCounts", "== Statement.SUCCESS_NO_INFO", "> 0", ROW_COUNTS),
    "later result": ("RowCounts", "PgjdbcAdapter.results(statement)", "List.of()", ROW_COUNTS),
    "verb after WITH": ("Control", 'words.indexOf("with") == 0', "false", ROW_COUNTS),
    "end of WITH": ("Control", '&& !words.get(0).equals("with")', "", ROW_COUNTS),
    "later statement": ("Control", "at > lastSemicolon &&", "", "undoes_an_earlier_write"),
    "warning": ("Job", "if (isMarked() &&", "if (false &&", "if_one_of_its_writes"),
    "own transaction": (STEP, "(isJobsOwn || job", "(job", "CarriesTheMark"),
    "progress": (PART, "!control.equals(Control.FETCH)", "false", "each_statement_is_progress"),
    "fetch": (PART, "!control.equals(Control.FETCH)", "true", "onlyFetching"),
    "finish": ("Job", "note(before -> before.with(Finish.CALLED));", "", "onlyFinish"),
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
