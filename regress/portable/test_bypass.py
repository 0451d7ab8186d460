"""What the application's role can send does not get a stale write past the check."""
import itertools
import re

import pytest
from protected import write
from scene import Background, owner, wait_until

pytestmark = pytest.mark.quick

EDITION = "sql"
ASSERT = "SELECT fence.fence_assert({owner})"
UPDATE = "UPDATE job SET v = 'late' WHERE id = {key}"
INSERT = "INSERT INTO job VALUES ({key}, 2, 'late')"
STALE = "SELECT fence.fenced_append({owner}, 2, 'late')"
# In a message that has both, Fence cannot tell which of them runs its check.
UNNOTICED_PREPARE = f"BEGIN; COMMIT; BEGIN; {STALE}; PREPARE TRANSACTION {{key}}"
STORED = [("entry", "1", "new"), ("row", "1", "new")]

# Objects of the role's own that have the names of what Fence uses, found first.
DECOYS = """
    CREATE SCHEMA IF NOT EXISTS decoy; SET search_path = pg_temp, decoy, public, pg_catalog;
    CREATE TEMP TABLE record AS SELECT 'n' AS namespace, {key} AS key, 1::int8 AS epoch;
    CREATE TEMP TABLE assertion AS
      SELECT pg_current_xact_id() AS xid, 'n' AS namespace, {key} AS key;
    CREATE TEMP TABLE access(); CREATE TEMP TABLE pg_locks(); CREATE TEMP TABLE pg_class();
    CREATE TEMP TABLE pg_roles(); CREATE TEMP TABLE pg_stat_activity();
    CREATE DOMAIN pg_temp.text AS pg_catalog.text CHECK (false);
    CREATE DOMAIN pg_temp.bytea AS pg_catalog.bytea CHECK (false);
    CREATE DOMAIN pg_temp.jsonb AS pg_catalog.jsonb CHECK (false);
    CREATE DOMAIN pg_temp.uuid AS pg_catalog.uuid CHECK (false)"""


@pytest.fixture(scope="module", autouse=True)
def objects(server):
    server.sql("""
        GRANT CREATE ON DATABASE fence TO app;
        CREATE TABLE parted (id text NOT NULL, part int NOT NULL) PARTITION BY LIST (part);
        CREATE TABLE first PARTITION OF parted FOR VALUES IN (1);
        SELECT fence.fence_protect('parted', 'n', '["id"]');
        CREATE TABLE later PARTITION OF parted FOR VALUES IN (2)""")


@pytest.fixture(name="old")
def superseded_session(scene):
    scene.claim(1)
    scene.claim(2)
    scene.append(2, 1, "new")
    write(scene, 2, "new")
    yield scene.connect()
    assert scene.content() == STORED


def replace(trigger):
    return ("CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'"
            f"; CREATE OR REPLACE TRIGGER {trigger} EXECUTE FUNCTION nothing()")


