"""The calls by which a transaction locks a Scene's key, on either edition."""
import contextlib

from pg.handovers import HOUR, session
from psycopg.pq import TransactionStatus
from scene import Background, wait_until
from wire import FLUSH, Wire, extended

# Keeps its session at work, and not blocked, until the observer unlocks the advisory lock 7.
BUSY = """DO $$ BEGIN
    WHILE NOT pg_try_advisory_xact_lock(7) LOOP PERFORM pg_sleep(0.01); END LOOP; END $$"""
BLOCKED = "SELECT pg_advisory_xact_lock(7)"
# Each try as a condition on a key. Without a lease, an acquire leaves the key as a lock does.
TRIES = {"lock": "fence.try_fence_lock('n', {})",
         "acquire": "(fence.try_fence_acquire('n', {}, 0) ->> 'owned')::boolean"}


def in_transaction(db):
    """Gives a lock a transaction of its own, unless the session has begun one or a pipeline."""
    is_open = db.info.transaction_status != TransactionStatus.IDLE or db.pgconn.pipeline_status
    return contextlib.nullcontext() if is_open else db.transaction()


def lock(scene, by, lease_ms=HOUR, wait_ms=20_000, suffix=""):
    with in_transaction(by):
        return scene.ask("SELECT fence.fence_lock('n', %s, %s, %s) ->> 'epoch'", scene.key + suffix,
                         lease_ms, wait_ms, by=by)


def begin(scene, **settings):
    (db := session(scene, **settings)).execute("BEGIN")
    return db


def try_lock(scene, by, lease_ms=HOUR, suffix=""):
    with in_transaction(by):
        return scene.ask("SELECT fence.try_fence_lock('n', %s, %s)", scene.key + suffix, lease_ms,
                         by=by)


def waiting(scene, by, function, *arguments):
    """Starts the call, and returns once it waits."""
    pid, call = by.info.backend_pid, Background(function, *arguments)
    wait_until(lambda: call.done() or scene.ask(
        "SELECT wait_event_type IN ('Lock', 'Timeout', 'Extension') FROM pg_stat_activity"
        " WHERE pid = %s", pid))
    return call


def waiting_lock(scene, by, *arguments):
    return waiting(scene, by, lock, scene, by, *arguments)


def working_holder(scene, work=BUSY, then=""):
    """A transaction that has the key with a lease of 100 ms, and a function that ends its work.
    It then runs the further statements, and stays idle."""
    def finish():
        scene.observer.execute("SELECT pg_advisory_unlock(7)")
        assert call.get() and not call.error

    holder = begin(scene)
    scene.observer.execute("SELECT pg_advisory_lock(7)")
    call = waiting(scene, holder, holder.execute,
                   f"SELECT fence.fence_lock('n', '{scene.key}', 100); {work}; {then}")
    return holder, finish


def stalled_holder(scene):
    """A session that has the key with a lease of 100 ms, in a pipeline that it never ends."""
    holder = Wire(scene.server, user=scene.observer.info.user)
    holder.send(extended(f"SELECT fence.fence_lock('n', '{scene.key}', 100)"), FLUSH)
    holder.answers("done")
    return holder
