"""A change of ownership or protection is on the disk, whatever synchronous_commit is."""
import pytest
from app_scene import AppScene, Restricted
from pgserver import Server
from scene import crash
from sql_edition import SqlServer

UNFLUSHED = {"synchronous_commit": "off", "wal_writer_delay": "10s", "autovacuum": "off"}


def test_a_crash_loses_no_change_of_ownership():
    claim = "SELECT fence.oplog_metadata_upsert('n', {key}, 2, {writer})"
    with SqlServer(conf=UNFLUSHED) as server:
        # Each needs a crash of its own, because a later flush would cover it.
        for statements, code in (
                ([claim], "ZF001"),
                (["BEGIN", claim, "SET LOCAL synchronous_commit = off", "COMMIT"], "ZF001"),
                (["BEGIN", claim, "SET CONSTRAINTS ALL IMMEDIATE",
                  "SET LOCAL synchronous_commit = off", "COMMIT"], "ZF001"),
                (["SELECT fence.fence_acquire('n', {key})"], "ZF001"),
                (["SELECT fence.fenced_delete({owner})"], "ZF003"),
                (["SELECT fence.fence_release({owner})"], "ZF003")):
            scene = AppScene(Restricted(server))
            scene.claim(1)
            server.sql("CHECKPOINT")
            assert scene.run(scene.observer, *statements) is None
            assert scene.ask("SHOW synchronous_commit") == "off"
            crash(server)
            assert scene.run(scene.connect(), scene.append_sql(1, 1)) == code, statements
            scene.close()


CHANGES = ["SELECT fence.fence_protect('run', 'n', key => 'k')",
           "SELECT fence.fence_protect_mode('run', 'warn')",
           "SELECT fence.fence_protect_mode('run', 'refuse')",
           "SELECT fence.fence_protect_columns('run', '[]')", "SELECT fence.fence_unprotect('run')",
           "SELECT fence.fence_grant_reader('auditor')",
           "SELECT fence.fence_revoke_reader('auditor')"]
STATE = """SELECT ARRAY(SELECT s::text FROM fence.fence_protected_settings AS s),
    ARRAY(SELECT g::text FROM fence.fence_grants AS g ORDER BY 1),
    (SELECT count(*) FROM pg_event_trigger), (SELECT max(generation) FROM fence_internal.lineage)"""


@pytest.mark.parametrize("kind, more", [(SqlServer, "SELECT fence.fence_declare_restore()"),
                                        (Server, "SELECT fence.fence_guard_ddl(true)")])
def test_nor_a_change_of_protection_in_either_edition(kind, more):
    with kind(conf=UNFLUSHED) as server:
        server.sql("CREATE ROLE auditor; CREATE TABLE run(id int)")
        for change in *CHANGES, more:
            server.sql("CHECKPOINT")
            before = server.sql(STATE)
            server.sql(change)
            after = server.sql(STATE)
            crash(server)
            assert server.sql(STATE) == after != before, change
