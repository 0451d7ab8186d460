"""What the installer needs to evict a session. pg/lease/test_caller_evicts.py does without that."""
import re

import pytest
from pgserver import TOP
from scene import evict
from sql_edition import EVICTS, SqlServer

EDITION = "sql"
pytestmark = pytest.mark.expects_in_log("fence terminated process")

ASSERT = "SELECT fence.fence_assert({owner})"
APPEND = "SELECT fence.fenced_append({owner}, 1, 'p')"
CLAIM = "SELECT fence.oplog_metadata_upsert({owner})"


@pytest.mark.parametrize("roles, evicts", [("", False), ("pg_signal_backend", False),
                                           ("pg_read_all_stats", False), ("app", True)])
@pytest.mark.expects_in_log("is not a member of role", "not been granted")
def test_a_commit_evicts_only_with_the_installers_privileges(scene, sql_server, roles, evicts):
    scene.configure(evict_after=100, commit_wait=5000 if evicts else 300)
    scene.claim(1)
    sql_server.sql(f"REVOKE {EVICTS} FROM installer;" + (roles and f"GRANT {roles} TO installer"))
    try:
        new = scene.connect()
        assert scene.run(new, "BEGIN", CLAIM, epoch=2) is None
        assert scene.run(scene.connect(), APPEND) == (None if evicts else "55P03")
        assert (scene.run(new, "COMMIT") is None) != evicts
    finally:
        sql_server.sql(f"REVOKE app FROM installer; GRANT {EVICTS} TO installer")


def findings(scene, role):
    return scene.installer.execute("SELECT problem, repair FROM fence.fence_doctor()"
                                   " WHERE object = %s AND problem ~ 'evict|refused'",
                                   [f"role {role}"]).fetchall()


def test_the_doctor_says_what_evicts_a_member_of_the_writer(scene, sql_server):
    scene.configure(evict_after=100)
    scene.claim(1)
    sql_server.sql(f"CREATE ROLE web LOGIN IN ROLE app; REVOKE {EVICTS} FROM installer;"
                   " GRANT app TO installer")
    try:
        [(problem, repair)] = findings(scene, "web")
        assert "cannot evict" in problem and findings(scene, "installer") == []
        sql_server.sql(repair)
        assert scene.run(scene.connect(user="web"), "BEGIN", ASSERT) is None
        scene.claim(2)
        assert evict(scene, 2, scene.connect()) == 1
    finally:
        sql_server.sql(f"REVOKE app FROM installer; GRANT {EVICTS} TO installer; DROP ROLE web")


def test_the_grant_is_only_for_several_login_roles_and_runs_as_written(scene, sql_server):
    manual = (TOP / "docs/operations/eviction.md").read_text()
    grant, = re.findall(r"^DO .*?\$\$;$", manual, re.M | re.S)
    reported = "SELECT object FROM fence.fence_doctor() WHERE problem ~ 'cannot evict' ORDER BY 1"
    with sql_server.without_grant():
        assert scene.installer.execute(reported).fetchall() == []
        sql_server.sql("CREATE ROLE web LOGIN NOINHERIT IN ROLE app")
        assert scene.installer.execute(reported).fetchall() == [("role app",), ("role web",)]
        sql_server.sql(grant)
        assert scene.installer.execute(reported).fetchall() == []
        sql_server.sql(f"DROP ROLE web; REVOKE {EVICTS} FROM installer")


def test_the_doctor_counts_only_writers_of_one_namespace_and_its_repair_inherits():
    reported = "SELECT DISTINCT repair FROM fence.fence_doctor() WHERE problem ~ 'cannot evict'"
    with SqlServer() as server:
        server.sql(f"REVOKE {EVICTS} FROM installer; ALTER ROLE installer NOINHERIT;"
                   "SELECT fence.fence_revoke_writer('app'); CREATE ROLE admin LOGIN CREATEROLE;"
                   "SET ROLE admin; CREATE ROLE one LOGIN; CREATE ROLE two LOGIN; RESET ROLE;"
                   "SELECT fence.fence_grant_writer('one', 'x');"
                   "SELECT fence.fence_grant_writer('two', 'y')")
        assert server.sql(reported) == ""
        server.sql("SELECT fence.fence_grant_writer('two')")
        repair = server.sql(reported)
        assert "INHERIT" in repair
        server.sql(repair)
        assert server.sql(reported) == ""


@pytest.mark.parametrize("privilege", ["SELECT ON pg_stat_activity",
                                       "EXECUTE ON FUNCTION pg_terminate_backend(integer, bigint)"])
@pytest.mark.expects_in_log("fence cannot evict process")
def test_a_takeover_skips_an_eviction_that_the_server_refuses(scene, sql_server, privilege):
    scene.configure(evict_after=100)
    scene.claim(1)
    old = scene.connect()
    assert scene.run(old, "BEGIN", ASSERT) is None
    sql_server.sql(f"REVOKE {privilege} FROM PUBLIC")
    try:
        assert scene.run(scene.observer, "SELECT fence.fence_acquire('n', {key}, 0, 1000)",
                         "TABLE fence.fence_holders") is None
        assert scene.run(old, "COMMIT") == "ZF001"
        [(problem, repair)] = findings(scene, "installer")
        assert "cannot evict" in problem and repair == f"GRANT {privilege} TO installer"
    finally:
        sql_server.sql(f"GRANT {privilege} TO PUBLIC")


def test_an_uncontended_acquire_does_not_read_the_servers_locks(scene, sql_server):
    sql_server.sql("REVOKE SELECT ON pg_locks FROM PUBLIC")
    try:
        for _ in range(6):
            owned = scene.ask("SELECT fence.fence_acquire('n', %s, 0)", scene.key)
            scene.ask("SELECT fence.fenced_put('n', %s, %s, %s, 'v', 'x')", scene.key,
                      int(owned["epoch"]), owned["writer"])
        assert "pg_locks is refused" in str(findings(scene, "installer"))
    finally:
        sql_server.sql("GRANT SELECT ON pg_locks TO PUBLIC")
