"""fence_doctor of the SQL edition: its own cases. pg/diagnose runs those that it shares."""
import doctor
from doctor import Case
from replica import Replica
from scene import wait_until
from sql_edition import APP, EVICTS, INSTALLER, SqlServer

EDITION = "sql"
ROLE = 'role "doc App"'
INSERT = "trigger fence_insert on shop.orders"
COMMIT = "trigger check_at_commit on fence_internal.assertion"
GRANTEE = "trigger forget_grantee on fence_internal.access"


def error(kind, breaks, thing, problem, **more):
    return Case(kind, breaks, [("error", thing, problem)], **more)


def hollow(name, timing, kind="CONSTRAINT TRIGGER"):
    return error("trigger_hollow", f"""DROP TRIGGER fence_insert ON shop.orders;
        CREATE {kind} fence_insert AFTER {timing} EXECUTE FUNCTION fence_internal.refuse_write();
        ALTER TABLE shop.orders ENABLE ALWAYS TRIGGER fence_insert;""", INSERT, "modified",
                 name=name)


def refused(kind, privilege, rows, **more):
    """As a provider may."""
    return Case(kind, f"REVOKE {privilege} FROM PUBLIC;", rows,
                undo=f"GRANT {privilege} TO PUBLIC;", **more)


CHECKED = "FOR EACH ROW WHEN (fence_internal.check_row('shop.orders', 'shop', ARRAY[NEW.id::text]))"
OWN = [
    error("own_trigger_missing", "DROP TRIGGER forget_grantee ON fence_internal.access;", GRANTEE,
          "is missing"),
    error("own_trigger_weak", "ALTER TABLE fence_internal.assertion ENABLE TRIGGER ALL;", COMMIT,
          "is not set to ENABLE ALWAYS"),
    error("own_trigger_hollow", doctor.remade(
        "fence_internal.assertion", "check_at_commit",
        "AFTER INSERT OR UPDATE ON fence_internal.assertion FOR EACH ROW", "check_at_commit"),
        COMMIT, "has been modified"),
    error("own_trigger_foreign", doctor.SWALLOW, "trigger swallow on fence_internal.entry",
          "was not created by Fence"),
    error("own_index", "UPDATE pg_index SET indisvalid = false"
          " WHERE indexrelid = 'fence_internal.record_deleted'::regclass;",
          "index fence_internal.record_deleted", "is invalid"),
    Case("index_left_over", "CREATE INDEX epoch_ccnew ON fence_internal.record(epoch);"
         "UPDATE pg_index SET indisvalid = false"
         " WHERE indexrelid = 'fence_internal.epoch_ccnew'::regclass;",
         [("warning", "index fence_internal.epoch_ccnew", "left invalid")]),
    error("own_rule", "CREATE RULE swallow AS ON INSERT TO fence_internal.lease DO NOTHING;",
          "rule swallow on fence_internal.lease", "was not created by Fence"),
    error("own_unlogged", "ALTER TABLE fence_internal.lease SET UNLOGGED;",
          "table fence_internal.lease", "is unlogged"),
    error("other_owner", 'ALTER TABLE fence_internal.lease OWNER TO "doc App";',
          "table fence_internal.lease", 'is owned by "doc App"'),
    error("impostor", "ALTER TABLE shop.orders RENAME TO old;"
          "CREATE TABLE shop.orders(LIKE shop.old);", "table shop.orders", "has taken the name"),
    error("key_dropped", "ALTER TABLE shop.orders DROP id CASCADE;", "table shop.orders",
          "no longer has its key column id"),
    error("trigger_missing", "DROP TRIGGER fence_insert ON shop.orders;", INSERT, "is missing"),
    error("trigger_weak", "ALTER TABLE shop.events_eu DISABLE TRIGGER fence_update;",
          "trigger fence_update on shop.events_eu", "is not set to ENABLE ALWAYS"),
    Case("partition_new", "CREATE TABLE shop.events_x PARTITION OF shop.events DEFAULT;",
         [("warning", "table shop.events", "does not refuse TRUNCATE on 1 of its partitions")]),
    hollow("never", "INSERT ON shop.orders FOR EACH ROW WHEN (false)"),
    hollow("other event", f"UPDATE ON shop.orders {CHECKED}"),
    hollow("replaceable", f"INSERT ON shop.orders {CHECKED}", "TRIGGER"),
    Case("trigger_slow", f"""DROP TRIGGER fence_insert ON shop.orders;
         CREATE CONSTRAINT TRIGGER fence_insert AFTER INSERT ON shop.orders {CHECKED}
           EXECUTE FUNCTION fence_internal.refuse_write('shop', '');
         ALTER TABLE shop.orders ENABLE ALWAYS TRIGGER fence_insert;""",
         [("info", "table shop.orders", "has the triggers of an earlier release")]),
    Case("foreign_partition", "".join(f"DROP TRIGGER fence_{event} ON shop.whole;"
                                      for event in ("insert", "update", "delete")) +
         "CREATE FOREIGN TABLE shop.far PARTITION OF shop.whole DEFAULT SERVER doc_far;",
         [("error", "foreign table shop.far", "a partition of protected table shop.whole"),
          *(("error", f"trigger fence_{event} on shop.whole", "is missing")
            for event in ("insert", "update", "delete"))],
         setup="""CREATE FOREIGN DATA WRAPPER doc_far;
             CREATE SERVER doc_far FOREIGN DATA WRAPPER doc_far;
             CREATE TABLE shop.whole(id int NOT NULL) PARTITION BY LIST (id);
             SELECT fence.fence_protect('shop.whole', 'shop', '["id"]');""",
         undo="DROP FOREIGN DATA WRAPPER doc_far CASCADE;"),
    Case("unregistered", "DELETE FROM fence_internal.protected"
         " WHERE relation = 'shop.events'::regclass;",
         [("warning", "table shop.events", "is not registered as protected")]),
    error("copy_incomplete", "DELETE FROM fence_internal.lineage;", "database", "schema-only copy"),
    Case("role_dropped", "INSERT INTO fence_internal.access VALUES (4000000000, NULL, true);",
         [("warning", "role 4000000000", "role was dropped")]),
    error("public_lacks", "REVOKE ALL ON FUNCTION fence_internal.read_log FROM PUBLIC;",
          "role PUBLIC", "on fence_internal.read_log, so", name="body"),
    error("public_lacks", "REVOKE ALL ON fence_internal.readable_place FROM PUBLIC;",
          "role PUBLIC", "on fence_internal.readable_place, so", name="view"),
    Case("grant_unsafe", "GRANT USAGE ON DOMAIN fence_internal.invoker TO PUBLIC;",
         [("warning", "role PUBLIC", "on fence_internal.invoker,")], name="domain"),
    Case("no_writer", f"SELECT fence.fence_revoke_writer(r) FROM unnest('{{{APP}, doc App}}'"
         "::name[]) AS r;", [("warning", f"role {INSTALLER}", "only the installer may write")],
         mends=f"SELECT fence.fence_grant_writer('{APP}')"),
    Case("writer_owns_fence", f'GRANT {INSTALLER} TO "doc App";',
         [("warning", ROLE, "is Fence's owner or a member of it")]),
    Case("cannot_evict", f"REVOKE {EVICTS} FROM {INSTALLER};",
         [("warning", role, "cannot evict") for role in (ROLE, 'role "doc Two"')],
         setup="""CREATE ROLE "doc Two" LOGIN; SELECT fence.fence_grant_writer('doc Two', 'shop');
             ALTER ROLE "doc Two" SET idle_in_transaction_session_timeout = '10s';
             ALTER ROLE "doc Two" SET statement_timeout = '1min';"""),
    refused("catalog_refused", "SELECT ON pg_locks",
            [("warning", f"role {INSTALLER}", "pg_locks is refused")]),
    Case("detection_refused", "SELECT setval('fence_internal.timeline', 0);",
         [("warning", "server", "the WAL timeline cannot be read")],
         mends="SELECT setval('fence_internal.timeline', 1)"),
    *(refused("checks_skipped", f"SELECT ON {name}", [("info", "server", name)], name=name,
              mends=f"GRANT SELECT ON {name} TO PUBLIC")
      for name in ("pg_auth_members", "pg_settings", "pg_db_role_setting", "pg_parameter_acl",
                   "pg_stat_replication", "pg_stat_progress_create_index")),
]


