"""Who waits for whom, who is evicted, and who loses a deadlock."""
import json
import os
import re
import time

import interleaved
import psycopg
import pytest
from app_scene import LEVELS
from protected import rows, write
from scene import Background, evict, owner, wait_until
from sql_edition import APP, SqlServer
from sql_edition import INSTALLER

EDITION = "sql"
pytestmark = pytest.mark.expects_in_log("fence terminated process")

ASSERT = "SELECT fence.fence_assert({owner})"
APPEND = "SELECT fence.fenced_append({owner}, 1, 'p')"
CLAIM = "SELECT fence.oplog_metadata_upsert({owner})"
UPDATE = "UPDATE job SET v = {writer} WHERE id = {key}"


def session(scene, *statements, epoch=1):
    connection = scene.connect()
    assert scene.run(connection, *statements, epoch=epoch) is None
    return connection


def start_waiting(scene, connection, *statements, epoch=1):
    pid = connection.info.backend_pid
    call = Background(lambda: scene.run(connection, *statements, epoch=epoch))
    wait_until(lambda: call.done() or pid in [one[0] for one in scene.waiting()])
    assert not call.done()
    return call


def advisory_locks(scene, pid):
    return scene.ask("SELECT count(*) FROM pg_locks WHERE pid = %s AND locktype = 'advisory'", pid)


def allow_for_late_exits(scene, pids, began):
    """With an evict_after of 100 ms, a call waits for the evicted sessions for only 400 ms."""
    if time.monotonic() - began > 0.4:
        for pid in pids:
            scene.wait_for_exit(pid)


@pytest.fixture(name="stall")
def stalled_commits(scene):
    """A transaction that inserts into `stall` waits after Fence's check until stall() is called."""
    scene.installer.execute("""
        CREATE TABLE stall();
        CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql
          AS $$ BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER stall AFTER INSERT ON stall DEFERRABLE INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION stall()""")
    scene.installer.execute("SELECT pg_advisory_lock(1)")
    yield lambda: scene.installer.execute("SELECT pg_advisory_unlock_all()")
    scene.installer.execute("SELECT pg_advisory_unlock_all()")
    scene.close()
    scene.server.sql("DROP TABLE stall; DROP FUNCTION stall")


@pytest.mark.parametrize("write", [APPEND, f"{ASSERT}; {APPEND}"], ids=["entry", "assertion"])
def test_a_claim_waits_for_a_commit_that_has_passed_the_check(scene, stall, write):
    scene.claim(1)
    old = session(scene, "BEGIN", write, "INSERT INTO stall DEFAULT VALUES")
    commit = start_waiting(scene, old, "COMMIT")
    claim = Background(scene.claim, 2, None, scene.connect())
    wait_until(lambda: claim.done() or len(scene.waiting()) == 2)
    stall()
    assert (commit.get(), claim.get()) == (None, 1)


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_commit_waits_for_an_open_claim_and_shares_its_fate(scene, level, end):
    scene.claim(1)
    old = session(scene, f"BEGIN ISOLATION LEVEL {level}", APPEND)
    new = session(scene, "BEGIN", CLAIM, epoch=2)
    commit = start_waiting(scene, old, "COMMIT")
    new.execute(end)
    refusal = "ZF001" if level == LEVELS[0] else "40001"
    assert commit.get() == (refusal if end == "COMMIT" else None)
    assert scene.log() == ([] if end == "COMMIT" else [(1, 1, "p")])


def test_an_acquire_notices_a_claim_between_its_read_and_its_lock(scene):
    """The lock on the table of campaigns holds it up there."""
    rival = session(scene, CLAIM, "SELECT fence.fence_release({owner})")
    with scene.installer.transaction():
        scene.installer.execute("LOCK fence_internal.campaign")
        call = start_waiting(scene, scene.connect(), "SELECT fence.fence_acquire('n', {key})")
        assert scene.run(rival, CLAIM, "SELECT fence.fence_renew({owner}, 3600000)",
                         epoch=2) is None
    assert call.get() == "ZF016"


