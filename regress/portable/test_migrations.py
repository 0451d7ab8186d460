"""DDL between two writes of a transaction neither crashes the server nor opens a listed column.

conformance/differential/migrations.py does the same at random, on all implementations."""
import subprocess
import sys
from pathlib import Path

import pytest
from copies import outcome
from portable.sample import Database, new_database
from sql_edition import APP, INSTALLER

TABLE = """
    CREATE TABLE t(id int PRIMARY KEY, amount text, state text, note text);
    INSERT INTO t VALUES (1, '1000000000', 'run'), (2, '', 'run');
    SELECT fence_protect('t', 'n', '["id"]'), fence_protect_columns('t', '["state"]')"""
FIRST = "UPDATE t SET amount = NULL WHERE amount = ''"
RETYPE = "ALTER TABLE t ALTER amount TYPE int USING nullif(amount, '')::int"
FILL = """WITH u AS (UPDATE t SET amount = coalesce(amount, 0) RETURNING id, amount)
          SELECT array_agg(amount ORDER BY id) FROM u"""
FILLED = [1000000000, 0]
STEAL = "UPDATE t SET state = 'stolen' RETURNING state"
# After each, `state` is another column than before.
REPLACE_STATE = {
    "rename": "ALTER TABLE t RENAME state TO old; ALTER TABLE t RENAME note TO state;"
              " ALTER TABLE t RENAME amount TO note",
    "drop and add": "ALTER TABLE t DROP state, ADD state text",
    "swap": "ALTER TABLE t RENAME state TO old; ALTER TABLE t RENAME amount TO state;"
            " ALTER TABLE t RENAME old TO amount"}
EACH_REPLACEMENT = pytest.mark.parametrize("migration", REPLACE_STATE.values(), ids=REPLACE_STATE)


@pytest.fixture(name="database")
def database_with_the_table(sql_server):
    database = Database(sql_server)
    database.execute(INSTALLER, TABLE)
    yield database
    database.execute(INSTALLER, "SELECT fence_unprotect('t'); DROP TABLE t")


def after(database, statements, query):
    """The query's outcome at the end of a transaction, which is rolled back."""
    with database.connect(INSTALLER) as db, db.transaction(force_rollback=True):
        db.execute(statements)
        return outcome(db, query)


def retry(database, migration, query):
    """The same for a role without DDL privileges, whose first attempt came before the migration."""
    with database.connect(APP) as db, db.transaction(force_rollback=True):
        db.execute(f"SAVEPOINT attempt; {FIRST}; ROLLBACK TO attempt")
        database.execute(INSTALLER, migration)
        return outcome(db, query)


def test_a_column_changes_its_type_between_two_updates(database):
    assert after(database, f"{FIRST}; {RETYPE}", FILL) == FILLED


@EACH_REPLACEMENT
def test_a_listed_column_is_replaced_between_two_updates(database, migration):
    assert after(database, f"{FIRST}; {migration}", STEAL) == "ZF005"


def test_a_retry_after_another_session_has_changed_a_type(database):
    assert retry(database, RETYPE, FILL) == FILLED


@EACH_REPLACEMENT
def test_a_retry_after_another_session_has_replaced_a_listed_column(database, migration):
    assert retry(database, migration, STEAL) == "ZF005"


def test_an_upgrade_is_enough_for_a_table_that_0_4_0_has_protected(sql_server):
    with new_database(sql_server, version="0.4.0") as database:
        database.execute(INSTALLER, TABLE)
        triggers = "SELECT oid, xmin FROM pg_trigger WHERE tgrelid = 't'::regclass ORDER BY 1"
        released = database.rows(INSTALLER, triggers)
        sql_server.install(database.name)
        assert database.rows(INSTALLER, triggers) == released
        assert after(database, f"{FIRST}; {RETYPE}", FILL) == FILLED
        assert after(database, f"{FIRST}; {REPLACE_STATE['swap']}", STEAL) == "ZF005"


def test_a_django_migration_that_alters_three_fields(database):
    pytest.importorskip("django")
    database.execute(INSTALLER, FIRST)
    subprocess.run([sys.executable, Path(__file__).with_name("django_migration.py")], check=True,
                   env={**database.server.environment(), "PGUSER": INSTALLER})
    assert database.rows(APP, "SELECT amount, state, note FROM t ORDER BY id") == [
        (1000000000, "run", ""), (0, "run", "")]
