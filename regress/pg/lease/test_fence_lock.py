"""fence_lock beside other sessions. conformance/lease/fence_lock.sql has one session's cases."""
import time

import psycopg
import pytest
from app_scene import ALSO_WITHOUT_GRANT, ON_BOTH_EDITIONS
from pg.handovers import HOUR, evicts, session, wait_until_idle_for
from pg.transaction_locks import (BLOCKED, BUSY, begin, lock, stalled_holder, waiting,
                                  waiting_lock, working_holder)
from protected import assert_sql, make_table, rows
from scene import Background, owner, wait_until

pytestmark = pytest.mark.every_build


@pytest.fixture(autouse=True)
def protected_table(server):
    make_table(server)


def insert(scene, by, part):
    by.execute("INSERT INTO job VALUES (%s, %s, 'v')", [scene.key, part])


def parts(scene):
    return [part for part, _ in rows(scene)]


@ON_BOTH_EDITIONS
@pytest.mark.quick
def test_waiters_take_turns_and_spare_an_idle_holder(scene):
    first, second, third = (begin(scene) for _ in range(3))
    assert lock(scene, first) == "1"
    calls = [waiting_lock(scene, one) for one in (second, third)]
    wait_until_idle_for(scene, first, 600)
    assert lock(scene, first) == "1"  # It does not queue behind those who wait for it.
    insert(scene, first, 1)
    first.execute("COMMIT")
    assert calls[0].get() == "2"
    insert(scene, second, 2)
    second.execute("ROLLBACK")
    assert (calls[1].get(), parts(scene)) == ("2", [1])


@ALSO_WITHOUT_GRANT
@evicts
def test_a_paused_holder_is_evicted_a_lease_after_the_end_of_its_wait(scene):
    first, paused, last = (begin(scene) for _ in range(3))
    lock(scene, first)
    calls = waiting_lock(scene, paused, 1000), waiting_lock(scene, last)
    wait_until_idle_for(scene, first, 1000)
    began = time.monotonic()
    first.execute("ROLLBACK")
    assert [call.get() for call in calls] == ["1", "1"] and time.monotonic() - began > 1
    with pytest.raises(psycopg.OperationalError):
        paused.execute(f"INSERT INTO job VALUES ('{scene.key}', 1, 'late'); COMMIT")
    assert parts(scene) == []


@pytest.mark.sql_edition
@pytest.mark.parametrize("edition", ["sql without grant"], indirect=True)
@evicts
def test_the_time_in_the_queue_does_not_delay_an_eviction(scene):
    """A waiter that waited as long again for the key's lock would run out of time."""
    paused, first, second = (begin(scene, evict_after=HOUR) for _ in range(3))
    lock(scene, paused, 100)
    calls = waiting_lock(scene, first), waiting(
        scene, second, lambda: scene.ask("SELECT fence.fence_acquire('n', %s, 0, 9900) ->> 'epoch'",
                                         scene.key, by=second))
    wait_until_idle_for(scene, paused, 5000)
    wait_until(lambda: first.cancel() or calls[0].done())
    scene.configure(evict_after=200)
    assert calls[1].get() == "1"


@ON_BOTH_EDITIONS
def test_a_busy_holder_commits_after_its_lease(scene):
    holder, rival = session(scene), begin(scene)
    scene.observer.execute("SELECT pg_advisory_lock(7)")
    busy = waiting(scene, holder, holder.execute, f"""
        SELECT fence.fence_lock('n', '{scene.key}', 100); SELECT pg_advisory_xact_lock(7);
        INSERT INTO job VALUES ('{scene.key}', 1, 'v')""")
    assert Background(lock, scene, rival, HOUR, 1000).get() == "ZF016"
    scene.observer.execute("SELECT pg_advisory_unlock(7)")
    assert busy.get() and parts(scene) == [1]


# What waits for the key, and its result once the holder has committed.
WAITS = {"lock": ("SELECT fence.fence_lock('n', '{key}') ->> 'epoch'; SELECT", "3"),
         "append": (f"SELECT fence.fenced_append('n', '{{key}}', 1, '{owner(1)}', 0, '')", "ZF001"),
         "depose": ("SELECT fence.fence_depose('n', '{key}')", True)}


def waiting_call(scene, name):
    db = session(scene)
    return waiting(scene, db, lambda: scene.ask(WAITS[name][0].format(key=scene.key), by=db))


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("name, work", [
    ("lock", BUSY), ("append", BUSY), ("append", BLOCKED),
    pytest.param("depose", BUSY, marks=pytest.mark.long)],
    ids=["lock", "append", "append behind a blocked holder", "depose"])
def test_a_key_that_the_holder_locks_during_a_wait_extends_its_lease(scene, name, work):
    scene.claim(1)
    holder, finish = working_holder(
        scene, work, then=f"SELECT fence.fence_lock('n', '{scene.key}b', {HOUR})")
    call = waiting_call(scene, name)
    finish()
    wait_until_idle_for(scene, holder, 700)
    holder.execute("COMMIT")
    assert call.get() == WAITS[name][1]


