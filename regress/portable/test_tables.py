"""fence_protect on tables of every shape, and fence_doctor for what weakens it."""
import re

import psycopg
import pytest
from copies import outcome
from portable.sample import SUPERUSER, Database, claim
from release import A
from sql_edition import APP, INSTALLER

UUID = "0a0a0a0a-0000-4000-8000-00000000000b"
EVENTS = """
    CREATE TABLE t(region text NOT NULL, n integer NOT NULL, v int) PARTITION BY LIST (region);
    CREATE TABLE t_eu PARTITION OF t FOR VALUES IN ('eu');
    INSERT INTO t VALUES ('eu', 1, 0);
    SELECT fence_protect('t', 'orders', '["region", "n"]')"""


@pytest.fixture
def database(sql_server):
    database = Database(sql_server)
    yield database
    database.execute(SUPERUSER, """
        DO $$BEGIN PERFORM fence_unprotect(relation) FROM fence_protected; END$$;
        DROP TABLE IF EXISTS t, other CASCADE""")
    assert database.findings() == []


def write(database, keys, statement):
    """The number of rows that it writes after asserting the keys, or the SQLSTATE."""
    with database.connect(APP) as db:
        db.execute("BEGIN")
        for key in keys:
            db.execute("SELECT oplog_metadata_upsert('orders', %s, 1, %s)", (key, A))
        return outcome(db, f"WITH w AS ({statement} RETURNING 1) SELECT count(*) FROM w")


def test_a_key_of_several_columns_and_types(database):
    database.execute(INSTALLER, """
        SET quote_all_identifiers = on;
        CREATE DOMAIN code AS varchar(9);
        CREATE TABLE t(gone int, "A b" code NOT NULL, n smallint NOT NULL, u uuid NOT NULL,
          ok boolean NOT NULL);
        ALTER TABLE t DROP gone;
        SELECT fence_protect('t', 'orders', '["OK", "A b", "u", "n"]')""")
    insert = f"INSERT INTO t VALUES ('x/\\', -1, '{UUID.upper()}', true)"
    key = database.ask(APP, f"SELECT fence_key('true', 'x/\\', '{UUID}', '-1')")
    assert key == f"true/x\\/\\\\/{UUID}/-1"
    assert write(database, [key[:-1] + "2"], insert) == "ZF005"
    assert write(database, [key], insert) == 1
    assert write(database, [key], "UPDATE t SET n = -2") == "ZF005"
    assert write(database, [key[:-1] + "2"], "UPDATE t SET n = -2") == "ZF005"
    assert write(database, [key, key[:-1] + "2"], "UPDATE t SET n = -2") == 1


def test_later_partitions(database):
    database.execute(INSTALLER, EVENTS + """;
        CREATE TABLE t_us PARTITION OF t FOR VALUES IN ('us') PARTITION BY HASH (n);
        CREATE TABLE other(v int, n integer NOT NULL, region text NOT NULL);
        ALTER TABLE t_us ATTACH PARTITION other FOR VALUES WITH (MODULUS 1, REMAINDER 0)""")
    for keys, result in (([], "ZF005"), (["us/2"], 1)):
        assert write(database, keys, "INSERT INTO other VALUES (0, 2, 'us')") == result
    for keys, result in ((["eu/1"], "ZF005"), (["us/1"], "ZF005"), (["eu/1", "us/1"], 1)):
        assert write(database, keys, "UPDATE t SET region = 'us' WHERE n = 1") == result
    assert [one[:2] for one in database.findings() if not one[1].startswith("role ")] == [
        ("warning", "table public.t")]
    database.repair()
    assert database.findings() == []
    assert database.ask(INSTALLER, "TRUNCATE other") == "ZF005"


def test_renamed_columns_and_tables_stay_protected(database):
    database.execute(INSTALLER, EVENTS + """;
        ALTER TABLE t RENAME region TO place; ALTER TABLE t RENAME n TO region;
        ALTER TABLE t RENAME TO other; ALTER TABLE other DISABLE TRIGGER fence_delete""")
    assert database.ask(APP, "SELECT key_columns FROM fence_protected") == ["place", "region"]
    assert write(database, [], "UPDATE other SET v = 1") == "ZF005"
    assert write(database, ["eu/1"], "UPDATE other SET v = 1") == 1
    database.repair()
    assert write(database, [], "DELETE FROM other") == "ZF005"
    assert write(database, ["eu/1"], "DELETE FROM other") == 1


def test_a_table_of_another_owner(database):
    database.execute(SUPERUSER, "CREATE ROLE tables LOGIN; GRANT CREATE ON SCHEMA public TO tables")
    database.execute(INSTALLER, """
        GRANT USAGE ON SCHEMA fence TO tables;
        GRANT EXECUTE ON FUNCTION fence_protect, fence_unprotect TO tables;
        CREATE TABLE other(id int PRIMARY KEY); GRANT ALL ON other TO tables""")
    database.execute("tables", EVENTS + f"; GRANT INSERT, UPDATE, DELETE ON t TO {APP}")
    assert database.ask("tables", "DELETE FROM t") == "ZF005"
    assert write(database, ["eu/1"], "DELETE FROM t") == 1
    assert database.findings() == []
    for user, call in (("tables", "fence_protect('other', 'n', key => 'k')"),
                       (INSTALLER, "fence_unprotect('t')"), (APP, "fence_unprotect('t')")):
        assert database.ask(user, f"SELECT {call}") == "42501"
    database.execute("tables", "SELECT fence_unprotect('t')")
    assert write(database, [], "INSERT INTO t VALUES ('eu', 1)") == 1


