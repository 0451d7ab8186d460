"""The clients and `fence run`, when the synchronous standby is cut off and a wait is ended."""
import itertools
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
import variant
from commands import make_variable, succeed
from java_programs import java_command, jdbc_url
from node_modules import node_path
from program import LONGEST, wait_until
from synchronous import Pair

sys.path.append(str(variant.built("python-package")))
import fencedb  # noqa: E402

pytestmark = pytest.mark.expects_in_log("canceling (the )?wait for synchronous replication")

HERE = Path(__file__).parent
KEYS = (f"k{number}" for number in itertools.count())
STEPS = pytest.mark.parametrize("policy, step", [
    ("quorum", "acquire"), ("local", "acquire"), ("quorum", "append"), ("local", "transaction")])


def cancel_waits_until(pair, condition):
    """An append or renewal is sent again, and then waits again."""
    def cancel():
        for pid in pair.waiters():
            pair.ask(f"SELECT pg_cancel_backend({pid})")
        return condition()

    wait_until(cancel)


@pytest.fixture(name="shared", scope="module")
def shared_pair():
    with Pair(conf={"autovacuum": "off"}) as pair:
        pair.primary.sql("CREATE TABLE note()")
        yield pair


@pytest.fixture(name="pair")
def pair_with_policy(shared, policy):
    shared.restore()
    shared.set_policy(policy)
    return shared


@pytest.fixture(name="gate", scope="module")
def gate_program(tmp_path_factory):
    path = tmp_path_factory.mktemp("gate") / "gate"
    succeed("g++", "-std=c++23", "-Iclient/include", HERE / "programs/gate.cc", "-o", path,
            variant.built("client/libfence_client.a"), *make_variable("CLIENT_LIBS"))
    return path


@pytest.mark.parametrize("policy, how", [("local", "cancel"), ("quorum", "terminate")])
def test_gate_runs_no_effect_for_an_entry_that_no_standby_has(pair, gate, start, how):
    def interrupt():
        program = start(gate, pair.primary.url(), next(KEYS), takes_orders=True)
        program.wait_until_it_says("open")
        pair.cut()
        program.order("entry")
        pair.end_wait(how)
        wait_until(lambda: pair.waiters() or program.said() != "open\n")
        assert program.said() == "open\n"
        return program

    program = interrupt()
    pair.restore()
    program.wait_until_it_says("effect")
    program = interrupt()
    pair.end_wait(how)
    assert (program.process.wait(LONGEST), program.said()) == (0, "open\nunknown\n")


@STEPS
def test_python_reports_an_unknown_outcome(pair, step):
    owner = fencedb.Owner(lambda: psycopg.connect(pair.primary.dsn()), "n", next(KEYS), wait=0)

    def transaction():
        with owner.transaction() as db:
            db.execute("INSERT INTO note DEFAULT VALUES")

    steps = {"acquire": owner.__enter__, "append": lambda: owner.append("entry"),
             "transaction": transaction}
    if step != "acquire":
        owner.__enter__()
    pair.cut()
    with ThreadPoolExecutor() as pool:
        call = pool.submit(steps[step])
        try:
            cancel_waits_until(pair, call.done)
            assert type(call.exception()) is fencedb.UnknownOutcome
        finally:
            pair.restore()
    owner.release()


@STEPS
def test_node_reports_an_unknown_outcome(pair, start, step):
    program = start("node", HERE / "node/steps.js", next(KEYS), takes_orders=True,
                    environment={**pair.primary.variables(), "NODE_PATH": node_path()})
    if step != "acquire":
        program.order("acquire")
        program.wait_until_it_says("acquire ok")
    pair.cut()
    program.order(step)
    cancel_waits_until(pair, lambda: step in program.said())
    assert f"{step} UnknownOutcome" in program.said()


@pytest.mark.parametrize("policy", ["local"])
@pytest.mark.parametrize("step", ["mark", "commit"])
def test_java_counts_no_cancelled_wait_as_done(pair, start, step):
    program = start(*java_command("fencedb.Unconfirmed", HERE / "java/quorum"),
                    jdbc_url(pair.primary.dsn()), next(KEYS), takes_orders=True)
    program.wait_until_it_says("working")
    pair.cut()
    program.order(step)
    if step == "commit":
        cancel_waits_until(pair, lambda: "ended with" in program.said())
        assert "ended with 08007" in program.said()
    else:
        first, = wait_until(pair.waiters)
        pair.ask(f"SELECT pg_cancel_backend({first})")
        # Only a repeat of the mark waits on a new connection.
        wait_until(lambda: set(pair.waiters()) - {first} or "ended with" in program.said())
        assert "ended with" not in program.said()
        pair.restore()
        program.wait_until_it_says("ended with true")


@pytest.mark.parametrize("policy", ["quorum"])
@pytest.mark.parametrize("renewals", ["hang", "cancelled"])
def test_run_ends_its_command_while_the_last_confirmed_lease_runs(pair, start, renewals):
    key = next(KEYS)
    program = start(variant.built("client/fence"), "run", "n", key, "--lease", "6s", "--url",
                    pair.primary.url(), "--", "sh", "-c", "echo $$; exec sleep 60")
    command = Path("/proc", wait_until(program.said).split()[0], "exe")
    pair.cut()
    # The standby has the deadline of the last renewal that was confirmed, on the same clock.
    wait_until(lambda: pair.standby.ask(
        "SELECT pg_last_wal_replay_lsn() >= pg_last_wal_receive_lsn()"
        f" AND EXISTS (SELECT FROM fence_internal.lease WHERE key = '{key}')"))
    deadline_ms = pair.standby.ask(
        f"SELECT deadline_ms FROM fence_internal.lease WHERE key = '{key}'")
    if renewals == "hang":
        wait_until(lambda: not command.exists())
    else:
        cancel_waits_until(pair, lambda: not command.exists())
    assert 1000 * time.clock_gettime(time.CLOCK_BOOTTIME) < deadline_ms
    pair.restore()
    assert program.process.wait(LONGEST) == 3 and "not renewed in time" in program.said()