@ON_BOTH_EDITIONS
@evicts
@pytest.mark.parametrize("name, result", [("lock", "2"), ("append", 0)])
def test_a_holder_that_pauses_during_a_wait_is_evicted(scene, name, result):
    scene.claim(1)
    holder, finish = working_holder(scene)
    call = waiting_call(scene, name)
    finish()
    assert call.get() == result
    scene.wait_for_exit(holder.info.backend_pid)


@ON_BOTH_EDITIONS
@evicts
def test_so_is_one_that_stalls_in_a_pipeline(scene):
    holder = stalled_holder(scene)
    assert lock(scene, session(scene)) == "1"
    scene.wait_for_exit(holder.pid)


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("rival", ["lock", "campaign"])
@pytest.mark.parametrize("again", ["fence_lock('n', NEW.key, wait_ms => 0) IS NOT NULL",
                                   "try_fence_lock('n', NEW.key)"], ids=["lock", "try"])
def test_a_deferred_trigger_passes_those_who_wait_for_its_transaction(scene, rival, again):
    holder, other = begin(scene, evict_after=HOUR), session(scene, evict_after=HOUR)
    holder.execute(f"""CREATE TEMP TABLE noted(key text);
        CREATE FUNCTION pg_temp.lock_again() RETURNS trigger LANGUAGE plpgsql AS $$
          BEGIN ASSERT fence.{again}; RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER lock_again AFTER INSERT ON noted INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION pg_temp.lock_again()""")
    holder.execute(scene.claim_sql(1))  # After a lock, the trigger's would not take the key again.
    holder.execute("INSERT INTO noted VALUES (%s)", [scene.key])
    if rival == "lock":
        call = waiting_lock(scene, other)
        wait_until(lambda: scene.ask("SELECT count(*) FROM pg_locks WHERE pid = %s AND objsubid"
                                     " IN (2, 20454)", other.info.backend_pid))
    else:
        poll = scene.ask("SELECT fence.fence_campaign('n', %s, %s)", scene.key, owner(1))
        assert not poll["owned"]
    assert holder.execute("COMMIT").statusmessage == "COMMIT"
    assert rival == "campaign" or call.get() in ("2", "3")


@ON_BOTH_EDITIONS
def test_an_undone_lock_frees_the_key_and_its_transaction_is_not_evicted(scene):
    holder, rival = begin(scene), session(scene)
    holder.execute("SAVEPOINT s")
    lock(scene, holder, 100)
    insert(scene, holder, 1)
    holder.execute("ROLLBACK TO s")
    wait_until_idle_for(scene, holder, 400)
    assert lock(scene, rival, HOUR, 0) == "1"
    wait_until_idle_for(scene, holder, 800)
    holder.execute("COMMIT")


