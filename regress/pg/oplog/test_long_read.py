"""A read without max keeps no more of a long log in memory than work_mem allows."""
import contextlib
from collections.abc import Iterator

import pytest
from pg.locks import Database, outcome
from pgserver import Server
from scene import Scene, owner

ENTRIES, SIZE = 20_000, 1000
# Stands in for a Citus coordinator whose only worker is another database. pg/citus has a real one.
# The setting test.between is a statement that the worker runs after it has answered.
COORDINATOR = """
    CREATE EXTENSION dblink; CREATE VIEW fence_internal.distributed AS SELECT true;
    CREATE OR REPLACE FUNCTION fence_internal.placements() RETURNS TABLE(whole oid,
      first_hash integer, last_hash integer, shard bigint, node_group integer, node text,
      placed_by xid) STABLE LANGUAGE sql
    AS $$SELECT t::oid, -2147483648, 2147483647, 1::bigint, 1, 'worker:1', '2'::xid
      FROM unnest(fence_internal.key_tables()) AS t ORDER BY 1$$;
    CREATE FUNCTION pg_catalog.lock_shard_metadata(int, bigint[]) RETURNS int RETURN 0;
    CREATE FUNCTION pg_catalog.citus_is_coordinator() RETURNS boolean RETURN true;
    CREATE FUNCTION pg_catalog.master_run_on_worker(text[], int[], text[], boolean,
      OUT success boolean, OUT result text, OUT node_name text, OUT node_port int)
    LANGUAGE plpgsql AS $$
    BEGIN
      SELECT true, coalesce(a, '') INTO success, result FROM dblink($3[1]) AS r(a text);
      PERFORM FROM dblink(current_setting('test.between')) AS r(a text);
    END $$;
    SET test.between = 'SELECT 0'"""


@pytest.fixture(name="coordinator")
def coordinator_of(home: Scene, server: Server) -> Iterator[Scene]:
    database = Database(server)
    with contextlib.closing(Scene(database)) as scene:
        scene.observer.execute(COORDINATOR)
        scene.ask("SELECT dblink_connect(%s)", home.server.dsn())
        yield scene
    database.drop()


def fill(scene: Scene, count: int) -> None:
    scene.claim(1)
    scene.observer.execute(
        f"INSERT INTO fence.fenced_append SELECT 'n', %s, 1, %s, i, repeat('p', {SIZE})::bytea"
        f" FROM generate_series(1, {count}) AS i", [scene.key, owner(1)])


def test_the_result_goes_to_disk(home: Scene, coordinator: Scene) -> None:
    fill(home, ENTRIES)
    for scene in home, coordinator:
        scene.observer.execute("SET work_mem = '1MB'")
        # The subquery refers to the row, so it runs while the whole result exists.
        used = scene.ask("SELECT (SELECT sum(total_bytes) + idx FROM pg_backend_memory_contexts)"
                         f" FROM fence.oplog_read('n', %s) WHERE idx = {ENTRIES}", home.key)
        assert used < ENTRIES * SIZE / 2


def test_pages_join_without_a_gap_or_a_repeat(home: Scene, coordinator: Scene) -> None:
    fill(home, 2500)
    read = "SELECT array_agg(idx) FROM fence.oplog_read('n', %s, 0, %s, %s)"
    for last in 999, 1000, 1001, 1999, 2500:
        for bounds in (last, None), (None, last):
            assert coordinator.ask(read, home.key, *bounds) == list(range(1, last + 1))
    keys = [f"{i:04}" for i in range(2001)]
    home.ask("SELECT fence.oplog_metadata_upsert_many('many', jsonb_agg(jsonb_build_object("
             "'key', k, 'epoch', 1)), %s) FROM unnest(%s::text[]) AS k", owner(1), keys)
    read = "SELECT array_agg(key) FROM fence.oplog_keys('many', '', %s, %s)"
    assert coordinator.ask(read, None, None) == keys
    assert coordinator.ask(read, "0000", None) == keys[1:]
    assert coordinator.ask(read, None, 1500) == keys[:1500]


def test_a_trim_that_overtakes_the_read_is_an_error(home: Scene, coordinator: Scene) -> None:
    fill(home, 2500)
    for through, expected in (900, 2500), (2000, "40001"):
        trim = f"SELECT fence.fenced_drop_prefix('n', '{home.key}', 1, '{owner(1)}', {through})"
        coordinator.ask("SELECT set_config('test.between', %s, false)", trim)
        assert outcome(coordinator.ask, "SELECT count(*) FROM fence.oplog_read('n', %s)",
                       home.key) == expected
