"""A publication FOR ALL TABLES with Fence on both sides, as for an upgrade without downtime."""
import psycopg
import pytest
from copies import REPLICATION, catch_up, copy_schema, outcome, subscribe
from pg import traffic
from pg_calls import claim_sql
from pgserver import Server
from scene import owner, wait_until

A = owner(1)
SET_UP = [traffic.SECTIONS, traffic.PROTECT, "SELECT fence.shard_space_create('s', 4)",
          "SELECT fence.fence_namespace_set('open', 'optional')",
          "SELECT fence.fence_protect_columns('sections', '[]')",
          "SELECT fence.fence_grant_reader('pg_monitor')",
          "SELECT fence.delegation_scope_set('x', 'external')",
          "SELECT fence.membership_install(2, '[\"local\"]')"]
STATE = ("record", "entry", "trim_mark", "value", "namespace", "access", "shard_space", "shard",
         "executor", "home", "incarnation", "external_scope", "token_floor", "protected_setting",
         "history")


@pytest.fixture(name="pair")
def two_servers():
    with Server(conf=REPLICATION) as old, Server(conf=REPLICATION) as new:
        for sql in [*SET_UP, "CREATE PUBLICATION everything FOR ALL TABLES"]:
            old.sql(sql)
        yield old, new


def migrate(_old, new):
    for sql in SET_UP:
        new.sql(sql)


def ask(server, sql):
    with server.connect() as db:
        return outcome(db, sql)


def state(server):
    return {table: server.sql(f"SELECT t::text FROM fence_internal.{table} AS t ORDER BY 1")
            for table in STATE}


@pytest.mark.long(but="migrate")
@pytest.mark.parametrize("prepare", [copy_schema, migrate])
def test_a_cutover_loses_nothing(pair, tmp_path, prepare):
    old, new = pair
    prepare(old, new)
    old.sql("SELECT fence.fence_protect_columns('sections', NULL, 'anyone')")
    old.sql(f"SELECT fence.executor_register('s', '{A}', '{A}', 'host')")
    old.sql("SELECT fence.fence_acquire('n', 'deposed'), fence.fence_depose('n', 'deposed')")
    with traffic.Traffic(old.dsn(), tmp_path) as calls:
        calls.advance()
        subscribe(old, new)
        assert ask(new, claim_sql("early", 1)) == "ZF007"
        catch_up(old, new)
        calls.advance()
        assert calls.errors == []

        old.sql("ALTER DATABASE fence SET default_transaction_read_only = on")
        old.sql("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity"
                " WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
        catch_up(old, new)
        assert state(new) == state(old)
        assert ask(new, claim_sql("early", 1)) == "ZF007"
        assert new.sql("SELECT fence.fence_adopt()") == "2"
        calls.dsn = new.dsn()
        calls.advance()
    assert calls.violations() == []
    assert "ERROR:  not_asserted" not in new.log()
    assert ask(new, "DELETE FROM sections") == "ZF005"
    new.sql("ALTER SUBSCRIPTION s DISABLE; ALTER SUBSCRIPTION s SET (slot_name = NONE);"
            " DROP SUBSCRIPTION s")
    assert new.sql("SELECT * FROM fence.fence_doctor() WHERE severity = 'error'"
                   " AND object !~ '^setting'") == ""


def test_an_adopted_subscriber_refuses_what_the_old_owner_still_writes(pair):
    old, new = pair
    copy_schema(old, new)
    old.sql("CREATE TABLE gone(id int PRIMARY KEY);"
            " SELECT fence.fence_protect('gone', 'n', '[\"id\"]'); DROP TABLE gone")
    old.sql(claim_sql("k", 1))
    subscribe(old, new)
    catch_up(old, new)
    assert new.sql("SELECT relation FROM fence.fence_protected") == "sections"
    new.sql("SELECT fence.fence_adopt()")
    new.sql(claim_sql("k", 2))
    old.sql(f"SELECT fence.fenced_append('n', 'k', 1, '{A}', 1, 'late')")
    wait_until(lambda: "cannot apply replicated changes to Fence's tables" in new.log()
               or new.sql("TABLE fence_internal.entry"))
    assert new.sql("TABLE fence_internal.entry") == ""


def test_a_name_that_0_4_0_has_stored_with_quotes_is_the_same_table(pair):
    old, new = pair
    migrate(old, new)
    old.sql("SELECT fence.fence_protect_columns('sections', NULL, 'anyone')")
    for table in ("protected", "protected_setting"):
        old.sql(f"""ALTER TABLE fence_internal.{table} DISABLE TRIGGER guard_rows;
            UPDATE fence_internal.{table} SET protected_as = '"public"."sections"';""")
    subscribe(old, new)
    catch_up(old, new)
    assert new.sql("SELECT inserts FROM fence.fence_protected_settings") == "anyone"
    # The subscriber's own triggers are older, so they do not decide.
    assert "restores the triggers" in new.sql("SELECT problem FROM fence.fence_doctor()")


@pytest.mark.parametrize("publication, options, cause", [
    ("everything", "enabled = false", "has not finished copying"),
    ("some", "copy_data", "some of Fence's tables, but not fence_internal.entry")])
def test_an_incomplete_subscriber_is_not_adopted(pair, publication, options, cause):
    old, new = pair
    copy_schema(old, new)
    old.sql('CREATE PUBLICATION "some" FOR TABLE fence_internal.record')
    subscribe(old, new, f'"{publication}"', options)
    with new.connect() as db:
        with pytest.raises(psycopg.Error, match=cause):
            db.execute("SELECT fence.fence_adopt()")
        assert outcome(db, claim_sql("k", 1)) == "ZF007"


def test_a_subscriber_of_an_older_publisher_is_adopted_without_a_history(pair):
    old, new = pair
    migrate(old, new)
    old.sql("SELECT fence.fence_acquire('n', 'k', 3600000)")
    # A publisher of 0.3.0 has no table for the history.
    old.sql("CREATE PUBLICATION older FOR TABLE " + old.sql(
        "SELECT string_agg(format('%I.%I', schemaname, tablename), ', ') FROM pg_publication_tables"
        " WHERE tablename <> 'history'"))
    subscribe(old, new, "older")
    catch_up(old, new)
    new.sql("SELECT fence.fence_adopt()")
    new.sql(claim_sql("k", 2))
    assert new.sql("SELECT cause, label FROM fence.fence_history") == "failover|psql"


def test_a_binary_subscription_says_what_to_do(pair):
    old, new = pair
    copy_schema(old, new)
    subscribe(old, new, options="binary")
    wait_until(lambda: "SET (binary = false)" in new.log())
    new.sql("ALTER SUBSCRIPTION s SET (binary = false)")
    catch_up(old, new)
    assert state(new) == state(old)
