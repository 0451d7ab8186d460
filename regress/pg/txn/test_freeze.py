"""Clients that stop, as processes do: in the middle of a transaction, with SIGSTOP. Their
successors wait for nobody, and when they wake up they have lost; nobody is killed for
it, except where an owner asks."""
import contextlib
import os
import signal
import threading
import time

import psycopg
import pytest
from app_scene import EVICTS_ON_BOTH_EDITIONS, editions
from pg.client_process import Client
from scene import Background, code_of, evict, owner, wait_until

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


@pytest.fixture
def zombie(server):
    client = Client(server, "zombie")
    yield client
    client.end()


def freeze_after_append(scene, client, idx, level=LEVELS[0]):
    client.ask(f"BEGIN ISOLATION LEVEL {level}")
    assert client.ask(scene.append_sql(1, idx, "'old'")) == str(idx)
    client.freeze()


# ---- a frozen owner --------------------------------------------------------------------

@pytest.mark.parametrize("level", LEVELS)
def test_successor_of_a_frozen_owner_waits_for_nobody(scene, zombie, level):
    scene.claim(1)
    scene.append(1, 5)
    freeze_after_append(scene, zombie, 6, level)

    assert scene.without_waiting(scene.claim, 2) == 5
    assert scene.without_waiting(scene.append, 2, 6, "new") == 6

    zombie.order("COMMIT")
    zombie.thaw()
    assert zombie.answer() == "ZF001"
    assert scene.is_alive(zombie.pid)  # nobody was killed
    assert scene.log() == [(5, 1, "p"), (6, 2, "new")]
    assert zombie.ask(scene.append_sql(1, 7)) == "ZF001"


@pytest.mark.parametrize("level", LEVELS)
def test_imported_snapshot_makes_no_stale_append_good(scene, level):  # P4
    scene.claim(1)
    exporter, late = scene.connect(), scene.connect()
    exporter.execute("BEGIN ISOLATION LEVEL " + level.replace("READ COMMITTED", "REPEATABLE READ"))
    snapshot = scene.ask("SELECT pg_export_snapshot()", by=exporter)
    scene.claim(2)
    late.execute("BEGIN ISOLATION LEVEL " + level.replace("READ COMMITTED", "REPEATABLE READ"))
    late.execute(f"SET TRANSACTION SNAPSHOT '{snapshot}'")
    epoch = "SELECT epoch FROM fence.oplog_metadata WHERE key = %s"
    assert scene.ask(epoch, scene.key, by=late) == 1  # so it looks to the zombie
    with pytest.raises(psycopg.Error) as refused:
        scene.append(1, 6, by=late)
    assert code_of(refused.value) == "ZF001"


# ---- drain and evict -------------------------------------------------------------------

def drain(scene, timeout_ms, by):
    return scene.ask("SELECT fence.fence_drain('n', %s, 2, %s, %s)", scene.key, owner(2),
                     timeout_ms, by=by)


def test_drain_waits_for_the_zombie_and_holds_up_nobody(scene, zombie):  # M7
    scene.claim(1)
    freeze_after_append(scene, zombie, 6)
    scene.claim(2)
    drainer, owner_itself = scene.connect(), scene.connect()
    assert drain(scene, 50, drainer) is False
    waiting = Background(drain, scene, 60_000, drainer)
    scene.without_waiting(scene.append, 2, 6, "new")
    owner_itself.execute("BEGIN")
    scene.without_waiting(scene.append, 2, 7, "new", by=owner_itself)
    assert not waiting.done()
    assert scene.key_locks(drainer.info.backend_pid) == []
    zombie.order("ROLLBACK")
    zombie.thaw()
    assert waiting.get() is True  # though the owner's own transaction is open
    owner_itself.execute("COMMIT")


