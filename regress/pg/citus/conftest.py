"""A coordinator and two workers, where the server has Citus."""
import contextlib
import os
import subprocess
from pathlib import Path

import pytest
from pg.citus.cluster import Cluster
from pgserver import Server

# What a move leaves behind stays, for who reads it by mistake.
SETTINGS = {"shared_preload_libraries": "citus", "wal_level": "logical", "citus.shard_count": 4,
            "citus.defer_shard_delete_interval": -1, "max_prepared_transactions": 50}
# These tasks of the maintenance daemon log warnings when a test stops another node.
SETTINGS |= {"citus.distributed_deadlock_detection_factor": -1, "citus.recover_2pc_interval": -1}


@pytest.fixture(name="servers", scope="session")
def three_servers():
    share = subprocess.check_output([os.environ.get("PG_CONFIG", "pg_config"), "--sharedir"], text=True).strip()
    if not Path(share, "extension/citus.control").exists():
        pytest.skip("the server of PG_CONFIG has no Citus")
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Server(conf=SETTINGS)) for _ in range(3)]
        for server in servers:
            server.conf(citus__local_hostname=server.folder)
        yield servers


@pytest.fixture(autouse=True)
def dropped_databases(request):
    """Citus repeats a worker's last words as a warning, when the previous test's database is dropped."""
    request.node.add_marker(pytest.mark.expects_in_log("57P01 WARNING:  terminating connection due to admin"))


@pytest.fixture(name="fresh")
def cluster_with_local_tables(servers):
    with contextlib.closing(Cluster(servers)) as cluster:
        yield cluster


@pytest.fixture(name="cluster")
def cluster_with_distributed_keys(fresh):
    fresh.ask("SELECT fence.fence_distribute()")
    return fresh
