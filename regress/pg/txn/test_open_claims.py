"""Claims inside a transaction: who is ended, who loses a deadlock, and the limits. The rules that
do not depend on time are in specs/open_claim.spec."""
import re
import time

import psycopg
import pytest
from app_scene import EVICTS_ON_BOTH_EDITIONS
from copies import outcome
from protected import assert_sql, make_table, rows, update_sql, write
from scene import Background, owner, wait_until


def session(scene, *statements, evict_after="200ms"):
    connection = scene.connect(options=f"-c fence.evict_after={evict_after}")
    for statement in statements:
        connection.execute(statement)
    return connection


def start(connection, statement):
    return Background(lambda: connection.execute(statement).statusmessage)


def start_waiting(scene, connection, statement):
    pid = connection.info.backend_pid
    call = start(connection, statement)
    wait_until(lambda: call.done() or pid in [one[0] for one in scene.waiting()])
    return call


@pytest.mark.parametrize("call", [
    "fenced_append('n', '{key}', 1, '{old}', 1, 'p')",
    "fence_renew('n', '{key}', 1, '{old}')",
    "fence_release('n', '{key}', 1, '{old}')",
    "fenced_delete('n', '{key}', 1, '{old}')",
    "oplog_metadata_upsert('n', '{key}', 2, '{old}')",
    "fence_acquire('n', '{key}')",
    "fence_reset('n', '{key}', 0)"], ids=lambda call: call.split("(")[0])
def test_whoever_waits_ends_an_idle_claimant(scene, call):
    scene.claim(1)
    frozen = session(scene, "BEGIN", scene.claim_sql(2))
    waiter = session(scene, "SET fence.commit_wait = '3s'")
    assert start(waiter, f"SELECT fence.{call.format(key=scene.key, old=owner(1))}").get() \
        == "SELECT 1"
    wait_until(lambda: not scene.is_alive(frozen.info.backend_pid))


def test_a_claimant_that_keeps_working_is_not_ended(scene):
    scene.claim(1)
    new = session(scene, "BEGIN", scene.claim_sql(2))
    old = session(scene, "SET fence.commit_wait = '4s'", evict_after="3s")
    append = start(old, scene.append_sql(1, 1))
    while not append.done():
        new.execute("SELECT 1")
        time.sleep(0.01)
    assert append.get() == "55P03"
    new.execute("COMMIT")
    assert outcome(old, scene.append_sql(1, 1)) == "ZF001"


def test_an_eviction_is_logged_with_the_key_and_without_the_writer(scene, server):
    scene.key += "\n\x1b"
    scene.claim(1)
    frozen, rival = session(scene, "BEGIN", scene.claim_sql(2)), session(scene)
    before = len(server.log())
    rival.execute(scene.claim_sql(3))
    log = server.log()[before:]
    assert re.search(rf"terminated process {frozen.info.backend_pid}, which was idle in a"
                     rf" transaction for \d+ ms, so that process {rival.info.backend_pid} can use"
                     rf' key "{scene.key[:-2]}\\(n|u000a)\\u001b" in namespace "n"', log), log
    assert owner(3) not in log


def test_a_claimant_whose_copy_receives_rows_is_not_idle(scene):
    scene.claim(1)
    new = session(scene, "CREATE TEMP TABLE copied(i int)", "BEGIN", scene.claim_sql(2))
    old = session(scene, "SET fence.commit_wait = '4s'", evict_after="3s")
    with new.cursor().copy("COPY copied FROM STDIN") as copy:
        append = start(old, scene.append_sql(1, 1))
        while not append.done():
            copy.write("1\n")
            new.pgconn.flush()
            time.sleep(0.05)  # the pace of the rows
    assert append.get() == "55P03"
    new.execute("COMMIT")


@pytest.mark.parametrize("work", ["pg_sleep(30)", "pg_advisory_lock(24)"])
def test_a_wait_for_a_busy_claimant_is_logged_once(scene, server, work):
    scene.claim(1)
    session(scene, "SELECT pg_advisory_lock(24)")
    new = session(scene, "BEGIN", scene.claim_sql(2))
    busy = start(new, f"SELECT {work}")
    old = session(scene, "SET log_lock_waits = on", "SET deadlock_timeout = '100ms'",
                  "SET fence.commit_wait = '600ms'", evict_after="1h")
    assert outcome(old, scene.append_sql(1, 1)) == "55P03"
    assert server.log().count(f"process {old.info.backend_pid} still waiting") == 1
    new.cancel()
    assert busy.get() == "57014"


