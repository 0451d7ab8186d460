"""pg_repack, VACUUM FULL and REINDEX CONCURRENTLY on the whole database, while it is in use."""
import pytest
from copies import run
from pg import traffic
from pgserver import Server
from scene import Background, Scene, wait_until

TOOLS = {
    "pg_repack": ["pg_repack", "-d", "fence", "--no-kill-backend"],
    "pg_repack of indexes": ["pg_repack", "-d", "fence", "--only-indexes", "--no-kill-backend",
                             "-t", "fence_internal.record", "-t", "fence_internal.entry"],
    "vacuum_full": ["psql", "-Xc", "VACUUM FULL"],
    "reindex": ["psql", "-Xc", "REINDEX SCHEMA CONCURRENTLY fence_internal"],
}
FILES = ("SELECT pg_relation_filenode('fence_internal.record_pkey'),"
         " pg_relation_filenode('fence_internal.{}_pkey')")


@pytest.fixture(name="own")
def own_server():
    with Server() as server:
        server.sql("CREATE EXTENSION pg_repack")
        yield server


@pytest.mark.long(but="pg_repack-1")
@pytest.mark.parametrize("tool, partitions", [*((tool, 1) for tool in TOOLS), ("pg_repack", 2)])
@pytest.mark.expects_in_log("missing lock for relation .(index|table)_")  # pg_repack's own
def test_nothing_acknowledged_is_lost(own, tmp_path, tool, partitions):
    own.sql(f"DROP EXTENSION fence; SET fence.entry_partitions = {partitions};"
            f" CREATE EXTENSION fence; {traffic.SECTIONS}; {traffic.PROTECT}")
    files = FILES.format("entry" if partitions == 1 else "entry_0")
    with traffic.Traffic(own.dsn(), tmp_path) as calls:
        for _ in range(2):
            calls.advance()
            before = own.sql(files).split("|")
            status, printed = run(own, *TOOLS[tool])
            assert status == 0 and "ERROR" not in printed, printed
            assert not set(before) & set(own.sql(files).split("|")), "the tool skipped a table"
        calls.advance()
    assert calls.violations() == []
    assert calls.errors == []
    assert own.sql("SELECT * FROM fence.fence_doctor() WHERE object !~ '^setting'") == ""


def test_a_read_that_waited_for_the_swap_sees_every_entry(own):
    """As pg_repack ends: rows are written again under an exclusive lock, with a newer xmin."""
    scene = Scene(own)
    scene.claim(1)
    scene.append(1, 1)
    tool, reader = scene.connect(), scene.connect()
    tool.execute("BEGIN; CREATE TEMP TABLE copy AS TABLE fence_internal.entry;"
                 " ALTER TABLE fence_internal.entry DISABLE TRIGGER guard_truncate;"
                 " TRUNCATE fence_internal.entry; INSERT INTO fence_internal.entry TABLE copy")
    read = Background(lambda: scene.ask("SELECT count(*) FROM fence.oplog_read('n', %s)", scene.key,
                                        by=reader))
    wait_until(scene.waiting)
    tool.execute("COMMIT")
    assert read.get() == 1
    scene.close()


@pytest.mark.parametrize("source, change", [
    ("oplog_entries", "GRANT SELECT ON fence_internal.entry TO pg_monitor"),
    ("oplog_status", "GRANT SELECT ON fence_internal.entry, fence_internal.record TO pg_monitor"),
    ("oplog_status", "VACUUM (FULL, SKIP_LOCKED) fence_internal.entry")])
@pytest.mark.expects_in_log("skipping vacuum")
def test_a_cursor_keeps_its_snapshot_whatever_happens_to_the_tables(scene, source, change):
    scene.claim(1)
    scene.append(1, 1)
    query, reader = f"SELECT * FROM fence.{source} WHERE key = '{scene.key}'", scene.connect()
    before = reader.execute(query).fetchall()
    reader.execute(f"BEGIN; DECLARE c CURSOR FOR {query}")
    scene.append(1, 2)
    scene.observer.execute(change)
    assert reader.execute("FETCH ALL c").fetchall() == before


def test_the_doctor_names_what_a_failed_reindex_left(own):
    scene = Scene(own)
    scene.claim(1)
    writer, tool = scene.connect(), scene.connect()
    writer.execute(f"BEGIN; {scene.append_sql(1, 1)}")
    reindex = Background(tool.execute, "REINDEX TABLE CONCURRENTLY fence_internal.entry")
    wait_until(scene.waiting)
    left = "SELECT repair FROM fence.fence_doctor() WHERE problem ~ 'concurrent rebuild'"
    assert own.sql(left) == "", "it is still at work"
    tool.cancel()
    assert reindex.get() == "57014"
    writer.execute("COMMIT")
    repairs = own.sql(left).splitlines()
    assert len(repairs) == 2, "of the table and of its TOAST table"
    own.sql(";".join(repairs))
    assert own.sql("SELECT count(*) FROM pg_index WHERE NOT indisvalid") == "0"
    scene.close()
