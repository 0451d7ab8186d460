"""The pairs of client and engine that the scenes leave out."""
import itertools

import pytest
from client.scenes import cast
from client.scenes.scene_stage import ENGINES, rotation


def test_a_scene_meets_every_client_and_every_engine():
    for count, name in itertools.product(range(1, len(cast.HAS) + 1), "abcdefgh"):
        for clients in itertools.combinations(cast.HAS, count):
            played = [(client, engine) for client, engine, marks in rotation(name, clients, ENGINES)
                      if pytest.mark.spare not in marks]
            assert {engine for _, engine in played} >= {"postgresql", "sql"}, (name, clients)
            for client in clients:
                engines = {engine for one, engine in played if one == client}
                assert engines - {"sqlite"} and ("sqlite" in engines) == (
                    "sqlite" in cast.HAS[client])
