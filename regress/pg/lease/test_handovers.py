"""Campaigns, batch renewal and deposing beside other sessions' open transactions."""
import time

import doctor
import psycopg
import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.handovers import HOUR, TAKE, call, candidates, evicts, expire_lease, renew_many, session
from pooler import Pooler
from protected import assert_sql, make_table, rows, update_sql, write
from scene import Background, owner, wait_until

pytestmark = ON_BOTH_EDITIONS


def for_seconds(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield
        time.sleep(0.01)


@pytest.mark.parametrize("take", TAKE)
def test_of_two_overlapping_requests_one_owns_and_neither_is_terminated(scene, take):
    one, other = session(scene), session(scene)
    with one.transaction(), other.transaction():
        assert call(scene, one, TAKE[take])["owned"]
        answers = [call(scene, other, TAKE[take])["owned"] for _ in for_seconds(2)]
        # A call that waited for an eviction would now take an hour.
        last = Background(call, scene, session(scene, evict_after=HOUR), TAKE[take])
        assert not any([*answers, last.get()["owned"]])
    assert scene.ask("SELECT epoch FROM fence.oplog_metadata WHERE key = %s", scene.key) == 1


@evicts
@pytest.mark.parametrize("second", TAKE)
def test_an_uncommitted_acquire_is_evicted_after_its_lease(scene, second):
    frozen, other = session(scene), session(scene)
    frozen.execute("BEGIN")
    began, pid = time.monotonic(), frozen.info.backend_pid
    assert call(scene, frozen, TAKE["acquire"], 700)["owned"]
    wait_until(lambda: call(scene, other, TAKE[second])["owned"])
    assert time.monotonic() - began > 0.69
    scene.wait_for_exit(pid)


def waiting_acquire(scene, by, ms):
    """Starts a fence_acquire, and returns once it is in line."""
    waiters = "SELECT waiters FROM fence.fence_leases WHERE key = %s"
    before = scene.ask(waiters, scene.key)
    asked = Background(call, scene, by, "fence_acquire('n', {key}, {ms}, 20000)", ms)
    wait_until(lambda: scene.ask(waiters, scene.key) > before)
    return asked


@evicts
@pytest.mark.parametrize("ending", ["released", "paused"])
def test_a_campaign_comes_next_after_a_caller_that_waited_inside_a_transaction(scene, ending):
    leader, first, standby, last = (session(scene) for _ in range(4))
    assert call(scene, leader, TAKE["campaign"])["owned"]
    first.execute("BEGIN")
    acquired = waiting_acquire(scene, first, HOUR if ending == "released" else 500)
    assert not call(scene, standby, TAKE["campaign"])["owned"]
    behind = waiting_acquire(scene, last, HOUR) if ending == "released" else None
    call(scene, leader, "fence_resign('n', {key}, {writer})")
    writer = acquired.get()["writer"]
    if behind:
        assert not any(call(scene, standby, TAKE["campaign"])["owned"] for _ in for_seconds(0.2))
        first.execute(f"SELECT fence.fence_resign('n', '{scene.key}', '{writer}'); COMMIT")
    wait_until(lambda: call(scene, standby, TAKE["campaign"])["owned"], 10)
    if behind:
        call(scene, standby, "fence_resign('n', {key}, {writer})")
        assert behind.get()["epoch"] == "4"


@evicts
@pytest.mark.parametrize("first", [TAKE["acquire"], "fence_depose('n', {key})",
                                   "fence_lock('n', {key})"], ids=["acquire", "depose", "lock"])
def test_until_then_only_a_claim_at_a_chosen_epoch_evicts_it(scene, first):
    expire_lease(scene)
    idle, other = session(scene), session(scene, commit_wait=400)
    idle.execute("BEGIN")
    call(scene, idle, first)
    for text, code in (("fence_renew('n', {key}, 1, {writer})", "55P03"),
                       ("fence_depose('n', {key})", "55P03"),
                       ("fence_acquire('n', {key}, 100, 400)", "ZF016")):
        assert Background(call, scene, other, text, 0, 1).get() == code
    assert not call(scene, other, TAKE["campaign"])["owned"]
    idle.execute("SELECT")
    pid = idle.info.backend_pid
    scene.claim(5, by=other)
    scene.wait_for_exit(pid)


@pytest.mark.quick
@pytest.mark.parametrize("leased", [True, False], ids=["expired", "unleased"])
@pytest.mark.parametrize("take", TAKE)
def test_a_takeover_waits_for_an_uncommitted_renewal(scene, take, leased):
    expire_lease(scene, leased)
    renewer, rival = scene.connect(), session(scene, evict_after=HOUR)
    with renewer.transaction():
        assert renew_many(scene, renewer, scene.key) == {}
        taken = Background(call, scene, rival, TAKE[take])
        wait_until(lambda: taken.done() or scene.waiting())
    assert taken.get()["owned"] is False
    assert scene.ask("SELECT epoch FROM fence.fence_leases WHERE key = %s", scene.key) == 1


def test_a_takeover_without_a_lease_waits_for_an_uncommitted_first_lease(scene):
    expire_lease(scene, leased=False)
    renewer, rival = scene.connect(), session(scene, evict_after=HOUR)
    with renewer.transaction():
        assert renew_many(scene, renewer, scene.key) == {}
        taken = Background(call, scene, rival, TAKE["acquire"], 0)
        wait_until(lambda: taken.done() or scene.waiting())
    assert taken.get()["owned"] is False


@pytest.mark.parametrize("leased", [True, False], ids=["expired", "unleased"])
@pytest.mark.parametrize("holder", ["acquire", "depose", "renewer"])
def test_a_locked_key_is_reported_and_delays_no_other(scene, holder, leased):
    expire_lease(scene, leased)
    other_key, other = f"{scene.key} too", scene.connect()
    scene.claim(1, other_key)
    assert renew_many(scene, scene.observer, other_key, ms=100) == {}
    with other.transaction(force_rollback=True):
        if holder == "renewer":
            renew_many(scene, other, scene.key)
        else:
            call(scene, other, TAKE.get(holder, "fence_depose('n', {key})"))
        renewed = Background(renew_many, scene, scene.observer, scene.key, other_key)
        assert renewed.get(10) == {scene.key: "ZF016"}
    assert scene.ask("SELECT remaining_ms FROM fence.fence_leases WHERE key = %s", other_key) > 100
    assert renew_many(scene, scene.observer, scene.key) == {}


@evicts
@pytest.mark.parametrize("needs", [*TAKE.values(), "fence_renew('n', {key}, 1, {writer})",
                                   "fenced_delete('n', {key}, 1, {writer})"],
                         ids=[*TAKE, "renew", "delete"])
def test_an_idle_renewer_is_evicted_by_whoever_needs_its_row(scene, needs):
    expire_lease(scene)
    scene.claim(1, f"{scene.key} too")
    frozen, bystander, other = scene.connect(), scene.connect(), session(scene)
    for connection, key in (bystander, f"{scene.key} too"), (frozen, scene.key):
        connection.execute("BEGIN")
        assert renew_many(scene, connection, key) == {}
    pid, number = frozen.info.backend_pid, None if needs in TAKE.values() else 1
    wait_until(lambda: "'owned': False" not in str(call(scene, other, needs, number=number)))
    scene.wait_for_exit(pid)
    bystander.execute("COMMIT")


@pytest.mark.parametrize("take", [*TAKE.values(), "oplog_metadata_upsert('n', {key}, 9, {writer})"],
                         ids=[*TAKE, "claim"])
@pytest.mark.parametrize("since", ["deposed", "purged"])
@pytest.mark.parametrize("vacuum", ["SELECT", "VACUUM FULL fence_internal.record"],
                         ids=["plain", "rewritten"])
def test_an_old_snapshot_does_not_take_a_key_without_a_record_for_new(scene, take, since, vacuum):
    admin, worker = getattr(scene, "installer", scene.observer), scene.connect()
    namespace = f"'{scene.key}'"  # a purge raises its floor
    worker.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    if since == "purged":
        mine = f"{namespace}, {namespace}, 1, '{owner(1)}'"
        admin.execute(f"SELECT fence.oplog_metadata_upsert({mine})")
        admin.execute(f"SELECT fence.fence_release({mine})")
        assert scene.ask(f"SELECT fence.fence_purge({namespace}, 0)", by=admin) == 1
    else:
        admin.execute(f"SELECT fence.fence_depose({namespace}, {namespace})")
    admin.execute(vacuum)
    take = take.replace("'n'", namespace)
    assert Background(call, scene, worker, take).get() == "ZF012"

    # To a later snapshot the key is new, although its dead row is still there.
    scene.connect().execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    worker.execute("ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    refused = Background(call, scene, worker, take).get() == "ZF012"
    assert refused == hasattr(scene, "installer")  # the SQL edition takes no key at this level


def test_a_transaction_cannot_go_on_under_the_next_epoch(scene):
    scene.claim(1)
    db = scene.connect()
    db.execute("BEGIN")
    call(scene, db, "fence_assert('n', {key}, 1, {writer})", number=1)
    scene.claim(2)
    later = Background(call, scene, db, "fence_assert('n', {key}, 2, {writer})", HOUR, 2)
    assert later.get() == "ZF012"


def test_a_batch_reports_a_namespace_without_privileges(scene):
    scene.claim(1)
    _, stranger = scene.writer_role("other")
    assert renew_many(scene, stranger, scene.key) == {scene.key: "42501"}
    finish = "fence_finish('n', {key}, 1, {writer}, '1/', '')"
    assert call(scene, scene.observer, finish, number=1)
    for text in (TAKE["campaign"], "fence_resign('n', {key}, {writer})", "fence_depose('n', {key})",
                 "fence_once('n', {key}, {writer}, 1)", "fence_step('n', {key}, 1, {writer})",
                 finish):
        assert Background(call, scene, stranger, text, HOUR, 1).get() == "42501"
    call(scene, scene.observer, TAKE["campaign"])
    call(scene, scene.connect(), TAKE["campaign"])
    assert (len(candidates(scene)), candidates(scene, stranger)) == (2, [])


def test_a_depose_refuses_the_owners_open_transaction_and_is_logged(scene):
    make_table(scene.server)
    scene.claim(1)
    write(scene, 1, "before")
    old, deposer = scene.connect(), scene.connect()
    # Its statement is running, so it is not evicted.
    deposer.execute("SELECT pg_advisory_lock(39)")
    late = Background(old.execute, f"BEGIN; {assert_sql(scene, 1)}; {update_sql(scene, 'late')};"
                                   " SELECT pg_advisory_xact_lock(39); COMMIT")
    wait_until(scene.waiting)
    assert call(scene, deposer, "fence_depose('n', {key}, 1)") is True
    deposer.execute("SELECT pg_advisory_unlock(39)")
    assert (late.get(), rows(scene)) == ("ZF003", [(1, "before")])
    role = scene.ask("SELECT session_user")
    assert (f'role "{role}" called fence_depose for key "{scene.key}" in namespace "n",'
            " which was owned at epoch 1") in scene.server.log()
    scene.ask("SELECT fence.fence_depose('n', %s)", "forged\nLOG:  line")
    assert "\nLOG:  line" not in scene.server.log()


@evicts
@pytest.mark.parametrize("busy", [False, True], ids=["idle", "busy"])
@pytest.mark.parametrize("text", [TAKE["campaign"], "fence_depose('n', {key})"],
                         ids=["campaign", "depose"])
def test_the_owner_is_evicted_for_a_successor_that_writes_its_row(scene, text, busy):
    make_table(scene.server)
    scene.claim(1)
    write(scene, 1, "before")
    frozen, successor = scene.connect(), session(scene, evict_after=1000 if busy else 200)
    frozen.execute(f"BEGIN; {assert_sql(scene, 1)}; {update_sql(scene, 'late')}")
    if busy:
        pid = frozen.info.backend_pid
        Background(frozen.execute, "SELECT pg_sleep(0.3)")
        wait_until(lambda: scene.ask("SELECT state_change > xact_start AND query LIKE '%%sleep%%'"
                                     " FROM pg_stat_activity WHERE pid = %s", pid))
    successor.execute("SET lock_timeout = '10s'")
    with successor.transaction():
        call(scene, successor, text)
        successor.execute(update_sql(scene, "corrected"))
    assert rows(scene) == [(1, "corrected")]


def test_a_depose_locks_a_key_without_a_record_unless_its_epoch_differs(scene):
    deposer, rival = scene.connect(), scene.connect()
    with deposer.transaction():
        assert call(scene, deposer, "fence_depose('n', {key})") is False
        assert not call(scene, rival, TAKE["campaign"])["owned"]
    assert call(scene, rival, TAKE["campaign"])["epoch"] == "1"
    with deposer.transaction():
        assert call(scene, deposer, "fence_depose('n', {key}, 2)") is False
        assert call(scene, rival, "fence_resign('n', {key}, {writer})") is True


def test_a_depose_first_checks_an_earlier_assertion(scene):
    scene.claim(1)
    stale = scene.connect()
    stale.execute(f"BEGIN; {assert_sql(scene, 1)}")
    scene.claim(2)
    assert Background(call, scene, stale, "fence_depose('n', {key})").get() == "ZF001"


@pytest.mark.parametrize("text", [TAKE["campaign"], "fence_depose('n', {key})"],
                         ids=["campaign", "depose"])
def test_an_old_snapshot_cannot_take_the_key(scene, text):
    scene.claim(1)
    old = scene.connect()
    old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert Background(call, scene, old, text).get() == "ZF012"


def test_a_poll_shows_the_application_name_and_keeps_no_lock(scene):
    leader, standby = scene.connect("web:17"), scene.connect()
    assert call(scene, leader, TAKE["acquire"])["owned"]
    assert call(scene, standby, TAKE["campaign"])["label"] == "web:17"
    assert candidates(scene) == [(0, "web:17"), (1, None)]
    with standby.transaction():
        assert call(scene, standby, TAKE["campaign"])["position"] == 1
        assert scene.ask("SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid()"
                         " AND locktype = 'advisory'", by=standby) == 0


def test_many_standbys_in_a_small_pool_hold_nothing_back(scene):
    table, user = f"beside_{scene.key}", scene.ask("SELECT session_user")
    scene.observer.execute(f"CREATE TABLE {table} AS SELECT generate_series(1, 1000) AS n")
    with Pooler(scene.server, 5) as pooler:
        leader, *standbys = (psycopg.connect(pooler.dsn(user), autocommit=True,
                                             prepare_threshold=None) for _ in range(201))
        scene.connections += leader, *standbys
        assert call(scene, leader, TAKE["campaign"], 3000, 1)["epoch"] == "1"
        stopped = []

        def lead():
            while not stopped:
                assert renew_many(scene, leader, scene.key, ms=3000) == {}
                time.sleep(0.5)
            return True

        def stand_by(numbers):
            while not stopped:
                for number in numbers:
                    assert not call(scene, standbys[number], TAKE["campaign"], 3000,
                                    number + 2)["owned"]
                time.sleep(0.5)
            return True

        running = [Background(lead), *(Background(stand_by, range(n, 200, 20)) for n in range(20))]
        try:
            wait_until(lambda: len(candidates(scene)) == 201)
            scene.observer.execute(f"DELETE FROM {table}")
            wait_until(lambda: scene.observer.execute(f"VACUUM {table}") and
                       scene.ask(f"SELECT pg_relation_size('{table}')") == 0)
            scene.observer.execute("SET statement_timeout = '20s'")
            scene.observer.execute(f"CREATE INDEX CONCURRENTLY ON {table}(n)")
            for _ in for_seconds(3.5):
                assert scene.observer.execute("SELECT epoch, waiters FROM fence.fence_leases WHERE"
                                              " key = %s", [scene.key]).fetchall() == [(1, 200)]
                time.sleep(0.2)
        finally:
            stopped.append(True)
        assert [one.get() for one in running] == [True] * 21


@pytest.mark.long
@doctor.provokes("long_acquire", on=doctor.BOTH)
def test_the_doctor_names_a_session_that_has_waited_a_minute(scene):
    def findings():
        return [row[1:2] for row in doctor.doctor(scene.server, user="postgres")
                if "fence_acquire" in row[2]]

    call(scene, scene.observer, TAKE["campaign"])
    waiter = scene.connect()
    began = time.monotonic()
    waiting = Background(call, scene, waiter, "fence_acquire('n', {key}, 100, 200000)")
    while not (found := findings()):
        assert time.monotonic() < began + 90
        time.sleep(1)
    assert found == [(f"process {waiter.info.backend_pid}",)] and time.monotonic() - began > 60
    call(scene, scene.observer, "fence_resign('n', {key}, {writer})")
    assert waiting.get()["epoch"] == "2" and findings() == []
