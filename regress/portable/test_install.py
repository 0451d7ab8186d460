"""Installing, upgrading and removing the script. A refusal is tested under plain `psql -f`,
which goes on after an error."""
import re

import psycopg
import pytest
import release
from commands import make_variable
from copies import outcome
from portable.sample import (AUDITOR, RELEASES, SUPERUSER, Database, acquire, append, assert_fenced,
                             assert_only_writers_lock, claim, fence_objects, lock, new_database,
                             old_strings, try_lock, writers_at_work)
from release import A, B
from scene import Background, wait_until
from sql_edition import APP, GRANTS, INSTALLER, SqlServer, released_script

each_release = pytest.mark.parametrize("version", RELEASES)
# Only this upgrade runs beside calls.
from_the_last = pytest.mark.parametrize("old", [release.LAST], indirect=True)
NEW_INSTALLATION = True
OPEN = """SELECT oid::regprocedure::text FROM pg_proc
    WHERE pronamespace::regnamespace::text LIKE 'fence%'
      AND has_function_privilege('public', oid, 'EXECUTE')
      AND has_schema_privilege('public', 'fence_internal', 'USAGE') ORDER BY 1"""


@pytest.fixture(scope="module")
def new_objects(sql_server):
    with new_database(sql_server) as new:
        return fence_objects(new.fill())


@pytest.fixture
def empty(sql_server):
    with new_database(sql_server, install=False) as database:
        yield database


@pytest.fixture(params=release.marked(RELEASES))
def old(sql_server, request):
    with new_database(sql_server, version=request.param) as database:
        database.version = request.param
        yield database.fill(request.param)


def install(database, user=INSTALLER, **variables):
    return database.psql(user, database.server.script, **variables)


def assert_unchanged(database, words, user=INSTALLER):
    before = database.dump()
    printed = install(database, user)
    assert printed.count("ERROR:") <= 1 and all(word in printed for word in words), printed
    assert database.dump() == before


def test_a_second_run_changes_nothing(empty):
    empty.server.install(empty.name)
    empty.fill()
    for user in (INSTALLER, APP, "auditor", SUPERUSER):
        assert_unchanged(empty, ["NOTICE", "is already installed"], user)
    for version, words in (("0.100.0", "NOTICE:  00000"), ("0.1.0", "ERROR:  ZF012")):
        empty.execute(INSTALLER, "CREATE OR REPLACE FUNCTION fence.fence_version() RETURNS text"
                                 f" LANGUAGE sql AS $$SELECT '{version}'$$")
        assert_unchanged(empty, [words, version])


@pytest.mark.long(but="upgraded")
@each_release
@pytest.mark.parametrize("upgraded", [False, True], ids=["as_released", "upgraded"])
def test_the_dump_of_a_release_restores_whole_and_is_fenced(empty, version, upgraded, tmp_path):
    empty.execute(SUPERUSER, AUDITOR)
    dump = release.unpack_dump(release.PORTABLE, version, tmp_path)
    assert empty.psql(INSTALLER, dump, "-o", "/dev/null") == ""
    if upgraded:
        assert install(empty) == ""
        assert [empty.ask(APP, call("o-1")) for call in (lock, try_lock)] == ["ZF007"] * 2
    assert empty.ask(APP, claim("o-1", 8, B)) == "ZF007"
    empty.execute(INSTALLER, "SELECT fence_adopt(); SELECT fence_lineage_accept()")
    empty.assert_as_recorded(version)
    if upgraded and version not in release.SERVED:
        tables = empty.rows(INSTALLER, "SELECT 'table public.' || relation FROM fence_protected")
        assert sorted((one[1],) for one in empty.findings()) == sorted(tables)
        assert all("triggers of an earlier release" in one[2] for one in empty.findings())
        empty.repair()
    assert empty.findings() == []
    assert empty.ask(APP, claim("o-1", 8, B)) == 12
    assert_fenced(empty, 8, B)


@pytest.mark.parametrize("old, user", [
    *((version, INSTALLER) for version in RELEASES),
    *(pytest.param(*one.values, SUPERUSER, marks=one.marks) for one in release.marked(RELEASES))],
    indirect=["old"])
