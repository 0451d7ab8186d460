"""The new version upgrades the file while the old one has it open: from then on the old one
writes nothing, whatever it had begun or prepared."""

import contextlib

import pytest
from every_call import contents, every_call
from fenced_file import EPOCH, OTHER, OWNER, connect
from fenced_process import IMPATIENT, assert_superseded

UPGRADE = "sql SELECT fence_install()"
UNKNOWN = "error SQLITE_ERROR ZF012 configuration: the file has Fence's format 4"
READ = "sql SELECT count(*) FROM oplog_entries"
# What the old process has prepared before: sqlite3 keeps the statements of these texts.
UPDATE = "sql UPDATE account SET cents = cents + 1 WHERE id = 1"


def cents_of(path):
    with contextlib.closing(connect(path)) as connection:
        return connection.execute("SELECT cents FROM account WHERE id = 1").fetchone()[0]


def format_of(path):
    with contextlib.closing(connect(path)) as connection:
        return connection.execute("SELECT format FROM fence_control_v1").fetchone()[0]


def log_of(path):
    with contextlib.closing(connect(path)) as connection:
        return connection.execute("SELECT idx, epoch FROM oplog_read('n', 'k')").fetchall()


def assert_shut_out(old, path):
    """Every call of the old process is refused and has changed nothing, its tables are open."""
    before = contents(path)
    for command in (f"append {EPOCH} 50", f"insert {EPOCH} 50", f"check {EPOCH}",
                    f"claim {EPOCH}", f"claim {EPOCH + 9}", UPGRADE):
        answer = old.ask(command)
        assert answer.startswith(UNKNOWN), answer
    assert contents(path) == before


@pytest.fixture(name="pair")
def fixture_pair(versions):
    """An old owner that has used all it has prepared, and a new process."""
    old, new = versions.both()
    assert old.ask(f"append {EPOCH} 1") == "ok 1"
    assert old.ask(f"insert {EPOCH} 2") == "ok 2"
    assert old.ask(f"check {EPOCH}") == "ok 1"
    assert old.ask(UPDATE) == "ok None"
    return old, new


