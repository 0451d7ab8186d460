"""An owner that pauses before COMMIT blocks nothing that its successor does, and cannot commit."""
import pytest
from app_scene import LEVELS
from scene import Background, owner, wait_until

EDITION = "sql"

ASSERT = "SELECT fence.fence_assert({owner})"
APPEND = "SELECT fence.fenced_append({owner}, 4, 'late')"
NOW = "SET CONSTRAINTS ALL IMMEDIATE"
WRITES = {
    "assert": ASSERT,
    "assert_keys": "SELECT fence.fence_assert_keys('n', ARRAY[{key}], 1, {writer})",
    "reopen": "SELECT fence.oplog_metadata_upsert({owner})",
    "row": ASSERT + "; INSERT INTO job VALUES ({key}, 1, 'late')",
    "append": APPEND,
    "later_append": "SELECT pg_current_xact_id(); " + APPEND,  # not the transaction's first write
    "resend": "SELECT fence.fenced_append({owner}, 3, 'c')",
    "batch": "SELECT fence.fenced_append_many({owner}, '{4,5}', '{late,late}')",
    "view": "INSERT INTO fence.fenced_append VALUES ({owner}, 4, 'late')",
    "put": "SELECT fence.fenced_put({owner}, 'x', 'late')",
    "remove": "SELECT fence.fenced_remove({owner}, 'y')",
    "trim": "SELECT fence.fenced_drop_prefix({owner}, 3)",
    "renew": "SELECT fence.fence_renew({owner}, 3600000)",
    "release": "SELECT fence.fence_release({owner})",
}
# What a transaction might do to have its check run early, or not at all.
DETOURS = {
    "after": ["{write}", NOW],
    "before": [NOW, "{write}"],
    "twice": [NOW, "{write}", NOW, NOW, "SET CONSTRAINTS ALL DEFERRED", NOW],
    "one_message": [f"{{write}}; {NOW}; SET CONSTRAINTS ALL DEFERRED"],
    "by_name": ["{write}", "SET CONSTRAINTS fence_internal.check_at_commit IMMEDIATE"],
    "entry_by_name": ["{write}", "SET CONSTRAINTS fence_internal.check_entry IMMEDIATE"],
    "undone_row": ["{write}", "SAVEPOINT s", "INSERT INTO job VALUES ({key}, 2, '')",
                   "ROLLBACK TO s"],
    "undone_release": ["{write}", "SAVEPOINT s", "SELECT fence.fence_release({owner})",
                       "ROLLBACK TO s"],
    "released": ["SAVEPOINT s", "{write}", NOW, "RELEASE s"],
    "undone": ["{write}", "SAVEPOINT s", NOW, "ROLLBACK TO s"],
    "undone_again": ["{write}", NOW, "SAVEPOINT s", NOW, "ROLLBACK TO s", NOW],
    "undone_write": [NOW, "SAVEPOINT s", "{write}", "ROLLBACK TO s", "{write}"],
    "undone_repeat": ["{write}", "SAVEPOINT s", ASSERT, NOW, "ROLLBACK TO s"],
    "do_block": ["{write}", f"DO $$ BEGIN {NOW}; END $$"],
    "caught": ["{write}", f"DO $$ BEGIN {NOW}; PERFORM 1 / 0;"
                          " EXCEPTION WHEN division_by_zero THEN NULL; END $$"],
    "unlock": ["{write}", NOW, "SELECT pg_advisory_unlock_all()"],
    "discard": ["{write}", "DISCARD PLANS; DISCARD TEMP; DISCARD SEQUENCES; RESET ALL"],
    "replica": ["SET session_replication_role = replica", "{write}"],
    "settings": ["{write}", "SET fence.epoch = 2; SET row_security = off"],
}


@pytest.fixture(scope="module", autouse=True)
def may_act_as_a_replica(sql_server):
    """Some providers give this to their customers."""
    sql_server.sql("GRANT SET ON PARAMETER session_replication_role TO app")
    yield
    sql_server.sql("REVOKE SET ON PARAMETER session_replication_role FROM app")


def pause(scene, old, level, statements):
    scene.key += "+"
    scene.claim(1)
    assert scene.run(scene.observer,
                     "SELECT fence.fenced_append_many({owner}, '{1,2,3}', '{a,b,c}'),"
                     " fence.fenced_put({owner}, 'x', 'x'), fence.fenced_put({owner}, 'y', 'y'),"
                     " fence.fence_renew({owner}, 100)") is None
    assert scene.run(old, f"BEGIN ISOLATION LEVEL {level}", *statements) is None


def succeed(scene, deletes):
    """Returns what must be stored afterwards. A wait for any lock is an error."""
    new = scene.observer
    new.execute("SET lock_timeout = 1; SET statement_timeout = '5s'")
    assert scene.claim(2) == 3
    assert scene.run(new, "SELECT fence.fenced_append_many({owner}, '{4}', '{new}', 3)",
                     "SELECT fence.fenced_put({owner}, 'x', 'new')",
                     "SELECT fence.fenced_remove({owner}, 'y')",
                     "SELECT fence.fenced_drop_prefix({owner}, 2)",
                     "SELECT fence.fence_renew({owner}, 200)", epoch=2) is None
    if not deletes:
        return [("entry", "3", "c"), ("entry", "4", "new"), ("value", "x", "new")]
    assert scene.run(new, "SELECT fence.fenced_delete({owner})", epoch=2) is None
    assert scene.claim(3) is None
    scene.append(3, 1, "again")
    return [("entry", "1", "again")]