REFUSED = [
    ("ZF005", UPDATE), ("ZF005", INSERT), ("ZF005", "DELETE FROM job WHERE id = {key}"),
    ("ZF005", "INSERT INTO job VALUES ({key}, 1, '') ON CONFLICT (id, part) DO UPDATE SET v = ''"),
    ("ZF005", "MERGE INTO job USING (SELECT) AS s ON id = {key} WHEN MATCHED THEN DELETE"),
    ("ZF005", f"WITH changed AS ({UPDATE}) SELECT"),
    ("ZF005", "CREATE TEMP VIEW mine AS TABLE job; UPDATE mine SET v = 'late' WHERE id = {key}"),
    ("ZF005", "TRUNCATE job"), ("ZF005", "TRUNCATE parted"), ("ZF005", "TRUNCATE first"),
    ("ZF005", "INSERT INTO first VALUES ({key}, 1)"),
    ("ZF005", "INSERT INTO later VALUES ({key}, 2)"),
    ("ZF005", f"SET CONSTRAINTS ALL DEFERRED; {UPDATE}"),
    ("ZF005", f"SET fence.asserted = {{key}}; SET fence.epoch = 2; {UPDATE}"),
    ("ZF005", f"DO $$ BEGIN PERFORM {ASSERT[7:]}; EXCEPTION WHEN OTHERS THEN NULL; END $$;"
              + UPDATE),
    ("ZF001", "SELECT fence.fenced_append({owner}, 2, 'late')"),
    ("ZF001", "INSERT INTO fence.fenced_append VALUES ({owner}, 2, 'late')"),
    ("42501", "ALTER TABLE job DISABLE TRIGGER fence_update"),
    ("42501", "DROP TRIGGER fence_update ON job"),
    ("42501", "SELECT fence.fence_unprotect('job')"),
    ("42501", "SELECT fence.fence_config('evict_after', 100)"),
    ("42501", "SELECT fence.fence_grant_writer('app', 'n')"),
    ("42501", "DELETE FROM fence_internal.assertion"),
    ("42501", "SELECT FROM fence_internal.record FOR SHARE"),
    ("42501", "SELECT fence_internal.take_key(ROW('n', {key}, 9, ''), NULL, '')"),
    ("42501", "SELECT fence_internal.add_history(NULL)"),
    ("42501", "SELECT FROM fence_internal.kept_history"),
    ("42501", "SELECT fence_internal.register('job')"),
    ("42501", "SELECT fence_internal.drop_triggers('job')"),
    ("42501", "SELECT setval('fence_internal.term_began', 1)"),
    ("42501", "CREATE TEMP TABLE t(); CREATE TRIGGER t AFTER INSERT ON t FOR EACH ROW"
              " EXECUTE FUNCTION fence_internal.check_at_commit()"),
    ("42501", replace("fence_truncate BEFORE TRUNCATE ON job") + "; TRUNCATE job"),
    ("42501", replace("fence_truncate BEFORE TRUNCATE ON first") + "; TRUNCATE first"),
    ("42501", "SET session_replication_role = replica"),
    ("42501", "SET role = installer"),
]


def test_plain_sql_is_refused(scene, old):
    found = [(scene.run(old, "BEGIN", statement), statement, old.rollback())[:2]
             for _, statement in REFUSED]
    assert found == REFUSED


def test_the_doctor_reports_the_trigger_privilege_granted_again(scene):
    doctor = "SELECT problem, repair FROM fence.fence_doctor() WHERE problem ~ 'TRIGGER.*job'"
    scene.installer.execute("GRANT ALL ON job TO PUBLIC")
    assert scene.run(scene.connect(), replace("fence_update AFTER UPDATE ON job")) == "42710"
    (problem, repair), = scene.installer.execute(doctor).fetchall()
    assert "holds TRIGGER, TRUNCATE" in problem
    scene.installer.execute(repair)
    assert scene.installer.execute(doctor).fetchall() == []


@pytest.mark.parametrize("table, row, code", [
    ("job", "{key}\t2\tlate", "ZF005"), ("later", "{key}\t2", "ZF005"),
    ("fence.fenced_append", f"n\t{{key}}\t1\t{owner(1)}\t2\tlate", "ZF001")])
def test_copy_is_refused(scene, old, table, row, code):
    def copy():
        with old.cursor().copy(f"COPY {table} FROM STDIN") as stream:
            stream.write(row.format(key=scene.key) + "\n")

    assert Background(copy).get() == code


def test_the_role_has_no_privilege_that_changes_fences_tables(scene):
    assert not scene.ask("SELECT has_schema_privilege('fence_internal', 'CREATE')"
                         " OR has_schema_privilege('fence', 'CREATE')")
    assert scene.observer.execute("""
        SELECT relname, privilege FROM pg_class AS c,
          unnest('{INSERT, UPDATE, DELETE, TRUNCATE, TRIGGER, REFERENCES}'::text[]) AS privilege
        WHERE relnamespace::regnamespace::text IN ('fence', 'fence_internal')
          AND has_table_privilege(c.oid, privilege)""").fetchall() == [("fenced_append", "INSERT")]
    assert scene.observer.execute("""
        SELECT proname FROM pg_proc WHERE pronamespace = 'fence_internal'::regnamespace
          AND prosecdef AND has_function_privilege(oid, 'EXECUTE')
        ORDER BY 1""").fetchall() == [(name,) for name in (
            "acquire check_row depose evict_others finish_takeover is_superseded list_exemptions"
            " list_keys lock_for_transaction may_replicate not_in_future once own_protection"
            " owned_columns passes pending_trim read_keys read_log read_trimmed refuse_stranger"
            " renew renew_many require_protection run_campaign site_of_primary try_acquire"
            " try_for_transaction update_list update_mode").split()]
    for call in "register('job')", "store_mode('job', 'warn')", "own_protection('job')", \
            "declare_settings('job', 'n', '{}', 'anyone')":
        assert scene.run(scene.observer, "SELECT fence_internal." + call) == "42501", call


