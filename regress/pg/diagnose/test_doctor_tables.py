"""fence_doctor about protected tables: what is wrong with each, and that its repair mends it."""
import doctor
import pytest
from doctor import Case

NOTHING = ("CREATE FUNCTION shop.nothing() RETURNS trigger LANGUAGE plpgsql AS"
           " 'BEGIN RETURN NEW; END';")
ROWS = "trigger fence_rows on shop.orders"
ALWAYS = "is not set to ENABLE ALWAYS"
HOLLOW = "has been modified"
ALL = "INSERT OR UPDATE OR DELETE ON shop.orders"


def remade(timing, function="fence_internal.check_row", kind="CONSTRAINT TRIGGER"):
    """fence_rows of shop.orders, of another make."""
    return (f"DROP TRIGGER fence_rows ON shop.orders; CREATE {kind} fence_rows AFTER {timing} EXECUTE FUNCTION {function}();"
            "ALTER TABLE shop.orders ENABLE ALWAYS TRIGGER fence_rows;")


def unregister(table):
    return ("ALTER TABLE fence_internal.protected DISABLE TRIGGER guard_rows;"
            f"DELETE FROM fence_internal.protected WHERE relation = '{table}'::regclass;"
            "ALTER TABLE fence_internal.protected ENABLE ALWAYS TRIGGER guard_rows;")