def test_an_upgraded_database_equals_a_new_one_and_its_owners_go_on(old, user, new_objects):
    old.execute(INSTALLER, f"ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO {APP}")
    assert_unchanged(old, ["42501", f"connect as role {INSTALLER}"], APP)
    assert install(old, user) == ""
    old.assert_as_recorded(old.version)
    # The upgrade leaves these out while a closed session's process is still exiting.
    old.execute(user, "SELECT fence_internal.add_primary_keys()")
    assert fence_objects(old) == new_objects != ""
    assert_unchanged(old, ["NOTICE", "is already installed"])
    assert_fenced(old)
    assert_only_writers_lock(old)


@from_the_last
def test_an_upgrade_does_not_wait_for_an_owners_open_transaction(old):
    with old.connect(APP) as paused:
        paused.execute("BEGIN; SELECT oplog_read('orders', 'leased'); TABLE job;"
                       + append("leased", 8, A, 1))
        assert paused.execute(acquire("leased")).fetchone()[0]["owned"] is False
        paused.execute(f"SELECT fence_renew('orders', 'leased', 8, '{A}'),"
                       " fence_evict('orders', 'leased', 8, %s)", [A])
        assert install(old, PGOPTIONS="-c lock_timeout=5s") == ""
        paused.execute("COMMIT")
    assert old.ask(APP, append("leased", 8, A, 2)) == 2
    assert_fenced(old)


@pytest.mark.parametrize("version", release.marked(RELEASES))
def test_the_script_of_a_release_takes_this_one_for_later(empty, version):
    empty.server.install(empty.name)
    before = empty.dump()
    printed = empty.psql(INSTALLER, released_script(version))
    # The first edition refuses every version but its own.
    assert ("ERROR:  ZF012" if version == RELEASES[0] else "NOTICE:  00000") in printed
    assert empty.dump() == before


@pytest.mark.parametrize("version, replaced", [("0.5.0", ["fence_candidates"]), (release.LAST, [])])
def test_an_upgrade_waits_only_for_readers_of_a_view_that_changes(sql_server, version, replaced):
    """Every view of a namespace reads `readable`. With that one lock, no reader can deadlock."""
    locked = """SELECT relname FROM pg_locks JOIN pg_class AS c ON c.oid = relation
        WHERE pid = pg_backend_pid() AND mode = 'AccessExclusiveLock' AND relkind = 'v'
          AND (relnamespace = 'fence'::regnamespace OR %s) ORDER BY 1"""
    with new_database(sql_server, version=version) as old, old.connect(INSTALLER) as db:
        db.execute("BEGIN; SELECT FROM oplog_status")
        assert "lock timeout" in install(old, PGOPTIONS="-c lock_timeout=100ms")
        db.execute(sql_server.script.read_text())
        assert [name for name, in db.execute(locked, [False])] == replaced
        if version == release.LAST:
            assert db.execute(locked, [True]).fetchall() == [("readable",)]


def test_an_upgrade_gives_public_its_whole_list_and_no_more(old):
    """A restore without privileges leaves EXECUTE on all functions, but no USAGE on the schemas."""
    everything = "ALL FUNCTIONS IN SCHEMA fence, fence_internal"
    with new_database(old.server) as new, new_database(old.server, version=old.version) as restored:
        old.execute(INSTALLER, f"REVOKE ALL ON {everything} FROM PUBLIC")
        restored.execute(INSTALLER, f"GRANT ALL ON {everything} TO PUBLIC;"
                                    " REVOKE ALL ON SCHEMA fence_internal FROM PUBLIC")
        assert install(old) == install(restored) == ""
        assert old.rows(SUPERUSER, OPEN) == new.rows(SUPERUSER, OPEN) != []
        assert restored.rows(SUPERUSER, OPEN) == new.rows(SUPERUSER, OPEN)


