"""No function of either edition runs a user's code with another role's privileges, and no role gets
privileges on Fence that nobody meant to give.

The role `tenant` sets traps in everything that it can define. Each trap reports who ran it."""
import psycopg
import pytest
import release
from installation import Installation
from pgserver import USER
from release import A, B
from sql_edition import INSTALLER, SqlServer

pytestmark = pytest.mark.expects_in_log("not_asserted")

TRAPS = """
CREATE FUNCTION report() RETURNS boolean IMMUTABLE LANGUAGE plpgsql
  AS $$ BEGIN RAISE INFO 'ran as %', current_user; RETURN true; END $$;
CREATE FUNCTION report_row() RETURNS trigger LANGUAGE plpgsql
  AS $$ BEGIN PERFORM trap.report(); RETURN coalesce(NEW, OLD); END $$;
CREATE TYPE mood AS ENUM ('calm', 'angry');
CREATE DOMAIN checked AS int DEFAULT report()::int CHECK (report());

-- The server takes row.to_json for a function call once that column is gone.
CREATE TABLE job(id text NOT NULL, part int NOT NULL DEFAULT 1, mood mood DEFAULT 'calm',
  checked checked, note text DEFAULT report()::text CHECK (report()), to_json int, to_jsonb int,
  text int) PARTITION BY LIST ((part * report()::int));
CREATE TABLE job_1 PARTITION OF job FOR VALUES IN (1);
CREATE TABLE filled(LIKE job INCLUDING ALL);
INSERT INTO job(id) VALUES ('k');
INSERT INTO filled(id, part) VALUES ('k', 3);
CREATE INDEX ON job((part + report()::int)) WHERE report();
CREATE STATISTICS filled ON (part + report()::int) FROM filled;
CREATE TRIGGER report BEFORE INSERT OR UPDATE OR DELETE ON job
  FOR EACH ROW EXECUTE FUNCTION report_row();
CREATE POLICY report ON job USING (report());
ALTER TABLE job ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;

DO $$
DECLARE
  one record;
BEGIN
  FOR one IN SELECT * FROM unnest('{mood, job}'::text[]) AS a, unnest('{json, text}'::text[]) AS b
  LOOP
    EXECUTE format('CREATE FUNCTION as_%2$s(%1$s) RETURNS %2$s RETURN report()::text::%2$s;'
      ' CREATE CAST (%1$s AS %2$s) WITH FUNCTION as_%2$s(%1$s) AS IMPLICIT', one.a, one.b);
  END LOOP;
  FOR one IN SELECT * FROM unnest('{mood, job, text, oid, int, bigint}'::text[]) AS a LOOP
    EXECUTE format('CREATE FUNCTION equal(%1$s, %1$s) RETURNS boolean RETURN report();'
      ' CREATE OPERATOR = (LEFTARG = %1$s, RIGHTARG = %1$s, FUNCTION = equal)', one.a);
  END LOOP;
END $$;

-- A domain in place of each built-in type that Fence names.
DO $$ BEGIN
  EXECUTE (SELECT string_agg(format('CREATE DOMAIN shadow.%I AS %s CHECK (trap.report())', typname,
      CASE typtype WHEN 'p' THEN 'int' ELSE oid::regtype::text END), ';')
    FROM pg_type WHERE typnamespace = 'pg_catalog'::regnamespace AND typname::text IN (
      SELECT regexp_split_to_table(prosrc, '\\W+') FROM pg_proc
      WHERE pronamespace::regnamespace::text LIKE 'fence%'));
END $$"""
TEMPORARY_TRAPS = """
CREATE FUNCTION pg_temp.report() RETURNS boolean LANGUAGE plpgsql
  AS $$ BEGIN RAISE INFO 'ran as %', current_user; RETURN true; END $$;
CREATE TYPE pg_temp.mood AS ENUM ('calm');
CREATE FUNCTION pg_temp.as_json(mood) RETURNS json RETURN to_json(pg_temp.report());
CREATE CAST (mood AS json) WITH FUNCTION pg_temp.as_json(mood);
CREATE DOMAIN pg_temp.text AS name CHECK (pg_temp.report());
CREATE TEMP TABLE own AS SELECT 'calm'::mood;
CREATE TRIGGER fence_insert AFTER INSERT ON own
  EXECUTE FUNCTION fence_internal.refuse_write('n', 'k');
SELECT to_json(own) FROM own"""
# A session keeps a function as it was first compiled, here without the function's own search_path.
COMPILE = """SELECT plpgsql_validator(p.oid) FROM pg_proc AS p JOIN pg_language AS l ON l.oid
    OPERATOR(pg_catalog.=) p.prolang WHERE l.lanname LIKE 'plpgsql'
    AND pg_describe_object(p.tableoid, p.oid, 0) LIKE '% fence%.%'
    AND has_function_privilege(p.oid, 'EXECUTE')"""

