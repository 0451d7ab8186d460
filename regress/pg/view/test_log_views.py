"""Each query runs on a view and on a plain table with the same rows and primary key. Both must
return the same rows, and the view must not read many more pages."""
import pytest
from pgserver import Server
from scene import owner

# Loaded as a restore would, with the rows that trims, deletes and puts leave behind when another
# transaction has locked them.
FILL = """
INSERT INTO fence_internal.record(namespace, key, hash, epoch, writer, deleted_at, tail_at_claim,
  trimmed, born, timeline, lineage)
SELECT ns, 'k' || i, fence_internal.record_hash(ns, 'k' || i), 3, seed.writer,
  CASE WHEN i = 13 THEN now() END, -1, CASE i WHEN 7 THEN 0 WHEN 8 THEN 9 ELSE -1 END, 2,
  seed.timeline, seed.lineage
FROM (VALUES ('a', 8000), ('b', 50), ('hidden', 8000), ('z', 50)) AS n(ns, keys),
  generate_series(1, keys) AS i, fence_internal.record AS seed;
INSERT INTO fence_internal.entry
SELECT idx, CASE idx WHEN 1 THEN -1 ELSE 3 END, namespace, key, (key || idx)::bytea
FROM fence_internal.record, generate_series(0, CASE key WHEN 'k1' THEN 6000 ELSE 1 END) AS idx
UNION ALL SELECT 5, 1, 'a', 'k5', 'of an earlier generation';
INSERT INTO fence_internal.value
SELECT namespace, key, 'v' || i, 3, CASE WHEN i <> 2 THEN key::bytea END
FROM fence_internal.record, generate_series(1, CASE key WHEN 'k1' THEN 6000 ELSE 1 END) AS i
UNION ALL VALUES ('a', 'k1', 'v1', 2, 'replaced'::bytea), ('a', 'k1', 'v2', 2, 'removed'),
  ('a', 'k1', 'V', 2, 'of the previous owner'), ('a', 'k1', 'w', 1, 'of an earlier generation');

CREATE SCHEMA plain;
CREATE TABLE plain.oplog_entries AS
SELECT namespace, key, idx, nullif(e.epoch, -1) AS epoch, payload
FROM fence_internal.record AS r JOIN fence_internal.entry AS e USING (namespace, key)
WHERE deleted_at IS NULL AND idx > trimmed AND e.epoch <> 1 AND namespace IN ('a', 'b', 'z');
CREATE TABLE plain.fenced_values AS
SELECT * FROM (
  SELECT DISTINCT ON (1, 2, 3) namespace, key, name COLLATE "default", v.epoch, value
  FROM fence_internal.record JOIN fence_internal.value AS v USING (namespace, key)
  WHERE deleted_at IS NULL AND v.epoch <> 1 AND namespace IN ('a', 'b', 'z')
  ORDER BY 1, 2, 3, 4 DESC) AS newest
WHERE value IS NOT NULL;
CREATE TABLE plain.oplog_status AS
SELECT namespace, key, r.epoch, fence.fence_fingerprint('{writer}') AS writer,
  min(idx) AS first_idx, nullif(greatest(max(idx), trimmed), -1) AS last_idx, count(idx) AS length,
  deleted_at IS NOT NULL AS deleted
FROM fence_internal.record AS r LEFT JOIN plain.oplog_entries USING (namespace, key)
WHERE namespace IN ('a', 'b', 'z') GROUP BY 1, 2;
CREATE TABLE plain.oplog_metadata AS
SELECT namespace, key, epoch, writer FROM plain.oplog_status WHERE NOT deleted;
ALTER TABLE plain.oplog_entries ADD PRIMARY KEY (namespace, key, idx);
ALTER TABLE plain.fenced_values ADD PRIMARY KEY (namespace, key, name);
ALTER TABLE plain.oplog_status ADD PRIMARY KEY (namespace, key);
ALTER TABLE plain.oplog_metadata ADD PRIMARY KEY (namespace, key);
CREATE TABLE job AS SELECT i AS id, 'k' || i AS key FROM generate_series(5, 24) AS i;
INSERT INTO job VALUES (25, NULL);

GRANT USAGE ON SCHEMA plain TO view_tenant;
GRANT ALL ON ALL TABLES IN SCHEMA plain, public TO view_tenant;
SELECT fence.fence_grant_writer('view_tenant', ns) FROM unnest('{{a,b,z}}'::text[]) AS ns;
"""

# A collation that sorts 'k1' before 'K2', unlike the index, if the server has one.
WORDS = """SELECT coalesce(to_regcollation('"en-x-icu"'), to_regcollation('"en_US"'), '"POSIX"')"""

