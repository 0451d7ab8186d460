"""Who may read the views. A role that may read no namespace gets an error, because a monitor would
take an empty view for good news."""
import psycopg
import pytest
from app_scene import ON_BOTH_EDITIONS
from copies import outcome
from scene import NUMBERS, owner

VIEWS = ["oplog_metadata", "oplog_status", "oplog_entries", "fenced_values", "fence_leases",
         "fence_candidates", "fence_history", "fence_holders"]
SELECT_ON_ALL = ("GRANT USAGE ON SCHEMA fence TO {0};"
                 " GRANT SELECT ON ALL TABLES IN SCHEMA fence TO {0}")


class Monitor:
    """A role without any grant, beside a key that has a row in each view."""

    def __init__(self, scene):
        self.key, self.role = scene.key, f"monitor{next(NUMBERS)}"
        self.server = getattr(scene.server, "provider", scene.server)
        self.give("CREATE ROLE {0} LOGIN")
        self.db = scene.connect(user=self.role)
        scene.claim(1)
        scene.ask("SELECT fence.fence_depose('n', %s)", scene.key)
        scene.claim(5)
        mine = f"'n', '{scene.key}', 5, '{owner(5)}'"
        scene.ask(f"SELECT fence.fenced_append({mine}, 1, 'p'), fence.fenced_put({mine}, 'v', 'p'),"
                  f" fence.fence_renew({mine}, 60000)")
        scene.connect().execute(f"BEGIN; SELECT fence.fence_assert({mine})")

    def give(self, privileges):
        self.server.sql(privileges.format(self.role))

    def count(self, source):
        return outcome(self.db, f"SELECT count(*) FROM {source} WHERE namespace = 'n'"
                                f" AND key = '{self.key}'")

    def sees(self):
        return {self.count(f"fence.{view}") for view in VIEWS}


@pytest.mark.quick
@ON_BOTH_EDITIONS
def test_a_role_that_may_read_no_namespace_is_refused(scene):
    monitor = Monitor(scene)
    monitor.give(SELECT_ON_ALL + "; GRANT pg_monitor TO {0}")
    assert monitor.sees() == {"42501"}
    with pytest.raises(psycopg.Error, match="no namespace") as refusal:
        monitor.db.execute("TABLE fence.fence_leases")
    assert "fence_grant_reader" in refusal.value.diag.message_hint
    monitor.give("SELECT fence.fence_grant_reader('{0}')")
    assert monitor.sees() == {1}


@ON_BOTH_EDITIONS
def test_a_tenant_stays_filtered_whatever_it_names(scene):
    monitor = Monitor(scene)
    tenant, _ = scene.writer_role("other")
    monitor.give(SELECT_ON_ALL + f"; GRANT {tenant} TO {{0}}")
    assert monitor.sees() == {0}
    assert outcome(monitor.db, "SELECT count(*) FROM fence.oplog_status") == 0
    monitor.give(f"REVOKE {tenant} FROM {{0}}")
    assert monitor.sees() == {"42501"}


@ON_BOTH_EDITIONS
def test_pg_read_all_data_reads_all_and_writes_nothing(scene):
    monitor = Monitor(scene)
    monitor.give("GRANT pg_read_all_data TO {0}")
    assert monitor.sees() == {1}
    monitor.give("SELECT fence.fence_grant_writer('{0}', 'other')")
    assert outcome(monitor.db, f"SELECT fence.fence_depose('n', '{scene.key}')") == "42501"
    # The server is shared, and the doctor reports such a member in every database.
    monitor.give("REVOKE pg_read_all_data FROM {0}")


@ON_BOTH_EDITIONS
def test_a_definers_function_lends_its_privileges_and_a_view_does_not(scene):
    monitor = Monitor(scene)
    monitor.give("""CREATE SCHEMA {0}; GRANT USAGE ON SCHEMA {0} TO {0};
        CREATE VIEW {0}.leases AS TABLE fence.fence_leases; GRANT SELECT ON {0}.leases TO {0};
        CREATE FUNCTION {0}.read() RETURNS SETOF {0}.leases SECURITY DEFINER LANGUAGE sql
          AS 'TABLE fence.fence_leases'""")
    assert [monitor.count(f"{monitor.role}.{one}") for one in ("leases", "read()")] == ["42501", 1]
    monitor.give("DROP SCHEMA {0} CASCADE")


def test_every_view_of_the_extension_refuses_it_also_with_execute(scene):
    monitor = Monitor(scene)
    monitor.give(SELECT_ON_ALL + "; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA fence_internal TO {0};"
                 " CREATE TABLE {0}(); SELECT fence.fence_protect('{0}', 'n', key => 'k')")
    views = scene.ask("SELECT array_agg(viewname::text) FROM pg_views WHERE schemaname = 'fence'")
    answers = {view for view in views
               if outcome(monitor.db, f"SELECT count(*) FROM fence.{view}") != "42501"}
    # The first two have no namespaces. Without a waiter, the third need not ask.
    assert answers <= {"fence_grants", "fence_stat", "delegation_waiters"} < set(views)
    monitor.give("SELECT fence.fence_unprotect('{0}'); DROP TABLE {0}; DROP OWNED BY {0}")
