"""Every public call on the extension under policy quorum, and from pg_cron's background workers."""
import concurrent.futures
import functools

import pytest
import templates
from matrix import calls
from matrix import pg_cell
from matrix import pg_jobs
from matrix.calls import ALONE, BLOCK
from matrix.pg_cell import SCHEMA, SETTINGS, BriefCell, Ended, PgCell
from matrix.pg_contexts import CONTEXTS
from matrix.pg_jobs import Jobs
from program import wait_until
from synchronous import CANCELLED_WAIT, Pair


def table_under(policy):
    table = calls.table_of(calls.EXTENSION)
    table["set policy"] = table["set policy"]._replace(sql=f"fence_policy_set('{policy}')")
    return table


def in_gate_if(condition, *values):
    return pytest.param(*values, marks=() if condition else pytest.mark.long)


@pytest.fixture(name="pair", scope="module")
def primary_and_standby():
    with Pair(conf={**SETTINGS, **pg_jobs.SETTINGS}) as pair:
        pair.primary.sql("CREATE ROLE app")
        yield pair


def renew_database(pair, policy):
    templates.renew_database(pair.primary)
    pair.primary.sql(SCHEMA)
    pair.set_policy(policy)


def check(pair, context, table, **options):
    if failed := pg_cell.failures(pair.primary, context, table, **options):
        pytest.fail(failed, pytrace=False)


@pytest.mark.parametrize("name", [in_gate_if(name == "block", name) for name in CONTEXTS])
def test_under_quorum(pair, name):
    """Memory is measured in one context, in which a reply is held for every repetition."""
    context = CONTEXTS[name]
    if name == "pipeline" and int(pair.ask("SHOW server_version_num")) >= 180000:
        context = context._replace(scope=BLOCK)  # see docs/internals/commit-check.md
    renew_database(pair, "quorum")
    check(pair, context, table_under("quorum"), cell=PgCell if name == "autocommit" else BriefCell)


@pytest.mark.parametrize("policy, name", [
    in_gate_if((policy, name) == ("quorum", "procedure"), policy, name)
    for policy in ("local", "quorum") for name in pg_jobs.CONTEXTS])
def test_from_a_worker(pair, policy, name):
    table = table_under(policy)
    if name == "deferred_trigger":  # its last one fires after the procedure, where none may assert
        table = {row: call for row, call in table.items() if call.needs != BLOCK}
    renew_database(pair, policy)
    with Jobs(pair.primary, len(table), pair.restart) as jobs:
        context = CONTEXTS[name]._replace(in_routine=True)  # a job is a procedure
        check(pair, context, table, cell=BriefCell, caller=jobs)


def repetitions(call):
    """See calls.by_turns."""
    return [1, 2] if "$1 % 2" in call.sql else [1]


class CutShort(PgCell):
    """Calls while the standby confirms nothing. If the call waits, it ends the wait, and adds the
    call to `waited`."""

    def __init__(self, pair, how, waited, *arguments):
        super().__init__(*arguments)
        self.pair, self.how, self.waited = pair, how, waited

    def repeat(self):
        for number in repetitions(self.call):
            self.prepare([number])
            with concurrent.futures.ThreadPoolExecutor() as threads, self.pair.stalled():
                run = threads.submit(self.session.run, self.context.messages(self.call, [number]))
                waits = wait_until(lambda: self.pair.waiters() or run.done()) is not True
                if waits:
                    self.waited.append(self.call)
                    self.pair.end_wait(self.how)
                ended = run.exception(60)
            if waits and self.how == "shutdown":
                self.pair.restart()
                self.helper.close()
                if isinstance(self.session, Jobs):
                    self.session.take_locks()
            if waits:
                assert isinstance(ended, Ended), ended or f"it returned {run.result()}"
                results, errors, _ = ended.answers
                assert (results, [code for code, _ in errors]) == ([], ["08007"]), ended.answers
                self.check_stored(number)
            else:
                assert not run.result().errors, run.result().errors
                self.check_results([number], run.result().results)


def cut_short(pair, table, caller, how):
    """Returns the rows of the table that waited."""
    renew_database(pair, "quorum")
    waited, logged = [], len(pair.primary.log())
    cell = functools.partial(CutShort, pair, how, waited)
    if caller == "client":
        check(pair, CONTEXTS["autocommit"], table, cell=cell)
    else:
        count = 1 if how == "shutdown" else sum(len(repetitions(one)) for one in table.values())
        with Jobs(pair.primary, count, pair.restart) as jobs:
            # It has no COMMIT, so the commit that waits is pg_cron's.
            check(pair, CONTEXTS["loop"], table, cell=cell, caller=jobs)
            jobs.wait_for_end("failed")
        # The scheduler logs this when it reads a completion, and shows the job as succeeded.
        assert "COMMAND completed" not in pair.primary.log()[logged:]
    return {name: call for name, call in table.items() if call in waited}


@pytest.fixture(name="waiting", scope="module")
def calls_that_wait(pair):
    """Finds them by cancelling a client's waits."""
    table = {name: call for name, call in table_under("quorum").items()
             if ALONE in call.needs and not call.error}
    waiting = cut_short(pair, table, "client", "cancel")
    assert {"claim", "acquire", "lock", "try lock", "register", "set policy",
            "accept token"} <= set(waiting)
    assert "skip lock" not in waiting
    return waiting


@pytest.mark.needs_server("asserts")
@pytest.mark.expects_in_log(CANCELLED_WAIT)
@pytest.mark.parametrize("caller, how", [
    in_gate_if(how != "shutdown", caller, how) for caller in ("client", "worker")
    for how in ("cancel", "terminate", "shutdown") if (caller, how) != ("client", "cancel")])
def test_a_wait_that_is_cut_short(pair, waiting, caller, how):
    assert list(cut_short(pair, waiting, caller, how)) == list(waiting)
