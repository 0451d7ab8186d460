"""fence_pin_search_path. conformance/test_conformance.py checks the results of pinned functions."""
import pytest
import release
from copies import outcome
from portable.sample import (RELEASES, SUPERUSER, assert_fenced, fence_objects, new_database,
                             writers_at_work)
from sql_edition import APP, INSTALLER

PIN = "SELECT fence.fence_pin_search_path()"
UNPIN = "SELECT fence.fence_pin_search_path(false)"
# What Supabase's Security Advisor reports as function_search_path_mutable.
UNPINNED = """SELECT oid::regprocedure FROM pg_proc
    WHERE pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
      AND NOT EXISTS (SELECT FROM unnest(proconfig) AS c WHERE starts_with(c, 'search_path='))"""
# The planner must be able to inline these functions and their overloads.
REPORTED = f"{UNPINNED} AND proname NOT IN ('try_fence_acquire', 'try_fence_lock')"
# As a user of an earlier release could do it.
PIN_BY_HAND = f"""DO $$BEGIN EXECUTE (
    SELECT string_agg(format('ALTER FUNCTION %s SET search_path = pg_catalog, pg_temp', oid), ';')
    FROM ({UNPINNED}) AS reported); END$$"""


@pytest.fixture(name="database")
def filled_database(sql_server):
    with new_database(sql_server) as database:
        yield database.fill()


def test_it_pins_every_function_and_can_be_undone(database):
    usual, findings = fence_objects(database), database.findings()
    assert len(database.rows(SUPERUSER, REPORTED)) > 300
    for _ in range(2):
        database.execute(INSTALLER, PIN)
        assert database.rows(SUPERUSER, REPORTED) == []
    assert database.findings() == findings == []
    assert_fenced(database)
    database.execute(INSTALLER, UNPIN)
    assert fence_objects(database) == usual


def test_writers_notice_nothing(database):
    with writers_at_work(database) as errors:
        for statement in (PIN, UNPIN, PIN):
            database.execute(INSTALLER, statement)
    assert set(errors) == {"ZF001"}


@pytest.mark.expects_in_log("open sessions no longer match")
def test_it_names_the_indexes_that_open_sessions_stop_matching(database):
    upsert = "INSERT INTO t VALUES (1) ON CONFLICT (fence_key(n)) DO UPDATE SET n = 1 RETURNING n"
    database.execute(INSTALLER, "CREATE TABLE t(n int); CREATE UNIQUE INDEX i ON t(fence_key(n))")
    for statement in (PIN, UNPIN):
        with database.connect(APP) as db:
            assert outcome(db, upsert) == 1
            printed = database.run(INSTALLER, "psql", "-Xc", statement)[1]
            assert "expressions of public.i\nHINT:  reconnect" in printed
            # From 19 on, ON CONFLICT still matches an expression that has become inlinable.
            stale = 1 if statement == UNPIN and db.info.server_version >= 190000 else "42P10"
            assert (outcome(db, upsert), database.ask(APP, upsert)) == (stale, 1)


def test_it_is_for_the_installer_and_leaves_the_functions_of_users(database):
    database.execute(INSTALLER, """CREATE FUNCTION fence.mine() RETURNS int RETURN 1;
        CREATE FUNCTION fence.mine_too() RETURNS int SET search_path = public RETURN 1""")
    assert database.ask(APP, PIN) == "42501"
    assert database.ask(INSTALLER, "SELECT fence_pin_search_path(NULL)") == "ZF010"
    for statement in (PIN, UNPIN):
        database.execute(INSTALLER, statement)
        assert database.rows(INSTALLER, "SELECT proconfig FROM pg_proc WHERE proname ~ '^mine'"
                                        " ORDER BY proname") == [(None,), (["search_path=public"],)]


@pytest.mark.parametrize("version", release.marked(RELEASES))
def test_an_upgrade_keeps_them_pinned_and_pins_the_new_ones(sql_server, version):
    with new_database(sql_server, version=version) as old, new_database(sql_server) as new:
        old.execute(INSTALLER, f"{PIN_BY_HAND}; CREATE TABLE t AS SELECT 1 AS n;"
                               " CREATE INDEX ON t(fence_key(n))")
        assert old.psql(INSTALLER, sql_server.script) == ""
        assert old.rows(SUPERUSER, REPORTED) == [] and len(old.rows(SUPERUSER, UNPINNED)) == 6
        old.execute(INSTALLER, f"DROP TABLE t; {UNPIN}")
        assert fence_objects(old) == fence_objects(new)
