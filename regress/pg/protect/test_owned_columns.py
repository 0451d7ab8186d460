"""fence_protect_columns and fence_override against an application's role."""
import json
import re
from pathlib import Path

import psycopg
import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.shared_table import PARTITIONED, PLAIN, shared_table  # noqa: F401
from scene import owner

pytestmark = ON_BOTH_EDITIONS

STORED = "SELECT id, state, result::text FROM {t}"
# What the table's owner prepares, and how the application then tries to change the owner's data.
WAYS = {
    "update": ("", "UPDATE {t} SET state = 'done'"),
    "with another column": ("", "UPDATE {t} SET cancel = true, state = 'done'"),
    "to NULL": ("", "UPDATE {t} SET state = NULL"),
    "to the default": ("", "UPDATE {t} SET state = DEFAULT"),
    "from a subquery": ("", "UPDATE {t} SET (cancel, state) = (SELECT true, 'done')"),
    "equal JSON": ("", "UPDATE {t} SET result = '[ 1 ]'"),
    "key": ("", "UPDATE {t} SET id = 'other'"),
    "delete": ("", "DELETE FROM {t}"),
    "truncate": ("", "TRUNCATE {t}"),
    "upsert": ("", "INSERT INTO {t} VALUES ({key}, 'done')"
                   " ON CONFLICT (id) DO UPDATE SET state = excluded.state"),
    "merge": ("", "MERGE INTO {t} USING (SELECT) AS s ON true"
                  " WHEN MATCHED THEN UPDATE SET state = 'done'"),
    "merge that deletes": ("", "MERGE INTO {t} USING (SELECT) AS s ON true"
                               " WHEN MATCHED THEN DELETE"),
    "CTE": ("", "WITH u AS (UPDATE {t} SET state = 'done') SELECT"),
    "cursor": ("", "BEGIN; DECLARE c CURSOR FOR SELECT FROM {t} FOR UPDATE; FETCH c;"
                   " UPDATE {t} SET state = 'done' WHERE CURRENT OF c; COMMIT"),
    "and back": ("", "UPDATE {t} SET state = 'done'; UPDATE {t} SET state = 'queued'"),
    "forged marks": ("", "SELECT set_config('fence_internal.warned', '(' || '{t}'::regclass::oid"
                         " || ')', true); UPDATE {t} SET state = 'done'"),
    "view": ("CREATE VIEW {t}_view AS SELECT state AS other FROM {t};"
             " GRANT UPDATE ON {t}_view TO {role}", "UPDATE {t}_view SET other = 'done'"),
    "BEFORE trigger": (
        "CREATE FUNCTION {t}() RETURNS trigger LANGUAGE plpgsql"
        " AS $$BEGIN NEW.state := 'done'; RETURN NEW; END$$;"
        " CREATE TRIGGER zz BEFORE UPDATE ON {t} FOR EACH ROW EXECUTE FUNCTION {t}()",
        "UPDATE {t} SET cancel = true"),
    "foreign key": (
        "CREATE TABLE {t}_parent AS SELECT 'queued' AS state;"
        " ALTER TABLE {t}_parent ADD PRIMARY KEY (state); GRANT ALL ON {t}_parent TO {role};"
        " ALTER TABLE {t} ADD FOREIGN KEY (state) REFERENCES {t}_parent ON UPDATE CASCADE",
        "UPDATE {t}_parent SET state = 'done'"),
    "equal in its collation": (
        "CREATE COLLATION {t} (provider = icu, locale = 'und-u-ks-level2', deterministic = false);"
        " ALTER TABLE {t} ALTER state TYPE text COLLATE {t}", "UPDATE {t} SET state = 'QUEUED'"),
}


@pytest.mark.parametrize("way", WAYS)
def test_the_owners_data_does_not_change_without_an_assertion(table, way):
    prepare, write = WAYS[way]
    if "icu" in prepare and not table.scene.ask("""SELECT to_regcollation('"und-x-icu"')"""):
        pytest.skip("the server is built without ICU, so no collation ignores case")
    table.create().list_columns(inserts="anyone").administer(prepare or "SELECT")
    before = table.ask(STORED)
    assert table.code(write) == "ZF005"
    assert table.ask(STORED) == before