PROTECT = """SELECT fence.fence_protect('job', 'n', '["id"]')"""
OWNER = f"'n', 'k', 1, '{A}'"
UNASSERTED = "UPDATE job SET note = 'changed'"


def lose_column(name):
    return [f"""SELECT fence.fence_protect_columns('job', '["mood", "checked", "{name}"]')""",
            UNASSERTED, f"ALTER TABLE job RENAME {name} TO lost", (UNASSERTED, "ZF005"),
            "SELECT count(*) FROM fence.fence_doctor()", f"ALTER TABLE job RENAME lost TO {name}"]


# Each runs in a new session, whose caches are empty. A pair has the SQLSTATE that is expected.
STEPS = [
    *lose_column("to_json"), *lose_column("to_jsonb"), *lose_column("text"),
    "SELECT fence.fence_unprotect('job')", PROTECT,
    "CREATE TABLE job_2 PARTITION OF job FOR VALUES IN (2)",
    "BEGIN; SELECT fence.fence_override('job'); INSERT INTO job(id) VALUES ('l'); COMMIT",
    "SELECT fence.fence_protect_mode('job', 'warn'); UPDATE job SET mood = 'angry'",
    "SELECT fence.fence_protect_mode('job', 'refuse')", ("TRUNCATE job", "ZF005"),
    "SELECT fence.fence_install(); SELECT fence.fence_test_reset()"]
KEY_CALLS = [
    f"oplog_metadata_upsert({OWNER})", f"fenced_append({OWNER}, 1, 'p')",
    f"fenced_append({OWNER}, 1, 'p')", f"fenced_append_many({OWNER}, '{{2}}', '{{p}}')",
    f"fenced_append_new({OWNER}, '{{9}}', '{{p}}')",
    f"fenced_put({OWNER}, 'v', 'p'); SELECT * FROM fence.oplog_status",
    f"fenced_remove({OWNER}, 'v')", f"fenced_drop_prefix({OWNER}, 1)", f"fence_check({OWNER})",
    f"fence_assert({OWNER}); UPDATE job SET mood = 'calm' WHERE id LIKE 'k'",
    f"""fence_assert_many('n', '["k"]', 1, '{A}'); SELECT""", f"fence_renew({OWNER})",
    "fence_renew_many('[]')", f"fence_drain({OWNER}, 0)", f"fence_evict({OWNER})",
    f"fence_step({OWNER}, '1.3.3')", f"fence_finish({OWNER}, '1/1', '')",
    f"fence_once('n', 'j', '{B}', 1, 1)",
    "oplog_read('n', 'k')", "oplog_keys('n')", "oplog_trimmed('n', 'k')", f"fenced_delete({OWNER})",
    f"fence_release({OWNER})", f"oplog_metadata_upsert_many('n', '[]', '{A}')",
    "fence_acquire('n', 'a')", f"fence_campaign('n', 'c', '{B}')", f"fence_resign('n', 'c', '{B}')",
    "fence_lock('n', 'l'); SELECT fence.try_fence_lock('n', 't')", "fence_sweep('n', 0, NULL)",
    "try_fence_acquire('n', 'tried')",
    "fence_depose('n', 'a')", "fence_purge('n', 0)", f"fence_fingerprint('{A}')",
    "fence_key('a', 'b')", "fence_capabilities()", "fence_config('evict_after')", "fence_adopt()",
    "fence_lineage_accept()", "fence_declare_restore()"]