def test_a_waiter_whose_attempt_fails_under_the_keys_lock_keeps_its_place(scene):
    """The first session has the locks of such an attempt, which lasts only a moment."""
    first = session(scene, "BEGIN")
    queue, key, waiting = scene.installer.execute(scene.fill("""SELECT fence_internal.queue('n', k),
        fence_internal.key_lock('n', k), fence_internal.waiting_lock('n', k)
        FROM (VALUES ({key})) AS one(k)""")).fetchone()
    first.execute(f"SELECT pg_advisory_xact_lock_shared({waiting}),"
                  f" pg_advisory_xact_lock_shared({queue}, 1);"
                  f" SAVEPOINT attempt; SELECT pg_advisory_xact_lock({key})")
    second = scene.connect()
    call = Background(scene.run, second, "SELECT fence.fence_acquire('n', {key}, 0, 60000)")
    awaited = "SELECT max(objsubid) FROM pg_locks WHERE pid = %s AND NOT granted"
    # A ticket, and not the key's lock.
    assert wait_until(lambda: scene.ask(awaited, second.info.backend_pid)) == 2
    first.execute("ROLLBACK")
    assert call.get() is None


def test_rollback_to_before_a_claim_brings_back_the_check_of_the_old_epoch(scene):
    scene.claim(1)
    old = session(scene, "BEGIN", APPEND, "SAVEPOINT s")
    assert scene.run(old, CLAIM, "ROLLBACK TO s", epoch=3) is None
    scene.without_waiting(scene.claim, 2, by=scene.connect())
    assert scene.run(old, "COMMIT") == "ZF001"


@pytest.mark.parametrize("level", LEVELS[1:])
def test_an_old_snapshot_gets_no_claim_and_no_yes_from_fence_check(scene, level):
    scene.claim(1)
    check = "SELECT fence.fence_check({owner})"
    assert scene.run(scene.connect(), f"BEGIN ISOLATION LEVEL {level}", check, "COMMIT") is None
    for call, epoch, code in ((check, 1, "40001"), (CLAIM, 2, "ZF012"), (CLAIM, 3, "ZF012"),
                              ("SELECT fence.fence_drain({owner}, 0)", 1, "40001"),
                              ("SELECT fence.fence_release({owner})", 2, "40001"),
                              ("SELECT fence.fence_acquire('n', {key})", 1, "ZF012"),
                              ("SELECT fence.fenced_delete({owner})", 1, "ZF012")):
        scene.key += "+"
        scene.claim(1)
        old = session(scene, f"BEGIN ISOLATION LEVEL {level}", "SELECT")
        scene.claim(2)
        assert scene.run(old, call, epoch=epoch) == code, call


@pytest.mark.parametrize("level", LEVELS[1:])
def test_a_read_only_check_notices_each_change_since_its_snapshot(scene, level):
    check = "SELECT fence.fence_check({owner})"
    takeover = "SELECT fence.oplog_metadata_upsert('n', {key}, 2, {writer})"
    for change, code in (
            ([f"BEGIN ISOLATION LEVEL {level}", APPEND, "COMMIT"], None),
            (["BEGIN", takeover, "ROLLBACK"], None),
            ([takeover], "40001"),
            (["BEGIN", "SAVEPOINT s", takeover, "RELEASE s", "COMMIT"], "40001"),
            ([f"BEGIN ISOLATION LEVEL {level}", "SELECT fence.fence_release({owner})", "COMMIT"],
             "40001")):
        scene.key += "+"
        scene.claim(1)
        old = session(scene, f"BEGIN ISOLATION LEVEL {level} READ ONLY", check)
        assert scene.run(scene.observer, *change) is None
        assert scene.run(old, check) == code, change
        old.close()


@pytest.mark.parametrize("first", ["commit", "update"])
def test_the_old_owner_loses_a_deadlock_with_an_open_claim(scene, first):
    scene.claim(1)
    write(scene, 1, "first")
    old = session(scene, "BEGIN", ASSERT, UPDATE)
    new = session(scene, "BEGIN", CLAIM, epoch=2)
    steps = {"commit": lambda: scene.run(old, "COMMIT"),
             "update": lambda: scene.run(new, UPDATE, epoch=2)}
    calls = {first: Background(steps.pop(first))}
    wait_until(scene.waiting)
    calls.update({name: Background(step) for name, step in steps.items()})
    assert (calls["commit"].get(), calls["update"].get()) == ("40P01", None)
    new.execute("COMMIT")
    assert rows(scene) == [(1, owner(2))]


@pytest.mark.parametrize("call", [
    APPEND, "SELECT fence.oplog_metadata_upsert('n', {key}, 5, {writer})",
    "SELECT fence.fence_renew({owner})",
    "SELECT fence.fence_release({owner})", "SELECT fence.fenced_delete({owner})",
    "SELECT fence.fence_acquire('n', {key})"], ids=lambda call: call.split(".")[1].split("(")[0])
def test_whoever_waits_evicts_an_idle_claimant(scene, call):
    scene.configure(evict_after=100)
    scene.claim(1)
    pid = session(scene, "BEGIN", CLAIM, epoch=2).info.backend_pid
    # An acquire without wait_ms has 400 ms here, which a session's first call can use up.
    waiter = session(scene, "SELECT fence.fence_acquire('n', {key} || 'x')")
    assert scene.run(waiter, call) is None
    wait_until(lambda: not scene.is_alive(pid))