@pytest.mark.parametrize("type, stored, equal", [
    ("numeric", "1.0", "1.00"), ("float8", "0", "'-0'"), ("interval", "'1 day'", "'24 hours'"),
    ("int[]", "'{1}'", "'[2:2]={1}'"), ("point", "'(1,1)'", "'(1,1.0000001)'"),
    # Stored out of line, so that an equal value has another pointer.
    ("text", "(SELECT string_agg(md5(i::text), '') FROM generate_series(1, 999) AS i)",
     "(SELECT string_agg(md5(i::text), '') || ' ' FROM generate_series(1, 999) AS i)")])
def test_values_are_compared_by_their_bytes_after_a_change_of_type(table, type, stored, equal):
    table.create().list_columns()
    assert table.code("UPDATE {t} SET cancel = false") is None  # its plans have the old type
    table.administer(f"ALTER TABLE {{t}} ALTER state TYPE {type} USING NULL")
    assert table.code("BEGIN", "{assert}", f"UPDATE {{t}} SET state = {stored}", "COMMIT") is None
    assert table.code(f"UPDATE {{t}} SET id = id, state = {stored}, cancel = true") is None
    assert table.code(f"UPDATE {{t}} SET state = {equal}") == "ZF005"


# The server would take ($1).name for a call of that function, and a bare name for a query's alias.
@pytest.mark.parametrize("name, change", [
    ("count", "DROP count CASCADE"), ("count", "RENAME count TO total"),
    ("pg_typeof", "DROP pg_typeof"), ("unnest", "DROP unnest")])
def test_every_update_is_refused_while_a_listed_column_is_missing(table, name, change):
    table.create().administer(f"ALTER TABLE {{t}} ADD {name} int")
    table.list_columns(f'["{name}", "state"]', "anyone")
    assert table.code("UPDATE {t} SET cancel = false") is None
    table.administer(f"ALTER TABLE {{t}} {change}")
    assert table.code("UPDATE {t} SET cancel = false") == "ZF005"
    assert table.code("BEGIN", "{assert}", "UPDATE {t} SET cancel = true", "COMMIT") is None

    (severity, problem, repair), = table.findings()
    assert severity == "error" and f"column {name}," in problem
    table.administer(repair)
    assert table.findings() == [] and table.settings() == (None, "anyone", "refuse")


def test_columns_may_have_the_names_of_a_triggers_rows(table):
    table.create(PLAIN.replace("result json", "result json, old text, new text"))
    table.list_columns('["old"]')
    assert [table.code(f"UPDATE {{t}} SET {name} = 'x'") for name in ("new", "old")] == [
        None, "ZF005"]


@pytest.mark.long(but="sql")
def test_the_widest_table_needs_little_memory(table):
    def peak_kb():
        status = Path(f"/proc/{table.app.info.backend_pid}/status").read_text()
        return int(re.search(r"VmHWM:\s*(\d+)", status)[1])

    names = [f"c{number}" for number in range(1596)]
    table.create(PLAIN.replace("result json", "result json" + "".join(
        f", {name} int DEFAULT 1" for name in names))).list_columns(json.dumps(names))
    before = peak_kb()
    assert table.code("UPDATE {t} SET cancel = true") is None
    assert table.code("UPDATE {t} SET c1595 = 2") == "ZF005"
    assert peak_kb() - before < 100_000


def test_partitions_share_the_settings_and_a_move_is_a_delete(table):
    table.create(PARTITIONED).list_columns(inserts="anyone")
    table.administer("CREATE TABLE {t}_3 PARTITION OF {t} FOR VALUES IN (3);"
                     " GRANT ALL ON {t}_3 TO {role}")
    assert table.code("INSERT INTO {t}_3(id, state, part) VALUES ('new', 'queued', 3)") is None
    for relation in "{t}", "{t}_1", "{t}_3":
        assert table.code(f"UPDATE {relation} SET cancel = true") is None
        assert table.code(f"UPDATE {relation} SET state = 'done'") == "ZF005"
    assert table.code("UPDATE {t} SET part = 2") == "ZF005"
    for call in "protect_columns('{t}_1', NULL)", "protect_mode('{t}_1', 'warn')", \
            "override('{t}_1')":
        assert table.code("BEGIN", "SELECT fence_" + call, by=table.admin) == "ZF012"