@ON_BOTH_EDITIONS
def test_a_pipeline_without_begin_holds_the_key_to_its_end(scene):
    holder, rival = session(scene), session(scene)
    with holder.pipeline():
        lock(scene, holder)
        assert Background(lock, scene, rival, HOUR, 0).get() == "ZF016"
        insert(scene, holder, 1)
    assert (lock(scene, rival, HOUR, 0), parts(scene)) == ("2", [1])


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("before, remedy", [
    ("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "READ COMMITTED"),
    ("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "READ COMMITTED"),
    ("assert", "leave out fence_lock"), ("append", "leave out fence_lock")])
def test_a_call_that_cannot_work_names_the_remedy_and_changes_nothing(scene, before, remedy):
    if is_owner := before.islower():
        scene.claim(1)
    db = begin(scene)
    assertions = {"assert": assert_sql(scene, 1), "append": scene.append_sql(1, 0)}
    db.execute(assertions.get(before, before))
    db.execute("SAVEPOINT s")
    call = Background(lock, scene, db)
    assert call.get() == "ZF012" and remedy in call.error.diag.message_hint
    db.execute("ROLLBACK TO s; COMMIT")
    assert scene.ask("SELECT max(epoch) FROM fence.oplog_metadata WHERE key = %s",
                     scene.key) == (1 if is_owner else None)


@ON_BOTH_EDITIONS
def test_the_servers_timeouts_end_the_wait(scene, edition):
    lock(scene, begin(scene))
    for setting, code in (("statement_timeout", "57014"),
                          ("lock_timeout", "ZF016" if edition == "sql" else "55P03")):
        (db := session(scene)).execute(f"SET {setting} = 200")
        assert Background(lock, scene, db, HOUR, 1000 if code == "ZF016" else HOUR).get() == code


@ON_BOTH_EDITIONS
@pytest.mark.long(but="sql")
def test_earlier_statements_of_a_query_string_do_not_use_up_its_timeout(scene):
    """The first statement has no timeout, and lasts as long as that of the lock."""
    lock(scene, begin(scene))
    call = Background(session(scene).execute, f"""SELECT pg_sleep(5); SET statement_timeout = '5s';
        SELECT fence.fence_lock('n', '{scene.key}', wait_ms => 1)""")
    assert call.get() == "ZF016"


@ON_BOTH_EDITIONS
def test_a_later_waiter_does_not_pass_a_campaign_that_polls_behind_a_long_holder(scene):
    def poll():
        return scene.ask("SELECT fence.fence_campaign('n', %s, %s)", scene.key, owner(1))["owned"]

    def last_seen():
        return scene.ask("SELECT max(seen) FROM fence_internal.campaign WHERE key = %s", scene.key,
                         by=getattr(scene, "installer", None))

    holder, later = begin(scene), begin(scene)
    lock(scene, holder)
    assert not poll()
    joined = last_seen()
    wait_until(lambda: scene.ask("SELECT clock_timestamp() > %s + interval '2 s'", joined))
    polled = time.monotonic()
    assert not poll() and last_seen() > joined
    call = waiting_lock(scene, later)
    holder.execute("COMMIT")
    wait_until(lambda: call.done() or poll())
    was_silent = time.monotonic() - polled > 2  # A campaign may then be passed.
    scene.ask("SELECT fence.fence_resign('n', %s, %s)", scene.key, owner(1))
    assert call.get() == "3" or was_silent


def outcomes(scene, *transactions):
    """Each takes its first lock. Then all take their second at once, and end."""
    def take(db, name):
        if name.startswith("SELECT"):
            return db.execute(name)
        return lock(scene, db, suffix=name)

    def end(db, name):
        try:
            return take(db, name) and "done"
        finally:
            db.rollback()

    sessions = [begin(scene) for _ in transactions]
    for db, (first, _) in zip(sessions, transactions):
        take(db, first)
    return sorted(call.get() for call in [waiting(scene, db, end, db, second)
                                          for db, (_, second) in zip(sessions, transactions)])


ADVISORY = "SELECT pg_advisory_xact_lock(8)"


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("transactions", [
    ["ab", "ba"], pytest.param(["ab", "bc", "ca"], marks=pytest.mark.long),
    [("a", ADVISORY), (ADVISORY, "a")],
    pytest.param([(ADVISORY, "a"), ("a", ADVISORY)], marks=pytest.mark.long)],
    ids=["two keys", "three keys", "a lock first", "a key first"])
def test_a_deadlock_has_one_victim(scene, transactions):
    assert outcomes(scene, *transactions) == ["40P01"] + ["done"] * (len(transactions) - 1)


def patient(scene):
    """The server's own check for a deadlock never comes in this session."""
    (db := session(scene)).execute("SET deadlock_timeout = '1h'; BEGIN")
    return db


def deadlock_behind(scene, holder, waiters):
    """Returns the waiters' calls. The last waiter has a lock that the holder waits for."""
    lock(scene, holder)
    waiters[-1].execute(ADVISORY)
    waiting(scene, holder, holder.execute, ADVISORY)
    return [waiting_lock(scene, db) for db in waiters]


def test_a_deadlock_spares_the_waiters_ahead_of_its_member(scene):
    """portable/test_tickets.py has the SQL edition's case."""
    holder, first, second = (patient(scene) for _ in range(3))
    *ahead, member = deadlock_behind(scene, holder, [first, second, begin(scene)])
    assert member.get() == "40P01"
    for db, call, epoch in zip((holder, first), ahead, "23"):
        db.execute("COMMIT")
        assert call.get() == epoch


def test_so_it_does_one_whose_own_check_comes_first(scene):
    """The server ends that waiter's wait, which then begins again behind the member's."""
    holder, first, second, member = patient(scene), patient(scene), begin(scene), patient(scene)
    *ahead, deadlocked = deadlock_behind(scene, holder, [first, second, member])
    pid = second.info.backend_pid
    wait_until(lambda: ahead[1].done() or scene.ask(
        "SELECT %s = ANY (pg_blocking_pids(%s)) OR now() > waitstart + interval '2 s'"
        " FROM pg_locks WHERE pid = %s AND NOT granted UNION ALL SELECT false",
        member.info.backend_pid, pid, pid))
    member.cancel()
    assert deadlocked.get() == "57014"
    for db, call, epoch in zip((holder, first), ahead, "23"):
        db.execute("COMMIT")
        assert call.get() == epoch


def test_the_first_waiter_ends_a_deadlock_that_no_member_finds(scene):
    (first := session(scene)).execute("SET deadlock_timeout = 50; BEGIN")
    calls = deadlock_behind(scene, patient(scene), [first, member := patient(scene)])
    assert calls[0].get() == "40P01"
    wait_until(lambda: calls[1].done() or member.cancel())


@ON_BOTH_EDITIONS
def test_keys_in_sorted_order_cause_no_deadlock(scene):
    """The holder has an advisory lock of the application that looks like a waiter's for b."""
    holder, first, second = (begin(scene) for _ in range(3))
    lock(scene, holder, suffix="c")
    holder.execute("SELECT pg_advisory_xact_lock_shared(hashtextextended(%s,"
                   " hashtextextended('n', 0)) # 1)", [f"{scene.key}b"])
    calls = []
    for db, own, wanted in (first, "b", "c"), (second, "a", "b"):
        lock(scene, db, suffix=own)
        calls.append(waiting_lock(scene, db, HOUR, 20_000, wanted))
    wait_until_idle_for(scene, holder, 2500)
    for db, call in zip((holder, first), calls):
        db.execute("COMMIT")
        assert call.get() == "2"
