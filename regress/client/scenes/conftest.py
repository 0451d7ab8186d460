import contextlib
import functools

import pytest
from client.scenes.failover_stage import FailoverStage
from client.scenes.scene_stage import Stage
from pgserver import Server
from router import Router
from sql_edition import SqlServer


@pytest.fixture(name="stage")
def stage_on_shared_server(client, place, database, start):
    return Stage(client, place, database, start)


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
