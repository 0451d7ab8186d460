"""shard_of and home_of against the golden vectors that every engine and client has in common."""
import itertools
import json

import pytest

from pgserver import TOP

VECTORS = json.loads((TOP / "regress/conformance/vectors/ring_hash.json").read_text(encoding="utf-8"))
SHARDS = sorted({vector["shards"] for vector in VECTORS["shards"]})


@pytest.fixture(name="spaces", scope="module")
def make_spaces(server):
    """A space of each number of shards."""
    with server.connect() as connection:
        for shards in SHARDS:
            connection.execute("SELECT fence.shard_space_create(%s, %s)",
                               (f"vectors {shards}", shards))
        yield connection


@pytest.mark.parametrize("shards", SHARDS)
def test_shard_of(spaces, shards):
    vectors = [vector for vector in VECTORS["shards"] if vector["shards"] == shards]
    for vector in vectors:
        asked = spaces.execute("SELECT fence.shard_of(%s, %s)",
                               (f"vectors {shards}", vector["key"])).fetchone()
        assert asked == (vector["shard"],), vector


def test_home_of(server):
    """Each list of homes is a membership of its own, in a database where nobody else needs one."""
    server.sql("CREATE DATABASE vectors_homes")
    server.sql("CREATE EXTENSION fence", database="vectors_homes")
    memberships = itertools.groupby(VECTORS["homes"], key=lambda vector: vector["homes"])
    with server.connect(dbname="vectors_homes") as connection:
        for epoch, (homes, vectors) in enumerate(memberships, start=2):
            connection.execute("SELECT fence.membership_install(%s, %s)", (epoch, json.dumps(homes)))
            for vector in vectors:
                asked = connection.execute("SELECT fence.home_of(%s, %s)",
                                           (vector["scope"], vector["key"])).fetchone()
                assert asked == (vector["home"],), vector
