"""What a tool that watches tables gets of Fence's writes: triggers, decoding, statistics, waits."""
import re

import psycopg
import pytest
from copies import outcome
from pgserver import Server
from scene import Background, Scene, owner, wait_until

A, B = owner(1), owner(2)
TOKEN = "0000000000000002-0000000000000001-0000000000000008"
# Between them they insert, update and delete in every table that is logged.
CALLS = [
    "fence_namespace_set('other', 'optional')",
    "fence_grant_reader('pg_monitor')",
    "fence_protect('t', 'n', '[\"id\"]')",
    "shard_space_create('s', 2)",
    f"executor_register('s', '{A}', '{A}', 'host')",
    f"executor_deregister('s', '{A}')",
    "fence_protect_mode('t', 'warn')",
    "delegation_scope_set('x', 'external')",
    f"oplog_metadata_upsert('n', 'k', 1, '{A}')",
    f"fenced_append('n', 'k', 1, '{A}', 1, 'p')",
    f"fenced_append_many('n', 'k', 1, '{A}', '{{2,3,4}}', '{{a,b,c}}')",
    f"fenced_put('n', 'k', 1, '{A}', 'v', 'one')",
    f"fenced_put('n', 'k', 1, '{A}', 'w', 'two')",
    f"fenced_remove('n', 'k', 1, '{A}', 'v')",
    f"fenced_drop_prefix('n', 'k', 1, '{A}', 2)",
    f"oplog_metadata_upsert_many('n', '[{{\"key\":\"k\",\"epoch\":2}},"
    f" {{\"key\":\"to\",\"epoch\":2}}, {{\"key\":\"from\",\"epoch\":2}}]', '{B}')",
    f"fenced_append('n', 'from', 2, '{B}', 1, 'p')",
    f"fenced_publish('n', 'to', 2, '{B}', 'n', 'from', 1)",
    f"fence_renew('n', 'k', 2, '{B}')",
    f"fence_campaign('n', 'k', '{A}')",
    f"fence_release('n', 'k', 2, '{B}')",
    f"fenced_delete('n', 'to', 2, '{B}')",
    "fence_purge('n', 0)",
    f"oplog_metadata_upsert('n', 'to', 3, '{A}')",
    f"oplog_metadata_upsert('n', 'deposed', 3, '{A}')",
    "fence_depose('n', 'deposed')",
    f"delegation_grant('x', 'k', '{A}', 300000, 0, 'r1')",
    "membership_install(2, '[\"far\"]')",
    f"delegation_accept('y', 'k', '{A}', '{TOKEN}')",
    "fence_adopt()",
]
MIRROR = """
CREATE TABLE mirror(relation text, fields text);
CREATE FUNCTION reflect() RETURNS trigger LANGUAGE plpgsql SET search_path = public AS $$
DECLARE
  removed tid;
BEGIN
  IF TG_OP <> 'INSERT' THEN
    DELETE FROM mirror WHERE relation = TG_TABLE_NAME AND fields = OLD::text
    RETURNING ctid INTO STRICT removed;
  END IF;
  INSERT INTO mirror SELECT TG_TABLE_NAME, NEW::text WHERE TG_OP <> 'DELETE';
  RETURN NULL;
END $$"""


@pytest.fixture(name="logical", scope="module")
def logical_server():
    with Server(conf={"wal_level": "logical", "autovacuum": "off"}) as server:
        server.sql("CREATE TABLE t(id int PRIMARY KEY)")
        yield server


@pytest.fixture(name="scene")
def new_install(logical):
    scene = Scene(logical)
    scene.install_anew(1)
    yield scene
    scene.close()


def test_row_triggers_see_every_write(scene):
    db = scene.observer
    db.execute(MIRROR)
    tables = scene.ask("SELECT array_agg(tablename::text) FROM pg_tables"
                       " WHERE schemaname = 'fence_internal'")
    for table in tables:
        db.execute(f"INSERT INTO mirror SELECT '{table}', t::text FROM fence_internal.{table} AS t;"
                   f" CREATE TRIGGER reflect AFTER INSERT OR UPDATE OR DELETE"
                   f" ON fence_internal.{table} FOR EACH ROW EXECUTE FUNCTION reflect()")
    actual = " UNION ALL ".join(f"SELECT '{table}', t::text FROM fence_internal.{table} AS t"
                                for table in tables)
    # Repeated, these two wait for no standby: a promoted one runs the lease again in full.
    for call in CALLS + ["try_fence_acquire('n', 'l')", f"fence_renew('n', 'to', 3, '{A}')"]:
        for _ in range(2):
            db.execute(f"SELECT fence.{call}")
            assert sorted(db.execute("TABLE mirror")) == sorted(db.execute(actual)), call
    # Without a standby, only a restore can bring policy quorum.
    restore = "INSERT INTO fence_internal.policy VALUES ('quorum')"
    for sql in restore, "SELECT fence.fence_policy_set('local')", restore:
        db.execute(sql)
        assert sorted(db.execute("TABLE mirror")) == sorted(db.execute(actual)), sql
    assert scene.ask("SELECT count(DISTINCT relation) FROM mirror") == len(tables)


