"""The coordinator shows the keys of all nodes, as one server with the same keys does."""
from typing import Any

import psycopg
import pytest
from pg.citus.cluster import Cluster
from pg.locks import outcome
from pgserver import PORT, Server
from scene import Background, Scene, owner, wait_until

KEYS = [f"k{i}" for i in range(12)] + ["it's", 'a "b", (c) {d}\\', "NULL", "schlüssel"]
QUERIES = [
    *(f"SELECT * FROM fence.{view} ORDER BY 1, 2, 3"
      for view in ("oplog_metadata", "oplog_status", "oplog_entries", "fenced_values")),
    *(f"SELECT namespace, key, idx FROM fence.oplog_entries WHERE {condition} ORDER BY 1, 2, 3"
      for condition in (
          "namespace = 'n'", "key = 'it''s'", "key LIKE 'k1%'", "key IN ('k1', 'NULL', 'k7')",
          "namespace = 'n' AND (key = 'k1' OR key = 'k2' OR key > 'k1')", "key IS NULL",
          "namespace = 'n' AND key = 'k3' AND idx BETWEEN 2 AND 3", "payload = ''",
          "(namespace, key, idx) > ('n', 'k3', 2)", "key = (SELECT NULL::text)",
          "namespace = 'n' AND key = E'a \"b\", (c) {d}\\\\' AND idx = ANY ('{1,3}'::int[])")),
    *(f"SELECT idx FROM fence.oplog_entries WHERE namespace = 'n' AND key = '{key}'"
      " ORDER BY idx DESC LIMIT 2" for key in KEYS[:6]),
    "SELECT key FROM fence.oplog_status WHERE namespace = 'n' ORDER BY key LIMIT 5",
    "SELECT namespace, key, count(*) FROM fence.oplog_metadata"
    " JOIN fence.oplog_entries USING (namespace, key) GROUP BY 1, 2 ORDER BY 1, 2",
    "SELECT (SELECT last_idx FROM fence.oplog_status WHERE namespace = 'n' AND key = 'k' || i)"
    " FROM generate_series(0, 12) AS i",
    "SELECT fence.oplog_keys('n')", "SELECT * FROM fence.oplog_keys('n', 'k', 'k1', 4)",
    "SELECT * FROM fence.oplog_keys('n', 'it''')", "SELECT * FROM fence.oplog_keys('n', max => 0)",
    "SELECT key, r.* FROM fence.oplog_keys('n'), fence.oplog_read('n', key, 2, 3, 1) AS r",
    "SELECT key, fence.oplog_trimmed('n', key) FROM fence.oplog_keys('n')",
    "SELECT fence.oplog_trimmed('n', 'k2')"]

# Without the WHERE clause, Citus would forward the whole query to the key's node.
IN_PAGES = "SELECT array_agg(idx) FROM fence.oplog_read('n', %s) WHERE idx >= 0"


def fill(scene: Scene) -> None:
    for namespace, key in ((namespace, key) for namespace in ("n", "other") for key in KEYS):
        me = namespace, key, owner(1)
        scene.ask("SELECT fence.oplog_metadata_upsert(%s, %s, 1, %s)", *me)
        scene.ask("SELECT fence.fenced_append_many(%s, %s, 1, %s, '{1,2,3}', %s)", *me,
                  [b"", bytes(range(256)), key.encode()])
        scene.ask("SELECT fence.fenced_put_text(%s, %s, 1, %s, 'name', %s)", *me, key)
    scene.ask("SELECT fence.fenced_drop_prefix('n', 'k2', 1, %s, 1)", owner(1))
    scene.ask("SELECT fence.fenced_delete('n', 'k4', 1, %s)", owner(1))


def answers(session: Any) -> dict[str, Any]:
    return {query: session.execute(query).fetchall() for query in QUERIES}


def test_answers_are_those_of_one_server(cluster: Cluster) -> None:
    with Server() as server:
        single = Scene(server)
        fill(single)
        expected = answers(single.observer)
        single.close()
    fill(cluster)
    assert answers(cluster.observer) == expected
    # The move leaves a copy behind, and gives the coordinator a shard of its own.
    cluster.key = "k3"
    cluster.ask(f"SELECT citus_set_node_property('{cluster.server.folder}', {PORT},"
                " 'shouldhaveshards', true)")
    cluster.move(target=cluster.server)
    with cluster.observer.transaction():
        cluster.observer.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY")
        assert answers(cluster.observer) == expected