def test_holders_names_the_frozen_one(scene, zombie):
    scene.claim(1)
    freeze_after_append(scene, zombie, 6)
    scene.claim(2)
    look = ("SELECT pid, role, application_name, state, idle_since BETWEEN since AND now()"
            " FROM fence.fence_holders WHERE namespace = 'n' AND key = %s")
    frozen = (zombie.pid, "postgres", "zombie", "superseded", True)
    wait_until(lambda: scene.observer.execute(look, [scene.key]).fetchall() == [frozen])
    zombie.thaw()
    zombie.ask("ROLLBACK")
    assert scene.observer.execute(look, [scene.key]).fetchall() == []


def test_evict_ends_who_waits_for_its_client(scene, zombie):
    scene.claim(1)
    freeze_after_append(scene, zombie, 6)
    scene.claim(2)
    own, evictor = scene.connect(), scene.connect()
    own.execute("BEGIN")
    scene.append(2, 6, by=own)
    for pid in (zombie.pid, own.info.backend_pid):
        wait_until(lambda pid=pid: scene.waits_for_client(pid))
    evictor.execute("SET fence.evict_after = '150ms'")
    assert evict(scene, 2, evictor) == 2
    scene.wait_for_exit(zombie.pid)
    scene.wait_for_exit(own.info.backend_pid)
    zombie.thaw()
    assert zombie.ask("COMMIT") in ("57P01", "no connection")
    assert scene.log() == []


def test_evict_spares_who_is_busy(scene):
    scene.claim(1)
    runs, evictor = scene.connect(), scene.connect()
    runs.execute("BEGIN")
    scene.append(1, 6, by=runs)
    long = Background(runs.execute, "SELECT pg_sleep(2)")
    evictor.execute("SET fence.evict_after = '150ms'")
    assert evict(scene, 1, evictor) == 0
    long.get()
    runs.execute("COMMIT")


def test_evict_spares_who_goes_on_working(scene):
    """It waits for its client again and again, but never for as long as evict_after."""
    scene.claim(1)
    works, evictor = scene.connect(), scene.connect()
    works.execute("BEGIN")
    scene.append(1, 6, by=works)
    for _ in range(3):
        evicting = Background(evict, scene, 1, evictor)
        while not evicting.done():
            works.execute("SELECT 1")
            time.sleep(0.2)
        assert evicting.get() == 0
    works.execute("COMMIT")
    assert scene.log() == [(6, 1, "p")]


@EVICTS_ON_BOTH_EDITIONS
def test_resend_waits_for_the_frozen_transaction_until_it_is_evicted(scene, zombie):
    scene.claim(1)
    freeze_after_append(scene, zombie, 6)
    resends, evictor = scene.connect(), scene.connect()
    resend = Background(scene.append, 1, 6, "old", None, resends)
    pid = resends.info.backend_pid
    wait_until(lambda: (pid, "transactionid", "ShareLock") in scene.waiting())
    wait_until(lambda: scene.waits_for_client(zombie.pid))
    evictor.execute("SET fence.evict_after = '150ms'")
    assert evict(scene, 1, evictor) == 1
    assert resend.get() == 6
    assert scene.log() == [(6, 1, "old")]


def test_zombie_that_loops_claims_does_not_block_the_owner(scene):  # P66
    scene.claim(2)
    by = scene.connect()
    scene.beside_refusals(scene.claim_sql(1), lambda: [scene.append(2, idx, by=by) for idx in range(400)])


@editions(pytest.mark.evict_after(1000), pytest.mark.expects_in_log("fence terminated process"))
def test_a_paused_session_that_the_server_keeps_waking_is_evicted(scene):
    """As after DDL in another session, when every backend must update its caches."""
    scene.claim(1)
    old, stop = scene.connect(), threading.Event()
    old.execute("BEGIN")
    old.execute(scene.append_sql(1, 1, "'old'"))

    def wake(pid):
        with contextlib.suppress(ProcessLookupError):
            while not stop.is_set():
                os.kill(pid, signal.SIGUSR1)

    waking = Background(wake, old.info.backend_pid)
    try:
        scene.ask("SELECT fence.fence_depose('n', %s)", scene.key)
        assert scene.ask("SELECT evicted FROM fence.fence_history WHERE key = %s", scene.key) == 1
    finally:
        stop.set()
        waking.get()
