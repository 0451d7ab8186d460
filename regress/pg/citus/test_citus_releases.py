"""A cluster that each release has distributed can be updated."""
import contextlib

import pytest
from commands import make_variable
from pg.citus.cluster import Cluster
from pgserver import DATABASE
from release import SERVED, VERSIONS, catalog
from templates import released_database

pytestmark = pytest.mark.long

ONLY_FENCE = ["--extension=fence", "--schema=fence*"]
INSTALLED = "SELECT extversion FROM pg_extension WHERE extname = 'fence'"


@pytest.mark.parametrize("version", VERSIONS)
def test_every_node_gets_the_catalog_of_a_database_without_citus(servers, version):
    with contextlib.closing(Cluster(servers, version)) as cluster:
        with released_database(cluster.server, version) as plain:
            expected = catalog(cluster.server, plain, *ONLY_FENCE)
        assert len(expected) > 1000
        for node in servers:
            assert catalog(node, DATABASE, *ONLY_FENCE) == expected

        cluster.ask("SELECT fence.fence_distribute()")
        if version in SERVED:
            assert [cluster.claim(1), cluster.append(1, 1)] == [None, 1]
        cluster.observer.execute("ALTER EXTENSION fence UPDATE")
        assert [node.sql(INSTALLED) for node in servers] == make_variable("VERSION") * 3
        if version not in SERVED:
            assert [cluster.claim(1), cluster.append(1, 1)] == [None, 1]
        assert cluster.append(1, 2) == 2