@EVICTS_ON_BOTH_EDITIONS
def test_a_stale_writer_is_refused_before_it_waits(scene):
    scene.claim(1)
    stale = session(scene, "BEGIN", scene.append_sql(1, 1))
    scene.claim(2)
    new = session(scene, "BEGIN", scene.claim_sql(3))
    assert start(stale, "COMMIT").get() == "ZF001"
    never = scene.append_sql(1, 1).replace(scene.key, scene.key + "-never")
    new.execute(scene.claim_sql(1).replace(scene.key, scene.key + "-never"))
    assert outcome(stale, never) == "ZF003"
    new.execute("COMMIT")


def test_only_a_superuser_ends_a_superusers_claim(scene):
    scene.claim(1)
    role, _ = scene.writer_role("n")
    scene.observer.execute(f"ALTER ROLE {role} SET fence.evict_after = 100;"
                           f" ALTER ROLE {role} SET fence.commit_wait = 500")
    new = session(scene, "BEGIN", scene.claim_sql(2))
    assert outcome(scene.connect(user=role), scene.append_sql(1, 1)) == "55P03"
    new.execute("COMMIT")


def test_a_rival_ends_a_claimant_that_is_blocked_on_a_lock(scene):
    scene.claim(1)
    session(scene, "SELECT pg_advisory_lock(23)")
    blocked = session(scene, "BEGIN", scene.claim_sql(2))
    wait = start_waiting(scene, blocked, "SELECT pg_advisory_lock(23)")
    tried = scene.ask("SELECT fence.try_fence_acquire('n', %s)", scene.key, by=session(scene))
    assert (tried["owned"], tried["remaining_ms"], wait.done()) == (False, 0, False)
    rival = session(scene, "SET fence.commit_wait = '3s'")
    assert start(rival, scene.claim_sql(3)).get() == "SELECT 1"
    assert wait.get() != "SELECT 1" and blocked.closed


# The server's own check never comes, so only Fence's can end these.
NEVER = ("SET deadlock_timeout = '1h'", "SET fence.commit_wait = '5s'")


def test_the_old_owner_loses_a_deadlock_on_a_row(scene, server):
    make_table(server)
    scene.claim(1)
    write(scene, 1, "first")
    old = session(scene, *NEVER, "BEGIN", assert_sql(scene, 1), update_sql(scene, "old"))
    new = session(scene, *NEVER, "BEGIN", scene.claim_sql(2))
    update = start_waiting(scene, new, update_sql(scene, "new"))
    assert start(old, "COMMIT").get() == "40P01"
    assert update.get() == "UPDATE 1"
    new.execute("COMMIT")
    assert rows(scene) == [(1, "new")]


def test_claims_in_opposite_order_are_a_deadlock(scene):
    def claim(key, epoch):
        return scene.claim_sql(epoch).replace(scene.key, scene.key + key)

    a, b = (session(scene, *NEVER, "BEGIN", claim(key, 1), evict_after="1h") for key in "ab")
    calls = [start_waiting(scene, a, claim("b", 2)), start(b, claim("a", 2))]
    assert sorted(call.get() for call in calls) == ["40P01", "SELECT 1"]


def test_a_cancelled_wait_leaves_no_lock_and_no_timer(scene):
    scene.claim(1)
    new = session(scene, "BEGIN", scene.claim_sql(2))
    rival = session(scene, "BEGIN", "SAVEPOINT s", evict_after="1h")
    wait = start_waiting(scene, rival, scene.claim_sql(3))
    rival.cancel()
    assert wait.get() == "57014"
    rival.execute("ROLLBACK TO s; SET fence.evict_after = 100; SELECT pg_sleep(0.3)")
    assert scene.ask("SELECT count(*) FROM pg_locks WHERE pid = %s AND locktype = 'advisory'",
                     rival.info.backend_pid) == 0
    new.execute("COMMIT")


def test_it_is_not_prepared(scene):
    new = session(scene, "BEGIN", scene.claim_sql(1))
    assert start(new, "PREPARE TRANSACTION 'open'").get() == "ZF006"


def test_more_keys_than_the_lock_table_holds_are_refused(many):
    claim = "SELECT count(fence.fence_acquire('n', %s || i)) FROM generate_series(1, %s::int) AS i"
    with pytest.raises(psycopg.Error) as refused:
        many.ask(claim, many.key, 100_000)
    assert refused.value.sqlstate == "ZF011"
    most = int(refused.value.diag.message_primary.partition("more than ")[2].split()[0])
    with many.observer.transaction():
        with many.observer.transaction(force_rollback=True):
            many.ask(claim, many.key, most)
        assert many.ask(claim, many.key, most) == most
        assert many.ask("SELECT fence.try_fence_lock('n', %s || 1)", many.key)  # It needs no more.
        # The lock table must keep capacity for the other sessions, and for logins.
        many.connect().execute("SELECT count(pg_advisory_xact_lock(n))"
                               " FROM generate_series(1, 200) AS n")