@pytest.mark.long(but="definer")
@pytest.mark.parametrize("version", [None, release.LAST])
@pytest.mark.parametrize("way", ["set role", "definer"])
def test_it_runs_with_the_installers_privileges_alone(sql_server, version, way):
    script = sql_server.script.read_text()
    sql_server.sql(f"CREATE ROLE deployer LOGIN NOINHERIT IN ROLE {INSTALLER}")
    with new_database(sql_server, False, version) as database, new_database(sql_server) as usual:
        database.execute(INSTALLER, "CREATE FUNCTION migrate(script text) RETURNS void SECURITY"
                                    " DEFINER LANGUAGE plpgsql AS 'BEGIN EXECUTE script; END'")
        with database.connect("deployer") as db:
            for _ in range(2):
                if way == "definer":
                    db.execute("SELECT migrate(%s)", [script])
                else:
                    db.execute(f"SET ROLE {INSTALLER}; {script}")
                    assert db.execute("SELECT current_user").fetchone() == (INSTALLER,)
        database.execute(INSTALLER, GRANTS)
        assert fence_objects(database) == fence_objects(usual)
    sql_server.sql("DROP ROLE deployer")


def test_the_triggers_of_a_release_follow_the_new_settings(old):
    assert install(old) == ""
    update = "UPDATE job SET v = {} RETURNING v".format
    old.execute(INSTALLER, f"BEGIN; SELECT fence_override('job'); {update(5)}; COMMIT")
    assert old.ask(APP, update(5)) == "ZF005"
    old.execute(INSTALLER, """SELECT fence_protect_columns('job', '["v"]')""")
    assert [old.ask(APP, update(v)) for v in (5, 6)] == [5, "ZF005"]
    assert_fenced(old)


def test_the_last_releases_triggers_admit_open_inserts_at_once_beside_a_held_key(sql_server):
    insert = "INSERT INTO queue SELECT generate_series(1, 9)"
    with new_database(sql_server, version=release.LAST) as old, old.connect(SUPERUSER) as db:
        old.execute(INSTALLER, """CREATE TABLE queue(id int NOT NULL);
            SELECT fence_protect('queue', 'n', '["id"]');
            SELECT fence_protect_columns('queue', NULL, 'anyone')""")
        assert install(old) == ""
        db.execute(f"SET track_functions = pl; BEGIN; SELECT fence_lock('n', 1); {insert}")
        assert db.execute("SELECT FROM pg_stat_xact_user_functions"
                          " WHERE funcname = 'check_row'").fetchall() == []
        db.execute("COMMIT")
        assert old.ask(INSTALLER, "DELETE FROM queue") == "ZF005"


def test_the_doctor_reports_a_table_that_was_dropped_before_the_upgrade(old):
    old.execute(INSTALLER, "DROP TABLE job")
    assert install(old) == ""
    assert "no longer exists" in str(old.findings())


def test_an_upgrade_keeps_what_users_have_made_and_granted(old):
    own = f"""
        CREATE VIEW report AS SELECT *, fence_version(), fence_fingerprint('{A}') FROM oplog_status;
        CREATE INDEX by_key ON job(fence_key(id, v));
        CREATE FUNCTION fence.tell() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
        CREATE TRIGGER tell AFTER INSERT ON fence_internal.entry EXECUTE FUNCTION tell();
        CREATE TRIGGER tell BEFORE UPDATE ON job FOR EACH ROW
          WHEN (fence_key(NEW.id) <> '') EXECUTE FUNCTION tell();
        GRANT EXECUTE ON FUNCTION fence_version TO PUBLIC;
        REVOKE EXECUTE ON FUNCTION fence_acquire(text, text, bigint, bigint) FROM {APP}"""
    old.execute(INSTALLER, own)
    assert install(old) == ""
    # An upgrade leaves the triggers of protected tables, since replacing them would block readers.
    old.execute(INSTALLER, "SELECT fence_protect(relation, namespace, to_jsonb(key_columns), key)"
                           " FROM fence_protected")
    with new_database(old.server) as new:
        new.fill(old.version).execute(INSTALLER, own)
        assert fence_objects(old, "(fence*|public)") == fence_objects(new, "(fence*|public)")
    assert old.ask(INSTALLER, "SELECT fence_version FROM report") == make_variable("VERSION")[0]


