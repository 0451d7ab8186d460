"""Removes one rule of Node's hook or of its jobs at a time. A test must then fail."""
import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed


def case(name, library="drizzle"):
    return "node/hooked/test_hooked.py", f"{name} and {library}"


def program(name):
    return "node/hooked/test_hooked.py", f"test_program and {name}-postgresql"


CALL, STATE = "hook/assert_statement.js", "hook/transaction_state.js"
BLOCK, VERDICT = "hook/current_block.js", "transaction/job_verdict.js"
PIPELINE, STANDBY = "hook/pipeline.js", ("node/hooked/test_hooked.py", "waits_for_a_standby")
HANDLES = "node/test_node_client.py", "in_the_background and handles-postgresql"
# rule: (file, what stands there, what is put in its place, the test)
RULES = {
    "assertion": (CALL, "const ownership of this.#unasserted", "const ownership of []",
                  case("an_autocommit", "typeorm_wrapped")),
    "pipelined assertion": (PIPELINE, "const statement of before)", "const statement of [])",
                            case("an_autocommit")),
    "wrapper of query": (PIPELINE, "isOriginal(query.method(),", "Boolean(query.method(),",
                         program("faults")),
    "new named statement": (PIPELINE, "if (config.name && ", "if (false && ", program("pipelined")),
    "query_timeout": (PIPELINE, "if (config.query_timeout || ", "if (", program("pipelined")),
    "in doubt": (PIPELINE, "!this.#hasSentCommit || hasStopped", "true", program("pipelined")),
    "Flush before COMMIT": (PIPELINE, "connection.flush();  // or a loss", "//", STANDBY),
    "reply before the cancel": (CALL, "await nextTurn().then(nextTurn);", ";", STANDBY),
    "mark of a job": (CALL, "block.runsJob && ", "", program("pipelined")),
    "question to pg_locks": (CALL, "!steps.mayKeepDue(steps.soFar())", "true",
                             program("pipelined")),
    "savepoint": (STATE, "return Boolean(savepoint);", "return true;", case("asserts_again")),
    "failed transaction": (CALL, "if (connection.status === 'E')", "if (false)", program("driver")),
    "ended block": (BLOCK, "this.#hasEnded = true;", "", case("outlives_its_block")),
    "Prisma's turns": ("hook/adapter_prisma.js", "const context = storage.getStore();",
                       "const context = enclosing()[0]?.isProbe && enclosing();", program("mixed")),
    "a read makes up for nothing": (STATE, "#earlier, this.#makesUp)", "#earlier, true)",
                                    case("none_of_its_writes")),
    "a COMMIT that rolls back": (CALL, "&& sent.hasRolledBack", "&& false",
                                 program("oddities")),
    "a write forgives": (VERDICT, "!steps.hasCommittedWrite", "true", case("bills_each_customer")),
    "failure in a savepoint": (STATE, " || isWrite(text)", "", case("every_write_fails")),
    "hidden write": (STATE, "&& mayHideWrite(text)", "&& false", case("forgives_a_failure")),
    "row count": ("hook/connection_state.js", " [1-9]/", " /", case("none_of_its_writes")),
    "undone write": (STATE, "if (savepoint) this.#changedRows = savepoint.changedRows;", "",
                     case("none_of_its_writes")),
    "not-done warning": (STATE, "logNotDone(steps, inDoubt);", ";", case("decides_it")),
    "progress": (CALL, "of working)", "of [])", case("each_statement_is_progress")),
    "released client": (VERDICT, "steps.failure('given-up')", "false", program("jobs")),
    "left open": (VERDICT, "steps.failure('left-open')", "false", program("jobs")),
    "other ways": (VERDICT, "steps.failure('unhooked')", "false", program("jobs")),
    "unawaited query": (BLOCK, "if (calls.started === ended)", "if (true)", program("jobs")),
    "Prisma's delay": ("hook/adapter_prisma.js", "Block.track(blocks)", "Block.track([])",
                       program("jobs")),
    "back-off": ("timing.js", "2 ** failures * fleet", "Math.min(2 ** failures, 32) * fleet",
                 HANDLES),
    "abandoned run": ("handles.js", "await staysStuck(lease, run, stopping)", "false", HANDLES),
    "three abandoned runs": ("handles.js", "if (!isFull) return;", "return;", HANDLES),
}


@pytest.mark.long("mutants")
@pytest.mark.parametrize("rule", RULES)
def test_a_removed_rule_is_noticed(rule, tmp_path):
    assert_noticed("node", RULES[rule], tmp_path)


def test_the_gate_runs_every_witness():
    assert_in_gate(("node", rule[-1]) for rule in RULES.values())
