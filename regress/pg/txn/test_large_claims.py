"""Claims of more keys than the lock table holds, which keep them by their uncommitted records."""
import itertools
import json
import shutil
import threading
from pathlib import Path

import pytest
from copies import outcome
from pg.many_keys import KEYS, MANY, commit
from scene import Background, owner, wait_until

LARGE = 1000  # the small server locks some 600 keys


def claim_sql(many, epoch, count=LARGE, first=0):
    return (f"SELECT fence.oplog_metadata_upsert_many('n', (SELECT jsonb_agg(jsonb_build_object("
            f"'key', '{many.key}' || i, 'epoch', {epoch})) FROM generate_series({first},"
            f" {first + count - 1}) AS i), '{owner(epoch)}')")


def open_claim(many, epoch=2):
    connection = many.connect()
    connection.execute("BEGIN")
    connection.execute(claim_sql(many, epoch))
    return connection


def epochs(many):
    return dict(many.observer.execute("SELECT epoch, count(*) FROM fence_internal.record"
                                      " WHERE key LIKE %s GROUP BY 1", [many.key + "%"]).fetchall())


def start_waiting(many, sql, evict_after="1h"):
    connection = many.connect(options=f"-c fence.evict_after={evict_after}")
    pid = connection.info.backend_pid
    call = Background(lambda: connection.execute(sql).statusmessage)
    wait_until(lambda: call.done() or pid in [one[0] for one in many.waiting()])
    return call


def test_a_hundred_thousand_keys(many):
    assert len(many.ask(claim_sql(many, 1, MANY))) == MANY
    assert epochs(many) == {1: MANY}


def test_a_block_goes_on_to_write_and_release_without_a_lock_for_each_key(many):
    count = 5 * LARGE
    many.ask(claim_sql(many, 1, count))
    last = many.name(count - 1)
    many.append(1, 7, key=last)
    with many.observer.transaction():
        assert many.ask(claim_sql(many, 2, count))[-1] == {"key": last, "last": "7"}
        many.append(2, 8, key=last)
        assert many.ask("SELECT bool_and(fence.fence_release('n', %s || i, 2, %s))"
                        " FROM generate_series(0, %s - 1) AS i", many.key, owner(2), count)
    assert many.log(last) == [(7, 1, "p"), (8, 2, "p")]
    assert epochs(many) == {2: count}


OLD = "('n', '{key}', 1, '{old}'"
APPEND = f"SELECT fence.fenced_append{OLD}, 5, 'p')"
WAITERS = {  # the statement, and what it gets once the claim has committed
    "append": (APPEND, "ZF001"),
    "block": (f"BEGIN; {APPEND}; COMMIT", "ZF001"),
    "many keys": ("BEGIN; SELECT fence.fence_assert_many('n', '{keys}', 1, '{old}'); COMMIT",
                  "ZF001"),
    "trim": (f"SELECT fence.fenced_drop_prefix{OLD}, 1)", "ZF001"),
    "renew": (f"SELECT fence.fence_renew{OLD})", "ZF001"),
    "release": (f"SELECT fence.fence_release{OLD})", "SELECT 1"),
    "delete": (f"SELECT fence.fenced_delete{OLD})", "ZF001"),
    "publish": ("SELECT fence.fenced_publish('n', 'target{key}', 1, '{old}', 'n', '{key}', 1)",
                "ZF001"),
    "claim": ("SELECT fence.oplog_metadata_upsert('n', '{key}', 2, '{old}')", "ZF002"),
    "claim of a new key": ("SELECT fence.oplog_metadata_upsert('n', '{new}', 1, '{old}')", "ZF001"),
}


def waiter_sql(many, name):
    many.claim_all()
    many.claim(1, "target" + many.name(0))
    many.append(1, 1, key=many.name(0))
    return WAITERS[name][0].format(key=many.name(0), new=many.name(KEYS), old=owner(1),
                                   keys=json.dumps([many.name(i) for i in range(KEYS)]))


@pytest.mark.parametrize("name", WAITERS)
def test_whoever_needs_a_key_waits_for_the_claim(many, name):
    sql = waiter_sql(many, name)
    claim = open_claim(many)
    waiter = start_waiting(many, sql)
    assert not waiter.done()
    many.claim(1, "other" + many.key)
    assert many.append(1, 1, key="other" + many.key)
    assert commit(claim) is None
    assert waiter.get() == WAITERS[name][1]
    assert epochs(many) == {2: LARGE}
    assert many.append(2, 2, key=many.name(0))
    assert many.log(many.name(0)) == [(1, 1, "p"), (2, 2, "p")]


def test_an_acquire_goes_on_from_the_claimed_epoch(many):
    claim = open_claim(many)
    waiter = start_waiting(many, f"SELECT fence.fence_acquire('n', '{many.name(0)}')")
    assert commit(claim) is None
    assert waiter.get() == "SELECT 1"
    assert epochs(many) == {2: LARGE - 1, 3: 1}