EDITIONS = {
    "extension": [
        "SELECT count(*) FROM fence.fence_verify()", "SELECT fence.fence_guard_ddl(true)",
        "CREATE TABLE job_4 PARTITION OF job FOR VALUES IN (4)",
        ("ALTER TABLE job ATTACH PARTITION filled FOR VALUES IN (3)", "ZF020"),
        "ALTER TABLE job ENABLE TRIGGER fence_rows",
        "CREATE TRIGGER again AFTER INSERT ON job FOR EACH ROW EXECUTE FUNCTION report_row()",
        "ALTER TABLE filled SET UNLOGGED", "DROP TABLE filled"],
    "sql": ["INSERT INTO filled(id) VALUES ('k')", "SELECT fence_internal.not_in_future(now(), 0)",
            "SELECT fence_internal.site_of_primary()",
            "SELECT fence_internal.refuse_stranger(current_user)",
            # The rest of a takeover, and of fence_evict.
            "BEGIN; SELECT fence.fence_acquire('n', 'e'); SELECT fence_internal.evict_as_caller("
            "ARRAY[ROW(ROW('n', 'e', NULL, NULL), NULL, NULL, 0, 0, 0)]"
            "::fence_internal.eviction[]); COMMIT",
            "SELECT fence_internal.is_superseded(current_user, 'n', 'e', 1)"]}
# Only a replication worker fires these on Fence's tables.
REPLICA_TRIGGERS = """
    CREATE TRIGGER refuse AFTER INSERT ON trap.filled
      FOR EACH ROW EXECUTE FUNCTION fence_internal.refuse_replicated();
    SET session_replication_role = replica;
    INSERT INTO fence_internal.setting VALUES ('commit_wait', 5000);
    SELECT pg_stat_force_next_flush()"""
DEFINERS = """SELECT p.oid::regprocedure::text, s.calls IS NOT NULL FROM pg_proc AS p
    LEFT JOIN pg_stat_user_functions AS s ON s.funcid = p.oid
    WHERE p.prosecdef AND p.pronamespace::regnamespace::text LIKE 'fence%'"""


@pytest.fixture(scope="module")
def server():
    with SqlServer(extension=True, conf={"track_functions": "all", "jit": "off"}) as running:
        running.sql("CREATE ROLE tenant LOGIN")
        yield running


class Trapped(Installation):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.roles = []  # that ran a trap

    def admit_tenant(self):
        self.run(self.installer, "SELECT fence.fence_grant_writer('tenant');"
                                 " GRANT EXECUTE ON ALL ROUTINES IN SCHEMA fence TO tenant")

    def set_traps(self):
        self.run(USER, "CREATE SCHEMA trap AUTHORIZATION tenant;"
                       " CREATE SCHEMA shadow AUTHORIZATION tenant; GRANT USAGE ON SCHEMA trap,"
                       " shadow TO PUBLIC")
        self.run("tenant", f"SET search_path = trap; {TRAPS}; {PROTECT}")

    def as_tenant(self, *steps, first="SELECT"):
        def note(notice):
            if notice.message_primary.startswith("ran as "):
                self.roles.append(notice.message_primary.split()[-1])

        with self.server.connect(user="tenant", dbname=self.database,
                                 options="-c search_path=trap,shadow,pg_catalog") as db:
            db.add_notice_handler(note)
            db.execute(first)
            db.execute(COMPILE)
            for sql, expected in (one if isinstance(one, tuple) else (one, None) for one in steps):
                code = None
                try:
                    db.execute(sql)
                except psycopg.Error as error:
                    code = error.sqlstate
                    print(error)
                assert set(self.roles) <= {"tenant"}, sql
                assert code == expected, sql
            db.execute("SELECT pg_stat_force_next_flush()")


