"""What providers and migration tools do to a database: lint it, limit it and reset it."""
import re

import psycopg
import pytest
from portable.neighbours.checks import about_tables, printed, require
from portable.sample import SUPERUSER, Database, claim
from release import VERSIONS, A, catalog, create_extension
from sql_edition import APP, INSTALLER

ALLOW = """ALTER DATABASE {0} SET session_preload_libraries = pgextwlist;
           ALTER DATABASE {0} SET extwlist.extensions = fence"""
TABLE = 'CREATE TABLE "Job"(id text NOT NULL, state text)'
PROTECT = """SELECT fence_protect('"Job"', 'orders', '["id"]')"""
INSERT = """INSERT INTO "Job" VALUES ('k')"""
RESET = "DROP SCHEMA public CASCADE; CREATE SCHEMA public"


def test_plpgsql_check_finds_no_error(customer):
    require(customer.server, "plpgsql_check")
    customer.execute(SUPERUSER, "CREATE EXTENSION plpgsql_check")
    # A trigger function is checked for a table that has it, or else for any.
    levels = customer.rows(SUPERUSER, """
        SELECT p.oid::regprocedure::text, c.level, c.message
        FROM pg_proc AS p JOIN pg_language AS l ON l.oid = p.prolang AND l.lanname = 'plpgsql'
        LEFT JOIN plpgsql_check_function_tb(p.oid, CASE WHEN p.prorettype = 'trigger'::regtype
          THEN coalesce((SELECT min(tgrelid) FROM pg_trigger WHERE tgfoid = p.oid),
            'fence_internal.protected'::regclass) ELSE 0 END, fatal_errors => false) AS c ON true
        WHERE p.pronamespace::regnamespace::text IN ('fence', 'fence_internal')""")
    errors = [one for one in levels if one[1] == "error"]
    assert len(levels) > 20 and not errors, "\n".join(map(str, errors))


def test_the_grants_under_pgextwlist(provider):
    require(provider, "pgextwlist")
    with provider.database(install=False) as name:
        database = Database(provider, name)
        database.execute(SUPERUSER, f"{ALLOW.format(name)}; CREATE ROLE worker LOGIN")
        database.execute(INSTALLER, "CREATE EXTENSION fence")
        assert database.ask(INSTALLER, "SELECT fence.fence_doctor()") == "42501"
        database.execute(SUPERUSER,
                         printed("managed.md", "customer").replace("customer", INSTALLER))
        database.execute(INSTALLER, f"""
            {TABLE}; {PROTECT}; GRANT INSERT ON "Job" TO worker; GRANT fence_writer TO worker;
            SELECT fence_protect_columns('"Job"', '["state"]'),
              fence_protect_mode('"Job"', 'refuse'), fence_install()""")
        assert database.ask("worker", INSERT) == "ZF005"
        database.execute("worker", f"BEGIN; {claim('k', 1, A)}; {INSERT}; COMMIT")
        database.execute("worker", "SELECT fence_acquire('other', 'k')")
        database.execute(INSTALLER, f"""BEGIN; SELECT fence_override('"Job"'); {INSERT}; COMMIT""")
        assert [one for one in database.findings() if one[0] == "error"] == []
        assert database.rows(INSTALLER, "SELECT * FROM fence_verify()") == []
        database.execute(INSTALLER, "SELECT fence_adopt()")
        database.execute(INSTALLER, """SELECT fence_unprotect('"Job"')""")
        database.execute(SUPERUSER, f"GRANT EXECUTE ON FUNCTION fence_grant_writer TO {INSTALLER}")
        assert database.ask(INSTALLER, "SELECT fence_grant_writer('worker')") == "42501"


@pytest.mark.long
@pytest.mark.parametrize("version", VERSIONS)
def test_pgextwlist_installs_and_updates_a_release_as_a_superuser_does(provider, version):
    require(provider, "pgextwlist")
    with provider.database(install=False) as allowed, provider.database(install=False) as plain:
        provider.sql(ALLOW.format(allowed))
        for sql in create_extension(provider, version), "ALTER EXTENSION fence UPDATE":
            provider.sql_as(INSTALLER, sql, allowed)
            provider.sql(sql, plain)
            assert catalog(provider, allowed) == catalog(provider, plain)


@pytest.mark.parametrize("user, code", [(SUPERUSER, "42P06"), (INSTALLER, "ZF012")],
                         ids=["extension", "sql"])
def test_the_hint_leads_past_empty_schemas(provider, user, code):
    install = "CREATE EXTENSION fence" if user == SUPERUSER else provider.script.read_text()
    with provider.database(install=False) as name:
        database = Database(provider, name)
        for schemas in ("fence_internal", f"fence AUTHORIZATION {APP}",
                        "fence; CREATE SCHEMA fence_internal"):
            database.execute(SUPERUSER, f"CREATE SCHEMA {schemas}")
            with pytest.raises(psycopg.Error, match="already exists") as refusal:
                database.execute(user, install)
            assert refusal.value.sqlstate == code
            database.execute(SUPERUSER, re.search("DROP SCHEMA .*fence_internal",
                                                  refusal.value.diag.message_hint)[0])
        database.execute(user, install)
        assert about_tables(database) == []


@pytest.mark.expects_in_log("not_asserted")
@pytest.mark.parametrize("from_dump", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_replayed_table_replaces_the_dropped_one(customer, from_dump):
    customer.execute(INSTALLER, f"{TABLE}; {PROTECT}")
    replay = f"{TABLE}; {PROTECT}"
    if from_dump:
        dump = customer.run(SUPERUSER, "pg_dump", "-s", "-t", '"Job"')[1]
        replay = re.sub(r"(?m)^\\.*", "", dump) + "SELECT fence.fence_install()"
    for _ in range(2):
        customer.execute(INSTALLER, """SELECT fence_protect_mode('"Job"', 'warn')""")
        customer.execute(INSTALLER, f"{INSERT}; {RESET}")
        customer.execute(SUPERUSER if from_dump else INSTALLER, replay)
        assert about_tables(customer) == []
        assert customer.settings() == [('"Job"', None, "owner", "refuse", None)]
        assert customer.ask(INSTALLER, INSERT) == "ZF005"


def test_other_registrations_stay(customer):
    customer.execute(INSTALLER, f"""
        CREATE SCHEMA other; SET search_path = other, fence; {TABLE}; {PROTECT}; DROP TABLE "Job";
        SET search_path = public, fence; {TABLE}; {PROTECT}; ALTER TABLE "Job" RENAME TO old;
        {TABLE}; {PROTECT}; SELECT fence_install()""")
    assert [one[1] for one in about_tables(customer) if "no longer exists" in one[2]] == [
        'table other."Job"']
    assert len(customer.rows(SUPERUSER, "SELECT FROM fence_internal.protected")) == 3
    assert customer.ask(INSTALLER, "INSERT INTO old VALUES ('k')") == "ZF005"
