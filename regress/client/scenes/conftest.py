import contextlib
import functools
import shutil
import sqlite3

import pytest
import release
import variant
from client.scenes.failover_stage import FailoverStage
from client.scenes.proxy_stage import LOGIN, QUIET, logins
from client.scenes.scene_stage import Stage
from pgserver import Server
from router import Router
from sql_edition import SqlServer


@pytest.fixture(name="place")
def place_or_stored_file(engine, installed, make_place, tmp_path):
    """In a scene, the parameter `installed` applies to SQLite too."""
    if engine != "sqlite" or not installed:
        return make_place()
    path = shutil.copy(release.SQLITE / f"{installed}.db", tmp_path)
    with contextlib.closing(sqlite3.connect(path)) as file:
        file.execute("PRAGMA journal_mode = WAL")
    return engine, path, variant.extension()


@pytest.fixture(name="stage")
def stage_on_shared_server(client, place, database, start):
    return Stage(client, place, database, start)


@pytest.fixture(name="behind_proxy")
def actor_behind_a_proxy(stage, monkeypatch):
    def start(keys=1, max_connections=None, lease=QUIET, **options):
        """Returns an actor that holds the keys from k0 on, and its proxy."""
        if max_connections:
            monkeypatch.setenv("MAX_CONNECTIONS", str(max_connections))
        port, proxy = stage.proxy()
        logins(proxy)
        a = stage.actor(lease=lease, port=port, application_name=LOGIN, late=not keys, **options)
        assert not keys or a.ask(f"hold k {keys}") == "ok"
        return a, proxy
    return start


@pytest.fixture(name="own")
def own_server(engine):
    with (SqlServer if engine == "sql" else Server)() as server:
        yield server


@pytest.fixture(name="stage_with_standby")
def failover_stage(own, client, start):
    with contextlib.closing(FailoverStage(own, client, start)) as stage:
        yield stage


@pytest.fixture(name="router_of", scope="module")
def routers_by_engine():
    with contextlib.ExitStack() as started:
        @functools.cache
        def router_of(engine):
            server = started.enter_context((SqlServer if engine == "sql" else Server)())
            return started.enter_context(Router(server))

        yield router_of


@pytest.fixture(name="router")
def shared_router(router_of, engine):
    return router_of(engine)
