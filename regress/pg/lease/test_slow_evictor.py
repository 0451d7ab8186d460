"""A busy machine can stop the SQL edition's evictor between any two steps. Meanwhile, the session
that it has looked at goes on, and must not be terminated for what it did before."""
import contextlib

import pytest
from pg.handovers import expire_lease, wait_until_idle_for
from pgserver import USER
from scene import Background, wait_until

EDITION = "sql"
STOP, WORK = 44, 45  # advisory locks of the observer
CLAIM = "SELECT fence.oplog_metadata_upsert({owner})"
DEPOSE = "SELECT fence.fence_depose('n', {key})"
CAMPAIGN = "SELECT fence.fence_campaign('n', {key}, {writer})"
RENEW_MANY = ("SELECT fence.fence_renew_many(jsonb_build_array(jsonb_build_object("
              "'namespace', 'n', 'key', {key}, 'epoch', 1, 'writer', {writer})))")

# The evictor runs one of these in its transaction, so that no other session sees it.
AFTER_LISTING = """
    ALTER FUNCTION fence_internal.honoured RENAME TO original;
    CREATE FUNCTION fence_internal.honoured() RETURNS SETOF integer LANGUAGE plpgsql AS $$
    DECLARE stack text;
    BEGIN
      RETURN QUERY SELECT fence_internal.original();
      GET DIAGNOSTICS stack = PG_CONTEXT;
      PERFORM pg_advisory_xact_lock_shared({stop}) WHERE stack ~ 'function \\S*{caller}\\(';
    END $$""".format
# The server copies the sessions' states when they are first read, but not their wait events.
AFTER_COPYING_STATES = f"""
    ALTER FUNCTION pg_catalog.pg_stat_clear_snapshot RENAME TO original;
    CREATE FUNCTION pg_catalog.pg_stat_clear_snapshot() RETURNS void LANGUAGE plpgsql AS $$
    BEGIN
      PERFORM pg_catalog.original();
      PERFORM FROM pg_stat_activity;
      PERFORM pg_advisory_xact_lock_shared({STOP});
    END $$"""


@pytest.fixture(autouse=True)
def observer_of_all_sessions(scene):
    scene.observer = scene.connect(user=USER)
    scene.observer.execute(f"SELECT pg_advisory_lock({STOP}), pg_advisory_lock({WORK})")


def wait_for_waiter(scene, lock):
    wait_until(lambda: scene.ask("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"
                                 " AND (classid, objid) = (0, %s) AND NOT granted", lock))


@contextlib.contextmanager
def stopped(scene, stop, call):
    """The call goes on after the block. Its result is a code, or None."""
    evictor = scene.connect(user=USER)
    evictor.execute(f"BEGIN; {stop}")
    ended = Background(lambda: scene.run(evictor, call, "ROLLBACK", epoch=3))
    wait_for_waiter(scene, STOP)
    yield ended
    scene.observer.execute(f"SELECT pg_advisory_unlock({STOP})")


@pytest.mark.parametrize("caller, held, call", [
    ("lock_key", CLAIM, DEPOSE), ("begin_on_claimants", CLAIM, DEPOSE),
    ("lock_lease", RENEW_MANY, CAMPAIGN)], ids=["key", "key, for the wrapper", "lease"])
def test_idle_time_after_the_listing_does_not_count(scene, caller, held, call):
    expire_lease(scene)
    healthy = scene.connect()
    assert scene.run(healthy, "BEGIN", held, epoch=2 if held == CLAIM else 1) is None
    with stopped(scene, AFTER_LISTING(stop=STOP, caller=caller), call) as ended:
        healthy.execute("ROLLBACK; BEGIN; SELECT")
        scene.configure(evict_after=100)
        wait_until_idle_for(scene, healthy, 110)
    assert ended.get() is None
    assert healthy.execute("COMMIT").statusmessage == "COMMIT"


def test_a_long_statement_that_has_just_ended_is_no_idle_time(scene):
    scene.configure(evict_after=100)
    healthy = scene.connect()
    assert scene.run(healthy, "BEGIN", CLAIM) is None
    working = Background(healthy.execute, f"SELECT pg_advisory_xact_lock({WORK})")
    wait_for_waiter(scene, WORK)
    wait_until_idle_for(scene, healthy, 110)  # by now, its statement has run for that long
    pid = healthy.info.backend_pid
    with stopped(scene, AFTER_COPYING_STATES, CLAIM) as ended:
        scene.observer.execute(f"SELECT pg_advisory_unlock({WORK})")
        working.get()
        wait_until(lambda: scene.ask(
            "SELECT wait_event = 'ClientRead' FROM pg_stat_activity WHERE pid = %s", pid))
        scene.configure(evict_after=3_600_000)  # for the later attempts
    wait_until(lambda: ended.done() or scene.ask(
        "SELECT count(*) FROM pg_locks WHERE objid <> %s AND NOT granted", STOP))
    assert healthy.execute("COMMIT").statusmessage == "COMMIT"
    assert ended.get() is None
