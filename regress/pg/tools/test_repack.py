"""REPACK (CONCURRENTLY) of PostgreSQL 19 on Fence's tables. It writes all rows again, so no older
snapshot sees them."""
import itertools

import pytest
from app_scene import ON_BOTH_EDITIONS
from pg import traffic
from pg_calls import owner
from scene import Background, wait_until
from sql_edition import INSTALLER

pytestmark = [pytest.mark.long("pg19"), ON_BOTH_EDITIONS]

TABLES = """SELECT oid::regclass::text FROM pg_class
    WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r' AND relpersistence = 'p'
    ORDER BY relname"""
OWNER = f"'n', 'k', 1, '{owner(1)}'"
STATE = f"""SELECT fence.oplog_metadata_upsert({OWNER});
    SELECT fence.fenced_append({OWNER}, 1, 'one'), fence.fenced_put({OWNER}, 'name', 'value');
    SELECT fence.fenced_append({OWNER}, 0, 'zero'), fence.fenced_drop_prefix({OWNER}, 0);
    SELECT fence.fence_acquire('n', 'leased', 600000)"""
READS = ["SELECT * FROM fence.oplog_read('n', 'k')", "SELECT fence.oplog_read('n', 'k')",
         "SELECT * FROM fence.oplog_keys('n')", f"SELECT fence.fence_check({OWNER})",
         "SELECT fence.oplog_trimmed('n', 'k')",
         "SELECT fence.fence_capabilities()", "SELECT key, epoch FROM fence.fence_leases",
         "SELECT key, epoch FROM fence.fence_candidates", "TABLE fence.oplog_metadata",
         "TABLE fence.oplog_entries", "TABLE fence.oplog_status", "TABLE fence.fenced_values"]
# The SQL edition's calls read its settings through these.
SETTINGS = ["SELECT fence_internal.setting_ms('evict_after')",
            "SELECT fence_internal.history_rows()"]


def connect(scene, edition):
    """As the owner of Fence's tables."""
    return scene.connect(**({"user": INSTALLER} if edition == "sql" else {}))


def waiting(scene):
    return {pid for pid, kind, _ in scene.waiting() if kind == "relation"}


def rows(session, query):
    return session.execute(query).fetchall()


def test_a_read_that_waited_for_a_repack_has_its_usual_result(scene, edition):
    gate, tool = connect(scene, edition), connect(scene, edition)
    gate.execute(STATE)
    if edition == "sql":
        scene.configure(history_rows=7)
    readers = {query: connect(scene, edition) for query in READS + SETTINGS * (edition == "sql")}
    usual = {query: rows(session, query) for query, session in readers.items()}
    assert all(usual.values())
    waited = set()
    for table, in rows(gate, TABLES):
        with gate.transaction():
            gate.execute(f"LOCK {table} IN ACCESS SHARE MODE")
            repack = Background(tool.execute, f"REPACK (CONCURRENTLY) {table}")
            wait_until(lambda: waiting(scene))
            reads = {query: Background(rows, session, query) for query, session in readers.items()}
            wait_until(lambda: len(waiting(scene)) + sum(one.done() for one in reads.values())
                       == len(reads) + 1)
            waited |= {query for query in reads if not reads[query].done()}
        assert repack.get().statusmessage == "REPACK"
        assert {query: read.get() for query, read in reads.items()} == usual, table
    assert waited >= set(readers) - {"SELECT fence.fence_capabilities()"}


def test_an_empty_read_keeps_the_snapshot_of_its_statement(scene):
    scene.claim(1)
    scene.observer.execute("SELECT pg_advisory_lock(1)")
    read = Background(rows, scene.connect(), f"""
        SELECT (SELECT count(*) FROM fence.oplog_read('n', '{scene.key}' || locked))
        FROM (SELECT pg_advisory_xact_lock(1)::text OFFSET 0) AS first(locked)""")
    wait_until(scene.waiting)
    scene.append(1, 1)
    scene.observer.execute("SELECT pg_advisory_unlock(1)")
    assert read.get() == [(0,)]


def test_a_snapshot_from_before_a_repack_admits_no_superseded_owner(scene, edition):
    scene.claim(1)
    old = scene.connect()
    old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    scene.claim(2)
    connect(scene, edition).execute("REPACK (CONCURRENTLY) fence_internal.record")
    assert Background(old.execute, f"{scene.append_sql(1, 1)}; COMMIT").get() in ("ZF001", "ZF003")
    assert scene.log() == []


def test_owners_lose_nothing_and_read_nothing_wrong_beside_repacks(scene, edition, tmp_path):
    tool, others = connect(scene, edition), ["read"]
    if edition == "extension":
        tool.execute(f"{traffic.SECTIONS}; {traffic.PROTECT}")
        others.append("hold")
    with traffic.Traffic(scene.server.dsn(), tmp_path, others) as calls:
        for number, table in zip(range(45), itertools.cycle(["entry", "record"])):
            if number % 5 == 0:
                calls.advance()
            tool.execute(f"REPACK (CONCURRENTLY) fence_internal.{table}")
        calls.advance()
    assert calls.errors == []
    assert calls.violations() == []
