"""A change of ownership is on the disk when it returns, whatever synchronous_commit is."""
import pytest
from app_scene import AppScene, Restricted
from scene import crash
from sql_edition import SqlServer

pytestmark = pytest.mark.slow


def test_a_crash_loses_no_change_of_ownership():
    conf = {"synchronous_commit": "off", "wal_writer_delay": "10s", "autovacuum": "off"}
    claim = "SELECT fence.oplog_metadata_upsert('n', {key}, 2, {writer})"
    with SqlServer(conf=conf) as server:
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
