"""A role reaches only its namespaces, through every function and view."""
import pytest
from scene import Background, owner, wait_until
from sql_edition import LACKED

EDITION = "sql"
READS = ["fence_check({owner})", "oplog_read('n', {key})", "oplog_keys('n')",
         "oplog_trimmed('n', {key})"]
WRITES = ["fence_acquire('n', {key})", "try_fence_acquire('n', {key})", "fence_renew({owner})",
          "fence_release({owner})", "oplog_metadata_upsert({owner})",
          "try_oplog_metadata_upsert({owner})",
          "oplog_metadata_upsert_many('n', jsonb_build_array(jsonb_build_object('key', {key},"
          " 'epoch', 1)), {writer})",
          "fenced_append({owner}, 2, 'p')", "fenced_append_text({owner}, 2, 'p')",
          "fenced_append_many({owner}, '{2}', '{p}')", "fenced_drop_prefix({owner}, 1)",
          "fenced_append_new({owner}, '{3}', '{p}')",
          "fenced_delete({owner})", "fenced_put({owner}, 'x', 'p')",
          "fenced_put_text({owner}, 'x', 'p')", "fenced_remove({owner}, 'x')",
          "fence_assert({owner})", "fence_assert_many('n', jsonb_build_array({key}), 1, {writer})",
          "fence_assert_keys('n', ARRAY[{key}], 1, {writer})", "fence_evict({owner})",
          "fence_drain({owner}, 0)", "fence_lock('n', {key})", "try_fence_lock('n', {key})"]
VIEWS = ["oplog_metadata", "oplog_entries", "oplog_status", "fenced_values", "fence_leases",
         "fence_holders", "fence_namespaces", "fence_protected"]


def denied(scene, session):
    """The calls that the session may not make. The others succeed and are rolled back."""
    statements = {call: f"SELECT fence.{call}" for call in READS + WRITES}
    statements["view"] = "INSERT INTO fence.fenced_append VALUES ({owner}, 2, 'p')"
    codes = {call: (scene.run(session, "BEGIN", statement), session.rollback())[0]
             for call, statement in statements.items()}
    assert set(codes.values()) <= {None, "42501"}, codes
    return [call for call, code in codes.items() if code]


def test_each_call_needs_its_privilege_on_the_namespace(scene):
    scene.claim(1)
    own, member = scene.writer_role("n")
    other, stranger = scene.writer_role("other")
    assert denied(scene, member) == []
    assert denied(scene, stranger) == [*READS, *WRITES, "view"]
    scene.ask("SELECT fence.fence_grant_reader(%s)", other, by=scene.installer)
    assert denied(scene, stranger) == [*WRITES, "view"]

    scene.server.provider.sql(f"GRANT {own} TO {other}")
    assert denied(scene, stranger) == []
    scene.server.provider.sql(f"REVOKE {own} FROM {other}; GRANT {other} TO {own}")
    assert denied(scene, stranger) == [*WRITES, "view"]
    member.execute(f"SET ROLE {other}")
    assert denied(scene, member) == [*WRITES, "view"]
    member.execute("RESET ROLE")
    scene.ask("SELECT fence.fence_revoke_writer(%s, 'n')", own, by=scene.installer)
    assert denied(scene, member) == [*WRITES, "view"]


@pytest.mark.expects_in_log("there is already a transaction in progress")
def test_a_function_in_where_sees_only_the_roles_namespace(scene):
    _, session = scene.writer_role("open")
    holder = scene.connect()
    scene.installer.execute("INSERT INTO fence_internal.namespace VALUES ('open', 0), ('n', 0)")
    for namespace in ("open", "n"):
        scene.installer.execute(f"CREATE TABLE {namespace}_rows ();"
                                f" SELECT fence.fence_protect('{namespace}_rows', '{namespace}',"
                                " key => 'k')")
        mine = f"'{namespace}', 'k', 1, '{owner(1)}'"
        scene.observer.execute(f"SELECT fence.oplog_metadata_upsert({mine})")
        scene.observer.execute(f"SELECT fence.fenced_append({mine}, 1, 'p'),"
                               f" fence.fence_renew({mine}), fence.fenced_put({mine}, 'x', 'p')")
        holder.execute(f"BEGIN; SELECT fence.fence_assert({mine})")
    scene.installer.execute("ANALYZE fence_internal.record, fence_internal.entry")
    shown = []
    session.add_notice_handler(lambda notice: shown.append(notice.message_primary))
    session.execute("CREATE FUNCTION pg_temp.leak(text) RETURNS boolean LANGUAGE plpgsql COST 1e-9"
                    " AS $$ BEGIN RAISE NOTICE '%', $1; RETURN true; END $$")
    for view in VIEWS:
        shown.clear()
        found = session.execute(f"SELECT namespace FROM fence.{view} WHERE pg_temp.leak(namespace)")
        assert (found.fetchall(), set(shown)) == ([("open",)], {"open"}), view


def test_every_public_view_of_a_namespace_has_the_same_barrier_and_condition(scene):
    views = scene.observer.execute("""
        SELECT relname, reloptions, split_part(pg_get_viewdef(oid), ') shown', 2) FROM pg_class
        WHERE relnamespace = 'fence'::regnamespace
          AND relname NOT IN ('fenced_append', 'fence_grants')""").fetchall()
    endings = {name: rest for name, *rest in views if not LACKED.fullmatch(name)}
    assert set(endings) > set(VIEWS)
    assert endings == dict.fromkeys(endings, endings[VIEWS[0]])


@pytest.mark.parametrize("when", ["after_the_claim", "during_the_claim", "membership"])
def test_a_revocation_stops_the_appends_of_an_owner(scene, when):
    """An append trusts the role that its claim found, and the role keeps EXECUTE here."""
    role, db = scene.writer_role("other")
    group, _ = scene.writer_role("n")
    scene.server.provider.sql(f"GRANT {group} TO {role}")
    claim = "SELECT fence.oplog_metadata_upsert({owner})"
    revoke = f"SELECT fence.fence_revoke_writer('{group}', 'n')"
    if when == "during_the_claim":
        assert scene.run(db, "BEGIN", claim) is None
        call = Background(scene.run, scene.installer, revoke)
        wait_until(scene.waiting)
        assert (scene.run(db, "COMMIT"), call.get()) == (None, None)
    else:
        assert scene.run(db, claim, "SELECT fence.fenced_append({owner}, 1, 'p')") is None
        scene.server.provider.sql(f"REVOKE {group} FROM {role}" if when == "membership" else revoke)
    assert scene.run(db, "SELECT fence.fenced_append({owner}, 2, 'p')") == "42501"


def test_a_revoked_role_cannot_take_the_key_that_it_released(scene):
    """The record still names the role, and the role keeps EXECUTE here."""
    role, db = scene.writer_role("n", "other")
    campaign = "SELECT fence.fence_campaign('n', {key}, {writer})"
    assert scene.run(db, campaign, "SELECT fence.fence_resign('n', {key}, {writer})") is None
    scene.ask("SELECT fence.fence_revoke_writer(%s, 'n')", role, by=scene.installer)
    assert scene.run(db, campaign) == "42501"
    assert scene.run(db, "SELECT fence.fence_acquire('n', {key})") == "42501"
    assert scene.run(db, "SELECT fence.fence_lock('n', {key})") == "42501"
    assert scene.run(db, "SELECT fence.try_fence_lock('n', {key})") == "42501"
