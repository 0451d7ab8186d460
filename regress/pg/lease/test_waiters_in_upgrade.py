"""Callers that began to wait under the last release are served after the upgrade, in order."""
import contextlib
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest
import released_build
import variant
from app_scene import ON_BOTH_EDITIONS
from pg.handovers import HOUR, session
from pg.transaction_locks import lock, try_lock
from pgserver import Server
from release import LAST
from scene import Background, Scene, wait_until
from sql_edition import APP, INSTALLER
from templates import released_database

UPDATE = "ALTER EXTENSION fence UPDATE"
# A ticket of the SQL edition, or the extension's lock of the wait queue.
QUEUED = "SELECT count(*) FROM pg_locks WHERE pid = %s AND objsubid IN (2, 20453)"


def begin(scene: Any) -> Any:
    (db := session(scene, evict_after=HOUR)).execute("BEGIN")
    return db


def join(scene: Any, function: str, lease_ms: int) -> tuple[Any, Any]:
    """Returns a session that is in the key's queue, and its call."""
    db = begin(scene)
    pid = db.info.backend_pid
    call = Background(lambda: scene.ask(f"SELECT fence.{function}('n', %s, %s, 60000) ->> 'epoch'",
                                        scene.key, lease_ms, by=db))
    wait_until(lambda: call.done() or scene.ask(QUEUED, pid))
    return db, call


def assert_served_in_order(dsn: str, upgrade: Callable[[], object]) -> None:
    with contextlib.closing(Scene(SimpleNamespace(dsn=lambda: dsn))) as scene:
        lock(scene, holder := begin(scene))
        calls = [("fence_lock", HOUR), ("fence_acquire", 0), ("fence_lock", HOUR)]
        waiters = [join(scene, *call) for call in calls]
        upgrade()
        waiters += [join(scene, *call) for call in calls[:2]]
        assert try_lock(scene, begin(scene)) is False
        for epoch, (db, call) in enumerate(waiters, 2):
            holder.execute("COMMIT")
            assert call.get() == str(epoch)
            holder = db


@ON_BOTH_EDITIONS
def test_across_the_upgrade_of_the_database(server: Any, edition: str) -> None:
    server = getattr(server, "provider", server)
    with released_database(server, LAST) as name:
        if edition == "sql":
            server.sql_as(INSTALLER, f"SELECT fence.fence_config('evict_after', {HOUR})", name)
            assert_served_in_order(server.dsn(dbname=name, user=APP), lambda: server.install(name))
        else:
            assert_served_in_order(server.dsn(dbname=name), lambda: server.sql(UPDATE, name))


@pytest.mark.long
@pytest.mark.plain_build
def test_in_sessions_that_keep_the_last_library() -> None:
    def upgrade() -> None:
        server.build = variant.built("")
        assert "fence.so" in server.copy_extension()
        server.sql(UPDATE)

    built = released_build.tree("make", "-s", "-j2", "CXXFLAGS=-O1 -g0", "pg") / "build"
    with Server(build=built) as server:
        assert_served_in_order(server.dsn(), upgrade)
