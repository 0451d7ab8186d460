"""Sessions and leases on a primary and on the servers that follow it."""
import shutil

from copies import outcome as answer
from pg.leases import boot_ms
from pg.lives import past_guards
from scene import wait_until

HOUR = 3_600_000
YEAR_US = 365 * 24 * HOUR * 1000
TERM_AHEAD = past_guards("term", f"UPDATE fence_internal.term SET began_us = began_us + {YEAR_US}")


def session(server, wait_ms=None, database="fence"):
    """Of the primary or a replica, with that fence.failover_wait."""
    options = "" if wait_ms is None else f"-c fence.failover_wait={wait_ms}"
    return server.connect(dbname=database, options=options)


def acquire(db, key, lease_ms=0, wait_ms=0):
    return answer(db, f"SELECT fence.try_fence_acquire('n', '{key}', {lease_ms}, {wait_ms})")


def lease(db, key, wait_ms=0):
    return acquire(db, key, 100, wait_ms)


def left_ms(db, key):
    return answer(db, f"SELECT max(remaining_ms) FROM fence.fence_leases WHERE key = '{key}'")


def let_pass(ms):
    """So that two moments can be told apart. Returns the first."""
    first = boot_ms()
    wait_until(lambda: boot_ms() > first + ms)
    return first


def remove(*servers):
    """At once, before the system has written their files out."""
    for server in servers:
        server.stop()
        shutil.rmtree(server.folder)
