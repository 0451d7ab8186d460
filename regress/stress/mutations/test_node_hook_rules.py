"""Removes one rule of Node's hook or of its jobs at a time. A test must then fail."""
import pytest
from stress.mutations.patched_client import assert_in_gate, assert_noticed


def case(name, library="drizzle"):
    return "node/hooked/test_hooked.py", f"{name} and {library}"


def program(name):
    return "node/hooked/test_hooked.py", f"test_program and {name}-postgresql"


CALL, STATE = "hook/assert_statement.js", "hook/transaction_state.js"
BLOCK, VERDICT = "hook/current_block.js", "transaction/job_verdict.js"
ASSERT_ON = "transaction/of_application.js"
ON_SQLITE = "node/test_node_client.py", "test_on_sqlite"
ON_POSTGRESQL = "node/test_node_client.py", "test_on_postgresql"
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
    "savepoint": (STATE, "return this.#savepoints.length > 0;", "return true;",
                  case("asserts_again")),
    "failed transaction": (CALL, "if (connection.status === 'E')", "if (false)", program("driver")),
    "ended block": (BLOCK, "this.#hasEnded = true;", "", case("outlives_its_block")),
    "Prisma's turns": ("hook/adapter_prisma.js", "const context = storage.getStore();",
                       "const context = enclosing()[0]?.isProbe && enclosing();", program("mixed")),
    "a COMMIT that rolls back": (CALL, "tag === 'ROLLBACK'", "false", program("oddities")),
    "not-done warning": (STATE, "this.ownership.verdict?.logNotDone(inDoubt);", ";",
                         case("decides_it")),
    "progress": (CALL, "of working)", "of [])", case("each_statement_is_progress")),
    "finish decides": (VERDICT, "? ONLY_ASK : MARK", "? MARK : MARK", program("jobs")),
    "finish is noted first": (ASSERT_ON, "verdict.noteFinish();",
                              "queryOn(lease, db); verdict.noteFinish();", ON_SQLITE),
    "warning of a caught error": (CALL, "ownership.verdict?.noteFailure(error);", ";",
                                  case("with_one_warning")),
    "lost enclosing key": (VERDICT, "if (lost) this", "if (false) this", ON_SQLITE),
    "open write carries the mark": (STATE, "|| isTrue(", "&& isTrue(", case("decides_it")),
    "hooked transaction of assertOn": (STATE, "if (this.#wasGivenToAssertOn) return true;", "",
                                       program("jobs")),
    "two open transactions": (VERDICT, "open.length > 1 || ", "", program("jobs")),
    "open transaction of wrap": (VERDICT, "own.size > 0", "false", program("jobs")),
    "pending call of wrap": (VERDICT, "checkouts > 0", "false", ON_POSTGRESQL),
    "left open": (BLOCK, "keepDue(WHY_NOT.leftOpen)", "job", program("jobs")),
    "running statement": (STATE, " && !this.#isAutocommit;", ";", program("pipelined")),
    "aborted": (STATE, "return this.isAborted;", "return false;", case("leaves_an_aborted")),
    "aborted inside the block": (BLOCK, "if (one.isAborted)", "if (false)", program("jobs")),
    "aborted at first": (STATE, "this.#hasSucceeded && ", "", case("leaves_an_aborted")),
    "aborted after assertOn": (ASSERT_ON, "status !== 'committed'", "false", program("jobs")),
    "error of the hook's": (CALL, "if (remedy) keepJobsDue", "if (false) keepJobsDue",
                            case("only_the_hook_has_caused")),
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
