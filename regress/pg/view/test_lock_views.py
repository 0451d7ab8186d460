"""What the views of leases, record locks and shards read, beside thousands of rows that a query
does not name. Rows and pages are counted, not milliseconds."""
import psycopg
import pytest
from scene import owner

MANY = 2000
FEW = 60  # rows; what is read of the catalogs does not count
READ = ("SELECT coalesce(sum(pg_stat_get_xact_tuples_returned(oid)), 0) FROM pg_class"
        " WHERE relnamespace = 'fence_internal'::regnamespace")


@pytest.fixture(name="admin", scope="module")
def crowded_database(server):
    server.sql("CREATE DATABASE crowded")
    with server.connect(dbname="crowded", options="-c search_path=fence") as admin:
        admin.execute("CREATE EXTENSION fence")
        admin.execute("CREATE ROLE tenant")
        for name in [("hidden", "k7"), *(("n", f"k{i}") for i in range(3 * FEW))]:
            admin.execute("SELECT fence_acquire(%s, %s), fence_depose(%s, %s)", name * 2)
        for i in range(MANY):
            admin.execute("SELECT fence_acquire('n', %s, 3600000)", [f"k{i}"])
            admin.execute("SELECT delegation_grant('n', %s, %s, 300000, 0)", [f"k{i}", owner(1)])
        for i in range(200):
            admin.execute("SELECT fence_namespace_set(%s, 'required')", [f"other{i}"])
        admin.execute("SELECT shard_space_create('s', %s, 3600000)", [MANY])
        admin.execute("SELECT shard_space_create('small', 2, 3600000)")
        for i in range(100):
            admin.execute("SELECT executor_register('s', %s, %s, %s)",
                          [f"{i + 1:032x}", owner(1), f"host{i}"])
        admin.execute("SELECT executor_register('small', %s, %s, 'host')", [owner(2), owner(1)])
        for space in ("s", "small"):
            admin.execute("SELECT fence_namespace_set(%s, 'required', false, %s)", [space, space])
        admin.execute("SELECT oplog_metadata_upsert('n', 'mine', 1, %s)", [owner(1)])
        admin.execute("SELECT shard_space_create('hidden', 300)")
        admin.execute("SELECT executor_register('hidden', %s, %s, 'host')", [owner(2), owner(1)])
        admin.execute("SELECT fence_acquire('hidden', 'k7', 3600000)")
        admin.execute("SELECT delegation_grant('hidden', 'k7', %s, 300000, 0)", [owner(2)])
        admin.execute("CREATE TABLE public.job AS SELECT 'k' || i AS key, i AS shard"
                      " FROM generate_series(5, 6) AS i")
        admin.execute("GRANT SELECT ON public.job TO tenant; ANALYZE")
        admin.execute("SELECT fence_grant_writer('tenant', unnest('{n,s,small}'::text[]))")
        yield admin
    server.sql("DROP DATABASE crowded")
    server.sql("DROP ROLE tenant")


def rows_read(admin, sql, before=None, role="tenant"):
    """(the result, how many rows of Fence's tables and indexes the second run reads)"""
    with admin.transaction():
        admin.execute(f"SET LOCAL ROLE {role}")
        if before:
            admin.execute(before)
        admin.execute(sql)
        admin.execute("RESET ROLE")
        [[first]] = admin.execute(READ)
        admin.execute(f"SET LOCAL ROLE {role}")
        result = admin.execute(sql).fetchall()
        admin.execute("RESET ROLE")
        [[second]] = admin.execute(READ)
    return result, second - first


