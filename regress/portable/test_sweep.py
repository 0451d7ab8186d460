"""What fence_sweep meets only on the SQL edition, where its transaction can stay open."""
import contextlib

import pytest
from app_scene import LEVELS
from scene import Background, owner, wait_until
from sql_edition import INSTALLER

EDITION = "sql"
HOUR = 3_600_000
# The scene's key names a namespace of the test's own.
SWEEP = "SELECT fence.fence_sweep({key}, 0, NULL)"
OWNER = "{key}, 'k', 1, {writer}"
RENEW_MANY = ("SELECT fence.fence_renew_many(jsonb_build_array(jsonb_build_object("
              "'namespace', {key}, 'key', 'k', 'epoch', 1, 'writer', {writer})), 3600000)")


def sweep(scene, by=None, age_ms=0):
    return scene.ask("SELECT fence.fence_sweep(%s, %s, NULL)", scene.key, age_ms,
                     by=by or scene.installer)["removed"]


def abandon(scene, key="k"):
    """The key's owner took it a day ago, and has not renewed its lease."""
    scene.ask("SELECT fence.fence_campaign(%s, %s, %s, 100)", scene.key, key, owner(1))
    for table, column in ("handover", "at"), ("lease", "renewed_at"):
        scene.installer.execute(f"UPDATE fence_internal.{table} SET {column} = now() - interval"
                                " '1 day' WHERE (namespace, key) = (%s, %s)", [scene.key, key])


def count(scene, table):
    return scene.ask(f"SELECT count(*) FROM fence_internal.{table} WHERE namespace = %s", scene.key,
                     by=scene.installer)


def in_transaction(scene, *statements):
    connection = scene.connect(user=INSTALLER)
    assert scene.run(connection, "BEGIN", *statements) is None
    return connection


@contextlib.contextmanager
def overtaken_sweep(scene, age_ms=0):
    """Yields a session that commits after a sweep has chosen the key, and before it locks it."""
    other = in_transaction(scene, "LOCK fence_internal.record IN SHARE MODE")
    call = Background(sweep, scene, scene.connect(user=INSTALLER), age_ms)
    wait_until(scene.waiting)
    yield other
    other.commit()
    assert call.get() == 0


@pytest.mark.parametrize("change", [
    f"SELECT fence.fence_renew({OWNER})", RENEW_MANY, f"SELECT fence.fence_release({OWNER})",
    f"SELECT fence.fenced_append({OWNER}, 0, 'p')", f"SELECT fence.fenced_put({OWNER}, 'v', 'x')",
    f"SELECT fence.fenced_delete({OWNER})", "SELECT fence.fence_acquire({key}, 'k', 0)"],
    ids=lambda call: call.split(".")[1].split("(")[0])
def test_a_key_that_changes_during_the_sweep_stays(scene, change):
    abandon(scene)
    with overtaken_sweep(scene, HOUR) as other:
        assert scene.run(other, change) is None
    assert count(scene, "record") == 1


def test_two_sweeps_beside_a_renewer_leave_no_lease(scene):
    abandon(scene)
    in_transaction(scene, "SELECT fence.fence_renew_many('[]')")
    with overtaken_sweep(scene) as other:
        assert sweep(scene, other) == 1
    assert [count(scene, table) for table in ("record", "lease", "handover")] == [0, 0, 0]


@pytest.mark.parametrize("use", [f"SELECT fence.fence_assert({OWNER})", RENEW_MANY,
                                 "SELECT fence.fence_lock({key}, 'k')",
                                 "SELECT fence.try_fence_lock({key}, 'k')"],
                         ids=["assertion", "renewal", "lock", "try"])
def test_an_open_transaction_keeps_its_key_even_from_its_own_sweep(scene, use):
    abandon(scene)
    user = in_transaction(scene, use)
    assert (sweep(scene), sweep(scene, user)) == (0, 0)
    user.rollback()
    assert sweep(scene) == 1


def test_a_sweep_does_not_wait_for_an_open_revocation(scene):
    abandon(scene)
    revoker = in_transaction(scene, "SELECT fence.fence_revoke_writer('app')")
    assert sweep(scene) == 0
    revoker.rollback()
    assert sweep(scene) == 1


def test_behind_a_paused_sweep_only_the_floor_is_waited_for(scene):
    scene.configure(commit_wait=50)
    abandon(scene)
    paused = in_transaction(scene, "SET lock_timeout = '1min'", SWEEP)
    assert scene.ask("SHOW lock_timeout", by=paused) == "1min"
    assert sweep(scene) == 0
    abandon(scene, "later")
    assert scene.run(scene.installer, SWEEP) == "55P03"
    assert Background(scene.run, scene.installer, "SELECT fence.fence_depose({key}, 'later')",
                      "SELECT fence.fence_purge({key}, 0)").get() == "55P03"
    paused.commit()
    assert sweep(scene) == 1


@pytest.mark.parametrize("paused", [False, True])
@pytest.mark.expects_in_log("fence terminated process")
def test_an_acquire_behind_a_sweep_gets_a_later_epoch(scene, paused):
    abandon(scene)
    sweeper = in_transaction(scene, SWEEP)
    if paused:
        scene.configure(evict_after=100)
    call = Background(scene.connect().execute,
                      scene.fill("SELECT fence.fence_acquire({key}, 'k', 0, 60000)"))
    if not paused:
        wait_until(scene.waiting)
        sweeper.commit()
    assert call.get().fetchone()[0]["epoch"] == "2"


@pytest.mark.parametrize("level", LEVELS[1:])
def test_a_sweep_refuses_an_old_snapshot(scene, level):
    assert scene.run(scene.installer, f"BEGIN ISOLATION LEVEL {level}", SWEEP) == "ZF012"


def test_a_sweep_that_is_the_first_call_of_a_term_restarts_the_age_of_leases(scene):
    abandon(scene)
    scene.installer.execute("SELECT setval('fence_internal.timeline', 0)")  # as after a promotion
    try:
        assert sweep(scene, age_ms=12 * HOUR) == 0
    finally:
        scene.installer.execute("SELECT setval('fence_internal.term_began', 0),"
                                " setval('fence_internal.wait_began', 0)")
    assert sweep(scene, age_ms=12 * HOUR) == 1