LOG = "namespace = 'a' AND key = 'k1'"
TWENTY_KEYS = tuple(f"k{number}" for number in range(20, 40))
SEARCHES = [
    f"SELECT * FROM oplog_entries WHERE {LOG} AND idx = 3000",
    f"SELECT * FROM oplog_entries WHERE {LOG} AND idx IN (4000, 77, 4000, NULL)",
    f"SELECT * FROM oplog_entries WHERE {LOG} AND 2990 < idx AND idx <= 3000::smallint",
    f"SELECT * FROM oplog_entries WHERE {LOG} ORDER BY idx DESC LIMIT 10",
    f"SELECT min(idx), max(idx) FROM oplog_entries WHERE {LOG}",
    f"SELECT * FROM oplog_entries WHERE {LOG} AND idx = (SELECT max(id) FROM job)",
    "SELECT * FROM oplog_entries WHERE namespace = 'a' AND key IN ('k5', 'k7', 'k8', 'k13')",
    "SELECT * FROM oplog_entries WHERE namespace = 'a' AND key = 'k7' AND idx < 9",
    "SELECT * FROM oplog_entries WHERE namespace = 'a' AND key = repeat('k', 2000)",
    "SELECT * FROM oplog_entries WHERE namespace = 'hidden' AND key = 'k5'",
    "SELECT * FROM oplog_entries WHERE namespace = 'a' AND key IN (SELECT key FROM job)",
    "SELECT e.* FROM job, LATERAL (SELECT * FROM oplog_entries WHERE namespace = 'a'"
    " AND key = job.key ORDER BY idx DESC LIMIT 1) AS e",
    f"SELECT first_idx, last_idx FROM oplog_status WHERE {LOG}",
    "SELECT * FROM oplog_status WHERE namespace = 'a' AND key IN ('k5', 'k7', 'k8', 'k13')",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND key = ANY ('{k5,k77,k13,none}')",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND (key = 'k5' OR key = 'k77')",
    "SELECT * FROM oplog_metadata WHERE (namespace, key) IN (('a', 'k5'), ('hidden', 'k5'),"
    " ('z', 'k6'))",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND key LIKE 'k777%'",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND key ~ '^k777[0-4]'",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND key BETWEEN 'k7770' AND 'k778'",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND key = 'k5'::name",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND key IS NULL",
    "SELECT * FROM oplog_metadata WHERE namespace = 'a' AND key > 'k5' ORDER BY key LIMIT 5",
    "SELECT * FROM oplog_metadata WHERE (namespace, key) > ('a', 'k998') ORDER BY 1, 2 LIMIT 5",
    "SELECT * FROM oplog_metadata ORDER BY namespace DESC, key DESC LIMIT 55",
    "SELECT * FROM job LEFT JOIN oplog_metadata AS m ON m.namespace = 'a' AND m.key = job.key",
    "SELECT * FROM job JOIN oplog_metadata AS m ON m.namespace = 'a' AND m.key = job.key"
    " FOR UPDATE OF job",
    f"SELECT * FROM fenced_values WHERE {LOG} AND name IN ('v1', 'v2', 'v3000', 'V', 'w')",
    f"SELECT * FROM fenced_values WHERE {LOG} AND name = 'v3000'",
    f"SELECT * FROM fenced_values WHERE {LOG} AND name LIKE 'v300%'",
]
# With partitions these read more: the estimates come from one partition, and all are read in turn.
UNPARTITIONED = [
    f"SELECT * FROM oplog_entries WHERE namespace = 'a' AND idx = 0 AND key IN {TWENTY_KEYS}",
    f"SELECT * FROM oplog_entries WHERE {LOG} AND (idx = 77 OR idx > 5999 OR idx > 5998)",
    "SELECT * FROM oplog_entries ORDER BY namespace DESC, key DESC, idx DESC LIMIT 5",
    "SELECT * FROM oplog_entries WHERE namespace = 'a' AND (key, idx) > ('k1', 5995)"
    " ORDER BY key, idx LIMIT 9",
]
# A plain table needs the namespace to use its index.
WITHOUT_NAMESPACE = [
    "SELECT * FROM oplog_metadata WHERE key IN ('k5', 'k77')",
    "SELECT * FROM oplog_entries WHERE key = 'k1' AND idx = 77",
    "SELECT * FROM oplog_entries WHERE key = 'k5' ORDER BY namespace DESC, idx DESC LIMIT 3",
]
SCANS = [
    *(f"SELECT v::text FROM {view} AS v"
      for view in ("oplog_metadata", "oplog_status", "oplog_entries", "fenced_values")),
    "SELECT * FROM oplog_status WHERE key LIKE '%77' AND (length = 2 OR last_idx = 0)",
    "SELECT count(*) FROM oplog_entries JOIN oplog_metadata USING (namespace, key)",
    f"SELECT name FROM fenced_values WHERE {LOG} AND name < 'v11' ORDER BY name LIMIT 9",
    "SELECT name FROM fenced_values WHERE namespace = 'a' AND ROW(key, name) > ROW('k999', 'v')",
    "SELECT key FROM oplog_metadata WHERE namespace = 'b' AND key < 'K2' COLLATE words",
]