@pytest.mark.parametrize("level", LEVELS)
def test_a_superseded_commit_neither_waits_for_a_later_claim_nor_evicts_it(scene, level):
    scene.configure(evict_after=100)
    scene.claim(1)
    old = session(scene, f"BEGIN ISOLATION LEVEL {level}", APPEND)
    scene.claim(2)
    new = session(scene, "BEGIN", CLAIM, epoch=3)
    assert scene.run(old, "COMMIT") == ("ZF001" if level == LEVELS[0] else "40001")
    new.execute("COMMIT")


def test_a_claimant_that_keeps_working_is_not_evicted(scene):
    scene.configure(evict_after=3000, commit_wait=4000)
    scene.claim(1)
    new = session(scene, "BEGIN", CLAIM, epoch=2)
    append = start_waiting(scene, scene.connect(), APPEND)
    while not append.done():
        new.execute("SELECT pg_sleep(0.01)")
    assert append.get() == "55P03"
    new.execute("COMMIT")


@pytest.mark.parametrize("paused", [[1], [2], [3], [4], [1, 2, 3, 4, 5]], ids=str)
def test_paused_owners_are_found_however_many_claims_have_followed(scene, paused):
    scene.configure(evict_after=100)
    pids = []
    for epoch in range(1, 10):
        scene.claim(epoch)
        drained = scene.ask(scene.fill("SELECT fence.fence_drain({owner}, 0)", epoch))
        assert drained == (not pids)
        if epoch in paused:
            pids.append(session(scene, "BEGIN", ASSERT, epoch=epoch).info.backend_pid)
    began = time.monotonic()
    assert scene.run(scene.observer, "SELECT fence.fence_acquire('n', {key})") is None
    allow_for_late_exits(scene, pids, began)
    assert [advisory_locks(scene, pid) for pid in pids] == [0] * len(pids)


def test_fence_evict_ends_only_the_idle_holders_of_its_key(scene):
    scene.configure(evict_after=100)
    scene.claim(1)
    scene.claim(1, key=scene.key + "x")
    frozen, busy, other = session(scene, "BEGIN", ASSERT), session(scene, "BEGIN", ASSERT), \
        session(scene, "BEGIN")
    scene.append(1, 1, key=scene.key + "x", by=other)
    sleep = Background(busy.execute, "SELECT pg_sleep(60)")
    pids = [one.info.backend_pid for one in (frozen, busy, other)]
    wait_until(lambda: not scene.waits_for_client(pids[1]))
    scene.claim(2)
    assert Background(evict, scene, 1, scene.connect()).get() == "ZF001"
    new, began = scene.connect(), time.monotonic()
    assert evict(scene, 2, new) == 1
    allow_for_late_exits(scene, pids[:1], began)
    assert [advisory_locks(scene, pid) > 0 for pid in pids] == [False, True, True]
    busy.cancel()
    assert sleep.get() == "57014"


def test_fence_holders_and_fence_drain_tell_the_old_owner_from_the_new(scene):
    def holders():
        return scene.observer.execute("SELECT pid, role, state FROM fence.fence_holders"
                                      " WHERE key = %s ORDER BY state", [scene.key]).fetchall()

    def drain(timeout_ms):
        return scene.ask("SELECT fence.fence_drain('n', %s, 2, %s, %s)", scene.key, owner(2),
                         timeout_ms, by=drainer)

    scene.claim(1)
    old, drainer = session(scene, "BEGIN", APPEND), scene.connect()
    assert holders() == [(old.info.backend_pid, "app", "current")]
    scene.claim(2)
    new = session(scene, "BEGIN", APPEND, epoch=2)
    assert holders() == [(new.info.backend_pid, "app", "current"),
                         (old.info.backend_pid, "app", "superseded")]
    assert drain(20) is False
    waiting = Background(drain, 60_000)
    scene.without_waiting(scene.append, 2, 2, by=scene.connect())
    assert not waiting.done()
    old.rollback()
    assert waiting.get() is True
    new.commit()
    assert holders() == []


@pytest.mark.parametrize("how, code", [("cancel", "57014"), ("statement_timeout", "57014"),
                                       ("lock_timeout", "55P03")])
