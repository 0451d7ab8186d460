"""What a migration does to a protected table: it rebuilds it, or changes its protection."""
import sqlite3

import pytest
from fenced_file import EPOCH, OTHER, OWNER, steps

pytestmark = pytest.mark.quick

KEY = f"'n', 'k', {EPOCH}, '{OWNER}'"
PROTECT = """SELECT fence_protect('work', 'n', '["step"]')"""
CALLS = {
    "acquire": "SELECT fence_acquire('n', 7)",
    "try_acquire": "SELECT try_fence_acquire('n', 7)",
    "lock": "SELECT fence_lock('n', 7)",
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
