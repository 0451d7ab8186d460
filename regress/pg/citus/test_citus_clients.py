"""The Python and Node clients and the command, connected to the coordinator."""
import json
import os
import sys

import psycopg
import pytest
import variant
from pg.citus.cluster import Cluster
from commands import succeed
from node_modules import node_path
from pgserver import DATABASE, PORT
from scene import wait_until

sys.path.append(str(variant.TOP / "client/python"))
import fencedb  # noqa: E402

FENCE = str(variant.command())
# The large entries need several pages.
SIZES = [0, 3 << 20, 3 << 20, 3 << 20, 1]
ON_NODE = f"""
const {{ Client }} = require('pg');
const {{ Owner, Session }} = require('fencedb');
(async () => {{
  const connect = () => new Client();
  const owner = await Owner.acquire(connect, 'n', 7, {{ lease: 60000 }});
  const rival = await Owner.acquire(connect, 'n', 7, {{ wait: 0 }}).catch((error) => error.code);
  const successor = Owner.acquire(connect, 'n', 7, {{ lease: 1500 }});
  for (const size of {SIZES}) await owner.append(Buffer.alloc(size));
  const block = await owner.transaction(async () => {{}}).catch((error) => error.code);
  await owner.release();
  const next = await successor;
  const sizes = [];
  for await (const entry of next.read()) sizes.push(entry.payload.length);
  const late = await Owner.acquire(connect, 'n', 7, {{ wait: 2000 }}).catch((error) => error.code);
  await next.check();
  await next.release();
  const session = new Session(connect);
  const fleet = await session.join('n', 4).catch((error) => /SetupError.*shard spaces/.test(error));
  await session.close();
  console.log(JSON.stringify([rival, block, sizes, late, fleet]));
}})();
"""


def test_python_joins_no_fleet(cluster: Cluster) -> None:
    cluster.grant("n")
    with fencedb.Session(lambda: psycopg.connect(cluster.server.dsn(user="lessee"))) as session:
        with pytest.raises(fencedb.SetupError, match="shard spaces"):
            session.join("n", 4)


def test_python(cluster: Cluster) -> None:
    def owner(**options: float) -> "fencedb.Owner[psycopg.Connection]":
        return fencedb.Owner(lambda: psycopg.connect(cluster.server.dsn(user="lessee")), "n", 7,
                             **options)

    cluster.grant("n")
    with owner() as first:
        for size in SIZES:
            first.append(bytes(size))
        with pytest.raises(fencedb.FenceError, match="another node"), first.transaction():
            pass
        first.append("after")
    with owner(lease=1.5, wait=0) as second:
        with pytest.raises(fencedb.Contended), owner(wait=2):
            pass
        assert [len(entry.payload) for entry in second.read()] == [*SIZES, 5]
        cluster.key = "7"
        cluster.move()
        assert wait_until(lambda: second.loss)
    with owner() as third:
        assert third.append("moved") == len(SIZES) + 2


def test_a_job_without_a_transaction(cluster: Cluster) -> None:
    with fencedb.Session(lambda: psycopg.connect(cluster.server.dsn())) as session:
        for runs in True, False:
            with session.once("n", "job", 7) as owner:
                assert bool(owner) == runs
    assert [succeed(FENCE, "run", "n", "job", "--tick", tick, "--skip-status", "0", "--", "echo",
                    "ran", env={**os.environ, "FENCE_URL": cluster.server.url()})
            for tick in "788"] == ["", "ran\n", ""]


def test_node(cluster: Cluster) -> None:
    variables = {"NODE_PATH": node_path(), "PGHOST": str(cluster.server.folder),
                 "PGPORT": str(PORT), "PGUSER": "postgres", "PGDATABASE": DATABASE}
    printed = succeed("timeout", "60", "node", "-e", ON_NODE, env={**os.environ, **variables})
    assert json.loads(printed) == ["ZF016", "ZF012", SIZES, "ZF016", True]


def test_status_within_run(cluster: Cluster) -> None:
    keys = [f"k{i}" for i in range(9)]
    for key in keys:
        cluster.claim(1, key)
    status = json.loads(succeed(FENCE, "run", "n", "leader", "--", FENCE, "status", "--json",
                                env={**os.environ, "FENCE_URL": cluster.server.url()}))
    assert [row["key"] for row in status["keys"]] == [*keys, "leader"]
    assert [row["key"] for row in status["leases"]] == ["leader"]
    assert cluster.ask("SELECT count(*) FROM fence.fence_leases") == 0