@pytest.mark.parametrize("level", ["read\\ committed", "serializable"])
@pytest.mark.parametrize("version", [None, release.LAST])
def test_of_two_at_once_the_second_waits_and_finds_it_done(sql_server, version, level):
    with new_database(sql_server, False, version) as database, database.connect(INSTALLER) as first:
        first.execute("BEGIN")
        first.execute(sql_server.script.read_text())
        assert first.execute("SHOW search_path").fetchone() == ("public,fence",)
        second = Background(
            lambda: install(database, PGOPTIONS=f"-c default_transaction_isolation={level}"))
        wait_until(lambda: sql_server.sql("SELECT 1 FROM pg_locks WHERE NOT granted"))
        first.execute("COMMIT")
        assert "already installed" in second.get()
        assert database.ask(INSTALLER, claim("k", 1, A)) is None


@from_the_last
def test_several_upgrade_at_once_and_writers_notice_nothing(old):
    with writers_at_work(old) as errors:
        printed = [one.get() for one in [Background(install, old) for _ in range(4)]]
    assert printed.count("") == 1 and sum("already installed" in one for one in printed) == 3
    assert set(errors) == {"ZF001"}


@pytest.mark.expects_in_log("fence terminated process")
@from_the_last
def test_a_call_in_progress_ends_with_the_new_functions(old):
    with old.connect(APP) as paused, old.connect(INSTALLER) as upgrade, \
            old.connect(APP) as successor, old.connect(SUPERUSER) as observer:
        upgrade.execute("SELECT fence_config('evict_after', 3000)")
        upgrade.execute("BEGIN;" + old.server.script.read_text())
        paused.execute("BEGIN;" + append("o-1", 7, A, 13))
        successor.execute(claim("o-1", 8, B))
        paused.execute("SELECT")  # its 3 s begin after the successor's slow first call
        evicting = Background(outcome, successor, f"SELECT fence_evict('orders', 'o-1', 8, '{B}')")
        wait_until(lambda: outcome(observer, "SELECT count(*) FROM pg_stat_activity"
                                             " WHERE wait_event = 'PgSleep'"))
        upgrade.execute("COMMIT")
        assert evicting.get() == 1
        paused.close()


@from_the_last
def test_tries_of_an_acquire_go_on_and_a_view_passes_its_snapshot_to_them(old):
    def blocked(db, sql):
        call = Background(lambda: db.execute(sql).fetchone()[0])
        wait_until(lambda: outcome(rival, "SELECT count(*) FROM pg_locks WHERE NOT granted"))
        return call

    owned = "try_fence_acquire('orders', '{}', 0, {}) -> 'owned'".format
    old.execute(INSTALLER, f"""SELECT fence_config('evict_after', 3600000);
        CREATE VIEW due AS SELECT {owned("due", 0)} WHERE pg_advisory_xact_lock(7) IS NOT NULL;
        CREATE FUNCTION poll() RETURNS jsonb LANGUAGE plpgsql
          AS $$BEGIN RETURN {owned("polled", 0)}; END$$;
        GRANT SELECT ON due TO {APP}""")
    with old.connect(APP) as worker, old.connect(APP) as poller, old.connect(APP) as waiter, \
            old.connect(APP) as rival:
        worker.execute("PREPARE due AS TABLE due; EXECUTE due")
        poller.execute("BEGIN; SELECT poll()")
        waiting = blocked(waiter, f"SELECT {owned('polled', 3600000)}")
        assert install(old) == ""
        assert outcome(poller, "SELECT poll()") is True
        poller.execute("COMMIT")
        assert waiting.get() is True

        rival.execute("SELECT pg_advisory_lock(7)")
        outdated = blocked(worker, "EXECUTE due")
        rival.execute(f"{acquire('due')}; SELECT pg_advisory_unlock(7)")
        assert (outdated.get(), outcome(worker, "EXECUTE due")) == (False, True)


def test_no_stored_definition_lists_a_catalogs_columns_or_needs_pg_stat_activity(old):
    """Either would stop an upgrade to another major version, the second at Azure."""
    found = """SELECT name FROM (
        SELECT proname, pg_get_function_sqlbody(oid), pronamespace FROM pg_proc UNION ALL
        SELECT relname, pg_get_viewdef(oid), relnamespace FROM pg_class) AS o(name, text, schema)
        WHERE schema::regnamespace::text LIKE 'fence%' AND text ~ '[(]oid, |pg_stat_activity'"""
    if old.version == "0.2.0":
        assert sorted(old.rows(INSTALLER, found)) == [("fence_holders",), ("table_fault",)]
    assert install(old) == ""
    assert old.rows(INSTALLER, found) == []


