"""Whose privileges count when one role's session runs another role's code. The search for borrowed
privileges is in pg/admin/test_borrowed_privileges.py."""
import pytest
from replica import Replica

EDITION = "sql"
READ = ("PERFORM fence.oplog_read('n', {key}), fence.oplog_keys('n'),"
        " fence.oplog_trimmed('n', {key})")
APPEND = "PERFORM fence.fenced_append({owner}, 2, 'p')"


def foreign_code(scene, body, *namespaces):
    """Statements that run the body as a new role, which writes in these namespaces: directly in a
    SECURITY DEFINER function, and in the REFRESH of a materialized view."""
    role, db = scene.writer_role("other", *namespaces)
    scene.server.provider.sql(f"CREATE SCHEMA {role} AUTHORIZATION {role};"
                              f" GRANT ALL ON job TO {role}")
    assert scene.run(db, f"""GRANT USAGE ON SCHEMA {role} TO PUBLIC;
        CREATE FUNCTION run() RETURNS int SECURITY DEFINER LANGUAGE plpgsql
          AS $$ BEGIN {body}; RETURN 0; END $$;
        CREATE MATERIALIZED VIEW view AS SELECT run() WITH NO DATA;
        CREATE FUNCTION refresh() RETURNS void SECURITY DEFINER LANGUAGE sql
          AS 'REFRESH MATERIALIZED VIEW {role}.view'""") is None
    return f"SELECT {role}.run()", f"SELECT {role}.refresh()"


@pytest.mark.parametrize("code_reads, session_reads, in_function, in_view", [
    (True, True, None, None), (False, True, None, "42501"),
    (True, False, "42501", "42501"), (False, False, "42501", "42501")])
def test_a_view_reads_what_both_roles_may(scene, code_reads, session_reads, in_function, in_view):
    call, refresh = foreign_code(scene, READ, *["n"] * code_reads)
    _, session = scene.writer_role(*["n"] * session_reads)
    assert [scene.run(session, one) for one in (call, refresh)] == [in_function, in_view]


@pytest.mark.parametrize("function, call", [
    ("oplog_keys", "read_keys(current_user, 'n', '', NULL, 1)"),
    ("oplog_trimmed(text, text)", "read_trimmed(current_user, 'n', {key})"),
    ("try_fence_lock(text, text, bigint)",
     "try_for_transaction(current_user, 'n', {key}, 60000, now(), NULL)"),
    ("try_fence_acquire(text, text, bigint, bigint)",
     "try_acquire(current_user, 'n', {key}, 0, 0, now(), NULL)")],
    ids=["read", "trimmed", "try", "try_acquire"])
def test_a_body_needs_execute_on_its_released_function(scene, function, call):
    role, session = scene.writer_role("n")
    body = f"SELECT fence_internal.{call}"
    assert scene.run(session, body) is None
    scene.installer.execute(f"REVOKE EXECUTE ON FUNCTION fence.{function} FROM {role}")
    assert scene.run(session, body) == "42501"


def test_a_view_does_not_append_under_the_transactions_assertion(scene):
    scene.claim(1)
    call, refresh = foreign_code(scene, APPEND)
    session = scene.connect()
    for statement, code in (refresh, "42501"), (call, None):
        assert scene.run(session, "BEGIN", "SELECT fence.fence_assert({owner})", statement) == code
        session.rollback()


def test_an_override_does_not_count_in_a_view(scene):
    call, refresh = foreign_code(scene, "INSERT INTO public.job VALUES ({key}, 1, 'v')")
    for statement, code in (refresh, "ZF005"), (call, None):
        assert scene.run(scene.installer, "BEGIN", "SELECT fence.fence_override('job')",
                         statement) == code
        scene.installer.rollback()


def test_a_release_in_a_view_evicts_no_claimant(scene):
    scene.configure(evict_after=100)
    scene.claim(1)
    _, refresh = foreign_code(scene, "PERFORM fence.fence_release({owner})")
    claimant = scene.connect()
    assert scene.run(claimant, "BEGIN", "SELECT fence.oplog_metadata_upsert({owner})",
                     epoch=2) is None
    assert scene.run(scene.connect(), refresh) == "42501"
    assert scene.run(claimant, "COMMIT") is None


@pytest.mark.parametrize("call", [
    "fence_install()", "fence_test_reset()", "fence_config('evict_after', 500)", "fence_adopt()",
    "fence_purge('n', 0)", "fence_declare_restore()", "fence_lineage_accept()",
    "fence_sweep('n', 0, NULL)", "fence_grant_reader('app')", "fence_check({owner})",
    "try_fence_lock('n', {key})", "try_fence_acquire('n', {key})"])
def test_not_even_the_installers_view_does_more_than_read(scene, call):
    scene.claim(1)
    view = "CREATE MATERIALIZED VIEW own AS SELECT fence.{}::text".format
    assert scene.run(scene.installer, "BEGIN", view(call)) == "42501"
    scene.installer.rollback()
    assert scene.run(scene.installer, "BEGIN", view("fence_config('evict_after')")) is None
    scene.installer.rollback()


def test_a_session_that_listens_can_prepare_its_transaction(scene):
    scene.claim(1)
    call, _ = foreign_code(scene, READ)
    session = scene.connect()
    assert scene.run(session, "LISTEN news", "BEGIN", call, "SELECT fence.fence_check({owner})",
                     "PREPARE TRANSACTION {key}", "COMMIT PREPARED {key}") is None
    assert scene.ask("SELECT pg_listening_channels()", by=session) == "news"


def test_reads_work_on_a_standby_and_in_a_read_only_transaction(scene):
    """The role without a grant makes the read ask whether it is restricted."""
    scene.claim(1)
    scene.append(1, 1)
    calls = [foreign_code(scene, READ, *namespaces)[0] for namespaces in ([], ["n"])]
    assert scene.run(scene.connect(), "BEGIN READ ONLY", *calls, "COMMIT") is None
    standby = Replica(scene.server.provider, "reader", 5433).start()
    try:
        session = scene.connect(port=standby.port)
        assert scene.ask("SELECT pg_is_in_recovery()", by=session)
        assert scene.run(session, *calls) is None
        assert scene.ask("SELECT idx FROM fence.oplog_read('n', %s)", scene.key, by=session) == 1
    finally:
        standby.stop()
