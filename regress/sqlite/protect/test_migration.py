"""What a migration does to a protected table: it rebuilds it, or changes its protection."""
import contextlib
import sqlite3

import pytest
from fenced_file import EPOCH, OTHER, OWNER, steps

pytestmark = pytest.mark.quick

KEY = f"'n', 'k', {EPOCH}, '{OWNER}'"
PROTECT = """SELECT fence_protect('work', 'n', '["step"]')"""
REPAIR = "SELECT fence_repair()"
ERRORS = "SELECT object, problem FROM fence_doctor WHERE severity = 'error'"
CALLS = {
    "acquire": "SELECT fence_acquire('n', 7)",
    "try_acquire": "SELECT try_fence_acquire('n', 7)",
    "lock": "SELECT fence_lock('n', 7)",
    "try_lock": "SELECT try_fence_lock('n', 7)",
    "claim": f"SELECT oplog_metadata_upsert('n', 7, 1, '{OTHER}')",
    "claim_many": f"""SELECT oplog_metadata_upsert_many('n', '[{{"key": 7, "epoch": 1}}]',
                      '{OTHER}')""",
    "reopen": f"SELECT try_oplog_metadata_upsert({KEY})",
    "append": f"SELECT fenced_append({KEY}, 1, 'x')",
    "insert": f"INSERT INTO fenced_append VALUES ({KEY}, 1, 'x')",
    "put": f"SELECT fenced_put({KEY}, 'name', 'x')",
    "trim": f"SELECT fenced_drop_prefix({KEY}, 0)",
    "delete": f"SELECT fenced_delete({KEY})",
    "renew": f"SELECT fence_renew({KEY})",
    "release": f"SELECT fence_release({KEY})",
}


@pytest.fixture(name="db")
def protected(open_file):
    db = open_file(isolation_level=None)
    db.execute(PROTECT)
    return db


@pytest.mark.parametrize("call", CALLS)
def test_every_call_that_asserts_notices_a_rebuilt_table(db, open_file, call):
    open_file().executescript("DROP TABLE work; CREATE TABLE work(step INTEGER)")
    db.execute("BEGIN")
    with pytest.raises(sqlite3.DatabaseError, match='^ZF020.*table "work" has changed'):
        db.execute(CALLS[call])
    db.execute("INSERT INTO work VALUES (8)")
    with pytest.raises(sqlite3.DatabaseError, match="^ZF009"):
        db.commit()
    assert steps(db) == []
    db.executescript(f"{PROTECT}; BEGIN; {CALLS[call]}; COMMIT")


@pytest.mark.parametrize("change", ["DROP TABLE work; CREATE TABLE work(step INTEGER, state, note)",
                                    "CREATE UNIQUE INDEX later ON work(note)",
                                    "DROP TRIGGER fence_p_work_columns"])
def test_repair_protects_a_table_again_with_all_its_settings(db, open_file, change):
    db.executescript("""ALTER TABLE work ADD state; ALTER TABLE work ADD note;
                        SELECT fence_protect('work', 'n', '["step"]', NULL, 'any');
                        SELECT fence_protect_columns('work', '["state"]', 'anyone');
                        SELECT fence_protect_mode('work', 'warn')""")
    settings = db.execute("SELECT * FROM fence_protected").fetchall()
    open_file().executescript(change)
    assert [db.execute(REPAIR).fetchall() for _ in range(2)] == [[(1,)], [(0,)]]
    assert db.execute("SELECT * FROM fence_protected").fetchall() == settings
    assert db.execute(ERRORS).fetchall() == []


@pytest.mark.parametrize("change", ["DROP TABLE work", "DROP TABLE work; CREATE TABLE work(other)",
                                    "ALTER TABLE work RENAME TO old; CREATE TABLE work(step)",
                                    "DROP TABLE work; ALTER TABLE spare RENAME TO work"])
def test_repair_leaves_a_table_that_it_cannot_protect_to_the_doctor(db, change):
    for table in "spare", "zone":
        db.executescript(f"CREATE TABLE {table}(step); {PROTECT.replace('work', table)}")
    db.executescript(f"BEGIN; {change}")
    errors = db.execute(ERRORS).fetchall()
    db.execute("DROP TRIGGER fence_p_zone_insert")
    assert db.execute(REPAIR).fetchall() == [(1,)]
    db.commit()
    assert db.execute(ERRORS).fetchall() == errors != []
    with pytest.raises(sqlite3.Error, match="^ZF020.*fence_repair.*fence_unprotect"):
        db.executescript(f"BEGIN; {CALLS['acquire']}")
    db.rollback()


def test_repair_does_not_accept_a_modified_registration(db, path):
    with contextlib.closing(sqlite3.connect(path)) as plain:
        plain.executescript("""DROP TRIGGER fence_protected_update;
                               UPDATE fence_protected_v1 SET namespace = 'other'""")
    db.execute(REPAIR)
    assert [name for name, _ in db.execute(ERRORS)] == ["table work"]
    db.execute(PROTECT)


def test_a_swap_that_keeps_the_old_table_can_follow_the_hint(db):
    db.executescript("BEGIN; ALTER TABLE work RENAME TO old; CREATE TABLE work(step INTEGER)")
    with pytest.raises(sqlite3.Error, match="^ZF012.*fence_unprotect with its former name"):
        db.execute(PROTECT)
    db.execute("SELECT fence_unprotect('work')")
    db.execute(PROTECT)
    db.commit()
    db.execute("INSERT INTO old VALUES (1)")
    with pytest.raises(sqlite3.Error, match="^ZF005"):
        db.execute("INSERT INTO work VALUES (1)")


@pytest.mark.parametrize("begin", ["", "BEGIN"])
@pytest.mark.parametrize("call", [PROTECT, "SELECT fence_unprotect('work')"],
                         ids=["protect", "unprotect"])
def test_a_protection_is_not_changed_beside_a_running_select(db, call, begin):
    db.execute(begin)
    rows = db.execute("SELECT name FROM sqlite_schema")
    with pytest.raises(sqlite3.Error, match="^ZF012.*while a statement"):
        db.execute(call)
    assert ("work",) in rows.fetchall()
    db.execute(call)
    db.commit()


@pytest.mark.parametrize("change", [
    """SELECT fence_protect('work', 'other', '["step"]')""",
    """SELECT fence_protect('work', 'n', '["note"]')""",
    "SELECT fence_protect('work', 'n', '[]', 'k')",
    """SELECT fence_protect_columns('work', '["state", "note"]')""",
    "SELECT fence_protect_columns('work', NULL)",
    """SELECT fence_protect_columns('work', '["state"]', 'anyone')"""])
def test_the_doctor_notices_triggers_that_a_schema_diff_has_replaced(db, change):
    triggers = "SELECT name, sql FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = 'work'"
    errors = "SELECT repair FROM fence_doctor WHERE severity = 'error'"
    db.executescript("""ALTER TABLE work ADD state; ALTER TABLE work ADD note;
                        SELECT fence_protect_columns('work', '["state"]')""")
    before = dict(db.execute(triggers))
    db.executescript(f"BEGIN; {change}")
    wanted = dict(db.execute(triggers))
    db.rollback()
    assert wanted != before
    db.executescript(";".join([*(f"DROP TRIGGER {name}" for name in before), *wanted.values()]))
    repairs = db.execute(errors).fetchall()
    assert repairs != []
    for repair, in repairs:
        db.executescript(repair)
    assert (db.execute(errors).fetchall(), dict(db.execute(triggers))) == ([], before)
