"""Calls where the keys are distributed: passed on to the node of the key, served there, or refused."""
import psycopg
import pytest
from pg.locks import outcome
from scene import owner

KEYS = [f"schlüssel{number}" for number in range(24)]


def call(cluster, function, *more, epoch=1, by=None):
    marks = ", %s" * len(more)
    return cluster.ask(f"SELECT fence.{function}('n', %s, %s, %s{marks})", cluster.key, epoch, owner(epoch), *more, by=by)


def test_rows_stand_where_citus_looks_for_them(cluster):
    for key in KEYS:
        assert [cluster.claim(1, key), cluster.append(1, 1, key, key), cluster.claim(2, key)] == [None, 1, 1]
        assert outcome(cluster.append, 1, 2, key=key) == "ZF001"
        assert cluster.log(key) == [(1, 1, key)]
        assert cluster.ask("SELECT payload FROM fence_internal.entry JOIN fence_internal.record USING (namespace, key)"
                           " WHERE key = %s", key) == key.encode()
    assert {cluster.nodes(key)[0] for key in KEYS} == set(cluster.workers)


def test_life_of_a_key_through_the_coordinator(cluster):
    cluster.claim(1)
    assert call(cluster, "fenced_append_many", [1, 2, 3], [b"a", b"b", b"c"]) == 3
    assert [cluster.append(1, 3, "c"), outcome(cluster.append, 1, 3, "other")] == [3, "ZF013"]
    assert call(cluster, "fenced_drop_prefix", 2) == 2
    assert cluster.log() == [(3, 1, "c")]
    call(cluster, "fenced_put", "name", b"value")
    assert cluster.ask("SELECT value FROM fence.fenced_values WHERE namespace = 'n' AND key = %s", cluster.key,
                       by=cluster.at_key()) == b"value"
    assert call(cluster, "fenced_delete") == 1
    for table in "entry", "value", "trim_mark":
        assert cluster.ask(f"SELECT count(*) FROM fence_internal.{table}") == 0
    assert outcome(cluster.claim, 1) == "ZF001"


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_frozen_owner_holds_nobody_up_and_is_refused(cluster, level):
    """Among keys of several shards."""
    zombie = cluster.at_key()
    keys = [key for key in KEYS if cluster.nodes(key) == cluster.nodes()] + [cluster.key]
    for key in keys:
        cluster.claim(1, key)
    zombie.execute(f"BEGIN ISOLATION LEVEL {level}")
    for key in keys:
        cluster.append(1, 1, "old", key, by=zombie)
    cluster.claim(2)
    cluster.append(2, 1, "new")
    assert outcome(zombie.execute, "COMMIT") == "ZF001"
    assert cluster.observer.execute("SELECT payload FROM fence_internal.entry").fetchall() == [(b"new",)]


def test_call_that_citus_does_not_pass_on_is_told_the_node(cluster):
    cluster.claim(1)
    there, other = cluster.nodes()
    for server in cluster.server, other:
        for statement in f"BEGIN; {cluster.append_sql(1, 1)}", f"{cluster.claim_sql(2)}, 1":
            with pytest.raises(psycopg.Error, match=f"another node: {there.folder}"):
                cluster.connect_to(server).execute(statement)
    assert cluster.append(1, 1, by=cluster.connect_to(other)) == 1


def test_what_needs_all_keys_is_refused_rather_than_answered_in_part(cluster):
    cluster.claim(1)
    for statement in ("TABLE fence.oplog_metadata", "SELECT fence.oplog_keys('n')", "SELECT fence.fence_purge('n', 0)"):
        with pytest.raises(psycopg.Error, match="cannot read keys from all nodes"):
            cluster.at_key().execute(statement)
    with pytest.raises(psycopg.Error, match="cannot sweep"):
        cluster.at_key().execute("SELECT fence.fence_sweep('n', 0, NULL)")


def test_no_node_binds_a_namespace_to_a_shard_space(cluster):
    def on_all_nodes(call):
        return cluster.ask("SELECT array_agg(success) FROM run_command_on_all_nodes(%s)", f"SELECT fence.{call}")

    cluster.claim(1)
    assert on_all_nodes("shard_space_create('space', 4)") == [True] * 3
    assert on_all_nodes("fence_namespace_set('n', 'required', shard_space => 'space')") == [False] * 3