TABLES = [
    Case("gone", 'DROP TABLE shop."Lea""der";',
         [("error", 'table shop."Lea""der"', "no longer exists")]),
    Case("gone", "DROP TABLE shop.orders; CREATE VIEW shop.orders AS SELECT 1 AS id;",
         [("error", "table shop.orders", "no longer exists")], name="view"),
    Case("recreated", 'DROP TABLE shop."Lea""der"; CREATE TABLE shop."Lea""der"();',
         [("error", 'table shop."Lea""der"', "was dropped and created again")]),
    Case("renamed", 'ALTER TABLE shop.orders RENAME TO "Old orders";',
         [("warning", 'table shop."Old orders"', "was named shop.orders when it was protected")]),
    Case("renamed", "ALTER TABLE shop.events SET SCHEMA other;",
         [("warning", "table other.events", "was named shop.events when it was protected")],
         setup="CREATE SCHEMA other;", undo="DROP SCHEMA other CASCADE;", name="moved"),
    Case("impostor", "ALTER EVENT TRIGGER fence_names DISABLE; ALTER TABLE shop.orders RENAME TO old;"
         " CREATE TABLE shop.orders(LIKE shop.old); ALTER EVENT TRIGGER fence_names ENABLE ALWAYS;",
         [("error", "table shop.old", "another relation now has that name")], name="P27"),
    Case("key_dropped", "ALTER TABLE shop.orders DROP COLUMN id;",
         [("error", "table shop.orders", "no longer has its key column id")]),
    Case("key_dropped", "ALTER TABLE shop.orders DROP COLUMN id, ADD COLUMN id uuid NOT NULL;",
         [("error", "table shop.orders", "no longer has its key column id")], name="replaced"),
    Case("key_renamed", 'ALTER TABLE shop.events RENAME n TO "N";',
         [("error", "table shop.events", 'renamed key column, so all writes are refused: n is now named "N"')]),
    Case("key_type", "ALTER TABLE shop.orders ALTER id TYPE numeric(20, 1);",
         [("error", "table shop.orders", "unsupported type or collation, so all writes are refused: id is of type numeric(20,1)")]),
    Case("key_type", "ALTER TABLE shop.orders ALTER id TYPE text COLLATE shop.blind;",
         [("error", "table shop.orders", "with a nondeterministic collation")],
         setup='CREATE COLLATION shop.blind FROM "C";'
               " UPDATE pg_collation SET collisdeterministic = false WHERE collname = 'blind';",
         name="collation"),
    Case("key_nullable", "ALTER TABLE shop.events ALTER n DROP NOT NULL;",
         [("error", "table shop.events", "allows NULL in key column n,")]),
    Case("column_missing", "ALTER TABLE shop.orders DROP state;", [("error", "table shop.orders", "has lost the owner's column state,")],
         setup="""SELECT fence.fence_protect_columns('shop.orders', '["state"]');"""),
    Case("mode_warn", "SELECT fence.fence_protect_mode('shop.orders', 'warn');", [("warning", "table shop.orders", "is in mode warn")]),
    Case("constant_key", "SELECT fence.fence_protect('shop.orders', 'shop', key => 'id');", [("info", "table shop.orders", "its column id")]),
    Case("trigger_missing", "DROP TRIGGER fence_rows ON shop.orders;", [("error", ROWS, "is missing")]),
    Case("trigger_missing", "DROP TRIGGER fence_rows ON shop.events; DROP TRIGGER fence_truncate ON shop.events_eu;",
         [("error", "trigger fence_rows on shop.events", "is missing"),
          ("error", "trigger fence_rows on shop.events_eu", "is missing"),
          ("error", "trigger fence_rows on shop.events_us", "is missing"),
          ("error", "trigger fence_truncate on shop.events_eu", "is missing")], name="partitions"),
    Case("trigger_missing", 'DROP TRIGGER fence_rows ON shop."Lea""der";',
         [("error", 'trigger fence_rows on shop."Lea""der"', "is missing")], name="quoted"),
    Case("trigger_weak", "ALTER TABLE shop.orders DISABLE TRIGGER fence_rows;", [("error", ROWS, ALWAYS)], name="P30"),
    Case("trigger_weak", "ALTER TABLE shop.orders ENABLE TRIGGER fence_rows;", [("error", ROWS, ALWAYS)], name="O"),
    Case("trigger_weak", "ALTER TABLE shop.orders ENABLE REPLICA TRIGGER fence_rows;", [("error", ROWS, ALWAYS)], name="R"),
    Case("trigger_weak", "ALTER TABLE shop.events_eu DISABLE TRIGGER fence_rows;",
         [("error", "trigger fence_rows on shop.events_eu", ALWAYS)], name="P30-leaf"),
    Case("trigger_weak", "ALTER TABLE shop.orders DISABLE TRIGGER ALL; ALTER TABLE shop.orders ENABLE TRIGGER ALL;",
         [("error", ROWS, ALWAYS), ("error", "trigger fence_truncate on shop.orders", ALWAYS)], name="P31"),
    Case("trigger_weak", "UPDATE pg_trigger SET tgenabled = 'D' WHERE tgrelid = 'shop.orders'::regclass AND tgname = 'fence_rows';",
         [("error", ROWS, ALWAYS)], name="P34"),
    Case("trigger_hollow", remade("INSERT ON shop.orders FOR EACH ROW"), [("error", ROWS, HOLLOW)], name="insert only"),
    Case("trigger_hollow", remade("INSERT OR UPDATE OF state OR DELETE ON shop.orders FOR EACH ROW"), [("error", ROWS, HOLLOW)], name="one column"),
    Case("trigger_hollow", remade(f"{ALL} FOR EACH ROW WHEN (false)"), [("error", ROWS, HOLLOW)], name="never"),
    Case("trigger_hollow", remade(f"{ALL} DEFERRABLE FOR EACH ROW"), [("error", ROWS, HOLLOW)], name="deferrable"),
    Case("trigger_hollow", NOTHING + remade(f"{ALL} FOR EACH ROW", "shop.nothing"), [("error", ROWS, HOLLOW)], name="function"),
    Case("trigger_hollow", remade(f"{ALL} FOR EACH ROW", kind="TRIGGER"), [("error", ROWS, HOLLOW)], name="replaceable"),
    Case("trigger_hollow", doctor.remade("shop.events_us", "fence_truncate", "AFTER TRUNCATE ON shop.events_us", "refuse_truncate"),
         [("error", "trigger fence_truncate on shop.events_us", HOLLOW)], name="truncate"),
    Case("trigger_differs", "DO $$BEGIN EXECUTE (SELECT replace(replace(pg_get_triggerdef(oid), 'anyone', 'owner'), 'CREATE', 'CREATE OR REPLACE')"
         " FROM pg_trigger WHERE (tgrelid, tgname) = ('shop.orders'::regclass, 'fence_truncate')); END$$;"
         "ALTER TABLE shop.orders ENABLE ALWAYS TRIGGER fence_truncate;",
         [("error", "table shop.orders", 'inserts is "owner" in fence_truncate but registered as "anyone"')],
         setup="SELECT fence.fence_protect_columns('shop.orders', NULL, 'anyone');"),
    Case("triggers_unseen", "UPDATE pg_class SET relhastriggers = false WHERE oid = 'shop.events_eu'::regclass;",
         [("error", "table shop.events_eu", "its triggers do not fire")], name="P34"),
    Case("function", "CREATE OR REPLACE FUNCTION fence_internal.check_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';",
         [("error", "function fence_internal.check_row()", HOLLOW)]),
    Case("function", "ALTER FUNCTION fence_internal.refuse_truncate() SET search_path = shop;",
         [("error", "function fence_internal.refuse_truncate()", HOLLOW)], name="setting"),
    Case("unlogged", "ALTER TABLE shop.events_eu SET UNLOGGED;", [("error", "table shop.events_eu", "is unlogged")], name="P60"),
    Case("child", "CREATE TABLE shop.child() INHERITS (shop.orders);",
         [("error", "table shop.child", "inherits from protected table shop.orders")], name="P23"),
    Case("parent", "ALTER TABLE shop.orders INHERIT shop.parent;", [("warning", "table shop.orders", "inherits from shop.parent")],
         setup="CREATE TABLE shop.parent(state text);"),
    Case("attached", "ALTER TABLE shop.whole ATTACH PARTITION shop.orders FOR VALUES FROM (0) TO (10);",
         [("warning", "table shop.orders", "is a partition of shop.whole")],
         setup="CREATE TABLE shop.whole(id bigint NOT NULL, state text) PARTITION BY RANGE (id);", name="P22"),
    # The server refuses one beside a constraint trigger.
    Case("foreign_partition", "DROP TRIGGER fence_rows ON shop.events;"
         "CREATE FOREIGN TABLE shop.far PARTITION OF shop.events FOR VALUES IN ('far') SERVER doc_far;",
         [("error", "foreign table shop.far", "a partition of protected table shop.events")] +
         [("error", f"trigger fence_rows on shop.{table}", "is missing") for table in ("events", "events_eu", "events_us")],
         setup="CREATE FOREIGN DATA WRAPPER doc_far; CREATE SERVER doc_far FOREIGN DATA WRAPPER doc_far;",
         undo="DROP FOREIGN DATA WRAPPER doc_far CASCADE;", name="P28"),
    Case("rule", "CREATE RULE \"Swallow\" AS ON DELETE TO shop.orders DO INSTEAD NOTHING;",
         [("error", 'rule "Swallow" on shop.orders', "can redirect")], name="P25"),
    Case("foreign_trigger", NOTHING + "CREATE TRIGGER own BEFORE INSERT ON shop.orders FOR EACH ROW EXECUTE FUNCTION shop.nothing();",
         [("info", "trigger own on shop.orders", "is a user trigger")]),
    Case("foreign_trigger", NOTHING + "CREATE TRIGGER own AFTER INSERT ON shop.events FOR EACH ROW EXECUTE FUNCTION shop.nothing();",
         [("info", "trigger own on shop.events", "is a user trigger")], name="cloned"),
    Case("detach_pending", "UPDATE pg_inherits SET inhdetachpending = true WHERE inhrelid = 'shop.events_eu'::regclass;",
         [("warning", "table shop.events_eu", "unfinished DETACH PARTITION CONCURRENTLY from shop.events")]),
    Case("detached", "ALTER TABLE shop.events DETACH PARTITION shop.events_eu;",
         [("warning", "table shop.events_eu", "still has the trigger that refuses TRUNCATE")], name="P22"),
    Case("unregistered", unregister('shop."Lea""der"'), [("warning", 'table shop."Lea""der"', "is not registered as protected")]),
    Case("unregistered", unregister("shop.events"),
         [("warning", "table shop.events", "is not registered as protected")], name="partitions"),
]