def test_a_claim_that_stops_waiting_leaves_no_lock_and_no_setting(scene, how, code):
    scene.claim(1)
    new = session(scene, "BEGIN", CLAIM, epoch=2)
    rival = session(scene, "BEGIN", "SAVEPOINT s")
    if how == "cancel":
        call = start_waiting(scene, rival, CLAIM, epoch=3)
        # The server reports a cancel that meets the end of an attempt as that attempt's timeout.
        # Each attempt lasts as long as all before it, so this one has just begun and has a second.
        wait_until(lambda: scene.ask("""
            SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE NOT granted
              AND waitstart - query_start > clock_timestamp() - waitstart + interval '1 s'"""))
        rival.cancel()
        assert call.get() == code
    else:
        assert scene.run(rival, f"SET {how} = 50", CLAIM, epoch=3) == code
    rival.execute("ROLLBACK TO s")
    assert advisory_locks(scene, rival.info.backend_pid) == 0
    call = start_waiting(scene, rival, "SET lock_timeout = '1min'", CLAIM, epoch=3)
    new.commit()
    assert call.get() is None
    assert scene.ask("SHOW lock_timeout", by=rival) == "1min"


def test_a_role_that_takes_the_keys_lock_itself_gains_no_write(scene):
    scene.claim(1)
    old = session(scene, "BEGIN", APPEND)
    new = session(scene, "BEGIN", CLAIM, epoch=2)
    locks = scene.observer.execute(
        "SELECT classid::int4, objid::int4, objsubid FROM pg_locks"
        " WHERE pid = %s AND locktype = 'advisory'", [new.info.backend_pid]).fetchall()
    new.commit()
    assert locks
    for high, low, form in locks:
        key = f"{high}, {low}" if form == 2 else f"{high << 32 | low & 0xffffffff}"
        old.execute(f"SELECT pg_advisory_lock({key})")
    assert scene.run(old, "COMMIT") == "ZF001"


@pytest.mark.parametrize("level", LEVELS[1:])
@pytest.mark.parametrize("call", [CLAIM, "SELECT fence.fence_acquire('n', {key}, 0, 5000)"],
                         ids=["claim", "acquire"])
def test_a_function_in_autocommit_cannot_take_over_with_its_old_snapshot(scene, level, call):
    scene.claim(1)
    new = session(scene, f"SET default_transaction_isolation = '{level}'",
                  "CREATE FUNCTION pg_temp.withdraw() RETURNS bigint LANGUAGE sql"
                  f" AS $${call}; SELECT count(*) FROM job$$", epoch=2)
    assert scene.run(new, "SELECT pg_temp.withdraw()") == "ZF012"


def start_query(scene, connection, query):
    call = Background(connection.execute, query)
    wait_until(lambda: scene.ask("SELECT wait_event = 'PgSleep' FROM pg_stat_activity"
                                 " WHERE pid = %s", connection.info.backend_pid))
    return call


def test_an_owner_that_freezes_after_a_long_query_does_not_keep_its_rows(scene):
    scene.configure(evict_after=200)
    scene.claim(1)
    write(scene, 1, "first")
    query = start_query(scene, session(scene, "BEGIN", ASSERT, UPDATE), "SELECT pg_sleep(2)")
    new = session(scene, "SET lock_timeout = '5s'", "BEGIN")
    takeover = Background(scene.run, new, "SELECT fence.fence_acquire('n', {key}, 0, 30000)",
                          UPDATE, "COMMIT")
    query.get()
    assert takeover.get() is None  # and not 55P03, after its lock_timeout


@pytest.mark.parametrize("used, wait_ms, commit_wait", [
    (APPEND, 60_000, 60_000), (UPDATE, 100, 60_000), (UPDATE, 60_000, 100)],
    ids=["no_rows", "wait_ms", "commit_wait"])
def test_the_wait_for_a_busy_owner_is_bounded_and_spares_it(scene, used, wait_ms, commit_wait):
    scene.configure(evict_after=100, commit_wait=commit_wait)
    scene.claim(1)
    old = session(scene, "BEGIN", ASSERT, used)
    query = start_query(scene, old, "SELECT pg_sleep(60)")
    assert scene.run(scene.connect(), "SET statement_timeout = '10s'",
                     f"SELECT fence.fence_acquire('n', {{key}}, 0, {wait_ms})") is None
    old.cancel()
    assert query.get() == "57014"


def test_an_acquire_does_not_wait_for_the_commit_that_waits_for_it(scene):
    scene.configure(commit_wait=60_000)
    scene.claim(1)
    old, new = session(scene, "BEGIN", ASSERT, UPDATE), scene.connect()
    acquire = scene.fill("SELECT fence.fence_acquire('n', {key}, 0, 60000)")
    takeover = start_query(scene, new, acquire)
    assert Background(scene.run, old, "COMMIT").get(10) == "ZF001"
    assert takeover.get().fetchone()[0]["epoch"] == "2"


