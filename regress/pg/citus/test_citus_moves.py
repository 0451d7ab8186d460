"""Citus moves the shard of a key to another node, and leaves a copy behind."""
import itertools
import threading

import pytest
from pg.locks import outcome
from scene import Background, wait_until

MODES = ["block_writes", "force_logical"]


@pytest.mark.parametrize("mode", MODES)
def test_epoch_and_log_move_and_the_claim_is_made_anew(cluster, mode):
    cluster.claim(5)
    cluster.append(5, 1)
    for _ in "there", "back":
        cluster.move(mode)
        assert [outcome(cluster.append, 5, 2), outcome(cluster.claim, 4)] == ["ZF007", "ZF001"]
    assert [cluster.claim(6), cluster.append(6, 2)] == [1, 2]


@pytest.mark.parametrize("begin", ["BEGIN", "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1"])
def test_session_does_not_write_to_the_copy_that_stays_behind(cluster, begin):
    zombie = cluster.at_key()
    cluster.claim(1)
    cluster.append(1, 1, by=zombie)
    cluster.observer.execute("VACUUM FULL fence_internal.record")
    cluster.append(1, 2, by=zombie)
    zombie.execute(begin)
    cluster.move()
    cluster.claim(2)
    assert outcome(cluster.append, 1, 3, by=zombie) == "ZF012"


def test_old_snapshot_does_not_read_an_empty_log(cluster):
    reader = cluster.connect_to(cluster.nodes()[1])
    cluster.claim(1)
    cluster.append(1, 1)
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    cluster.move()
    assert outcome(cluster.ask, "SELECT count(*) FROM fence.oplog_read('n', %s)", cluster.key, by=reader) == "ZF012"


def test_entry_is_flushed_before_a_move_can_pass_it(cluster):
    writer = cluster.connect_to(cluster.nodes()[0], options="-csynchronous_commit=off")
    cluster.claim(1)
    for idx in range(20):
        with writer.transaction():
            cluster.append(1, idx, by=writer)
            written = cluster.ask("SELECT pg_current_wal_insert_lsn()", by=writer)
        assert cluster.ask("SELECT pg_current_wal_flush_lsn() > %s", written, by=writer)


@pytest.mark.expects_in_log("already a transaction in progress")
def test_move_with_a_timeout_gives_way_to_the_successor_of_a_frozen_owner(cluster):
    zombie, mover = cluster.at_key(), cluster.connect()
    cluster.claim(1)
    zombie.execute(f"BEGIN; {cluster.append_sql(1, 1)}")
    mover.execute("BEGIN; SET LOCAL citus.propagate_set_commands = local; SET LOCAL lock_timeout = '200ms'")
    assert Background(cluster.move, "block_writes", mover).get() == "55P03"
    assert Background(cluster.claim, 2).get() is None


def test_move_waits_for_who_has_written(cluster):
    writer, watcher = cluster.at_key(), cluster.at_key()
    cluster.claim(1)
    with writer.transaction():
        with writer.transaction(force_rollback=True):
            cluster.append(1, 1, "undone", by=writer)
        cluster.append(1, 1, by=writer)
        move = Background(cluster.move, "block_writes", cluster.connect())
        wait_until(lambda: move.done() or cluster.ask("SELECT count(*) FROM pg_locks WHERE NOT granted", by=watcher))
    assert move.get() is None
    assert cluster.log() == [(1, 1, "p")]


@pytest.mark.parametrize("mode", MODES)
def test_no_entry_is_lost_or_late_while_owners_and_nodes_change(cluster, mode):
    stop, epochs, stored, tails = threading.Event(), itertools.count(1), [], {}

    def own_again_and_again(session):
        while not stop.is_set():
            epoch = next(epochs)
            tail = outcome(cluster.claim, epoch, by=session)
            if not isinstance(tail, str):
                idx = tails[epoch] = tail or 0
                while not stop.is_set() and outcome(cluster.append, epoch, idx + 1, by=session) == idx + 1:
                    idx += 1
                    stored.append((idx, epoch))

    owners = [Background(own_again_and_again, cluster.connect_to(server)) for server in (cluster.server, *cluster.workers)]
    try:
        for _ in range(4):
            assert Background(cluster.move, mode).get(60) is None
            wait_until(lambda enough=len(stored) + 50: len(stored) > enough)
    finally:
        stop.set()
    assert [one.get() for one in owners] == [None] * 3
    log = cluster.observer.execute("SELECT idx, epoch FROM fence_internal.entry ORDER BY 1").fetchall()
    assert log == sorted(stored) and [idx for idx, _ in log] == list(range(1, len(log) + 1))
    for epoch, tail in tails.items():
        assert tail == sum(1 for _, by in log if by < epoch)