def test_role_sees_its_namespaces_on_each_node(cluster: Cluster) -> None:
    fill(cluster)
    cluster.grant("n")
    session = cluster.connect(user="lessee")
    for view in "oplog_metadata", "oplog_status", "oplog_entries", "fenced_values":
        shown = session.execute(f"SELECT DISTINCT namespace FROM fence.{view}").fetchall()
        assert shown == [("n",)]
    for call in "oplog_keys('other')", "oplog_read('other', 'k1') WHERE idx > 0":
        assert outcome(session.execute, f"SELECT * FROM fence.{call}") == "42501"
    assert session.execute("SELECT DISTINCT writer = fence.fence_fingerprint(%s) FROM"
                           " fence.oplog_metadata", [owner(1)]).fetchall() == [(True,)]
    cluster.ask("SELECT count(*) FROM run_command_on_workers(%s)",
                "SELECT fence.fence_revoke_writer('lessee')")
    with pytest.raises(psycopg.Error, match=f"{cluster.workers[0].folder}.*permission denied"):
        session.execute("TABLE fence.oplog_status")


@pytest.mark.parametrize("count", [1000, 1999, 2500])
def test_reads_without_max_return_every_page(cluster: Cluster, count: int) -> None:
    cluster.claim(1)
    cluster.ask("SELECT fence.fenced_append_many('n', %s, 1, %s, %s, %s)", cluster.key, owner(1),
                list(range(count)), [b"p"] * count)
    assert cluster.ask(IN_PAGES, cluster.key) == list(range(count))
    keys = [f"{i:04}" for i in range(count)]
    for key in keys:
        cluster.ask("SELECT fence.oplog_metadata_upsert('many', %s, 1, %s)", key, owner(1))
    assert cluster.ask("SELECT array_agg(key) FROM fence.oplog_keys('many')") == keys


@pytest.mark.parametrize("overtakes", [True, False])
def test_a_trim_between_two_pages_leaves_no_gap(cluster: Cluster, overtakes: bool) -> None:
    cluster.claim(1)
    cluster.ask("SELECT fence.fenced_append_many('n', %s, 1, %s, %s, %s)", cluster.key, owner(1),
                list(range(2500)), [b"p"] * 2500)
    trimmer, watcher = cluster.at_key(), cluster.at_key()
    entries = cluster.ask("SELECT shard_name('fence_internal.entry', get_shard_id_for_"
                          "distribution_column('fence_internal.entry', %s::text))", cluster.key)
    # The first page takes its snapshot, and then waits for this lock.
    with trimmer.transaction():
        trimmer.execute(f"SET LOCAL citus.enable_manual_changes_to_shards = on; LOCK {entries}")
        cluster.ask("SELECT fence.fenced_drop_prefix('n', %s, 1, %s, %s)", cluster.key, owner(1),
                    1500 if overtakes else 500, by=trimmer)
        read = Background(cluster.ask, IN_PAGES, cluster.key)
        wait_until(lambda: cluster.ask("SELECT count(*) FROM pg_locks WHERE NOT granted",
                                       by=watcher))
    assert read.get() == ("40001" if overtakes else list(range(2500)))


def test_node_that_is_down_fails_only_the_reads_that_need_it(cluster: Cluster) -> None:
    cluster.claim(1)
    other = cluster.nodes()[1]
    other.stop()
    try:
        assert cluster.ask("SELECT epoch FROM fence.oplog_status WHERE key = %s", cluster.key) == 1
        for query in "TABLE fence.oplog_status", "SELECT fence.oplog_keys('n')":
            assert outcome(cluster.observer.execute, query) == "ZF012"
    finally:
        other.start()


def test_read_waits_for_a_move_and_misses_nothing(cluster: Cluster) -> None:
    cluster.claim(1)
    mover, reader = cluster.connect(), cluster.connect()
    with mover.transaction():
        cluster.move(by=mover)
        read = Background(lambda: reader.execute("SELECT key FROM fence.oplog_status").fetchall())
        wait_until(lambda: read.done() or cluster.waiting())
    assert read.get() == [(cluster.key,)]
