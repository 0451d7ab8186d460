"""A protected table under pg_partman, with the statements of the manual."""
import psycopg
import pytest
from portable.neighbours.checks import about_tables, printed, require
from portable.sample import SUPERUSER, claim
from release import A
from scene import Background, wait_until
from sql_edition import APP, INSTALLER

pytestmark = pytest.mark.long

# pg_partman stays `premake` days ahead of the newest row, so each day's row stands in for a clock.
SET_UP = f"""
    CREATE TABLE event(id text NOT NULL, at timestamptz NOT NULL) PARTITION BY RANGE (at);
    ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO {APP};
    GRANT SELECT, INSERT, UPDATE, DELETE ON event TO {APP};
    SELECT partman.create_parent('public.event', 'at', 'native', 'daily', p_premake => 1,
      p_start_partition => '2100-01-01');
    SELECT partman.create_partition_time('public.event', '{{2100-01-01, 2100-01-02}}');
    SELECT fence_protect('event', 'orders', '["id"]')"""
PARTITIONS = "SELECT relid::text FROM pg_partition_tree('event') WHERE isleaf"
MAINTAIN = "SELECT partman.run_maintenance()"


@pytest.fixture(name="database")
def under_partman(customer):
    require(customer.server, "pg_partman")
    customer.execute(SUPERUSER, f"""
        CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman;
        GRANT ALL ON SCHEMA partman TO {INSTALLER};
        GRANT ALL ON ALL TABLES IN SCHEMA partman TO {INSTALLER}""")
    customer.execute(INSTALLER, SET_UP)
    assert about_tables(customer) == []
    return customer


def insert(table, day):
    return f"INSERT INTO {table} VALUES ('k', date '2100-01-01' + {day})"


def write(database, day):
    database.execute(APP, f"BEGIN; {claim('k', 1, A)}; {insert('event', day)}; COMMIT")


def partitions(database):
    return {name for name, in database.rows(INSTALLER, PARTITIONS)}


def test_a_week_of_nights(database):
    old = partitions(database)
    for day in range(1, 8):
        write(database, day)
        before = partitions(database)
        database.execute(INSTALLER, MAINTAIN)
        new, = partitions(database) - before
        assert {database.ask(APP, insert(name, day + 1)) for name in (new, "event")} == {"ZF005"}
        write(database, day + 1)
        for change in f"UPDATE {new} SET at = at", f"DELETE FROM {new}":
            assert database.ask(APP, change) == "ZF005"
        assert [one[:2] for one in about_tables(database)] == (
            [("warning", "table public.event")] if database.edition == "sql" else [])

    if database.edition == "sql":
        (_, _, problem, repair), = about_tables(database)
        assert "TRUNCATE on 7 of its partitions" in problem
        assert repair in printed("tools.md", "run_maintenance")
        database.execute(INSTALLER, f"GRANT TRIGGER ON {new} TO {APP}")
        assert database.ask(APP, repair) == "42501"
        with database.connect(APP) as busy:
            busy.execute(f"BEGIN; SELECT FROM event; LOCK ONLY event, {', '.join(old)}"
                         " IN ROW EXCLUSIVE MODE")
            database.execute(INSTALLER, f"SET lock_timeout = '10s'; {repair}")
        assert about_tables(database) == []
        write(database, 8)
        database.execute(INSTALLER, printed("tools.md", "run_maintenance"))
        assert len(partitions(database) - old) == 8 and about_tables(database) == []
    assert {database.ask(INSTALLER, f"TRUNCATE {name}") for name in partitions(database)} == {
        "ZF005"}


def test_two_repairs_take_turns_and_a_wrong_table_is_refused(database):
    if database.edition != "sql":
        return
    repair = "SELECT fence_internal.protect_partitions({})".format
    write(database, 1)
    database.execute(INSTALLER, MAINTAIN)
    with database.connect(INSTALLER) as first:
        first.execute("BEGIN;" + repair("'event'"))
        second = Background(database.execute, INSTALLER, repair("'event'"))
        wait_until(lambda: database.rows(INSTALLER, "SELECT FROM pg_locks WHERE NOT granted"))
        first.execute("COMMIT")
    assert not isinstance(second.get(), str) and about_tables(database) == []
    database.execute(INSTALLER, "CREATE TABLE other()")
    assert [database.ask(INSTALLER, repair(name))
            for name in ("NULL", "'other'", "'event_default'")] == ["ZF010", "ZF012", "ZF012"]


def test_rows_leave_the_default_partition(database):
    write(database, 30)
    with pytest.raises(psycopg.Error) as refusal:
        database.execute(INSTALLER, "SELECT partman.partition_data_time('public.event')")
    assert refusal.value.sqlstate == "ZF005"
    block = printed("tools.md", "partition_data_time")
    assert [database.server.sql_as(INSTALLER, block, database.name) for _ in "12"] == ["1", "0"]
    assert database.rows(APP, "SELECT tableoid::regclass::text FROM event") == [
        ("event_p2100_01_31",)]
    assert database.ask(APP, "DELETE FROM event") == "ZF005"


@pytest.mark.expects_in_log("statement weakens a protected table")
@pytest.mark.parametrize("keeps_table", [False, True])
def test_only_the_guard_stops_retention(database, keeps_table):
    def expire(day):
        database.execute(INSTALLER, f"""
            SELECT partman.create_partition_time('public.event', '{{2000-01-0{day}}}');
            UPDATE partman.part_config SET retention = '1 year',
              retention_keep_table = {keeps_table}""")
        write(database, day)
        return partitions(database)

    before = expire(1)
    database.execute(INSTALLER, MAINTAIN)
    assert before - partitions(database) == {"event_p2000_01_01"}
    assert "error" not in [one[0] for one in about_tables(database)]
    if database.edition == "extension":
        database.execute(SUPERUSER, "SELECT fence_guard_ddl(true)")
        before = expire(2)
        with pytest.raises(psycopg.Error, match="statement weakens a protected table"):
            database.execute(INSTALLER, MAINTAIN)
        assert partitions(database) == before
        database.execute(SUPERUSER, MAINTAIN)
        assert partitions(database) ^ before == {"event_p2000_01_02", "event_p2100_01_04"}