@pytest.mark.parametrize("sql, wanted", [
    ("SELECT shard_of('small', 'k') < 2", [(True,)]),
    ("SELECT * FROM delegation_waiters", []),
    ("SELECT * FROM fence_holders", []),
    ("SELECT seq FROM fence_history WHERE namespace = 'n' AND key = 'k7' ORDER BY seq", [(1,)]),
    ("SELECT key FROM fence_history JOIN public.job USING (key) ORDER BY 1", [("k5",), ("k6",)]),
    *((f"SELECT key FROM {view} {clause}", wanted)
      for view, ns in (("fence_leases", "namespace"), ("delegations", "scope"))
      for clause, wanted in (
          (f"WHERE {ns} = 'n' AND key = 'k7'", [("k7",)]),
          (f"WHERE {ns} = 'hidden'", []),
          ("WHERE key = 'k7'", [("k7",)]),
          (f"WHERE {ns} = 'n' AND key IN ('k5', 'k7', 'none') ORDER BY key", [("k5",), ("k7",)]),
          (f"WHERE {ns} = 'n' AND key LIKE 'k1999%'", [("k1999",)]),
          (f"JOIN public.job USING (key) WHERE {ns} = 'n' ORDER BY 1", [("k5",), ("k6",)]))),
    ("SELECT key FROM fence_leases WHERE namespace = 'n' ORDER BY key DESC LIMIT 1", [("k999",)]),
    *((f"SELECT shard, address FROM shard_assignments {clause}", [(i, "host0") for i in shards])
      for clause, shards in (
          ("WHERE space = 's' AND shard = 7", [7]),
          ("WHERE space = 's' AND shard IN (7, -1, 9)", [7, 9]),
          ("WHERE space = 's' AND shard >= 4294967296", []),
          ("WHERE space = 's' AND shard < 2::smallint AND (shard, epoch) > (0, 9)", [1]),
          ("WHERE shard = 7", [7]),
          ("WHERE space = 's' ORDER BY shard DESC LIMIT 2", [MANY - 1, MANY - 2]),
          ("JOIN public.job USING (shard) WHERE space = 's' ORDER BY 1", [5, 6]))),
    ("SELECT address, shards FROM executors WHERE space = 'small'", [("host", 2)]),
    ("SELECT space FROM executors WHERE space = 'hidden'", []),
    ("SELECT shard_space FROM fence_namespaces WHERE namespace IN ('s', 'other7')", [("s",)]),
])
def test_a_query_reads_what_it_names(admin, sql, wanted):
    result, read = rows_read(admin, sql)
    assert result == wanted and read < FEW


@pytest.mark.parametrize("assertion, wanted", [
    (f"fence_assert('n', 'mine', 1, '{owner(1)}')", ("n", "mine", None, None, "current")),
    (f"fence_assert_shard('small', 1, 0, '{owner(1)}')", (None, None, "small", 1, "current"))])
def test_holders_are_found_by_their_locks(admin, assertion, wanted):
    result, read = rows_read(admin, "SELECT namespace, key, space, shard, state FROM fence_holders",
                             f"SELECT {assertion}")
    assert result == [wanted] and read < FEW


@pytest.mark.parametrize("view", ["fence_leases", "delegations", "shard_assignments", "executors",
                                  "fence_namespaces", "fence_history"])
def test_a_reader_sees_nothing_hidden_and_takes_no_predicate_lock(admin, view):
    seen = []
    admin.add_notice_handler(note := lambda notice: seen.append(notice.message_primary))
    with admin.transaction(force_rollback=True):
        admin.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        admin.execute("CREATE FUNCTION public.leak(text) RETURNS boolean LANGUAGE plpgsql COST 1e-9"
                      " AS $$BEGIN RAISE NOTICE '%', $1; RETURN true; END$$")
        admin.execute("SET LOCAL ROLE tenant")
        [[count]] = admin.execute(f"SELECT count(*) FROM {view} AS v WHERE public.leak(v::text)")
        assert not admin.execute("SELECT FROM pg_locks WHERE mode = 'SIReadLock'").fetchall()
    admin.remove_notice_handler(note)
    assert len(seen) == count > 0
    assert not [row for row in seen if row.startswith(("(hidden", "(other"))]


def test_leases_and_locks_are_shown_as_they_are_now(admin):
    both = ("SELECT key FROM fence_leases WHERE key = 'new'"
            " UNION ALL SELECT key FROM delegations WHERE key = 'new'")
    with psycopg.connect(admin.info.dsn, autocommit=True) as other, admin.transaction():
        admin.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        assert admin.execute(both).fetchall() == []
        other.execute("SELECT fence_acquire('n', 'new')")
        other.execute("SELECT delegation_grant('n', 'new', %s, 60000, 0)", [owner(3)])
        assert admin.execute(both).fetchall() == [("new",), ("new",)]


