"""fence_doctor about keys that pile up. The rows are copies of one key's, because 100,000 acquires
would take minutes."""
import doctor
import pytest
from app_scene import ON_BOTH_EDITIONS

pytestmark = pytest.mark.long

TABLES = "record", "handover", "entry", "value"


@pytest.fixture(name="edit")
def editor_of_tables(server, edition):
    server = getattr(server, "provider", server)

    def switch(how):
        return "".join(f"ALTER TABLE fence_internal.{table} {how} TRIGGER guard_rows;"
                       for table in TABLES if edition == "extension")

    def edit(sql):
        doctor.run_sql(server, f"SET search_path = fence_internal; {switch('DISABLE')} {sql};"
                               + switch("ENABLE ALWAYS"))
        return [row for row in doctor.doctor(server) if row[1].startswith("namespace")]

    yield edit
    edit(";".join(f"DELETE FROM {table}" for table in TABLES))


@ON_BOTH_EDITIONS
@doctor.provokes("keys_idle", on=doctor.BOTH)
def test_many_old_keys_without_data_are_reported(edit):
    (severity, thing, problem, repair), = edit("""
        SELECT fence.fence_acquire('n', 'k', 0);
        INSERT INTO record SELECT copy.* FROM record AS r, generate_series(100000, 199999) AS i,
          jsonb_populate_record(r, jsonb_build_object('key', i, 'hash', i)) AS copy;
        INSERT INTO handover SELECT 'n', i, 1, now() - interval '8 days', false
          FROM generate_series(100000, 199999) AS i;
        INSERT INTO value SELECT 'n', key, 'fence.tick', 1, '' FROM record WHERE key < '13'""")
    assert (severity, thing) == ("info", "namespace n")
    assert 90_000 <= int(problem.split()[2]) <= 110_000
    assert "fence sweep" in repair and "chooses epochs" in repair
    (*_, repair), = edit("UPDATE record SET epoch = 2 WHERE key LIKE '%00'")
    assert "sweep" not in repair
    assert edit("UPDATE value SET name = 'fence.started'") == []
    assert edit("INSERT INTO entry SELECT 0, 1, 'n', key, '' FROM value; DELETE FROM value") == []
    assert edit("DELETE FROM entry;"
                " UPDATE handover SET at = now() - interval '6 days' WHERE key < '13'") == []