def test_the_old_version_without_a_transaction_is_shut_out(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == "ok 4"
    assert_shut_out(old, path)
    assert new.ask(f"claim {EPOCH + 1}") == "ok 2"
    assert new.ask(f"append {EPOCH + 1} 3") == "ok 3"
    assert_shut_out(old, path)
    assert log_of(path) == [(1, 5), (2, 5), (3, 6)]


def test_it_still_writes_to_tables_that_are_not_protected(pair, path):
    old, new = pair
    before = cents_of(path)
    assert new.ask(UPGRADE) == "ok 4"
    assert old.ask(UPDATE) == "ok None"
    assert cents_of(path) == before + 1


def test_a_statement_of_the_old_version_was_prepared_before_the_upgrade(pair):
    """What the others rest on: the statement is there, and is prepared anew by SQLite."""
    old, new = pair
    kept = "sql SELECT reprep FROM sqlite_stmt WHERE sql LIKE 'INSERT INTO fenced_append%'"
    before = int(old.ask(kept).removeprefix("ok "))
    assert new.ask(UPGRADE) == "ok 4"
    assert old.ask(f"insert {EPOCH} 50").startswith(UNKNOWN)
    assert int(old.ask(kept).removeprefix("ok ")) > before


def test_every_call_of_the_old_version_is_refused_and_changes_nothing(pair, path, versions):
    _, new = pair
    assert new.ask(UPGRADE) == "ok 4"
    old = versions.old()
    with contextlib.closing(connect(path)) as connection:
        # Reading by oplog_read and oplog_keys is what the old version does in any format.
        calls = [call for call in every_call(connection) if not call.startswith("SELECT *")]
    before = contents(path)
    for call in calls:
        answer = old.ask(f"sql {call}")
        if answer != "error SQLITE_ERROR no such function: " + call[len("SELECT "):].split("(")[0]:
            assert answer.startswith(UNKNOWN), f"{call}: {answer}"
    assert contents(path) == before


def test_with_an_open_read_transaction_it_reads_on_and_writes_nothing(pair, path, request):
    old, new = pair
    wal = "wal" in request.node.name
    assert old.ask("sql BEGIN") == "ok None"
    count = old.ask(READ)
    if wal:
        assert new.ask(UPGRADE) == "ok 4"
        assert old.ask(READ) == count
        for form in ("append", "insert"):
            assert old.ask(f"{form} {EPOCH} 50").startswith("error SQLITE_BUSY_SNAPSHOT ")
        assert old.ask(UPDATE).startswith("error SQLITE_BUSY_SNAPSHOT ")
        assert old.ask("sql COMMIT") == "ok None"
    else:
        # A reader keeps everybody from committing where there is no WAL.
        new.tell(UPGRADE)
        assert old.ask(READ) == count
        assert old.ask("sql COMMIT") == "ok None"
        assert new.answer() == "ok 4"
    assert_shut_out(old, path)


def test_an_open_write_transaction_is_waited_for_and_keeps_what_it_commits(pair, path):
    old, new = pair
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert old.ask(f"append {EPOCH} 3") == "ok 3"
    new.tell(UPGRADE)
    assert old.ask(f"append {EPOCH} 4") == "ok 4"
    assert old.ask("sql COMMIT") == "ok None"
    assert new.answer() == "ok 4"
    assert log_of(path) == [(1, 5), (2, 5), (3, 5), (4, 5)]
    assert_shut_out(old, path)


def test_an_open_write_transaction_is_busy_to_whoever_does_not_wait(pair, path, versions):
    old, _ = pair
    impatient = versions.new(busy_ms=IMPATIENT)
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert old.ask(f"append {EPOCH} 3") == "ok 3"
    assert impatient.ask(UPGRADE) == "error SQLITE_BUSY database is locked"
    assert format_of(path) == 1
    assert old.ask("sql COMMIT") == "ok None"
    assert impatient.ask(UPGRADE) == "ok 4"
    assert_shut_out(old, path)


def test_a_transaction_that_has_only_begun_is_refused_in_it(pair, path):
    old, new = pair
    assert old.ask("sql BEGIN") == "ok None"
    assert new.ask(UPGRADE) == "ok 4"
    assert old.ask(f"append {EPOCH} 3").startswith(UNKNOWN)
    assert old.ask(UPDATE) == "ok None"
    assert old.ask("sql COMMIT") == "ok None", "nothing is doomed: no ownership was refused"
    assert_shut_out(old, path)


def test_a_zombie_of_the_old_version_stopped_over_the_upgrade_is_shut_out(pair, path):
    old, new = pair
    old.stop()
    assert new.ask(UPGRADE) == "ok 4"
    assert new.ask(f"claim {EPOCH + 1}") == "ok 2"
    assert new.ask(f"append {EPOCH + 1} 3") == "ok 3"
    old.thaw()
    assert_shut_out(old, path)
    assert log_of(path) == [(1, 5), (2, 5), (3, 6)]


def test_an_owner_of_the_old_version_goes_on_under_the_new_one(pair, versions, path):
    """The claim is in the file: its writer, with the new library, need not claim again."""
    old, new = pair
    assert new.ask(UPGRADE) == "ok 4"
    old.kill()
    restarted = versions.new(writer=OWNER)
    assert restarted.ask(f"append {EPOCH} 3") == "ok 3"
    assert new.ask(f"claim {EPOCH + 1}") == "ok 3"
    assert_superseded(restarted.ask(f"append {EPOCH} 4"), EPOCH, OTHER)
    assert log_of(path) == [(1, 5), (2, 5), (3, 5)]


# ---- protected tables: what only the new version knows -------------------------

PROTECT = "sql SELECT fence_protect('account', 'n', '[]', 'k')"
NO_FUNCTION = "error SQLITE_ERROR no such function: fence_check_v1"
WRONG_GUARD = "error SQLITE_ERROR wrong number of arguments to function fence_guard_v1()"
WRITES = [
    UPDATE, "sql DELETE FROM account WHERE id = 2",
    "sql INSERT INTO account(owner, name) VALUES ('x', 'y')",
    "sql INSERT OR REPLACE INTO account(id, owner, name) VALUES (3, 'x', 'y')",
    "sql INSERT INTO account(id, owner, name) VALUES (3, 'x', 'z')"
    " ON CONFLICT(id) DO UPDATE SET cents = 0",
]


def test_the_old_version_cannot_write_to_a_protected_table(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == "ok 4"
    assert new.ask(PROTECT) == "ok None"
    before = contents(path)
    for write in WRITES:  # the first was prepared before
        assert old.ask(write) == NO_FUNCTION
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    for write in WRITES:
        assert old.ask(write) == NO_FUNCTION
    assert old.ask("sql COMMIT") == "ok None"
    assert contents(path) == before
    assert old.ask("sql SELECT count(*) FROM account") == "ok 3", "reading works"
    # Nor to the list of protected tables: its guards are known to the old version, or unknown.
    for change in ("DELETE FROM fence_protected_v1", "UPDATE fence_protected_v1 SET namespace = 'x'",
                   "INSERT INTO fence_protected_v1 SELECT * FROM fence_protected_v1"):
        answer = old.ask(f"sql {change}")
        assert answer.startswith(("error SQLITE_AUTH ZF005 ", WRONG_GUARD)), answer
    assert contents(path) == before
    assert_shut_out(old, path)


def test_a_write_the_old_version_has_open_is_before_the_protection(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == "ok 4"
    before = cents_of(path)
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert old.ask(UPDATE) == "ok None"
    new.tell(PROTECT)
    assert old.ask("sql COMMIT") == "ok None"
    assert new.answer() == "ok None"
    assert cents_of(path) == before + 1
    assert old.ask(UPDATE) == NO_FUNCTION


@pytest.mark.parametrize("path", ["wal"], indirect=True)  # else a reader holds up the protection
def test_a_snapshot_of_before_the_protection_is_no_way_to_write(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == "ok 4"
    before = cents_of(path)
    assert old.ask("sql BEGIN") == "ok None"
    assert old.ask("sql SELECT count(*) FROM account") == "ok 3"
    assert new.ask(PROTECT) == "ok None"
    assert old.ask(UPDATE).startswith("error SQLITE_BUSY_SNAPSHOT ")
    assert old.ask("sql ROLLBACK") == "ok None"
    assert old.ask(UPDATE) == NO_FUNCTION
    assert cents_of(path) == before


def test_the_owner_with_the_new_version_writes_where_the_old_one_cannot(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == "ok 4"
    assert new.ask(PROTECT) == "ok None"
    assert new.ask(f"claim {EPOCH + 1}") == "ok 2"
    before = cents_of(path)
    assert new.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert new.ask(f"sql SELECT fence_assert('n', 'k', {EPOCH + 1}, '{OTHER}')") == "ok None"
    assert new.ask(UPDATE) == "ok None"
    assert new.ask("sql COMMIT") == "ok None"
    assert cents_of(path) == before + 1
    assert old.ask(UPDATE) == NO_FUNCTION
    assert new.ask("sql SELECT fence_unprotect('account')") == "ok None"
    # SQLite reads the schema anew when a statement runs, and that one does not get so far.
    assert old.ask("sql SELECT count(*) FROM account") == "ok 3"
    assert old.ask(UPDATE) == "ok None"
