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

# rule: (class, what stands there, what is put in its place, a part of the case's name)
RULES = {
    "first assertion": ("Transaction", "one.addIfDue(trip)", "{}", "autosaveHides"),
    "second assertion": ("Assertion", "mayCallFence || state", "state", "OlderThanTheBlock"),
    "autocommit": ("Guard", "alone(control, statement, call)", "call.call()", "statement_is"),
    "savepoint": ("Assertion", "isUndoneBy(control) ||", "", "OlderThanTheBlock"),
    "writable again": ("Assertion", "(isSkipped() &&", "(false &&", "read_only_twice"),
    "ended early": ("Transaction", "if (id != null)", "if (false)", "is_prepared"),
    "control": ("Guard", "BEGIN, COMMIT, ROLLBACK, MIXED", "BEGIN", "controlAsSql"),
    "earlier BEGIN": ("Guard", "requireNoBegin();", "", "controlAsSql"),
    "implicit commit": ("Hook", "null : guard.commit(call)", "null : call.call()", "eachWayToEnd"),
    "unwrap": ("Hook", "guard.unwrap(call)", "call.call()", "unwrapForCopy"),
    "fetch size": ("Guard", "setFetchSize(statement, 0);", "", "aFetchSize"),
    "refused batch": ("Hook", "Guard.attempt(statement::clearBatch);", "", "everyKind"),
    "stream": ("Hook", "guard.write(() -> null)", "guard.pass(() -> null)", "largeObjects"),
    "unnoticed method": ("Hook", ', "refreshRow"', "", "everyMethod"),
    "unwrapped object": ("Hook", "Array.class,", "", "everyMethod"),
    "ended block": ("Block", "if (entry.isCarried ||", "if (", "outlives_its_block"),
    "known loss": ("Hold", "throw asSql(Errors.copy(loss));", "", "swallowed_refusal"),
    "swallowed": ("Block", "hold.throwLoss(failure);", "", "has_replaced"),
    "unknown outcome": ("Transaction", '"aborted".equals(status)', "true", "WithoutAnAnswer"),
    "doubt stays": ("Block", "&& !Transaction.isUnknownOutcome(failure)", "", "WithoutAnAnswer"),
    "outlasting": ("Hold", "blocks > 0 || !assertions.isEmpty()", "blocks > 0", "a_failed_block"),
    "last write": ("Assertion", "hold.job.fail();", "", "its_last_write"),
    "a read makes up": ("Assertion", "&& wrote", "", "its_last_write"),
    "lone violation": ("Assertion", "|| statements > 1", "", "undoes_an_earlier_write"),
    "enlisted": ("Assertion", "isEnlisted = true;", "", "anEnlisted"),
    "mark in the commit": ("Job", "isPending && !finishCalled", "false", "WithoutAnAnswer"),
    "finish": ("Job", "finishCalled = true;", "", "onlyFinish"),
    "cancel": ("Transaction", "Guard.attempt(statement::cancel);", "", "a_loss_cancels"),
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