def test_protecting_again_keeps_the_settings_also_after_a_rename(table):
    table.create().list_columns().administer("""
        SELECT fence_protect_mode('{t}', 'warn'); ALTER TABLE {t} RENAME TO {t}_old;
        SELECT fence_protect('{t}_old', 'n', '["id"]'); ALTER TABLE {t}_old RENAME TO {t}""")
    assert table.settings() == (["state", "result"], "owner", "warn")
    assert table.code("UPDATE {t} SET cancel = true") is None and table.app.warnings == []


CALLS = ["fence_protect_columns('{t}', '[]', 'anyone')", "fence_protect_mode('{t}', 'warn')",
         "fence_override('{t}')"]


@pytest.mark.parametrize("call", CALLS)
def test_a_call_needs_both_its_grant_and_the_table(table, call):
    table.create()
    grant = f"EXECUTE ON FUNCTION {call.split('(')[0]}"
    superuser = getattr(table.scene.server, "provider", table.scene.server)
    assert table.code("BEGIN", "SELECT " + call) == "42501"
    table.administer(f"GRANT {grant} TO {{role}}")
    assert table.code("BEGIN", "SELECT " + call) == "42501"
    assert table.settings() == (None, "owner", "refuse")

    superuser.sql(table.fill("ALTER TABLE {t} OWNER TO {role}"))
    try:
        assert table.code("BEGIN", "SELECT " + call, "ROLLBACK") is None
        table.administer(f"REVOKE {grant} FROM {{role}}")
        assert table.code("BEGIN", "SELECT " + call) == "42501"
    finally:
        superuser.sql(table.fill(f"ALTER TABLE {{t}} OWNER TO {table.admin_role}"))


@pytest.mark.parametrize("definition", [PLAIN, PARTITIONED], ids=["plain", "partitioned"])
def test_an_override_is_for_its_transaction_alone_and_blocks_nobody(table, definition):
    table.create(definition)
    admin, other = table.admin, table.connect(table.admin_role)
    assert table.code("BEGIN", "SELECT fence_override('{t}')", "SET CONSTRAINTS ALL IMMEDIATE;"
                      " SET CONSTRAINTS ALL IMMEDIATE", "INSERT INTO {t}(id) VALUES ('new')",
                      by=admin) is None
    for by in table.app, other:
        by.execute("SET lock_timeout = 1")
    assert table.code("UPDATE {t} SET state = 'done'", by=other) == "ZF005"
    assert table.code("BEGIN", "{assert}", "UPDATE {t} SET state = 'done'", "COMMIT") is None
    assert table.code("BEGIN", "SELECT fence_override('{t}')", "DELETE FROM {t}", "COMMIT",
                      by=other) is None
    assert table.code("TRUNCATE {t}", "COMMIT AND CHAIN", by=admin) is None
    assert table.code("INSERT INTO {t}(id) VALUES ('late')", by=admin) == "ZF005"
    assert table.ask(STORED) == []
    assert table.fill(f'role "{table.admin_role}" called fence_override for table "public.{{t}}"') \
        in table.scene.server.log()