@doctor.each(TABLES, sql=doctor.shared(TABLES))
def test_weakness_of_a_table_is_named_and_repaired(healthy, case):
    doctor.check_case(healthy, case)


def test_repair_leaves_the_settings_of_the_protection(healthy):
    """Whatever they are, and whatever the table is called."""
    registry = "SELECT relation::text, namespace, key_columns, key, authority, subscriber FROM fence_internal.protected ORDER BY 1"
    doctor.run_sql(healthy, doctor.WORLD)
    before = doctor.run_sql(healthy, registry)
    doctor.run_sql(healthy, 'DROP TRIGGER fence_truncate ON shop.events; DROP TRIGGER fence_truncate ON shop.orders;'
                   'DROP TRIGGER fence_truncate ON shop."Lea""der";')
    for row in doctor.doctor(healthy):
        doctor.run_sql(healthy, row[3])
    assert doctor.run_sql(healthy, registry) == before
    doctor.run_sql(healthy, doctor.AFTER_WORLD)


@pytest.mark.parametrize("edition", ["extension", pytest.param("sql", marks=pytest.mark.sql_edition)],
                         indirect=True, scope="module")
@pytest.mark.parametrize("column, listed", [("state", "{state}"), ("other", "")])
def test_the_repair_protects_a_table_that_was_created_again(healthy, column, listed):
    """If a listed column is missing, it protects all columns."""
    try:
        doctor.run_sql(healthy, doctor.WORLD + f"""
            SELECT fence.fence_protect_columns('shop.orders', '["state"]', 'anyone'),
              fence.fence_protect_mode('shop.orders', 'warn');
            DROP TABLE shop.orders; CREATE TABLE shop.orders({column} text, id bigint NOT NULL);""")
        [(_, _, _, repair)] = doctor.doctor(healthy)
        doctor.run_sql(healthy, repair)
        assert doctor.run_sql(healthy, """
            SELECT namespace, key_columns, columns, inserts, mode
            FROM fence.fence_protected JOIN fence.fence_protected_settings USING (relation)
            WHERE relation = 'shop.orders'::regclass""") == f"shop|{{id}}|{listed}|anyone|warn"
        doctor.assert_rows(doctor.doctor(healthy),
                           [("warning", "table shop.orders", "is in mode warn")], "repaired")
    finally:
        doctor.run_sql(healthy, doctor.AFTER_WORLD)


@pytest.mark.parametrize("of, found", [("shop.orders", {"trigger_missing"}), ("shop.events_eu", {"unlogged"}),
                                       ("shop.events", {"unlogged", "rule"}), ("shop.events_us", {"detached"}), ("pg_class", set())])
def test_faults_of_one_table(healthy, of, found):
    """Named by its root, or a part of it."""
    with healthy.connect(autocommit=False) as connection:
        connection.execute(doctor.WORLD)
        connection.execute("DROP TRIGGER fence_rows ON shop.orders; ALTER TABLE shop.events_eu SET UNLOGGED;"
                           "CREATE RULE one AS ON INSERT TO shop.events DO ALSO NOTHING;"
                           "ALTER TABLE shop.events DETACH PARTITION shop.events_us")
        kinds = connection.execute("SELECT kind FROM fence_internal.protection_faults(%s)", [of]).fetchall()
        assert {kind for kind, in kinds} == found
        connection.rollback()