def test_a_waiter_logs_at_most_one_line_for_each_deadlock_timeout(scene, sql_server):
    scene.configure(commit_wait=2500)
    scene.claim(1)
    sql_server.sql("GRANT SET ON PARAMETER log_lock_waits TO app")
    waiters = [session(scene, "SET log_lock_waits = on") for _ in range(2)]
    sql_server.sql("REVOKE SET ON PARAMETER log_lock_waits FROM app")
    session(scene, "BEGIN", CLAIM, epoch=2)
    calls = [Background(scene.run, one, call)
             for one, call in zip(waiters, (APPEND, scene.claim_sql(3)))]
    assert [call.get() for call in calls] == ["55P03"] * 2
    for one in waiters:
        assert sql_server.log().count(f"process {one.info.backend_pid} still waiting") <= 2


@pytest.mark.parametrize("held, call", [(CLAIM, APPEND),
                                        (ASSERT, "SELECT fence.fence_evict({owner})")],
                         ids=["claimant", "holder"])
def test_an_eviction_is_logged_without_the_writer(scene, sql_server, held, call):
    scene.configure(evict_after=100)
    scene.key += '"\nFATAL:'
    scene.claim(1)
    old = session(scene, "BEGIN", held, epoch=2 if held == CLAIM else 1).info.backend_pid
    new, notices, begin = scene.connect(), [], len(sql_server.log())
    new.add_notice_handler(notices.append)
    assert scene.run(new, call) is None
    wait_until(lambda: not scene.is_alive(old))
    logged = sql_server.log()[begin:]
    idle_ms, key = re.search(rf"fence terminated process {old}, which was idle in a transaction for"
                             rf" (\d+) ms, so that process {new.info.backend_pid} can use key (.*)",
                             logged).groups()
    assert int(idle_ms) >= 100 and json.loads(key) == f"n/{scene.key}"
    assert owner(1) not in logged and notices == []


@pytest.mark.parametrize("before, then", [
    ("", []), ("/* a comment */", []), ("SELECT;", []),
    # This call rolls back a subtransaction, which ends the COPY's report of its progress.
    ("SELECT; /* a comment */", ["ALTER TABLE sink ADD owned boolean"
                                 " DEFAULT fence.fence_check({owner})"])])
def test_a_copy_that_receives_rows_is_not_idle(scene, before, then):
    scene.configure(evict_after=600, commit_wait=800)  # a busy machine delays the rows
    scene.claim(1)
    new = session(scene, "BEGIN", CLAIM, "CREATE TEMP TABLE sink(n int)", *then, epoch=2).pgconn
    new.send_query(f"{before} COPY sink(n) FROM STDIN".encode())
    while new.get_result().status != psycopg.pq.ExecStatus.COPY_IN:
        pass
    append = Background(scene.run, scene.connect(), APPEND)
    while not append.done():
        new.put_copy_data(b"1\n")
        new.flush()
        time.sleep(0.05)
    assert append.get() == "55P03"
    assert scene.is_alive(new.backend_pid)


def test_calls_in_a_loop_under_logical_wal_give_no_warning_and_leave_no_lock():
    with SqlServer(conf={"wal_level": "logical"}) as server, \
            server.connect(user=APP) as db:
        db.execute("""DO $$ DECLARE n int; lease jsonb; e bigint; w text; BEGIN
          FOR n IN SELECT generate_series(1, 150) LOOP
            lease := fence.fence_acquire('n', 'k' || n);
            e := lease->>'epoch'; w := lease->>'writer';
            PERFORM fence.fenced_append('n', 'k' || n, e, w, 1, 'p') FROM generate_series(1, 2);
            PERFORM fence.fenced_put('n', 'k' || n, e, w, 'v', 'x'),
              fence.fence_renew('n', 'k' || n, e, w), fence.fence_release('n', 'k' || n, e, w);
          END LOOP; END $$""")
        assert db.execute("SELECT count(*) FROM fence.oplog_entries").fetchone() == (150,)
        assert db.execute("SELECT FROM pg_locks WHERE locktype = 'advisory'").fetchall() == []
        assert "WARNING" not in server.log()


@pytest.mark.parametrize("seed", range(int(os.environ.get("FENCE_INTERLEAVED_SEEDS", "1"))))
def test_what_is_committed_is_what_was_acknowledged(scene, seed):
    scene.configure(commit_wait=30)
    interleaved.Run(lambda: scene.connect(user=INSTALLER), seed, ["sql", "purge"]).go(600)