@pytest.fixture(name="server", scope="module")
def without_autovacuum():
    """Autovacuum would change the statistics, and make a measured query read the catalogs again."""
    with Server(conf={"autovacuum": "off"}) as server:
        yield server


@pytest.fixture(name="partitions", scope="module", params=[1, 3])
def entry_partitions(request):
    return request.param


@pytest.fixture(name="tenant", scope="module")
def tenant_connection(server, partitions):
    server.sql("CREATE DATABASE views")
    with server.connect(dbname="views") as connection:
        connection.execute(f"SET fence.entry_partitions = {partitions}; CREATE EXTENSION fence")
        connection.execute("SELECT fence.oplog_metadata_upsert('seed', 'k', 1, %s)", [owner(1)])
        connection.execute("CREATE ROLE view_tenant;" + FILL.format(writer=owner(1)))
        connection.execute(f"CREATE COLLATION words FROM {connection.execute(WORDS).fetchone()[0]}")
        # A sample of all rows makes the plans repeatable.
        connection.execute("SET default_statistics_target = 300")
        connection.execute("ANALYZE; SET ROLE view_tenant; SET jit = off")
        yield connection
    server.sql("DROP DATABASE views")
    server.sql("DROP ROLE view_tenant")


def rows(connection, schema, sql):
    connection.execute(f"SET search_path = {schema}, public")
    found = connection.execute(sql, prepare=False).fetchall()
    return found if "ORDER BY" in sql.rpartition(")")[2] else sorted(found, key=repr)


def plan_of(connection, schema, sql):
    connection.execute(f"SET search_path = {schema}, public")
    return connection.execute(f"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) {sql}",
                              prepare=False).fetchone()[0][0]["Plan"]


def pages(connection, schema, sql):
    plan_of(connection, schema, sql)  # reads the catalogs
    plan = plan_of(connection, schema, sql)
    return plan["Shared Hit Blocks"] + plan["Shared Read Blocks"]


@pytest.mark.long(but="serializable")
@pytest.mark.parametrize("isolation", ["read committed", "serializable"])
def test_views_return_the_rows_of_a_plain_table(tenant, isolation):
    tenant.execute(f"SET default_transaction_isolation = '{isolation}'")
    for sql in SEARCHES + UNPARTITIONED + WITHOUT_NAMESPACE + SCANS:
        assert rows(tenant, "fence", sql) == rows(tenant, "plain", sql), sql


def test_searches_use_the_index(tenant, partitions):
    for sql in SEARCHES + (UNPARTITIONED if partitions == 1 else []):
        # Beside each key's rows, a view reads its ownership record and trim marks.
        assert pages(tenant, "fence", sql) <= 6 * pages(tenant, "plain", sql) + 30, sql
    for sql in WITHOUT_NAMESPACE:
        assert pages(tenant, "fence", sql) <= 60, sql


def sorts(connection, sql):
    """Whether the view's plan sorts. Its rows must be in the plain table's order either way."""
    with connection.transaction(force_rollback=True):
        # A bitmap is then the cheapest path, as it is for a log whose entries lie among others.
        connection.execute("SET LOCAL random_page_cost = 40")
        assert rows(connection, "fence", sql) == rows(connection, "plain", sql), sql
        return "Sort" in plan_of(connection, "fence", sql)["Node Type"]


@pytest.mark.every_build
@pytest.mark.parametrize("direction", ["ASC", "DESC"])
def test_only_one_search_of_one_table_needs_no_sort(tenant, partitions, direction):
    def query(condition, order=f"idx {direction}"):
        return f"SELECT * FROM oplog_entries WHERE {condition} ORDER BY {order}"

    assert not sorts(tenant, query(LOG))
    assert not sorts(tenant, query(f"{LOG} AND idx > 3000"))
    assert sorts(tenant, query(f"({LOG} AND idx > 5990) OR (namespace = 'b' AND key = 'k1'"
                               " AND idx < 9)", f"namespace, key, idx {direction}"))
    # With partitions, the planner prefers one search with a filter.
    assert sorts(tenant, query(f"{LOG} AND (idx > 5900 OR idx < 100)")) or partitions > 1
    across_keys = query("namespace = 'b'", f"key {direction}, idx {direction}")
    assert sorts(tenant, across_keys) == (partitions > 1)


