"""What the check of an append must not cost, in counts that no busy machine changes."""
import pytest
from pgserver import Server
from scene import Scene, owner, wait_until


@pytest.fixture(name="quiet", scope="module")
def quiet_server():
    with Server(conf={"autovacuum": "off"}) as server:
        server.sql("CREATE EXTENSION pg_walinspect; CREATE EXTENSION pageinspect;"
                   " CREATE TABLE plain(LIKE fence_internal.entry INCLUDING ALL)")
        yield server


@pytest.fixture(name="scene")
def claimed(quiet):
    scene = Scene(quiet)
    scene.claim(1)
    scene.append(1, 0)
    yield scene
    scene.close()


def logged(scene, statement):
    """(kind, bytes) of each record that it adds to the server's log."""
    begin = scene.ask("SELECT pg_current_wal_insert_lsn()")
    scene.observer.execute(statement)
    return scene.observer.execute(
        "SELECT record_type, record_length FROM pg_get_wal_records_info(%s, pg_current_wal_flush_lsn())"
        " WHERE xid <> '0'", [begin]).fetchall()


def trim(scene, through):
    scene.ask("SELECT fence.fenced_drop_prefix('n', %s, 1, %s, %s)", scene.key, owner(1), through)


@pytest.mark.parametrize("form", ["{}", "BEGIN; {}; COMMIT"])
def test_append_logs_what_an_insert_does_and_leaves_the_page_of_the_record_alone(scene, form):
    insert = f"INSERT INTO plain VALUES ({{}}, 1, 'n', '{scene.key}', 'p')"
    scene.observer.execute(insert.format(0))
    page = "SELECT get_raw_page('fence_internal.record', 0)"
    before = scene.ask(page)
    ours = logged(scene, form.format(scene.append_sql(1, 1)))
    assert [kind for kind, _ in ours] == ["INSERT", "INSERT_LEAF", "COMMIT"]
    assert ours == logged(scene, form.format(insert.format(1)))
    assert scene.ask(page) == before


def test_batch_logs_its_rows_a_page_at_a_time(scene):
    kinds = [kind for kind, _ in logged(scene, f"SELECT fence.fenced_append_many('n', '{scene.key}', 1, '{owner(1)}',"
                                               " array_agg(i), array_agg('p'::bytea)) FROM generate_series(1, 50) AS i")]
    assert kinds == ["MULTI_INSERT"] + ["INSERT_LEAF"] * 50 + ["COMMIT"]


def test_append_searches_no_table_also_behind_a_trim(scene):
    def scans():
        scene.ask("SELECT pg_stat_force_next_flush()")
        return scene.ask("SELECT sum(idx_scan + seq_scan) FROM pg_stat_all_tables"
                         " WHERE schemaname = 'fence_internal'")

    trim(scene, 0)
    scene.append(1, 1)
    wait_until(lambda: scene.ask("SELECT count(*) FROM pg_stat_activity WHERE datname = 'fence'") == 1)
    before = scans()
    scene.append(1, 2)
    with scene.observer.transaction():
        scene.append(1, 3)
    assert scans() == before


def test_claims_and_trims_do_not_make_the_table_of_records_grow(scene):
    for idx in range(1, 300):
        scene.append(1, idx)
        trim(scene, idx)
    for epoch in range(2, 300):
        scene.claim(epoch)
    assert scene.ask("SELECT pg_relation_size('fence_internal.record')") == 8192


def test_new_session_with_many_keys_finds_most_records_without_the_index(scene: Scene) -> None:
    scene.ask("SELECT fence.oplog_metadata_upsert_many('many', jsonb_agg(jsonb_build_object("
              "'key', i::text, 'epoch', 1)), %s) FROM generate_series(1, 3000) AS i", owner(1))
    session = scene.connect()
    session.execute("BEGIN")
    session.execute("SELECT fence.fenced_append('many', i::text, 1, %s, 0, 'p')"
                    " FROM generate_series(1, 3000) AS i ORDER BY md5(i::text)", [owner(1)])
    scans = "SELECT pg_stat_get_xact_numscans('fence_internal.record_pkey'::regclass)"
    assert 0 < scene.ask(scans, by=session) < 600