@pytest.mark.parametrize("bypassed", [
    "TRIGGER x BEFORE INSERT ON {} FOR EACH ROW {}",
    "TRIGGER x AFTER INSERT ON {} FOR EACH STATEMENT {}",
    "TRIGGER x AFTER UPDATE OF payload ON {} FOR EACH ROW {}",
    "TRIGGER x AFTER INSERT ON {} REFERENCING NEW TABLE n FOR EACH ROW {}",
    "CONSTRAINT TRIGGER x AFTER INSERT ON {} DEFERRABLE FOR EACH ROW {}",
    "RULE x AS ON INSERT TO {} DO ALSO NOTIFY x"])
def test_what_would_be_bypassed_cannot_be_created(scene, bypassed):
    function = "EXECUTE FUNCTION suppress_redundant_updates_trigger()"
    with pytest.raises(psycopg.Error, match="would bypass the (trigger|rule) x") as refused:
        scene.observer.execute("CREATE " + bypassed.format("fence_internal.entry", function))
    assert refused.value.sqlstate == "ZF012"


@pytest.fixture(name="decoded")
def decoded_entries(scene):
    """Gives [(verb, idx)] of the changes of entries so far."""
    scene.ask("SELECT pg_create_logical_replication_slot('s', 'test_decoding')")
    yield lambda: re.findall(r"entry: (\w+): idx\[bigint\]:(\d+)", scene.ask(
        "SELECT string_agg(data, ' ') FROM pg_logical_slot_get_changes('s', NULL, NULL)"))
    scene.ask("SELECT pg_drop_replication_slot('s')")


def test_a_repeated_append_is_decoded_once(scene, decoded):
    scene.claim(1)
    batch = f"SELECT fence.fenced_append_many('n', '{scene.key}', 1, '{A}', '{{2,3}}', '{{a,b}}')"
    for _ in range(2):
        scene.append(1, 1)
        scene.observer.execute(batch)
    assert outcome(scene.observer, scene.append_sql(1, 1, "'other'")) == "ZF013"
    assert decoded() == [("INSERT", "1"), ("INSERT", "2"), ("INSERT", "3")]


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_so_is_one_that_overtakes_its_original(scene, decoded, end):
    scene.claim(1)
    first, second = scene.connect(), scene.connect()
    first.execute(f"BEGIN; {scene.append_sql(1, 1)}")
    repeat = Background(lambda: scene.append(1, 1, by=second))
    wait_until(scene.waiting)
    first.execute(end)
    assert repeat.get() == 1
    assert decoded() == [("INSERT", "1")]


def test_a_published_table_needs_its_replica_identity(scene):
    scene.claim(1)
    scene.observer.execute("CREATE PUBLICATION p FOR TABLE fence_internal.record;"
                           " ALTER TABLE fence_internal.record REPLICA IDENTITY NOTHING")
    assert outcome(scene.observer, scene.claim_sql(2)) == "55000"
    scene.observer.execute("DROP PUBLICATION p")
    scene.claim(2)


def test_autovacuum_counts_every_write(scene):
    scene.claim(1)
    scene.claim(2)
    scene.append(2, 1)
    scene.ask("SELECT fence.fenced_append_many('n', %s, 2, %s, '{2,3}', '{a,b}')", scene.key, B)
    scene.ask("SELECT fence.fenced_drop_prefix('n', %s, 2, %s, 2)", scene.key, B)
    scene.ask("SELECT pg_stat_force_next_flush()")
    counts = scene.observer.execute(
        "SELECT relname, n_tup_ins, n_tup_upd, n_tup_del FROM pg_stat_user_tables"
        " WHERE relname IN ('entry', 'record') ORDER BY 1").fetchall()
    assert counts == [("entry", 3, 0, 2), ("record", 1, 2, 0)]


@pytest.mark.expects_in_log("canceling (the )?wait for synchronous replication")
def test_every_repeated_call_waits_for_the_standby_as_the_first_did():
    with Server(conf={"autovacuum": "off"}) as server:
        server.sql("CREATE TABLE t(id int PRIMARY KEY)")
        server.conf(synchronous_standby_names="absent")
        scene = Scene(server)

        def waits(call):
            db = scene.connect()
            pid = db.info.backend_pid
            asked = Background(db.execute, f"SELECT fence.{call}")
            wait_until(lambda: asked.done() or scene.ask(
                "SELECT wait_event = 'SyncRep' FROM pg_stat_activity WHERE pid = %s", pid))
            if asked.done():
                assert asked.error is None
                return False
            scene.ask("SELECT pg_terminate_backend(%s, 10000)", pid)
            return True

        # The checkpointer tells the sessions that there is a standby to wait for.
        wait_until(lambda: waits("fence_namespace_set('probe', 'optional')"))
        # A renewal and a refused poll are not flushed, so they have nothing to wait for.
        flushed = [call for call in CALLS if not call.startswith(("fence_renew", "fence_campaign"))]
        assert [call for call in flushed if (waits(call), waits(call)) != (True, True)] == []
        scene.close()