def test_they_can_be_part_of_a_parallel_query(admin):
    joined = ("SELECT count(*) FROM public.job JOIN fence_leases AS l USING (key)"
              " JOIN delegations AS d USING (key) WHERE key = 'k5'")
    with admin.transaction():
        for name in ("parallel_setup_cost", "parallel_tuple_cost", "min_parallel_table_scan_size"):
            admin.execute(f"SET LOCAL {name} = 0")
        assert "Gather" in str(admin.execute(f"EXPLAIN {joined}").fetchall())
        assert admin.execute(joined).fetchone() == (1,)


def test_the_doctor_reads_each_shard_a_few_times(admin):
    _, read = rows_read(admin, "SELECT * FROM fence_internal.shard_faults()", role="postgres")
    assert read < 10 * MANY


def test_another_namespace_for_a_role_writes_no_catalog(admin):
    written = ("SELECT sum(n_tup_upd) FROM pg_stat_xact_all_tables"
               " WHERE relname IN ('pg_proc', 'pg_class', 'pg_namespace')")
    with admin.transaction(force_rollback=True):
        [[before]] = admin.execute(written)
        admin.execute("SELECT fence_grant_writer('tenant', 'one more')")
        assert admin.execute(written).fetchone() == (before,)
        admin.execute("REVOKE EXECUTE ON FUNCTION shard_of(text, text) FROM tenant")
        admin.execute("SELECT fence_grant_writer('tenant', 'one more')")
        admin.execute("SET LOCAL ROLE tenant")
        assert admin.execute("SELECT shard_of('small', 'k') < 2").fetchone() == (True,)


@pytest.mark.parametrize("mark", ["SAFE", "RESTRICTED"])
def test_every_view_and_read_works_in_a_function_of_a_parallel_plan(server, mark):
    server.sql("DROP DATABASE IF EXISTS parallel")
    server.sql("CREATE DATABASE parallel")
    with server.connect(dbname="parallel", options="-c search_path=public,fence") as db:
        db.execute("CREATE EXTENSION fence; SET fence.recall_grace = 60000")
        db.execute("SELECT fence_acquire('n', 'k', 600000)")
        db.execute("SELECT delegation_grant('n', 'k', %s, 60000, 0)", [owner(1)])
        db.execute("SELECT delegation_recall('n', 'k')")
        db.execute(f"""CREATE FUNCTION count_of(source text, OUT n bigint) STABLE PARALLEL {mark}
          LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SELECT count(*) FROM ' || source INTO n; END$$""")
        sources = [name for name, in db.execute(
            "SELECT relname FROM pg_class WHERE relnamespace = 'fence'::regnamespace")]
        sources += [f"delegation_pending('{owner(1)}')", "fence_doctor()", "fence_verify()",
                    "oplog_read('n', 'k')", "oplog_keys('n')", "fence_capabilities()"]
        counts = "SELECT source, count_of(source) FROM unnest(%s::text[]) AS source"
        serial = db.execute(counts, [sources]).fetchall()
        db.execute("SELECT set_config(name, 'on', false) FROM pg_settings"
                   " WHERE name IN ('force_parallel_mode', 'debug_parallel_query')")
        assert db.execute(counts, [sources]).fetchall() == serial
        assert dict(serial)[f"delegation_pending('{owner(1)}')"] == 1
    server.sql("DROP DATABASE parallel")


@pytest.mark.parametrize("view", ["fence_leases", "fence_candidates", "delegations"])
def test_a_parallel_plan_shows_the_same_latest_rows(scene, view):
    reader = scene.connect()
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    scene.ask("SELECT fence.delegation_grant('n', %s, %s, 300000, 0)", scene.key, owner(1))
    for number in 1, 2:
        scene.ask("SELECT fence.fence_campaign('n', %s, %s, 3600000)", scene.key, owner(number))
    rows = ("SELECT jsonb_agg(to_jsonb(v) - 'remaining_ms')"
            f" FROM fence.{view} AS v WHERE key = '{scene.key}'")
    serial = scene.ask(rows, by=reader)
    reader.execute("SELECT set_config(name, 'on', true) FROM pg_settings"
                   " WHERE name IN ('force_parallel_mode', 'debug_parallel_query')")
    assert serial and scene.ask(rows, by=reader) == serial
