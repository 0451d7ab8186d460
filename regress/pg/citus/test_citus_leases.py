"""Leases and typed arguments through the coordinator, also in a cluster that 0.1.0 distributed."""
import contextlib
import json
import time
import uuid
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest
from pg.citus.cluster import Cluster
from pg.locks import outcome
from pgserver import Server
from release import SERVED
from scene import Background, wait_until


def acquire(cluster: Cluster, lease_ms: int, wait_ms: int = 0, by: Any = None) -> Any:
    return cluster.ask("SELECT fence.fence_acquire('n', %s, %s, %s)", cluster.key, lease_ms,
                       wait_ms, by=by)


def as_owner(cluster: Cluster, function: str, owner: Any) -> Any:
    return cluster.ask(f"SELECT fence.{function}('n', %s, %s, %s)", cluster.key, owner["epoch"],
                       owner["writer"])


def grant_and_claim(cluster: Cluster) -> None:
    cluster.grant("n")
    cluster.claim(1, "old")
    cluster.append(1, 1, key="old")
    assert cluster.ask("SELECT key FROM fence.oplog_metadata") == "old"


@pytest.fixture(name="either", params=[
    pytest.param((None, False), id="new"), pytest.param(("0.1.0", False), id="upgraded"),
    pytest.param(("0.1.0", True), id="upgraded in a block"),
    *(pytest.param((version, True), id=f"from {version}") for version in ("0.3.0", SERVED[0]))])
