"""shard_of and home_of against the golden vectors that every engine and client has in common."""
import contextlib
import itertools
import json

import pytest
from fenced_file import TOP, connect

pytestmark = pytest.mark.quick

VECTORS = json.loads((TOP / "regress/conformance/vectors/ring_hash.json").read_text(encoding="utf-8"))
SHARDS = sorted({vector["shards"] for vector in VECTORS["shards"]})


def create(connection, shards):
    values = (f"vectors {shards}", shards)
    connection.execute("SELECT shard_space_create(?, ?)", values).fetchone()


@pytest.fixture(name="spaces", scope="module")
def make_spaces():
    """A space of each number of shards."""
    with contextlib.closing(connect(":memory:", isolation_level=None)) as connection:
        connection.execute("SELECT fence_install()").fetchone()
        for shards in SHARDS:
            create(connection, shards)
        yield connection


@pytest.mark.parametrize("shards", SHARDS)
def test_shard_of(spaces, shards):
    vectors = [vector for vector in VECTORS["shards"] if vector["shards"] == shards]
    for vector in vectors:
        values = (f"vectors {shards}", vector["key"])
        asked = spaces.execute("SELECT shard_of(?, ?)", values).fetchone()
        assert asked == (vector["shard"],), vector


def test_home_of():
    """Each list of homes is a membership of its own."""
    memberships = itertools.groupby(VECTORS["homes"], key=lambda vector: vector["homes"])
    with contextlib.closing(connect(":memory:", isolation_level=None)) as connection:
        connection.execute("SELECT fence_install()").fetchone()
        for epoch, (homes, vectors) in enumerate(memberships, start=2):
            values = (epoch, json.dumps(homes))
            connection.execute("SELECT membership_install(?, ?)", values).fetchone()
            for vector in vectors:
                values = (vector["scope"], vector["key"])
                asked = connection.execute("SELECT home_of(?, ?)", values).fetchone()
                assert asked == (vector["home"],), vector