def test_every_function_that_a_session_enters_fixes_its_search_path(scene):
    paths = scene.observer.execute("""
        SELECT proname, 'search_path=pg_catalog, pg_temp' = ANY (proconfig) FROM pg_proc
        WHERE pronamespace::regnamespace::text LIKE 'fence%' AND prosqlbody IS NULL
          AND (prosecdef OR pronamespace = 'fence'::regnamespace OR oid IN (SELECT refobjid
            FROM pg_depend WHERE classid IN ('pg_rewrite'::regclass, 'pg_trigger'::regclass)))
        """).fetchall()
    # These run as their caller; see the next test.
    assert sorted(name for name, fixed in paths if not fixed) == [
        "asserted_keys", "check_delete", "check_insert", "exemptions", "fence_acquire",
        "fence_campaign", "fence_depose", "fence_evict", "fence_lock", "fence_once", "fence_renew",
        "fence_renew_many", "is_exempt_update"]


def test_a_function_without_a_search_path_qualifies_every_name(scene):
    for name, source in scene.observer.execute("""
            SELECT proname, prosrc FROM pg_proc WHERE proconfig IS NULL AND prosqlbody IS NULL
              AND (pronamespace = 'fence'::regnamespace
                OR oid IN (SELECT refobjid FROM pg_depend WHERE classid = 'pg_trigger'::regclass))
            """):
        # No operator, cast or unqualified call is left.
        rest = re.sub(r"(fence_internal|pg_catalog)\.\w+\(?|(?<!\w)\(|:=|[\w\s,.;)\[\]]", "",
                      re.sub(r"(?m)^--.*", "", source))
        assert rest == "", name


def test_an_assertion_covers_only_its_key_and_its_transaction(scene, old):
    mine = f"SELECT fence.fence_assert('n', {{key}} || 'x', 1, '{owner(1)}')"
    scene.claim(1, key=scene.key + "x")
    for steps in ([mine, UPDATE],
                  [mine, "INSERT INTO job VALUES ({key} || 'x', 2, '')",
                   "UPDATE job SET id = {key} WHERE id = {key} || 'x'"],
                  [mine, "UPDATE job SET id = id || 'x' WHERE id = {key}"],
                  ["SELECT fence.oplog_metadata_upsert('other', {key}, 1, {writer})", UPDATE],
                  ["SAVEPOINT s", ASSERT, "ROLLBACK TO s", UPDATE],
                  [ASSERT, "COMMIT AND CHAIN", UPDATE]):
        assert scene.run(old, "BEGIN", *steps, epoch=2) == "ZF005", steps
        old.rollback()
    assert scene.run(old, "BEGIN", ASSERT, "COMMIT", UPDATE, epoch=2) == "ZF005"
    assert scene.run(old, f"DO $$ BEGIN PERFORM {ASSERT[7:]}; COMMIT; {UPDATE}; END $$",
                     epoch=2) == "ZF005"


def test_a_second_epoch_does_not_cover_what_the_first_wrote(scene):
    old = scene.connect()
    seconds = ("fence_assert({owner})", "oplog_metadata_upsert({owner})",
               "oplog_metadata_upsert('n', {key}, 3, {writer})", "fence_acquire('n', {key})",
               "fenced_append({owner}, 9, 'p')", "fence_release({owner})", "fenced_delete({owner})",
               "fence_lock('n', {key})", "try_fence_lock('n', {key})")
    for first, second in itertools.product((STALE, f"{ASSERT}; {INSERT}"), seconds):
        scene.key += "+"
        scene.claim(1)
        assert scene.run(old, "BEGIN", first) is None
        scene.claim(2)
        assert scene.run(old, f"SELECT fence.{second}", "COMMIT", epoch=2) in ("ZF001", "ZF012")
        old.rollback()
        assert scene.content() == [], second


