"""fence_doctor about keys that pile up. The rows are forged, because 100,000 acquires would take
long."""
import contextlib
import sqlite3

from places import ON_SQLITE


@ON_SQLITE
def test_many_old_keys_without_data_are_reported(place, database):
    def edit(sql):
        with contextlib.closing(sqlite3.connect(place[1])) as plain:
            plain.executescript(f"PRAGMA synchronous = OFF; BEGIN; {sql}; COMMIT")
        return database.rows("SELECT * FROM fence_doctor WHERE object LIKE 'namespace%'")

    edit(";".join(f"DROP TRIGGER {name}" for name, in database.rows(
        "SELECT name FROM sqlite_schema WHERE type = 'trigger'")))
    (*finding, repair), = edit("""
        WITH RECURSIVE n(i) AS (SELECT 100000 UNION ALL SELECT i + 1 FROM n WHERE i < 199999)
        INSERT INTO fence_meta_v1
          SELECT 'n', i, 1, '', NULL, -1, '', -1, '', '', -1, NULL, '' FROM n;
        INSERT INTO fence_handover_v1 SELECT 'n', key, 1, 1000 * strftime('%s', 'now', '-8 days'),
          0, NULL FROM fence_meta_v1;
        INSERT INTO fence_value_v1 SELECT 'n', key, 'fence.tick', 1, '', '', '' FROM fence_meta_v1
          WHERE key < '12'""")
    assert finding == ["info", "namespace n",
                       "has about 100000 keys that hold no data and were not taken for a week"]
    assert "fence sweep" in repair and "chooses epochs" in repair
    (*_, repair), = edit("UPDATE fence_meta_v1 SET epoch = 2 WHERE key LIKE '%00'")
    assert "sweep" not in repair
    assert edit("UPDATE fence_value_v1 SET name = 'fence.started'") == []
    assert edit("INSERT INTO fence_oplog_v1(namespace, key, idx, epoch, writer, payload, late,"
                " seal) SELECT 'n', key, 0, 1, '', '', 0, '' FROM fence_value_v1;"
                " DELETE FROM fence_value_v1") == []
    assert edit("DELETE FROM fence_oplog_v1; UPDATE fence_handover_v1"
                " SET at_ms = at_ms + 2 * 86400000 WHERE key < '12'") == []