def test_guards_stand_on_the_shards(cluster):
    cluster.claim(1)
    for _ in range(2):
        for write in "UPDATE fence_internal.record SET epoch = 0", "DELETE FROM fence_internal.record", "TRUNCATE fence_internal.record":
            assert outcome(cluster.observer.execute, write) == "ZF005"
        cluster.move()


def test_rights_are_given_on_all_nodes(cluster):
    cluster.observer.execute("CREATE ROLE app LOGIN")
    assert cluster.observer.execute("SELECT result FROM run_command_on_all_nodes($$SELECT fence.fence_grant_writer('app', 'n')$$)"
                                    " WHERE NOT success").fetchall() == []
    app = cluster.connect(user="app")
    assert [cluster.claim(1, by=app), cluster.append(1, 1, by=app)] == [None, 1]
    assert outcome(app.execute, cluster.claim_sql(1).replace("'n'", "'other'")) == "42501"
    assert cluster.ask("SELECT bool_and(success) FROM run_command_on_all_nodes($$SELECT fence.fence_revoke_writer('app')$$)")
    assert outcome(cluster.append, 1, 2, by=app) == "42501"


@pytest.mark.parametrize("setting", [
    "fence_namespace_set('n', 'optional')", "fence_policy_set('local')", "fence_grant_reader('lessee')",
    "fence_grant_writer('lessee', 'm')", "fence_revoke_writer('lessee')", "fence_revoke_reader('lessee')"])
def test_setting_on_one_node_alone_is_refused(cluster, setting):
    def answers(query):
        return cluster.observer.execute("SELECT DISTINCT success, result FROM run_command_on_all_nodes(%s)", [query]).fetchall()

    settings = "SELECT ARRAY(SELECT g::text FROM fence.fence_grants AS g UNION ALL SELECT n::text FROM fence.fence_namespaces AS n)"
    cluster.grant("n")
    before = answers(settings)
    for node in cluster.observer, cluster.at_key():
        assert outcome(node.execute, f"SELECT fence.{setting}") == "ZF012"
    assert answers(settings) == before
    assert answers(f"SELECT fence.{setting}") == [(True, "")]
    assert len(answers(settings)) == 1


def test_doctor_and_verify_find_nothing_but_what_is_there(fresh):
    def findings():
        return [server.sql(f"SELECT object, problem FROM fence.fence_{function}()")
                for server in (fresh.server, *fresh.workers) for function in ("doctor", "verify")]

    before = findings()
    fresh.ask("SELECT fence.fence_distribute()")
    fresh.claim(1)
    fresh.append(1, 1)
    assert findings() == before
    fresh.append(1, 3)
    for names in (None, None), ("n", fresh.key):
        assert fresh.observer.execute("SELECT key, idx FROM fence.fence_verify(%s, %s)", names).fetchall() == [(fresh.key, 2)]


def test_key_that_is_null_is_refused_by_every_call(cluster):
    functions = cluster.observer.execute("SELECT 'fence.' || proname, pronargs FROM pg_proc JOIN pg_dist_object ON objid = oid"
                                         " WHERE distribution_argument_index IS NOT NULL").fetchall()
    assert len(functions) > 10
    for session in cluster.observer, cluster.at_key():
        for name, count in functions:
            for select in "SELECT", "SELECT * FROM":
                assert outcome(session.execute, f"{select} {name}('n', %s{', NULL' * (count - 2)})", [None]) == "ZF010"


def test_call_is_not_passed_on_into_a_block(cluster):
    """A plan that is kept would be, and Citus makes a warning of a COMMIT that fails there."""
    cluster.claim(1)
    cluster.observer.execute(cluster.append_sql(1, 1), prepare=True)
    cluster.observer.execute("BEGIN")
    with pytest.raises(psycopg.Error, match="inside a transaction"):
        cluster.observer.execute(cluster.append_sql(1, 1), prepare=True)