@doctor.each([], sql=OWN)
def test_weakness_is_named_and_repaired(healthy, case):
    doctor.check_case(healthy, case)


def test_fsync_and_a_writer_without_timeouts(sql_server):
    found = doctor.doctor(sql_server, user=INSTALLER)
    doctor.assert_rows(found, [("error", "setting fsync", "is off"),
                               ("warning", f"role {APP}", "has no idle_in_transaction"),
                               ("warning", f"role {APP}", "has no statement_timeout")], "as set up")
    assert found[0][3] == "-- set fsync = on in the server's or the provider's configuration"
    assert found[0] not in doctor.doctor(sql_server, options="-c neon.timeline_id=1")


def test_a_refused_catalog_hides_no_other_finding(healthy):
    doctor.run_sql(healthy, f"{doctor.WORLD} REVOKE SELECT ON pg_settings FROM PUBLIC;"
                            " DROP TABLE shop.orders")
    try:
        assert [row[1] for row in doctor.doctor(healthy)] == ["table shop.orders", "server"]
    finally:
        doctor.run_sql(healthy, f"GRANT SELECT ON pg_settings TO PUBLIC; {doctor.AFTER_WORLD}")


@doctor.provokes("old_snapshot_threshold", on=["sql"])
def test_setting_that_takes_a_restart():
    with SqlServer(conf={"old_snapshot_threshold": "1h"}) as server:
        assert doctor.doctor(server)[-1][:2] == ("info", "setting old_snapshot_threshold")


@doctor.provokes("no_synchronous_standby", "failover_wait", on=["sql"])
def test_standby_that_nobody_waits_for(healthy):
    standby = Replica(healthy, "standby", 5440).start()
    try:
        wait_until(lambda: healthy.sql("SELECT state FROM pg_stat_replication") == "streaming")
        row, = doctor.doctor(healthy)
        assert row[3].startswith("-- set synchronous_standby_names = 'ANY 1 (walreceiver)' in")
        assert doctor.doctor(healthy, port=standby.port) == []

        for port in healthy.port, standby.port:
            doctor.run_sql(healthy, "ALTER SYSTEM SET synchronous_standby_names = '*';"
                                    " SELECT pg_reload_conf()", port=port)
        assert doctor.doctor(healthy, port=standby.port) == []
        row, = doctor.doctor(healthy)
        assert row[:2] == ("info", "setting failover_wait") and "is 60000 ms" in row[2]
        condition, repair = row[3].split(", run ")
        assert condition == "-- if only synchronous standbys are promoted"
        doctor.run_sql(healthy, repair)
        assert doctor.doctor(healthy) == []
    finally:
        doctor.run_sql(healthy, "ALTER SYSTEM RESET synchronous_standby_names;"
                                " SELECT fence.fence_config('failover_wait', 60000);"
                                " SELECT pg_reload_conf()")
        standby.stop()
        wait_until(lambda: healthy.sql("SELECT count(*) FROM pg_stat_replication") == "0")