def new_or_upgraded(servers: list[Server], request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """With a claimed key and a granted role, both from before the upgrade if the format allows."""
    version, in_block = request.param
    with contextlib.closing(Cluster(servers, version)) as cluster:
        cluster.ask("SELECT fence.fence_distribute()")
        if version in SERVED:
            grant_and_claim(cluster)
        if version:
            with cluster.observer.transaction() if in_block else contextlib.nullcontext():
                cluster.observer.execute("ALTER EXTENSION fence UPDATE")
        if version not in SERVED:
            grant_and_claim(cluster)
        assert cluster.append(1, 2, key="old") == 2
        yield cluster


def test_life_of_a_lease(either: Cluster) -> None:
    first = acquire(either, 60000, by=either.connect(user="lessee"))
    assert outcome(acquire, either, 100) == "ZF016"
    assert not either.ask("SELECT fence.try_fence_acquire('n', %s)", either.key)["owned"]
    assert as_owner(either, "fence_renew", first)["remaining_ms"] > 30000
    waiter = Background(acquire, either, 60000, 30000, either.connect())
    wait_until(lambda: either.ask("SELECT waiters FROM fence.fence_leases") == 1)
    assert as_owner(either, "fence_release", first) is True
    second = waiter.get()
    assert int(second["epoch"]) > int(first["epoch"])
    assert outcome(as_owner, either, "fence_renew", first) == "ZF001"
    assert either.ask("SELECT fence.fenced_append_text('n', 'old', 1, %s, 3, 'text')",
                      uuid.UUID(int=1)) == 3
    assert either.ask("SELECT length FROM fence.oplog_status WHERE key = 'old'") == 3
    either.move()
    assert outcome(acquire, either, 100) == "ZF016"
    for server in either.server, *either.workers:
        assert server.sql("SELECT object, problem FROM fence.fence_verify()") == ""


def test_campaign_and_depose_are_routed(either: Cluster) -> None:
    campaign = "SELECT fence.fence_campaign('n', %s, %s, 60000, %s)"
    first, second = (str(uuid.uuid4()) for _ in range(2))
    assert either.ask(campaign, either.key, first, "first")["epoch"] == "1"
    assert either.ask(campaign, either.key, second, "second")["label"] == "first"
    assert either.ask("SELECT array_agg(label ORDER BY position) FROM fence.fence_candidates") == [
        "first", "second"]
    owners = json.dumps([{"namespace": "n", "key": either.key, "epoch": 1, "writer": first}])
    assert either.ask("SELECT fence.fence_renew_many(%s)", owners) == [
        {"index": 0, "code": "ZF012"}]
    assert either.ask("SELECT fence.fence_depose('n', %s)", either.key) is True
    assert either.ask("SELECT fence.fence_resign('n', %s, %s)", either.key, second) is True

    history = ("SELECT array_agg(concat_ws(' ', seq, cause, label) ORDER BY seq)"
               " FROM fence.fence_history")
    either.move()
    brief = campaign.replace("60000", "100")
    assert either.ask(brief, either.key, second, "second")["owned"]
    lessee = either.connect(user="lessee")
    wait_until(lambda: len(either.ask(history, by=lessee)) > 1)
    for query in history, f"{history} WHERE namespace = 'n' AND key = '{either.key}'":
        assert either.ask(query, by=lessee) == ["1 deposed first", "expired second"]
    either.move()
    either.ask("SELECT fence.oplog_metadata_upsert('n', %s, %s, %s)", either.key, 2**62, first)
    assert either.ask(history) == ["1 deposed first", "2 failover"]


def test_a_lock_needs_a_transaction_on_the_keys_node(either: Cluster) -> None:
    lock, lessee = "SELECT fence.fence_lock('n', %s, 60000, 0)", either.connect(user="lessee")
    for key in 7, "7":
        with pytest.raises(psycopg.Error, match="would end with this statement"):
            either.ask(lock, key, by=lessee)
    for session, epoch in (either.at_key(), "1"), (either.connect(), "ZF012"):
        session.execute("BEGIN")
        got = outcome(lambda: either.ask(lock, either.key, by=session)["epoch"])
        session.rollback()
        assert got == epoch
    acquire(either, 60000)
    (session := either.at_key()).execute("BEGIN")
    assert outcome(lambda: either.ask(lock, either.key, by=session)) == "ZF016"
    session.rollback()


@pytest.mark.parametrize("call", ["fence_lock", "try_fence_lock"])
def test_a_forwarded_lock_is_refused_also_in_a_pipeline(either: Cluster, call: str) -> None:
    """Citus commits it by itself, so it would end before the pipeline's next statement."""
    def lock_in_pipeline(session: psycopg.Connection[Any]) -> str:
        with session.pipeline():
            session.execute(f"SELECT fence.{call}('n', %s)", [either.key])
            session.execute("SELECT")
        return "locked"

    assert outcome(lock_in_pipeline, either.connect()) == "ZF012"
    assert lock_in_pipeline(either.at_key()) == "locked"


@pytest.mark.parametrize("keys", ["on the coordinator", "distributed"])
def test_a_lock_in_a_pipeline_without_begin_loses_no_update(fresh: Cluster, keys: str) -> None:
    """Citus commits each statement of such a pipeline on the counter's worker by itself."""
    if keys == "distributed":
        fresh.ask("SELECT fence.fence_distribute()")
    fresh.observer.execute("CREATE TABLE counter (id int PRIMARY KEY, n int);"
                           " SELECT create_distributed_table('counter', 'id');"
                           " INSERT INTO counter VALUES (1, 0)")

    def increment(session: psycopg.Connection[Any]) -> str:
        with session.pipeline():
            session.execute("SELECT fence.fence_lock('n', %s, 60000, 60000)", [fresh.key])
            n = fresh.ask("SELECT n FROM counter WHERE id = 1", by=session)
            session.execute("UPDATE counter SET n = %s WHERE id = 1", [n + 1])
        return "stored"

    def rush(session: psycopg.Connection[Any]) -> list[str]:
        return [outcome(increment, session) for _ in range(25)]

    sessions = [fresh.connect() for _ in range(4)]
    at_key = [fresh.at_key() if keys == "distributed" else fresh.connect() for _ in range(4)]
    rushes = [Background(rush, session) for session in sessions + at_key]
    forwarded = "ZF012" if keys == "distributed" else "stored"
    assert [one.get(120) for one in rushes] == [[forwarded] * 25] * 4 + [["stored"] * 25] * 4
    assert fresh.ask("SELECT n FROM counter") == (100 if keys == "distributed" else 200)


def test_a_try_needs_a_transaction_on_the_keys_node(either: Cluster) -> None:
    def try_in_block() -> Any:
        with rival.transaction():
            return either.ask(try_lock, either.key, by=rival)

    try_lock, rival = "SELECT fence.try_fence_lock('n', %s, 60000)", either.at_key()
    assert [outcome(either.ask, try_lock, key) for key in (7, "7")] == ["ZF012"] * 2
    holder, elsewhere = either.at_key(), either.connect()
    for session, expected in (elsewhere, "ZF012"), (holder, True):
        session.execute("BEGIN")
        assert outcome(lambda: either.ask(try_lock, either.key, by=session)) == expected
    elsewhere.rollback()
    assert try_in_block() is False
    holder.rollback()
    acquire(either, 60000)
    assert try_in_block() is False


def test_a_job_is_routed(either: Cluster) -> None:
    once, writer = "SELECT fence.fence_once('n', %s, %s, 7, 60000)", str(uuid.uuid4())
    run = either.ask(once, either.key, writer)["run"]
    assert either.ask("SELECT fence.fence_finish('n', %s, 1, %s, %s, '')", either.key, writer, run)
    assert either.ask(once, either.key, writer)["state"] == "done"


@pytest.mark.parametrize("mode", ["block_writes", "force_logical"])
def test_moved_lease_runs_its_full_length_on_the_new_node(cluster: Cluster, mode: str) -> None:
    """That node's leases have been running for longer than this one lasts."""
    neighbour = next(key for key in map(str, range(99)) if cluster.nodes(key) != cluster.nodes())
    for _ in range(2):
        cluster.ask("SELECT fence.fence_acquire('n', %s, 1000, 5000)", neighbour)
    owner = acquire(cluster, 1000)
    for _ in "there", "back":
        cluster.move(mode)
        moved = time.monotonic()
        assert outcome(as_owner, cluster, "fence_renew", owner) == "ZF007"
        assert cluster.ask("SELECT count(*) FROM fence.fence_leases WHERE key = %s", cluster.key)
        # Each refusal is rolled back, and must not restart the lease.
        owner = wait_until(lambda: (got := outcome(acquire, cluster, 1000)) != "ZF016" and got)
        assert time.monotonic() - moved > 0.99


def test_call_in_a_subquery_that_the_planner_merges(cluster: Cluster) -> None:
    merged = "SELECT * FROM (SELECT * FROM fence.fence_acquire('n', %s)) AS one"
    assert cluster.ask(merged, cluster.key)["epoch"] == "1"


def test_delete_removes_the_lease(cluster: Cluster) -> None:
    owner = acquire(cluster, 60000)
    assert cluster.ask("SELECT count(*) FROM fence_internal.lease") == 1
    as_owner(cluster, "fenced_delete", owner)
    assert cluster.ask("SELECT count(*) FROM fence_internal.lease") == 0


@pytest.mark.parametrize("keys", [range(-4, 8), [uuid.UUID(int=i << 99) for i in range(12)]])
def test_typed_key_reaches_the_node_of_its_text(cluster: Cluster, keys: Any) -> None:
    """Enough calls for the driver to prepare them, and for the server to try a generic plan."""
    for key in keys:
        owner = cluster.ask("SELECT fence.fence_acquire('n', %s)", key)
        me = key, owner["epoch"], uuid.UUID(owner["writer"])
        assert outcome(cluster.ask, "SELECT fence.fence_acquire('n', %s)", str(key)) == "ZF016"
        assert cluster.ask("SELECT fence.fenced_append_text('n', %s, %s, %s, 1, 'a\\b')", *me) == 1
        assert cluster.ask("SELECT fence.fenced_put_text('n', %s, %s, %s, 'v', 'x')", *me) is True
        assert cluster.ask("SELECT payload FROM fence.oplog_read('n', %s)", key) == b"a\\b"
        assert cluster.ask("SELECT fence.fence_renew('n', %s, %s, %s)", *me)["remaining_ms"]
        assert cluster.ask("SELECT fence.fence_release('n', %s, %s, %s)", *me) is True
        assert cluster.ask("SELECT count(*) FROM fence_internal.entry WHERE key = %s", str(key))
    assert {cluster.nodes(str(key))[0] for key in keys} == set(cluster.workers)
    for kind in "bigint", "uuid":
        assert outcome(cluster.ask, f"SELECT fence.fence_acquire('n', NULL::{kind})") == "ZF010"


@pytest.mark.expects_in_log("canceling wait for synchronous replication")
def test_policy_is_that_of_the_keys_node(cluster: Cluster) -> None:
    """No standby exists, so the node gets its policy as from a dump."""
    assert cluster.ask("SELECT bool_and(success) FROM"
                       " run_command_on_all_nodes($$SELECT fence.fence_policy_set('local')$$)")
    node = cluster.nodes()[0]
    node.sql("INSERT INTO fence_internal.policy VALUES ('quorum')")
    assert outcome(acquire, cluster, 100) == "ZF012"
    node.conf(synchronous_standby_names="absent")
    try:
        call = Background(acquire, cluster, 100, 0, cluster.connect())
        wait_until(lambda: node.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity"
                                    " WHERE wait_event = 'SyncRep' AND query ~ 'fence_acquire'"))
        # If the node's socket has closed by then, Citus does not read the last message from it.
        assert call.get() in ("08007", "08006")
        assert " 08007 " in node.log()
    finally:
        node.conf(synchronous_standby_names=None)
