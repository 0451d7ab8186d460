"""A procedure that ends a transaction before its session has first used Fence."""
import pytest
from app_scene import ON_BOTH_EDITIONS
from scene import Background, owner, wait_until

# What follows the end of the first transaction.
BODIES = {"perform": "PERFORM {call}; {wait}",
          "expression": "IF {call} IS NULL THEN END IF; {wait}",
          "handler": "BEGIN PERFORM {call}; EXCEPTION WHEN division_by_zero THEN END; {wait}",
          "loop": "FOR r IN SELECT {call} LOOP {wait} END LOOP;",
          "loop in handler": "PERFORM 1; BEGIN FOR r IN SELECT {call} LOOP {wait} END LOOP;"
                             " EXCEPTION WHEN division_by_zero THEN END;",
          "cursor": "OPEN c FOR SELECT {call}; FETCH c INTO r; {wait}"}
ASSERT = "fence.fence_assert('n', '{key}', 1, '{writer}')"
CLAIM = "fence.oplog_metadata_upsert('n', '{key}', 2, gen_random_uuid())"


def start(scene, body, end):
    """In a new session, which then waits for the observer's advisory lock."""
    scene.claim(1)
    scene.ask("SELECT pg_advisory_lock(1)")
    body = body.format(call=ASSERT.format(key=scene.key, writer=owner(1)),
                       wait="PERFORM pg_advisory_xact_lock_shared(1);")
    session = scene.connect()
    running = Background(session.execute,
                         f"DO $$ DECLARE r record; c refcursor; BEGIN {end}; {body} END $$")
    wait_until(lambda: running.done() or scene.waiting())
    return running, session.info.backend_pid


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("body, end, takeover", [
    *(pytest.param(body, "COMMIT", CLAIM, id=name) for name, body in BODIES.items()),
    pytest.param(BODIES["perform"], "ROLLBACK", CLAIM, id="rollback"),
    pytest.param(BODIES["perform"], "COMMIT AND CHAIN", CLAIM, id="chain"),
    pytest.param(BODIES["perform"], "COMMIT", "fence.fence_acquire('n', '{key}', 0)", id="acquire"),
    pytest.param(BODIES["perform"], "COMMIT", "fence.fence_depose('n', '{key}')", id="depose")])
def test_no_takeover_waits_for_its_assertion(scene, body, end, takeover):
    running, pid = start(scene, body, end)
    by = getattr(scene, "installer", None) or scene.connect()
    taken = scene.without_waiting(by.execute, f"SELECT {takeover.format(key=scene.key)}",
                                  besides=[pid])
    assert taken.statusmessage == "SELECT 1"
    scene.ask("SELECT pg_advisory_unlock(1)")
    assert running.get() == ("ZF003" if "depose" in takeover else "ZF001")


def test_its_release_takes_effect_at_the_commit(scene):
    scene.claim(1)
    owned = f"(SELECT writer IS NOT NULL FROM fence.oplog_status WHERE key = '{scene.key}')"
    scene.connect().execute(f"""DO $$ BEGIN COMMIT;
        PERFORM fence.fence_release('n', '{scene.key}', 1, '{owner(1)}');
        ASSERT {owned}; COMMIT; ASSERT NOT {owned}; END $$""")
