"""Busy sessions with default settings leave the connections of a default server to others."""
import contextlib

import psycopg
import pytest
from client.scenes.proxy_stage import QUIET
from client.scenes.scene_stage import plays, stage_on
from pooler import Pooler
from program import wait_until

CALLERS = 64
# The pooler's mode, the busy processes, and the application's connections. In session mode,
# PgBouncer serves only 20 clients by default.
SITES = {"direct": (None, 20, 40), "transaction_pooler": ("transaction", 20, 40),
         "session_pooler": ("session", 5, 10)}


@pytest.mark.long(but="cpp")
@pytest.mark.parametrize("site", SITES)
@plays("postgresql", also={"java"})
def test_busy_processes_leave_connections_to_the_application(client, own, start, site):
    mode, processes, connections = SITES[site]
    assert own.sql("SHOW max_connections") == "100"
    with contextlib.ExitStack() as opened:
        stage, address = opened.enter_context(stage_on(own, client, start)), {}
        if mode:
            pooler = opened.enter_context(Pooler(own, 20, pool_mode=mode, max_client_conn=100))
            address = {"host": pooler.folder, "port": pooler.port}
        actors = [stage.actor(f"p{number}", QUIET, **address) for number in range(processes)]
        assert {actor.ask(f"acquire first{number} -") for number, actor in enumerate(actors)} == {
            "1"}

        # The lock keeps every caller busy until the application has logged in.
        with own.connect() as locker, locker.transaction():
            locker.execute("LOCK fence_internal.lease")
            calls = [actor.send(f"acquire k{number}-{caller} -")
                     for number, actor in enumerate(actors) for caller in range(CALLERS)]
            wait_until(lambda: all("behind other calls" in actor.said() for actor in actors))
            application = [
                opened.enter_context(psycopg.connect(stage.url(**address), autocommit=True))
                for _ in range(connections)]

        assert {one.execute("SELECT 1").fetchone() for one in application} == {(1,)}
        assert {call.answer() for call in calls} == {"1"}
