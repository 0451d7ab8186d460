"""The calls by which a Scene's key changes hands, on either edition."""
import json

import pytest
from scene import owner, wait_until

HOUR = 3_600_000
# The calls that take the key for so many ms, without waiting.
TAKE = {"acquire": "try_fence_acquire('n', {key}, {ms})",
        "campaign": "fence_campaign('n', {key}, {writer}, {ms})"}
# What every client sends for a call that does not wait; see docs/internals/client-protocol.md.
RESIGNING_POLL = ("SELECT answer FROM fence.{poll} AS answer WHERE CASE WHEN answer->'position'"
                  " IS NULL THEN true"
                  " ELSE fence.fence_resign('n', %(key)s, %(writer)s) IS NOT NULL END")
POLLS = ["fence_campaign('n', %(key)s, %(writer)s)", "fence_once('n', %(key)s, %(writer)s, 1)"]
evicts = pytest.mark.expects_in_log("fence terminated process")


def session(scene, **settings):
    settings = {"evict_after": 200, **settings}
    if hasattr(scene, "configure"):  # the SQL edition's settings are the same for all sessions
        scene.configure(**settings)
    return scene.connect(options=" ".join(f"-c fence.{a}={b}" for a, b in settings.items()))


def call(scene, by, text, ms=HOUR, number=None):
    writer = owner(number or by.info.backend_pid)
    return scene.ask("SELECT fence." + text.format(key=f"'{scene.key}'", ms=ms,
                                                   writer=f"'{writer}'"), by=by)


def renew_many(scene, by, *keys, ms=HOUR):
    """As the owner of epoch 1. Returns the codes by key."""
    owners = [{"namespace": "n", "key": key, "epoch": 1, "writer": owner(1)} for key in keys]
    refused = scene.ask("SELECT fence.fence_renew_many(%s, %s)", json.dumps(owners), ms, by=by)
    return {keys[one["index"]]: one["code"] for one in refused}


def candidates(scene, by=None):
    return (by or scene.observer).execute(
        "SELECT position, label FROM fence.fence_candidates WHERE key = %s ORDER BY 1",
        [scene.key]).fetchall()


def expire_lease(scene, leased=True):
    """The owner of epoch 1 has a lease that has ended, or has never had one."""
    scene.claim(1)
    if leased:
        assert renew_many(scene, scene.observer, scene.key, ms=100) == {}
        wait_until(lambda: candidates(scene) == [])


def wait_until_idle_for(scene, connection, ms):
    pid = connection.info.backend_pid
    wait_until(lambda: scene.ask(
        "SELECT coalesce(max(state_change) < clock_timestamp() - %s * interval '1 ms', true)"
        " FROM pg_stat_activity WHERE pid = %s", ms, pid))
