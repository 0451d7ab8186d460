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
    with psycopg.connect(server.dsn(dbname="crowded"), autocommit=True,
                         options="-c search_path=fence") as admin:
        admin.execute("CREATE EXTENSION fence")
        admin.execute("CREATE ROLE tenant")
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