def test_a_write_without_an_epoch_and_a_purge_do_not_pass_the_claim(many):
    many.ask("SELECT fence.fence_namespace_set('both', 'optional')")
    append = f"SELECT fence.fenced_append('both', '{many.name(0)}', NULL, NULL, 1, 'p')"
    many.ask(append.replace(many.name(0), many.name(1)))
    many.ask("SELECT fence.fenced_delete('both', %s, NULL, NULL)", many.name(1))
    claim = many.connect()
    claim.execute("BEGIN; " + claim_sql(many, 2).replace("'n'", "'both'"))
    calls = [start_waiting(many, sql) for sql in (append, "SELECT fence.fence_purge('both', 0)")]
    assert not any(call.done() for call in calls)
    assert commit(claim) is None
    assert [call.get() for call in calls] == ["SELECT 1"] * 2
    assert epochs(many) == {2: LARGE}


def test_keys_of_a_shard_space_are_claimed_only_while_the_shards_stay(many):
    many.observer.execute("SELECT fence.shard_space_create('space', 100)")
    many.ask("SELECT fence.fence_namespace_set('bound', 'required', false, 'space')")
    many.ask("SELECT fence.executor_register('space', %s, %s, 'a')", owner(9), owner(0))
    assert len(many.ask(claim_sql(many, 0).replace("'n'", "'bound'"))) == LARGE
    claim = many.connect()
    claim.execute("BEGIN; " + claim_sql(many, 0, first=LARGE).replace("'n'", "'bound'"))
    many.ask("SELECT fence.executor_deregister('space', %s)", owner(9))
    assert commit(claim) == "ZF002"
    assert epochs(many) == {0: LARGE}


def test_a_rollback_frees_the_keys_that_no_earlier_claim_holds(many):
    many.claim_all()
    claim = many.connect()
    claim.execute(f"BEGIN; {claim_sql(many, 2, first=1)}; SAVEPOINT s; {claim_sql(many, 3)}")
    free, held = (start_waiting(many, APPEND.format(key=many.name(i), old=owner(1)))
                  for i in (0, 1))
    claim.execute("ROLLBACK TO s")
    assert free.get() == "SELECT 1"
    assert commit(claim) is None
    assert held.get() == "ZF001"


def test_an_idle_claimant_is_ended(many):
    sql = waiter_sql(many, "append")
    claim = open_claim(many)
    assert start_waiting(many, sql, evict_after="100ms").get() == "SELECT 1"
    wait_until(lambda: not many.is_alive(claim.info.backend_pid))
    assert epochs(many) == {1: KEYS}


def test_one_stale_key_undoes_all(many):
    many.claim(3, many.name(LARGE - 1))
    assert outcome(many.observer, claim_sql(many, 2)) == "ZF001"
    assert epochs(many) == {3: 1}


def test_a_reinstall_of_the_library_beside_an_idle_session_does_not_limit_a_claim(many):
    many.connect()
    library = many.server.own["pkglibdir"] / "fence.so"
    Path(shutil.copy(library, library.with_suffix(".new"))).replace(library)
    assert len(many.ask(claim_sql(many, 1, 30_000), by=many.connect())) == 30_000
    assert epochs(many) == {1: 30_000}


def test_no_commit_of_a_superseded_owner_lands_behind_the_end_that_the_claim_returned(many):
    """Owners append until they are refused: to one key in autocommit, to two in a block, and to
    more than 64. Every acknowledged entry lies at or below `last`, and no other is stored."""
    groups = [[0], [1], [2, 3], list(range(4, 4 + KEYS))]
    sessions = [many.connect() for _ in groups]
    append = ("SELECT count(fence.fenced_append('n', %s || i, %s, %s, %s, 'p'))"
              " FROM unnest(%s::int[]) AS i")

    def write(number, epoch, acknowledged, started):
        for idx in itertools.count(acknowledged[number] + 1):
            keys, by = groups[number], sessions[number]
            if len(keys) == 1:
                many.append(epoch, idx, key=many.name(keys[0]), by=by)
            else:
                with by.transaction():
                    many.ask(append, many.key, epoch, owner(epoch), idx, keys, by=by)
            acknowledged[number] = idx
            started.set()

    many.ask(claim_sql(many, 1))
    acknowledged = [0] * len(groups)
    for epoch in range(1, 9):
        started = [threading.Event() for _ in groups]
        writers = [Background(write, number, epoch, acknowledged, event)
                   for number, event in enumerate(started)]
        assert all(event.wait(30) for event in started)
        ends = many.ask(claim_sql(many, epoch + 1))
        assert {writer.get() for writer in writers} == {"ZF001"}
        for keys, last in zip(groups, acknowledged):
            assert {int(ends[key]["last"]) for key in keys} == {last}
    assert many.entries() == sum(len(keys) * last for keys, last in zip(groups, acknowledged))