def test_an_override_counts_only_for_the_tables_owner(table):
    table.create().administer("""
        CREATE FUNCTION {t}() RETURNS void SECURITY DEFINER LANGUAGE plpgsql
          AS $$ BEGIN PERFORM fence.fence_override('{t}'); UPDATE {t} SET cancel = true; END $$""")
    # The SQL edition checks the session's role.
    called = "42501" if hasattr(table.scene, "installer") else None
    assert table.code("BEGIN", "SELECT {t}()", "ROLLBACK") == called
    assert table.code("BEGIN", "SELECT {t}()", "DELETE FROM {t}") == (called or "ZF005")

    getattr(table.scene.server, "provider", table.scene.server).sql(
        f"GRANT {table.role} TO {table.admin_role}")
    for write in "DELETE FROM {t}", "TRUNCATE {t}":
        for role, code in ("{role}", "ZF005"), ("NONE", None):
            assert table.code("BEGIN", "SELECT fence_override('{t}')", "SET LOCAL ROLE {role}",
                              f"SET LOCAL ROLE {role}", write, "ROLLBACK", by=table.admin) == code


def test_an_override_in_autocommit_opens_nothing(table):
    """The SQL edition cannot tell that it is outside a block."""
    table.create()
    assert table.code("SELECT fence_override('{t}')", "DELETE FROM {t}", by=table.admin) == (
        "ZF005" if hasattr(table.scene, "installer") else "ZF012")


def test_an_override_does_not_follow_a_cascade(table):
    table.create().administer("""
        CREATE TABLE {t}_parent(id text PRIMARY KEY); INSERT INTO {t}_parent VALUES ({key});
        SELECT fence_protect('{t}_parent', 'n', '["id"]');
        ALTER TABLE {t} ADD FOREIGN KEY (id) REFERENCES {t}_parent ON DELETE CASCADE""")
    for write in "DELETE FROM {t}_parent", "TRUNCATE {t}_parent CASCADE":
        assert table.code("BEGIN", "SELECT fence_override('{t}_parent')", write,
                          by=table.admin) == "ZF005"


def test_a_superseded_owner_cannot_commit_under_an_override(table):
    table.create().administer("BEGIN; SELECT fence_override('{t}'); {assert}; DELETE FROM {t}")
    table.scene.claim(2)
    with pytest.raises(psycopg.Error, match="stale_epoch"):
        table.admin.execute("COMMIT")
    assert len(table.ask(STORED)) == 1


def test_the_doctor_points_out_a_constant_key_that_names_a_column(table):
    table.create(protect=False).administer("SELECT fence_protect('{t}', 'n', key => 'id')")
    (severity, problem, repair), = table.findings()
    assert severity == "info" and "its column id" in problem
    table.administer(repair)
    assert table.findings() == []
    assert table.code("BEGIN", "{assert}", "DELETE FROM {t}", "COMMIT") is None


@pytest.mark.parametrize("opens", [
    "fence_override('batches')", f"fence_assert('n', 'b', 1, '{owner(1)}')"
], ids=["override", "assertion"])
@pytest.mark.parametrize("form", ["DO $$ {} $$", "CALL backfill()"], ids=["do", "procedure"])
@pytest.mark.parametrize("new_session", [False, True])
def test_a_backfill_commits_in_batches(scene, opens, form, new_session):
    def run(body):
        if new_session:
            scene.observer = scene.connect(user=scene.observer.info.user)
            body = f"BEGIN COMMIT; {body}; END"
        scene.observer.execute(
            f"CREATE OR REPLACE PROCEDURE backfill() LANGUAGE plpgsql AS $$ {body} $$")
        scene.observer.execute(form.format(body))

    scene.claim(1, "b")
    scene.server.sql("""DROP TABLE IF EXISTS batches; CREATE TABLE batches AS SELECT 0 AS n;
                        SELECT fence.fence_protect('batches', 'n', key => 'b')""")
    scene.observer = getattr(scene, "installer", scene.observer)
    batch = f"PERFORM fence.{opens}; UPDATE batches SET n = n + 1; COMMIT;"
    run(f"BEGIN FOR i IN 1..3 LOOP {batch} END LOOP; END")
    with pytest.raises(psycopg.Error) as refused:  # it ends with each COMMIT
        run(f"BEGIN {batch} UPDATE batches SET n = 100; END")
    assert (refused.value.sqlstate, scene.ask("SELECT n FROM batches")) == ("ZF005", 4)
    scene.server.sql("SELECT fence.fence_unprotect('batches')")
