import pytest
from client.scenes.scene_stage import Stage


@pytest.fixture(name="stage")
def stage_on_shared_server(client, place, database, start):
    return Stage(client, place, database, start)
