"""This version upgrades a file of format 1 while 0.1.0 has it open. 0.1.0 does not know the new
format, so it is refused from then on, whatever it had begun or prepared."""

import contextlib

import pytest
from fenced_file import EPOCH, OTHER, OWNER, connect
from sqlite.every_call import contents
from sqlite.fenced_process import IMPATIENT, assert_superseded

pytestmark = pytest.mark.long

UPGRADE = "sql SELECT fence_install()"
UPGRADED = "ok 7"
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


def assert_refused(old):
    for call in (f"check {EPOCH}", f"append {EPOCH} 50", f"insert {EPOCH} 51"):
        assert "ZF012 configuration: the file has Fence's format 7" in old.ask(call)


@pytest.fixture(name="fixture")
def only_the_oldest_format():
    return "format-1.db"


@pytest.fixture(name="pair")
def fixture_pair(versions):
    """An old owner that has used all it has prepared, and a new process."""
    old, new = versions.both()
    assert old.ask(f"append {EPOCH} 1") == "ok 1"
    assert old.ask(f"insert {EPOCH} 2") == "ok 2"
    assert old.ask(f"check {EPOCH}") == "ok 1"
    assert old.ask(UPDATE) == "ok None"
    return old, new


def test_the_old_version_without_a_transaction_is_refused(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == UPGRADED
    assert_refused(old)
    assert log_of(path) == [(1, 5), (2, 5)]


def test_it_still_writes_to_tables_that_are_not_protected(pair, path):
    old, new = pair
    before = cents_of(path)
    assert new.ask(UPGRADE) == UPGRADED
    assert old.ask(UPDATE) == "ok None"
    assert cents_of(path) == before + 1


def test_with_an_open_read_transaction_it_reads_on_and_is_refused_once_that_has_ended(pair, path, request):
    old, new = pair
    wal = "wal" in request.node.name
    assert old.ask("sql BEGIN") == "ok None"
    count = old.ask(READ)
    if wal:
        assert new.ask(UPGRADE) == UPGRADED
        assert old.ask(READ) == count
        for form in ("append", "insert"):
            assert old.ask(f"{form} {EPOCH} 50").startswith("error SQLITE_BUSY_SNAPSHOT ")
        assert old.ask(UPDATE).startswith("error SQLITE_BUSY_SNAPSHOT ")
        assert old.ask("sql COMMIT") == "ok None"
    else:
        # A reader keeps everybody from committing where there is no WAL.
        new.order(UPGRADE)
        assert old.ask(READ) == count
        assert old.ask("sql COMMIT") == "ok None"
        assert new.answer() == UPGRADED
    assert_refused(old)


def test_an_open_write_transaction_is_waited_for_and_keeps_what_it_commits(pair, path):
    old, new = pair
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert old.ask(f"append {EPOCH} 3") == "ok 3"
    new.order(UPGRADE)
    assert old.ask(f"append {EPOCH} 4") == "ok 4"
    assert old.ask("sql COMMIT") == "ok None"
    assert new.answer() == UPGRADED
    assert log_of(path) == [(1, 5), (2, 5), (3, 5), (4, 5)]
    assert_refused(old)


def test_an_open_write_transaction_is_busy_to_whoever_does_not_wait(pair, path, versions):
    old, _ = pair
    impatient = versions.new(busy_ms=IMPATIENT)
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert old.ask(f"append {EPOCH} 3") == "ok 3"
    assert impatient.ask(UPGRADE) == "error SQLITE_BUSY database is locked"
    assert format_of(path) == 1
    assert old.ask("sql COMMIT") == "ok None"
    assert impatient.ask(UPGRADE) == UPGRADED
    assert_refused(old)


def test_a_transaction_that_has_only_begun_is_refused(pair):
    old, new = pair
    assert old.ask("sql BEGIN") == "ok None"
    assert new.ask(UPGRADE) == UPGRADED
    assert_refused(old)
    assert old.ask("sql COMMIT") == "ok None"


def test_a_zombie_of_the_old_version_stopped_over_the_upgrade_is_refused(pair, path):
    old, new = pair
    old.freeze()
    assert new.ask(UPGRADE) == UPGRADED
    assert new.ask(f"claim {EPOCH + 1}") == "ok 2"
    assert new.ask(f"append {EPOCH + 1} 3") == "ok 3"
    old.thaw()
    assert_refused(old)
    assert log_of(path) == [(1, 5), (2, 5), (3, 6)]


def test_an_owner_of_the_old_version_goes_on_under_the_new_one(pair, versions, path):
    """The claim is in the file: its writer, with the new library, need not claim again."""
    old, new = pair
    assert new.ask(UPGRADE) == UPGRADED
    old.kill()
    restarted = versions.new(writer=OWNER)
    assert restarted.ask(f"append {EPOCH} 3") == "ok 3"
    assert new.ask(f"claim {EPOCH + 1}") == "ok 3"
    assert_superseded(restarted.ask(f"append {EPOCH} 4"), EPOCH, OTHER)
    assert log_of(path) == [(1, 5), (2, 5), (3, 5)]


# ---- tables that the new version protects -------------------------

PROTECT = "sql SELECT fence_protect('account', 'n', '[]', 'k')"
NOT_ASSERTED = "error SQLITE_AUTH ZF005 "
WRITES = [
    UPDATE, "sql DELETE FROM account WHERE id = 2",
    "sql INSERT INTO account(owner, name) VALUES ('x', 'y')",
    "sql INSERT OR REPLACE INTO account(id, owner, name) VALUES (3, 'x', 'y')",
    "sql INSERT INTO account(id, owner, name) VALUES (3, 'x', 'z')"
    " ON CONFLICT(id) DO UPDATE SET cents = 0",
]


def test_the_old_version_needs_an_assertion_for_a_protected_table(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == UPGRADED
    assert new.ask(PROTECT) == "ok None"
    before = contents(path)
    for write in WRITES:  # the first was prepared before
        assert old.ask(write).startswith(NOT_ASSERTED)
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    for write in WRITES:
        assert old.ask(write).startswith(NOT_ASSERTED)
    assert old.ask("sql COMMIT") == "ok None"
    assert contents(path) == before
    assert old.ask("sql SELECT count(*) FROM account") == "ok 3", "reading works"


def test_a_write_the_old_version_has_open_is_before_the_protection(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == UPGRADED
    before = cents_of(path)
    assert old.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert old.ask(UPDATE) == "ok None"
    new.order(PROTECT)
    assert old.ask("sql COMMIT") == "ok None"
    assert new.answer() == "ok None"
    assert cents_of(path) == before + 1
    assert old.ask(UPDATE).startswith(NOT_ASSERTED)


@pytest.mark.parametrize("path", ["wal"], indirect=True)  # else a reader holds up the protection
def test_a_snapshot_of_before_the_protection_is_no_way_to_write(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == UPGRADED
    before = cents_of(path)
    assert old.ask("sql BEGIN") == "ok None"
    assert old.ask("sql SELECT count(*) FROM account") == "ok 3"
    assert new.ask(PROTECT) == "ok None"
    assert old.ask(UPDATE).startswith("error SQLITE_BUSY_SNAPSHOT ")
    assert old.ask("sql ROLLBACK") == "ok None"
    assert old.ask(UPDATE).startswith(NOT_ASSERTED)
    assert cents_of(path) == before


def test_the_owner_with_the_new_version_writes_where_the_old_one_cannot(pair, path):
    old, new = pair
    assert new.ask(UPGRADE) == UPGRADED
    assert new.ask(PROTECT) == "ok None"
    assert new.ask(f"claim {EPOCH + 1}") == "ok 2"
    before = cents_of(path)
    assert new.ask("sql BEGIN IMMEDIATE") == "ok None"
    assert new.ask(f"sql SELECT fence_assert('n', 'k', {EPOCH + 1}, '{OTHER}')") == "ok None"
    assert new.ask(UPDATE) == "ok None"
    assert new.ask("sql COMMIT") == "ok None"
    assert cents_of(path) == before + 1
    assert old.ask(UPDATE).startswith(NOT_ASSERTED)
    assert new.ask("sql SELECT fence_unprotect('account')") == "ok None"
    # SQLite reads the schema anew when a statement runs, and that one does not get so far.
    assert old.ask("sql SELECT count(*) FROM account") == "ok 3"
    assert old.ask(UPDATE) == "ok None"
