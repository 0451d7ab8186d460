"""A table that takes the name of a protected one must be protected when the transaction commits."""
import subprocess
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest
from pg.locks import Database, outcome
from pgserver import Server

pytestmark = pytest.mark.expects_in_log("guard_broken")

PROTECT = """SELECT fence_protect('app."Job"', 'n', '["id"]')"""
AWAY = 'ALTER TABLE "Job" RENAME TO old'
SWAP = f'{AWAY}; ALTER TABLE new RENAME TO "Job"'
DROP = 'DROP TABLE "Job"'
REBUILD = f'INSERT INTO new TABLE "Job"; {DROP}; ALTER TABLE new RENAME TO "Job"'
INSERT = 'INSERT INTO app."Job" VALUES (1)'
SWAPS = {
    "renames": SWAP,
    "as_an_index": f'{AWAY}; ALTER INDEX new RENAME TO "Job"',
    "create": f'{AWAY}; CREATE TABLE "Job"(LIKE old)',
    "create_as": f'{AWAY}; CREATE TABLE "Job" AS TABLE old;'
                 ' ALTER TABLE "Job" ALTER id SET NOT NULL',
    "select_into": f'{AWAY}; SELECT * INTO "Job" FROM old; ALTER TABLE "Job" ALTER id SET NOT NULL',
    "set_schema": f'{AWAY}; ALTER TABLE next."Job" SET SCHEMA app',
    "schemas": "ALTER SCHEMA app RENAME TO former; ALTER SCHEMA next RENAME TO app",
    "new_schema": 'ALTER SCHEMA app RENAME TO former;'
                  ' CREATE SCHEMA app CREATE TABLE "Job"(id int NOT NULL)',
    "old_one_dropped": f"{SWAP}; DROP TABLE old",
    "old_one_unprotected": f"{SWAP}; SELECT fence_unprotect('old')",
    "rebuild": REBUILD,
    "rebuild_in_a_savepoint": f'SAVEPOINT s; {DROP}; RELEASE s; ALTER INDEX new RENAME TO "Job"',
    "rebuild_elsewhere": f'{DROP}; ALTER TABLE next."Job" SET SCHEMA app',
    "rebuild_of_the_schema": "DROP SCHEMA app CASCADE; ALTER SCHEMA next RENAME TO app",
    "quoted": f"SET LOCAL quote_all_identifiers = on; {SWAP}",
    "as_0_4_0_stored_it": "ALTER TABLE fence_internal.protected DISABLE TRIGGER guard_rows;"
                          """ UPDATE fence_internal.protected SET protected_as = '"app"."Job"';"""
                          " ALTER TABLE fence_internal.protected ENABLE ALWAYS TRIGGER guard_rows;"
                          + SWAP,
    "replica": f"SET LOCAL session_replication_role = replica; {SWAP}",
    "in_a_savepoint": f"DO 'BEGIN {SWAP}; EXCEPTION WHEN OTHERS THEN RAISE; END'"}
CORRECT = {
    "undone": f"SAVEPOINT s; {SWAP}; ROLLBACK TO s",
    "swapped_back": f'{SWAP}; ALTER TABLE "Job" RENAME TO new; ALTER TABLE old RENAME TO "Job"',
    "new_one_dropped": f'{SWAP}; DROP TABLE "Job"',
    "unprotected_before": f"""SELECT fence_unprotect('"Job"'); {SWAP}""",
    "registered_anew": f"""{AWAY}; SELECT fence_protect('old', 'n', '["id"]');
        ALTER TABLE new RENAME TO "Job";""",
    "dropped_before": f'{DROP}; CREATE TABLE "Job"(id int)',
    "reset": """DROP SCHEMA app CASCADE; CREATE SCHEMA app; CREATE TABLE "Job"(v int);
        ALTER TABLE "Job" RENAME v TO id; ALTER TABLE "Job" ADD CONSTRAINT one PRIMARY KEY (id);
        ALTER TABLE "Job" RENAME CONSTRAINT one TO two; ALTER SCHEMA app OWNER TO pg_monitor""",
    "dropped_by_another_transaction":
        f'{DROP}; COMMIT AND CHAIN; ALTER TABLE new RENAME TO "Job"',
    "rebuild_undone": f"SAVEPOINT s; {REBUILD}; ROLLBACK TO s",
    "unprotected_before_a_rebuild": f"""SELECT fence_unprotect('"Job"'); {REBUILD}""",
    "view": f'{AWAY}; CREATE VIEW "Job" AS TABLE old',
    "temporary": 'CREATE TEMP TABLE "Job"(id int)',
    "other_schema": 'CREATE TABLE public."Job"(id int)'}