UNSUPPORTED = {
    "is not a table": "CREATE VIEW t AS SELECT 1 AS id",
    "unlogged": "CREATE UNLOGGED TABLE t(id int NOT NULL)",
    "temporary": "CREATE TEMP TABLE t(id int NOT NULL)",
    "is a partition": "CREATE TABLE other(id int NOT NULL) PARTITION BY LIST (id);"
                      "CREATE TABLE t PARTITION OF other DEFAULT",
    "uses inheritance": "CREATE TABLE t(id int NOT NULL); CREATE TABLE other() INHERITS (t)",
    "does not exist": "CREATE TABLE t(other int NOT NULL)",
    "allows NULL": "CREATE TABLE t(id int)",
    "is not of type": "CREATE TABLE t(id numeric NOT NULL)",
    "protected separately": "CREATE TABLE t(id int NOT NULL) PARTITION BY LIST (id);"
                            "CREATE TABLE other(LIKE t);"
                            "SELECT fence_protect('other', 'n', key => 'k');"
                            "ALTER TABLE t ATTACH PARTITION other DEFAULT",
}


def test_unsupported_tables(database):
    with database.connect(INSTALLER) as db:
        for words, table in UNSUPPORTED.items():
            db.execute("BEGIN;" + table)
            with pytest.raises(psycopg.Error, match=words) as refusal:
                db.execute("""SELECT fence_protect('t', 'orders', '["id"]')""")
            assert refusal.value.sqlstate == "ZF012"
            db.execute("ROLLBACK")


HARM = {"DROP TRIGGER {name} ON {table}": "missing",
        "ALTER TABLE {table} DISABLE TRIGGER {name}": "not set to ENABLE ALWAYS",
        "ALTER TABLE {table} ENABLE TRIGGER {name}": "not set to ENABLE ALWAYS"}
TRIGGERS = [*(("public.t", f"fence_{on}") for on in ("insert", "update", "delete", "truncate")),
            ("fence_internal.assertion", "check_at_commit"),
            ("fence_internal.entry", "check_entry"), ("fence_internal.access", "forget_grantee")]


def test_the_doctor_finds_and_repairs_every_trigger(database):
    database.execute(INSTALLER, EVENTS)
    triggers = "SELECT pg_get_triggerdef(oid), tgenabled FROM pg_trigger ORDER BY 1"
    cases = [(table, name, harm) for table, name in TRIGGERS for harm in HARM]
    with database.connect(INSTALLER) as db:
        healthy = db.execute(triggers).fetchall()
        for table, name, harm in [*cases, ("public.t_eu", "fence_update", list(HARM)[1]),
                                  *(("public.t_eu", "fence_truncate", h) for h in list(HARM)[1:])]:
            db.execute(harm.format(table=table, name=name))
            (severity, problem, repair), = db.execute(
                "SELECT severity, problem, repair FROM fence_doctor() WHERE object = %s",
                [f"trigger {name} on {table}"])
            assert severity == "error" and problem.startswith(f"is {HARM[harm]}")
            db.execute(repair)
            assert db.execute(triggers).fetchall() == healthy


@pytest.mark.parametrize("old", ["DROP TABLE t", "ALTER TABLE t RENAME TO other"])
def test_the_doctor_finds_a_table_that_was_swapped_in(database, old):
    database.execute(INSTALLER, f"""
        CREATE TABLE t(id int NOT NULL); SELECT fence_protect('t', 'orders', '["id"]');
        CREATE TABLE new(LIKE t); {old}; ALTER TABLE new RENAME TO t""")
    assert {one[:2] for one in database.findings()} == {("error", "table public.t")}
    database.repair()
    assert database.findings() == []
    assert database.ask(APP, "INSERT INTO t VALUES (1)") == "ZF005"


def test_the_doctor_finds_other_changes(database):
    database.execute(INSTALLER, EVENTS + "; ALTER TABLE t_eu SET UNLOGGED")
    [(severity, table, problem)] = database.findings()
    assert (severity, table) == ("error", "table public.t_eu") and "unlogged" in problem
    database.execute(INSTALLER, "ALTER TABLE t_eu SET LOGGED; ALTER TABLE t ALTER n DROP NOT NULL")
    assert write(database, ["eu"], "INSERT INTO t VALUES ('eu', NULL)") == "ZF010"
    database.execute(SUPERUSER, f"ALTER TABLE t OWNER TO {APP}")
    assert "can disable the triggers of protected table public.t" in str(database.findings())
    database.execute(APP, "DROP TABLE t")
    database.execute(SUPERUSER, "CREATE ROLE gone; SELECT fence_grant_writer('gone');"
                                "DROP OWNED BY gone; DROP ROLE gone")
    assert [re.split(",| [(]", one[2])[0] for one in database.findings()] == [
        "role was dropped", "is registered as protected but no longer exists"]
    database.repair()
    assert database.findings() == [] and database.ask(APP, claim("k", 1, A)) is None


def test_a_table_that_does_not_exist_is_named(database):
    for call in "fence_protect(999999, 'n', key => 'k')", "fence_protect_mode(999999, 'warn')":
        assert database.ask(INSTALLER, f"SELECT {call}") == "42P01"