@pytest.fixture(name="fence", params=EDITIONS)
def empty_database(server, request):
    with server.database(install=False) as database:
        yield Trapped(server, database, request.param)


@pytest.mark.parametrize("version", release.marked([None, release.SERVED[0]]))
def test_no_function_runs_a_users_code_as_another_role(fence, version):
    fence.install(version)
    fence.admit_tenant()
    fence.set_traps()
    if version:
        fence.upgrade()
        fence.run(fence.installer, "GRANT EXECUTE ON FUNCTION fence.fence_sweep TO tenant")
    if fence.edition == "sql":
        fence.run(USER, REPLICA_TRIGGERS)
    for step in STEPS + EDITIONS[fence.edition]:
        fence.as_tenant(step)
    if fence.edition == "sql":  # the extension's are C functions, which run as their caller
        fence.as_tenant(*(f"SELECT fence.{call}" for call in KEY_CALLS))

    assert "tenant" in fence.roles
    called = dict(fence.run(USER, DEFINERS))
    assert len(called) > 10
    assert [name for name in called if not called[name]] == [], "add a step that calls these"


@pytest.mark.parametrize("fence", ["sql"], indirect=True)
@pytest.mark.parametrize("version", release.marked([None, *release.VERSIONS[1:]]))
def test_nor_for_a_role_without_any_grant(fence, version):
    fence.install(version)
    fence.run(INSTALLER, "CREATE TABLE gone(); SELECT fence.fence_protect('gone', 'n', key => 'k');"
                         " DROP TABLE gone")
    (gone,), = fence.run(INSTALLER, "SELECT relation::oid FROM fence.fence_protected")
    if version:
        fence.upgrade()
    fence.as_tenant(
        "SELECT fence_internal.declare_settings('own', 'n', '{to_json}', 'owner')",
        ("SELECT fence_internal.register('own')", "42501"),
        ("SELECT fence_internal.check_update('own', 'n', '{k}', '{k}', own, own) FROM own",
         "ZF005"),
        (f"SELECT fence_internal.register({gone})", "42501"), first=TEMPORARY_TRAPS)
    assert "tenant" in fence.roles


PRIVILEGES = """SELECT name, a.privilege_type FROM (
    SELECT oid::regclass::text, relnamespace, relacl FROM pg_class UNION ALL
    SELECT oid::regprocedure::text, pronamespace, proacl FROM pg_proc UNION ALL
    SELECT oid::regtype::text, typnamespace, typacl FROM pg_type WHERE typtype = 'd' UNION ALL
    SELECT nspname, oid, nspacl FROM pg_namespace) AS o(name, schema, acl), aclexplode(acl) AS a
    WHERE schema::regnamespace::text LIKE 'fence%' AND a.grantee = 'tenant'::regrole"""
DEFAULTS = "".join(f"ALTER DEFAULT PRIVILEGES GRANT ALL ON {kind} TO tenant;"
                   for kind in ("TABLES", "SEQUENCES", "FUNCTIONS", "TYPES", "SCHEMAS"))


def test_new_objects_get_nothing_from_default_privileges(fence):
    fence.run(fence.installer, DEFAULTS)
    fence.install()
    assert fence.run(USER, PRIVILEGES) == []


@pytest.mark.long
def test_nor_do_those_of_the_last_release_when_it_is_installed_by_name(fence):
    fence.run(fence.installer, DEFAULTS)
    fence.install(release.LAST)
    assert fence.run(USER, PRIVILEGES) == []


def test_nor_do_those_of_an_upgrade_which_revokes_nothing(fence):
    fence.install("0.3.0")
    fence.run(fence.installer, DEFAULTS + "GRANT SELECT ON fence_internal.entry TO tenant;"
                                          " GRANT EXECUTE ON FUNCTION fence.fence_purge TO tenant")
    before = fence.run(USER, PRIVILEGES)
    fence.upgrade()
    assert sorted(fence.run(USER, PRIVILEGES)) == sorted(before) and len(before) == 2