@pytest.fixture(name="database", scope="module")
def own_database(server: Server) -> Iterator[Database]:
    database = Database(server, installs_anew=True)
    yield database
    database.drop()


@pytest.fixture(name="db")
def session(database: Database) -> Iterator[Any]:
    with database.connect() as db:
        db.execute(f"""SET search_path = app, fence;
            SELECT fence_unprotect(relation) FROM fence_protected;
            DROP SCHEMA IF EXISTS app, next, former CASCADE; CREATE SCHEMA app; CREATE SCHEMA next;
            CREATE TABLE "Job"(id int NOT NULL); CREATE TABLE new(LIKE "Job");
            CREATE TABLE next."Job"(LIKE "Job"); {PROTECT}""")
        yield db


@pytest.mark.parametrize("name", SWAPS)
def test_a_swap_commits_only_with_fence_protect(db: Any, name: str) -> None:
    db.execute(f"BEGIN; {SWAPS[name]}")
    assert outcome(db.execute, "COMMIT") == "ZF020"
    assert outcome(db.execute, INSERT) == "ZF005"
    db.execute(f"BEGIN; {SWAPS[name]}; {PROTECT}; COMMIT")
    assert outcome(db.execute, INSERT) == "ZF005"


def test_the_second_rename_is_refused_in_another_session_too(database: Database, db: Any) -> None:
    db.execute(AWAY)
    with database.connect() as other:
        assert outcome(other.execute, 'ALTER TABLE app.new RENAME TO "Job"') == "ZF020"


def test_alembics_batch_mode_commits_only_with_fence_protect(db: Any) -> None:
    alembic = pytest.importorskip("alembic.operations")
    migration = pytest.importorskip("alembic.migration")
    sqlalchemy = pytest.importorskip("sqlalchemy")
    engine = sqlalchemy.create_engine("postgresql+psycopg://", poolclass=sqlalchemy.NullPool,
                                      creator=lambda: psycopg.connect(db.info.dsn))

    def migrate(last: str) -> None:
        with engine.begin() as connection:
            op = alembic.Operations(migration.MigrationContext.configure(connection))
            with op.batch_alter_table("Job", schema="app", recreate="always") as table:
                table.add_column(sqlalchemy.Column("v", sqlalchemy.Integer))
            op.execute(last)

    with pytest.raises(sqlalchemy.exc.DBAPIError, match="has taken the name"):
        migrate("SELECT")
    migrate(PROTECT.replace("fence_protect", "fence.fence_protect"))
    assert outcome(db.execute, 'INSERT INTO "Job"(id, v) VALUES (1, 1)') == "ZF005"


def test_pg_restore_may_replace_the_table(server: Server, db: Any) -> None:
    def run(tool: str, *arguments: str, given: bytes = b"") -> bytes:
        return subprocess.run([server.bindir / tool, "-d", db.info.dbname, *arguments], input=given,
                              env=server.environment(), stdout=subprocess.PIPE, check=True).stdout

    db.execute('ALTER TABLE "Job" ADD PRIMARY KEY (id)')
    before = db.execute("""SELECT '"Job"'::regclass::oid""").fetchone()
    run("pg_restore", "--clean", "--single-transaction", given=run("pg_dump", "-Fc", "-n", "app"))
    assert db.execute("""SELECT '"Job"'::regclass::oid""").fetchone() != before


def test_a_swap_is_not_prepared(db: Any) -> None:
    assert outcome(db.execute, f"BEGIN; {SWAP}; PREPARE TRANSACTION 'swap'") == "ZF020"


@pytest.mark.parametrize("name", CORRECT)
def test_these_commit(db: Any, name: str) -> None:
    db.execute(f"BEGIN; {CORRECT[name]}")
    assert db.execute("COMMIT").statusmessage == "COMMIT"


def test_a_table_that_has_the_name_already_can_be_altered(db: Any) -> None:
    db.execute(f"ALTER EVENT TRIGGER fence_names DISABLE; {SWAP};"
               " ALTER EVENT TRIGGER fence_names ENABLE ALWAYS")
    db.execute('BEGIN; ALTER TABLE "Job" ADD v int; ALTER TABLE "Job" RENAME v TO w;'
               " ALTER SCHEMA app OWNER TO pg_monitor")
    assert db.execute("COMMIT").statusmessage == "COMMIT"


def test_a_new_table_reads_no_other_tables_registration(db: Any) -> None:
    read = ("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_all_tables"
            " WHERE relid = 'fence_internal.protected'::regclass")
    db.execute("ANALYZE fence_internal.protected")
    with db.transaction():
        before = db.execute(read).fetchone()
        db.execute("CREATE TABLE other AS SELECT 1")
        assert db.execute(read).fetchone() == before