def test_only_logs_that_pass_the_filter_are_counted(tenant):
    sql = "SELECT {} FROM oplog_status WHERE namespace = 'a' AND key LIKE '%777'"
    assert pages(tenant, "fence", sql.format("length")) <= pages(
        tenant, "fence", sql.format("epoch")) + 100


def test_estimates_do_not_show_which_hidden_namespaces_exist(tenant):
    def estimate(namespace):
        sql = f"SELECT * FROM oplog_metadata WHERE namespace = '{namespace}'"
        return plan_of(tenant, "fence", sql)["Plan Rows"]

    assert estimate("hidden") == estimate("absent") < estimate("a") / 100
    with tenant.transaction():
        tenant.execute("SET LOCAL ROLE NONE")
        assert estimate("hidden") > 100 * estimate("absent")


def test_a_generic_plan_takes_each_call_s_parameters(tenant):
    with tenant.transaction():
        tenant.execute("SET LOCAL plan_cache_mode = force_generic_plan")
        sql = ("SELECT payload FROM fence.oplog_entries"
               " WHERE namespace = %s::text AND key = %s::text AND idx = %s::int")
        found = [tenant.execute(sql, values, prepare=True).fetchall() for values in (
            ("a", "k1", 9), ("a", None, 9), ("a", "k7", 0), ("hidden", "k1", 9), ("z", "k7", 1))]
    assert found == [[(b"k19",)], [], [], [], [(b"k71",)]]


def test_a_tenant_pays_little_for_each_namespace_of_other_roles(tenant):
    with tenant.transaction(force_rollback=True):
        tenant.execute("""
            SET LOCAL ROLE NONE;
            INSERT INTO fence_internal.access
            SELECT 'pg_monitor', 'n' || i, true FROM generate_series(1, 4000) AS i;
            INSERT INTO fence_internal.record
            SELECT 'n' || i, key, fence_internal.record_hash('n' || i, key), epoch, writer, NULL,
              -1, -1, born, timeline, lineage
            FROM fence_internal.record, generate_series(1, 4000) AS i WHERE namespace = 'seed';
            SET LOCAL ROLE view_tenant""")
        assert pages(tenant, "fence", "SELECT count(*) FROM oplog_metadata") < 4000 * 12


def test_a_search_starts_after_the_trimmed_entries(tenant):
    sql = f"SELECT idx FROM oplog_entries WHERE {LOG} ORDER BY idx LIMIT 1"
    with tenant.transaction(force_rollback=True):
        tenant.execute("SELECT fence.fenced_drop_prefix('a', 'k1', 3, %s, 5990)", [owner(1)])
        assert rows(tenant, "fence", sql) == [(5991,)]
        assert pages(tenant, "fence", sql) < 20


def test_a_cursor_keeps_its_snapshot_and_not_its_privileges(tenant):
    with tenant.transaction(force_rollback=True):
        tenant.execute("DECLARE c CURSOR FOR SELECT namespace, key, idx FROM fence.oplog_entries"
                       " WHERE key = 'k2' ORDER BY namespace, idx")
        assert tenant.execute("FETCH 1 FROM c").fetchall() == [("a", "k2", 0)]
        tenant.execute("SELECT fence.fenced_drop_prefix('b', 'k2', 3, %s, 1)", [owner(1)])
        tenant.execute("SET LOCAL ROLE NONE; SELECT fence.fence_revoke_writer('view_tenant', 'a');"
                       " SET LOCAL ROLE view_tenant")
        assert tenant.execute("FETCH 2 FROM c").fetchall() == [("b", "k2", 0), ("b", "k2", 1)]


@pytest.mark.parametrize("source", [
    "fence.oplog_entries", "fence.oplog_status AS s WHERE s.length >= 0", "fence.fenced_values",
    "generate_series(1, 8000) AS i, LATERAL (SELECT FROM fence.oplog_entries"
    " WHERE namespace = 'a' AND key = 'k' || i ORDER BY idx LIMIT 1) AS first"])
def test_a_scan_keeps_nothing_for_the_keys_it_has_passed(tenant, source):
    def used():
        return tenant.execute("SELECT sum(used_bytes) FROM pg_backend_memory_contexts"
                              " WHERE name IN ('ExecutorState', 'ExprContext')").fetchone()[0]

    with tenant.transaction(force_rollback=True):
        tenant.execute(f"SET LOCAL ROLE NONE; DECLARE c NO SCROLL CURSOR FOR SELECT FROM {source}")
        tenant.execute("MOVE 10 IN c")
        before = used()
        assert tenant.execute("MOVE ALL IN c").rowcount > 7900
        assert used() - before < 50_000