def refusal(level):
    return "ZF001" if level == LEVELS[0] else "40001"


@pytest.mark.parametrize("write", WRITES)
def test_a_paused_write_blocks_nothing_and_cannot_commit(scene, write):
    old = scene.connect()
    for level, deletes, more in [*((level, False, []) for level in LEVELS), (LEVELS[0], True, []),
                                 (LEVELS[0], False, [NOW]), (LEVELS[1], True, [NOW])]:
        pause(scene, old, level, [WRITES[write], *more])
        stored = succeed(scene, deletes)
        assert scene.run(old, "COMMIT") == refusal(level), (level, more)
        assert scene.content() == stored
        assert scene.ask("SELECT fence.fence_check('n', %s, %s, %s)", scene.key, 2 + deletes,
                         owner(2 + deletes))


def test_an_old_snapshot_does_not_decide_about_the_end_of_the_log(scene):
    old = scene.connect()
    pause(scene, old, LEVELS[1], ["SAVEPOINT s", "SELECT"])
    assert scene.run(scene.observer, "SELECT fence.fenced_append({owner}, 5, 'p')",
                     "SELECT fence.fenced_drop_prefix({owner}, 5)") is None
    assert scene.run(old, "SELECT fence.fenced_append_many({owner}, '{6}', '{late}', 3)") == "ZF012"
    assert scene.run(old, "ROLLBACK TO s", APPEND, "COMMIT") == "40001"


@pytest.mark.parametrize("first, second",
                         [(1, 1 << 32), (1 << 32, 2 << 32), (1 << 32 | 3, 2 << 32)])
def test_epochs_made_of_a_term_and_a_counter_share_no_lock(scene, first, second):
    old, put = scene.connect(), WRITES["put"]
    scene.claim(first)
    assert scene.run(old, "BEGIN", put, epoch=first) is None
    scene.claim(second)
    assert scene.run(scene.observer, "SET lock_timeout = 1", put, epoch=second) is None
    assert scene.ask(scene.fill("SELECT fence.fence_drain({owner}, 0)", second)) is False


def test_what_a_paused_transaction_had_locked_stays_invisible_after_its_rollback(scene):
    old = scene.connect()
    for deletes in (False, True):
        pause(scene, old, LEVELS[0], [WRITES[name] for name in ("put", "remove", "trim")])
        stored = succeed(scene, deletes)
        old.execute("ROLLBACK")
        assert scene.content() == stored


@pytest.mark.parametrize("detour", DETOURS)
def test_nothing_moves_the_check_away_from_the_commit(scene, detour):
    old = scene.connect()
    for write, level in (("append", LEVELS[0]), ("row", LEVELS[0]), ("put", LEVELS[1])):
        statements = [one.replace("{write}", WRITES[write]) for one in DETOURS[detour]]
        pause(scene, old, level, statements)
        stored = succeed(scene, False)
        assert scene.run(old, "COMMIT") == refusal(level), write
        assert scene.content() == stored

        pause(scene, old, level, statements)  # the same commits if nobody takes over
        assert scene.run(old, "COMMIT") is None, write
        assert [value for _, _, value in scene.content()].count("late") == 1


@pytest.mark.parametrize("steps", [[f"{NOW}; {NOW}"], [f"DO $$ BEGIN {NOW}; {NOW}; END $$"]],
                         ids=["message", "do_block"])
@pytest.mark.expects_in_log("fence terminated process")
def test_two_early_checks_in_one_message_lock_the_key_until_the_session_is_evicted(scene, steps):
    old = scene.connect()
    pause(scene, old, LEVELS[0], [APPEND, "SAVEPOINT s", *steps])
    assert scene.run(old, "INSERT INTO job VALUES ({key}, 1, 'late')") == "ZF005"
    old.execute("ROLLBACK TO s")  # releases the lock, so the check must run again
    stored = succeed(scene, False)
    assert (scene.run(old, "COMMIT"), scene.content()) == ("ZF001", stored)

    scene.configure(evict_after=100)  # only now, or the successor's renewal above could evict
    pause(scene, old, LEVELS[0], [APPEND, *steps])
    assert scene.claim(2, by=scene.connect()) == 3
    assert scene.run(old, "COMMIT") in ("57P01", "closed")


@pytest.mark.parametrize("call", [WRITES["release"],
                                  "SELECT fence.fence_resign('n', {key}, {writer})"],
                         ids=["release", "resign"])
def test_a_release_that_pauses_after_its_read_notices_the_depose_before_it(scene, call):
    scene.claim(1)
    old, operator = scene.installer, scene.connect()
    assert scene.run(operator, "BEGIN", "SELECT fence.fence_depose('n', {key})",
                     "SELECT pg_advisory_xact_lock(1)") is None
    with old.transaction(force_rollback=True):
        text = scene.ask("SELECT pg_get_functiondef(%s::regprocedure)",
                         "fence.fence_release(text, text, bigint, text)")
        read = "r := fence_internal.read_record(me);"
        assert read in text
        old.execute(text.replace(read, f"{read} PERFORM pg_advisory_xact_lock(1);"))
        released = Background(lambda: scene.ask(scene.fill(call), by=old))
        wait_until(scene.waiting)
        operator.execute("COMMIT")
        assert released.get() is False
