"""Removes one rule of Java's hook at a time. A case that test_jdbc.py passes must then fail.

Only the changed class is compiled, and put in front of the client."""
import contextlib
import re

import gate
import pytest
from client.current_owner.stage import EXPECTED_IN_LOG, Players
from client.java.jdbc import orders
from java_programs import CLIENT, built_client, compiled

pytestmark = EXPECTED_IN_LOG

BLOCK, CONNECTION = "CurrentBlock", "HookedConnection"
PART, PROXY = "HookedTransaction", "JdbcProxy"
# rule: (class, what stands there, what is put in its place, a part of the case's name)
RULES = {
    "first assertion": ("AssertedStatement", "part.addAssertionIfDue(trip)", "{}", "autosaveHides"),
    "second assertion": (PART, "mayCallFence || state", "state", "OlderThanTheBlock"),
    "autocommit": (CONNECTION, "alone(control, statement, call)", "call.call()", "statement_is_f"),
    "savepoint": (PART, "isUndoneBy(control) ||", "", "OlderThanTheBlock"),
    "writable again": (PART, "(isReadOnly() &&", "(false &&", "read_only_twice"),
    "ended early": ("AssertedCommit", "if (id != null)", "if (false)", "is_prepared"),
    "control": (CONNECTION, "BEGIN, COMMIT, ROLLBACK, MIXED", "BEGIN", "controlAsSql"),
    "earlier BEGIN": (CONNECTION, "requireNoBegin();", "", "controlAsSql"),
    "implicit commit": (PROXY, "null : hooked.commit(call)", "null : call.call()", "eachWayToEnd"),
    "unwrap": (PROXY, "hooked.unwrap(call)", "call.call()", "unwrapForCopy"),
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
    "failed write": (PART, "hold.job.note(JobSteps::withFailure);", "", "none_of_its_writes"),
    "a read makes up": (PART, "&& holdsWriteLock", "", "none_of_its_writes"),
    "lone violation": (PART, "|| statements > 1", "", "undoes_an_earlier_write"),
    "enlisted": (PART, "isEnlisted = true;", "", "anEnlisted"),
    "mark in the commit": (PART, "job.awaitsCommit()", "false", "WithoutAnAnswer"),
    "finish": ("Job", "note(before -> before.with(Finish.CALLED));", "", "onlyFinish"),
    "cancel": ("OpenTransaction", "SqlErrors.attempt(statement::cancel);", "", "a_loss_cancels"),
}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("engine", ["sql"])  # which lets a transaction outlive a swallowed refusal
@pytest.mark.parametrize("rule", RULES)
def test_a_removed_rule_is_noticed(rule, place, request, tmp_path):
    name, intact, broken, part = RULES[rule]
    [case] = [one for one in (*orders.CASES, *orders.TRAPS, "everyMethod") if part in one]
    text = (CLIENT / f"core/src/main/java/fencedb/{name}.java").read_text()
    text, count = re.subn(r"\s+".join(map(re.escape, intact.split())), broken, text)
    assert count == 1
    (mutant := tmp_path / f"{name}.java").write_text(text)
    *java, path, main = orders.command()
    path = f"{compiled((mutant,), 'jdbc', *built_client('jdbc'))}:{path}"

    with contextlib.closing(Players([*java, path, main])) as players:
        with pytest.raises(AssertionError) as noticed:
            orders.play(request, players, case, "pgjdbc")
    print("noticed by", noticed.value)
    assert "it has ended" not in str(noticed.value)


def test_the_gate_runs_every_witness():
    parts = (rule[-1].replace("everyMethod", "every_method") for rule in RULES.values())
    assert gate.left_out(("client/java/jdbc/test_jdbc.py", part) for part in parts) == []
