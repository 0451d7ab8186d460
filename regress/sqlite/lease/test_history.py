"""What is particular to fence_history on SQLite. conformance/lease has the rest."""
import contextlib
import shutil

import pytest
import release
from fenced_file import OTHER, OWNER, connect
from program import wait_until
from sqlite.every_call import plain

TAKE = f"SELECT fence_campaign('n', 'k', '{OWNER}', 3600000, 'a')"
RELEASE = f"SELECT fence_resign('n', 'k', '{OWNER}')"
DEPOSE = "SELECT fence_depose('n', 'k')"
CLAIM = f"SELECT oplog_metadata_upsert('n', 'k', 9, '{OTHER}')"
PURGE = "SELECT fence_purge('n', 0)"
STORED = "SELECT seq, cause, epoch, next_epoch FROM fence_history_v1 ORDER BY seq"


def opened(path):
    db = connect(path, isolation_level=None)
    db.execute("PRAGMA synchronous = OFF")
    return contextlib.closing(db)


def run(db, *statements):
    return [db.execute(sql).fetchall() for sql in statements][-1]


def steps(db, query):
    counted = []
    db.set_progress_handler(lambda: counted.append(1), 1)
    run(db, query)
    db.set_progress_handler(None, 1)
    return len(counted)


def edit(db, sql):
    """Past the triggers, which are put back."""
    with plain(run(db, "PRAGMA database_list")[0][2]) as editor:
        triggers = run(editor, "SELECT name, sql FROM sqlite_schema WHERE type = 'trigger'")
        run(editor, "BEGIN", *(f"DROP TRIGGER {name}" for name, _ in triggers), sql,
            *(create for _, create in triggers), "COMMIT")
    run(db, "SELECT fence_install()")


@pytest.fixture(name="db")
def held_for_a_minute(tmp_path):
    with opened(tmp_path / "test.db") as db:
        run(db, "PRAGMA journal_mode = WAL", "SELECT fence_install()", TAKE)
        edit(db, "UPDATE fence_handover_v1 SET at_ms = at_ms - 60000")
        yield db


@pytest.mark.parametrize("statements, stored", [
    (["BEGIN", RELEASE, "COMMIT"], [(0, "released", 1, None)]),
    (["BEGIN", RELEASE, CLAIM, "COMMIT"], [(1, "released", 1, 9)]),
    (["BEGIN", "SAVEPOINT s", RELEASE, "ROLLBACK TO s", CLAIM, "COMMIT"],
     [(1, "superseded", 1, 9)]),
    ([RELEASE, PURGE], []),
    ([RELEASE, "SELECT fence_reset('n', 'k', 0)", TAKE], [(1, "released", 1, None)]),
    (["SELECT fence_reset('n', 'k', 0)", TAKE], [(1, "deposed", 1, None)]),
    ([RELEASE, "SELECT fence_config('history_rows', 0)", CLAIM], []),
    (["SELECT fence_config('history_rows', 0)", RELEASE], []),
    ([RELEASE, "SELECT fence_namespace_set('n', 'optional')",
      "SELECT fenced_delete('n', 'k', NULL, NULL)", CLAIM], []),
], ids=["commit", "claim", "undone", "purge", "reset_free", "reset", "off_later", "off", "delete"])
def test_an_ownership_gives_at_most_one_row(db, statements, stored):
    assert run(db, *statements, STORED) == stored


@pytest.mark.parametrize("damage, seqs", [
    ("UPDATE fence_history_v1 SET seq = 'x', cause = x'ff', label = 7", [1, 2]),
    ("UPDATE fence_history_v1 SET seq = -1", [1, 2]),
    ("UPDATE fence_history_v1 SET seq = 0", [1, 2]),
    (f"UPDATE fence_history_v1 SET seq = {2**63 - 1}", [2**63 - 1]),
    ("INSERT INTO fence_setting_v1 VALUES ('history_rows', 'x')", [1, 2, 3]),
    ("UPDATE fence_lease_v1 SET seal = x''", [1, 2]),
    ("UPDATE fence_life_v1 SET seal = x''", [1, 2]),
], ids=["text", "negative", "kept", "highest", "setting", "lease", "clock"])
def test_damage_fails_no_claim_depose_or_purge(db, damage, seqs):
    run(db, DEPOSE, TAKE)
    edit(db, damage)
    found = run(db, CLAIM, DEPOSE, "SELECT seq FROM fence_history WHERE seq < 'x' ORDER BY 1")
    assert [seq for seq, in found] == seqs
    assert run(db, PURGE, STORED) == []


def test_a_lease_from_before_the_upgrade_enters_the_history(tmp_path):
    with opened(shutil.copy(release.SQLITE / "0.2.0.db", tmp_path)) as db:
        run(db, "SELECT fence_install()", "SELECT fence_depose('orders', 'leased')")
        assert run(db, "SELECT cause, lease_ms FROM fence_history WHERE seq") == [
            ("deposed", 3600000)]


def test_a_copy_shows_no_silence_by_the_clock_of_its_original(db, tmp_path):
    run(db, f"SELECT fence_campaign('n', 'short', '{OWNER}', 100, 'b')",
        f"VACUUM INTO '{tmp_path}/copy.db'")
    shown = "SELECT seq, cause, label, lease_ms, silent_ms FROM fence_history"
    with opened(tmp_path / "copy.db") as copy:
        assert run(copy, shown) == []
        run(copy, "SELECT fence_acquire('n', 'other', 0)")
        wait_until(lambda: run(copy, shown) == [(None, "expired", "b", 100, None)])
        assert run(copy, "SELECT fence_acquire('n', 'short', 0)", shown) == [
            (1, "expired", "b", 100, None)]


def test_a_query_by_key_reads_no_other_key(db):
    query = "SELECT * FROM fence_history WHERE namespace = 'n' AND key = 'k' ORDER BY seq"
    run(db, DEPOSE, TAKE, query)
    alone = steps(db, query)
    db.execute("BEGIN")
    for key in range(300):
        db.execute("SELECT fence_acquire('n', ?1), fence_depose('n', ?1), fence_acquire('n', ?1)",
                   (key,))
    db.execute("COMMIT")

    assert steps(db, query) < alone + 100


def test_a_connection_without_fence_can_alter_its_tables(db, tmp_path):
    with plain(tmp_path / "test.db") as other:
        run(other, "CREATE TABLE t(a, b)", "ALTER TABLE t RENAME a TO c",
            "ALTER TABLE t DROP COLUMN b", "ALTER TABLE t RENAME TO u")
    assert run(db, "SELECT * FROM fence_verify") == []