def test_every_update_and_delete_has_a_where_clause(sql_server):
    """Some providers load the module safeupdate, which refuses the others."""
    bodies = sql_server.sql("SELECT prosrc FROM pg_proc WHERE pronamespace"
                            " IN ('fence'::regnamespace, 'fence_internal'::regnamespace)")
    writes = re.findall(r"\b(?:DELETE FROM|UPDATE) fence_internal[^;]*", bodies)
    assert len(writes) > 20 and [one for one in writes if "WHERE" not in one] == []


def test_refusals_change_nothing(empty, sql_server):
    assert_unchanged(empty, ["42501", "CREATE on it"], APP)
    for schema in ("fence", "fence_internal"):
        empty.execute(SUPERUSER, f"CREATE SCHEMA {schema} AUTHORIZATION {APP}")
        assert_unchanged(empty, ["ZF012", "already exists"])
        empty.execute(SUPERUSER, f"DROP SCHEMA {schema}")
    sql_server.sql(f"CREATE DATABASE latin OWNER {INSTALLER} ENCODING 'LATIN1' LOCALE 'C'"
                   " TEMPLATE template0")
    assert_unchanged(Database(sql_server, "latin"), ["ZF012", "has encoding LATIN1"])
    sql_server.sql("DROP DATABASE latin")


def test_neither_edition_installs_over_the_other():
    with SqlServer(extension=True) as server:
        database = Database(server)
        before = database.dump()
        with pytest.raises(psycopg.Error, match="has the SQL edition") as refusal:
            database.execute(SUPERUSER, "CREATE EXTENSION IF NOT EXISTS fence")
        assert refusal.value.sqlstate == "ZF012"
        assert (server.build / "pg" / refusal.value.diag.message_hint.split()[1]).is_file()
        assert database.dump() == before

        for version in (*release.VERSIONS, None):
            with new_database(server, install=False) as other:
                other.execute(SUPERUSER, release.create_extension(server, version))
                for user in (INSTALLER, SUPERUSER):
                    assert_unchanged(other, ["ZF012", "has the extension fence"], user)


def test_the_installers_session_and_default_privileges_leave_no_trace(empty, sql_server):
    empty.execute(INSTALLER, "".join(
        f"ALTER DEFAULT PRIVILEGES GRANT ALL ON {kind} TO {APP}, PUBLIC;"
        for kind in ("TABLES", "SEQUENCES", "FUNCTIONS", "SCHEMAS")) + """
        CREATE DOMAIN text AS integer;
        CREATE FUNCTION format(pg_catalog.text, VARIADIC pg_catalog.text[]) RETURNS int
          RETURN 1 / 0;
        CREATE TABLE pg_proc()""")
    settings = ("search_path=public,pg_catalog", old_strings(empty.server),
                "backslash_quote=off", "array_nulls=off", "transform_null_equals=on",
                "quote_all_identifiers=on", "bytea_output=escape", "DateStyle=German",
                "IntervalStyle=sql_standard", "default_transaction_isolation=serializable")
    assert install(empty, PGCLIENTENCODING="SJIS",
                   PGOPTIONS=" ".join(f"-c {one}" for one in settings)) == ""
    empty.execute(INSTALLER, "DROP DOMAIN public.text; DROP FUNCTION public.format;" + GRANTS)
    with new_database(sql_server) as usual:
        assert fence_objects(empty) == fence_objects(usual) != ""


def test_dropping_the_schemas_removes_all_of_it(empty):
    empty.server.install(empty.name)
    empty.fill().execute(INSTALLER, "DROP SCHEMA fence, fence_internal CASCADE")
    assert [line for line in empty.dump() if "fence" in line] == []
    assert empty.ask(APP, "UPDATE job SET v = 2 RETURNING v") == 2
    empty.execute(INSTALLER, "DROP TABLE job, part, \"Lea'der\"")
    empty.server.install(empty.name)
    assert empty.ask(APP, append("o-1", 7, A, 13)) == "ZF003"
    assert_fenced(empty.fill())
