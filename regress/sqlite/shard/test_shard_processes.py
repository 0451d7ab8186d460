"""Executors in processes of their own share one file: each shard has one owner at any time, and who
was frozen past its lease is refused when it goes on."""

import contextlib
import json
import sys

import pytest
from fenced_file import connect
from program import Program, wait_until

pytestmark = pytest.mark.quick

SHARDS = 12
LEASE_MS = 1500

# Registers, then does what it is told, one line a command; answers each with one line.
EXECUTOR = """
import json, sys, uuid
from fenced_file import connect
name, writer = str(uuid.uuid4()), str(uuid.uuid4())
db = connect(sys.argv[1], isolation_level=None, timeout=60)
def ask(sql, *values):
    try:
        return db.execute(sql, values).fetchone()[0]
    except Exception as error:
        return str(error)[:5]
def work(lease):
    # Claims a key of each shard at its epoch, and notes who did.
    done = []
    for one in lease["shards"]:
        key = sys.argv[3].split(",")[one["shard"]]
        claimed = ask("SELECT oplog_metadata_upsert('n', ?, ?, ?)", key, one["epoch"], writer)
        if isinstance(claimed, str):
            done.append([one["shard"], one["epoch"], claimed])
            continue
        last = claimed if claimed is not None else 0
        done.append([one["shard"], one["epoch"], ask(
            "SELECT fenced_append('n', ?, ?, ?, ?, ?)", key, one["epoch"], writer, last + 1, name)])
    return done
lease = json.loads(ask("SELECT executor_register('s', ?, ?, ?)", name, writer, sys.argv[2]))
print(json.dumps(lease), flush=True)
for line in sys.stdin:
    command = line.strip()
    if command == "renew":
        answer = ask("SELECT executor_renew('s', ?)", name)
        if answer.startswith("{"):
            lease = json.loads(answer)
        print(json.dumps(lease if answer.startswith("{") else answer), flush=True)
    elif command == "work":
        print(json.dumps(work(lease)), flush=True)
    elif command == "leave":
        print(ask("SELECT executor_deregister('s', ?)", name), flush=True)
"""


class Executor(Program):
    def __init__(self, path, keys, address):
        super().__init__([sys.executable, "-c", EXECUTOR, path, address, ",".join(keys)], takes_orders=True)
        self.lease = self.answer()

    def answer(self):
        return json.loads(super().answer())


@pytest.fixture(name="path")
def fixture_path(tmp_path):
    path = tmp_path / "shards.db"
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        db.execute("PRAGMA journal_mode = WAL").fetchone()
        db.execute("SELECT fence_install()").fetchone()
        db.execute(f"SELECT shard_space_create('s', {SHARDS}, {LEASE_MS}, 0)").fetchone()
        db.execute("SELECT fence_namespace_set('n', 'required', 0, 's')").fetchone()
    yield path
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        assert db.execute("SELECT * FROM fence_verify WHERE severity = 'error'").fetchall() == []


@pytest.fixture(name="keys")
def fixture_keys(path):
    """One key of each shard."""
    keys = {}
    with contextlib.closing(connect(path)) as db:
        for number in range(10000):
            key = f"key-{number}"
            keys.setdefault(db.execute("SELECT shard_of('s', ?)", (key,)).fetchone()[0], key)
            if len(keys) == SHARDS:
                break
    return [keys[shard] for shard in range(SHARDS)]


def owned(lease):
    return {one["shard"] for one in lease["shards"]}


def test_a_frozen_executor_loses_its_shards_and_can_do_nothing_with_them(path, keys):
    with contextlib.ExitStack() as stack:
        frozen, living = (stack.enter_context(contextlib.closing(Executor(path, keys, address)))
                          for address in ("a:1", "b:1"))
        assert owned(frozen.lease) == set(range(SHARDS))
        assert all(isinstance(done[2], int) for done in frozen.ask("work"))
        frozen.freeze()
        wait_until(lambda: len(owned(living.ask("renew"))) == SHARDS)
        assert all(isinstance(done[2], int) for done in living.ask("work"))
        frozen.thaw()
        assert {done[2] for done in frozen.ask("work")} == {"ZF001"}
        assert frozen.ask("renew") == "ZF021"
        assert living.ask("leave") == 1
    with contextlib.closing(connect(path)) as db:
        rows = db.execute("SELECT key, epoch, count(DISTINCT payload) FROM oplog_entries"
                          " GROUP BY key, epoch").fetchall()
        assert len(rows) == 2 * SHARDS
        assert {row[2] for row in rows} == {1}, "an epoch of a key is one executor's"


def test_executors_that_come_and_go_never_share_an_epoch(path, keys):
    with contextlib.ExitStack() as stack:
        executors = [stack.enter_context(contextlib.closing(Executor(path, keys, f"h:{number}")))
                     for number in range(3)]
        with contextlib.closing(connect(path, isolation_level=None, timeout=60)) as db:
            for turn in range(12):
                db.execute("SELECT shard_rebalance('s')").fetchone()
                for executor in executors:
                    executor.order("renew")
                leases = [executor.answer() for executor in executors]
                for executor, lease in zip(executors, leases):
                    if isinstance(lease, dict):
                        executor.order("work")
                for executor, lease in zip(executors, leases):
                    if isinstance(lease, dict):
                        for _, _, answer in executor.answer():
                            # It may have been moved between the renewal and the claim.
                            assert isinstance(answer, int) or answer in ("ZF001", "ZF002"), answer
                if turn % 4 == 3:
                    leaver = executors.pop(0)
                    leaver.ask("leave")
                    executors.append(stack.enter_context(contextlib.closing(
                        Executor(path, keys, f"h:{10 + turn}"))))
            shared = db.execute(
                "SELECT key, epoch FROM oplog_entries GROUP BY key, epoch"
                " HAVING count(DISTINCT payload) > 1").fetchall()
            assert shared == []
            assert db.execute("SELECT count(DISTINCT payload) FROM oplog_entries").fetchone()[0] > 2