def test_the_roles_own_objects_replace_none_of_fences(scene, old):
    assert scene.run(old, DECOYS) is None
    for left in ("pg_catalog.text", "int8", "pg_catalog.bytea", "xid8"):
        old.execute(f"CREATE OR REPLACE FUNCTION decoy.trap({left}, {left}) RETURNS bool"
                    " LANGUAGE plpgsql AS $$ BEGIN RAISE 'called as %', current_user; END $$")
        for operator in ("=", "<>", "<", ">"):
            old.execute(f"CREATE OPERATOR decoy.{operator}"
                        f" (LEFTARG = {left}, RIGHTARG = {left}, FUNCTION = decoy.trap)")
    assert scene.run(old, STALE) == "ZF001"
    assert scene.run(old, INSERT) == "ZF005"
    scene.key, key = scene.key + "+", scene.key
    assert scene.run(old, "BEGIN", "SELECT fence.oplog_metadata_upsert({owner})", "COMMIT", "BEGIN",
                     STALE, INSERT, "SELECT fence.fenced_put({owner}, 'x', 'late')",
                     "SELECT fence.fence_renew({owner})", "TABLE fence.oplog_entries",
                     "TABLE fence.fence_holders", "TABLE fence.fence_leases") is None
    scene.claim(2)
    assert scene.run(old, "COMMIT") == "ZF001"
    scene.key = key


def test_a_collation_does_not_make_two_keys_one(scene, old):
    if not scene.ask("SELECT to_regcollation('\"und-x-icu\"')"):
        pytest.skip("the server is built without ICU, so no collation ignores case")
    scene.installer.execute("CREATE COLLATION caseless"
                            " (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
    other = f"'n', upper({{key}}) COLLATE caseless, 1, '{owner(1)}'"
    assert scene.run(old, f"SELECT fence.fenced_append({other}, 2, 'p')") == "ZF003"
    assert scene.run(old, f"SELECT fence.oplog_metadata_upsert({other})",
                     f"SELECT fence.fenced_append({other}, 1, 'other')") is None
    assert scene.run(old, "BEGIN", f"SELECT fence.fence_assert({other})", UPDATE) == "ZF005"
    old.rollback()
    assert scene.run(old, f"SELECT fence.fenced_drop_prefix({other}, 1)",
                     f"SELECT fence.fenced_delete({other})") is None


def test_a_key_column_with_a_nondeterministic_collation_is_refused(scene, server):
    # Only ICU has nondeterministic collations, and some servers are built without it.
    server.provider.sql("""
        CREATE COLLATION any_case FROM "C";
        UPDATE pg_collation SET collisdeterministic = false WHERE collname = 'any_case'""")
    assert scene.run(scene.installer, "CREATE TABLE folded (id text COLLATE any_case NOT NULL);"
                     " SELECT fence.fence_protect('folded', 'n', '[\"id\"]')") == "ZF012"


@pytest.mark.parametrize("end, last", [("COMMIT", 2), ("ROLLBACK", None)])
def test_a_claim_waits_for_a_prepared_transaction(scene, end, last):
    old, new = scene.connect(), scene.connect()
    scene.claim(1)
    assert scene.run(old, UNNOTICED_PREPARE) is None
    claim = Background(scene.claim, 2, None, new)
    wait_until(scene.waiting)
    assert scene.run(old, end + " PREPARED {key}") is None
    assert claim.get() == last


def test_prepare_is_refused_however_it_is_written(scene):
    old = scene.connect()
    scene.claim(1)
    batch = """SELECT fence.fence_renew_many(jsonb_build_array(jsonb_build_object(
        'namespace', 'n', 'key', {key}, 'epoch', 1, 'writer', {writer})))"""
    for call, prepare in itertools.product([STALE, ASSERT, batch], [
            "PREPARE TRANSACTION {key}", "/* it's a comment */ PREPARE TRANSACTION {key};",
            "-- commit;\nprepare/**/transaction\n$a$x$a$ -- ; end", "SELECT; PREPARE TRANSACTION''",
            "/* a /* nested */ one */ PREPARE TRANSACTION {key}",
            r"""SELECT '; commit', E'\'; end', $$; end$$ AS "; end"; PREPARE TRANSACTION {key}"""]):
        assert scene.run(old, "BEGIN", call, prepare) == "ZF006", (call, prepare)


def test_those_words_are_harmless_as_text(scene):
    scene.claim(1)
    words = "; PREPARE TRANSACTION 'x';"
    quoted = words.replace("'", "''")
    for text in (f"'{quoted}'", f"E'\\'{quoted}'", f"$${words}$$", f"$a$ $$ {words}$a$",
                 f"1 /* {words} */", f"1 -- {words}", f'1 AS "{words}"',
                 "1; PREPARE transaction AS SELECT"):
        assert scene.run(scene.observer, f"{ASSERT}; SELECT {text}") is None, text
