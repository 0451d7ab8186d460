"""fence_test_reset on both editions, in a database, in its clones and beside other sessions."""
import contextlib

import psycopg
import pytest
from copies import by_psql, dump, load, outcome
from pgserver import Server
from scene import Background, owner, wait_until
from sql_edition import APP, SqlServer

A = owner(1)
RESET = "SELECT fence_test_reset()"
STATE = f"""
    CREATE TABLE run(id int PRIMARY KEY, state text, cancel boolean);
    SELECT fence_protect('run', 'n', '["id"]'), fence_protect_columns('run', '["state"]', 'anyone');
    SELECT fence_protect_mode('run', 'warn');
    SELECT fence_grant_writer('{APP}', 'n');
    SELECT oplog_metadata_upsert('n', 'log', 7, '{A}');
    SELECT fenced_append('n', 'log', 7, '{A}', 1, 'p'), fenced_put('n', 'log', 7, '{A}', 'a', 'v');
    SELECT fenced_append('n', 'log', 7, '{A}', 2, 'p');
    SELECT fenced_drop_prefix('n', 'log', 7, '{A}', 1);
    SELECT oplog_metadata_upsert('n', 'purged', 9, '{A}');
    SELECT fenced_delete('n', 'purged', 9, '{A}');
    SELECT fence_purge('n', 0);
    SELECT fence_acquire('n', 'leased', 3600000);
    SELECT fence_depose('n', 'leased');
    SELECT fence_acquire('n', 'leased', 3600000);
    SELECT fence_campaign('n', 'leased', '{A}', 3600000)"""
REGISTER = f"SELECT executor_register('s', '{A}', '{A}', 'host')"
GRANT = f"SELECT delegation_grant('x', 'k', '{owner(2)}', 60000, 0)"
EXTENSION_STATE = f"""
    SELECT fence_namespace_set('open', 'optional');
    SELECT shard_space_create('s', 2, 3600000);
    {REGISTER};
    SELECT delegation_scope_set('x', 'external');
    SELECT delegation_grant('x', 'k', '{A}', 60000, 0)"""
PARTITIONS = {"fence.entry_partitions": 2}
EMPTIED = ["oplog_status", "oplog_entries", "fenced_values", "fence_leases", "fence_candidates",
           "fence_history"]


class Databases:
    def __init__(self, server):
        self.server = server
        self.has_extension = not isinstance(server, SqlServer)
        self.made = contextlib.ExitStack()

    def create(self, name, template="template1"):
        self.server.sql(f'CREATE DATABASE "{name}" TEMPLATE {template}')
        self.made.callback(self.server.sql, f'DROP DATABASE "{name}" WITH (FORCE)')
        return name

    def connect(self, name, user="postgres"):
        return self.made.enter_context(self.server.connect(
            dbname=name, user=user, options="-c search_path=public,fence"))


@pytest.fixture(name="filled", scope="module", params=["extension", "sql"])
def server_with_a_filled_database(request):
    """The database is named live."""
    with Server(conf=PARTITIONS) if request.param == "extension" else SqlServer() as server:
        databases = Databases(server)
        if databases.has_extension:
            server.sql(f"CREATE ROLE {APP} LOGIN")
        db = databases.connect(databases.create("live"))
        db.execute("CREATE EXTENSION fence" if databases.has_extension
                   else server.script.read_text())
        for statement in f"{STATE};{EXTENSION_STATE * databases.has_extension}".split(";"):
            db.execute(statement)
        db.close()
        yield server


@pytest.fixture(name="databases")
def own_databases(filled):
    databases = Databases(filled)
    with databases.made:
        yield databases


def clone(databases):
    return databases.create("test_app_1", "live")


def restored(databases):
    by_psql(databases.server, "live", databases.create("app_test"))
    return "app_test"


def adopted(databases):
    databases.connect(clone(databases)).execute("SELECT fence_adopt()")
    return "test_app_1"


def schema_only(databases):
    load(databases.server, dump(databases.server, "live", "-s"), databases.create("App-Tests"))
    return "App-Tests"


def assert_as_new(db):
    assert [outcome(db, f"SELECT count(*) FROM {view}") for view in EMPTIED] == [0] * len(EMPTIED)
    for key in "log", "purged", "leased":
        assert outcome(db, f"SELECT fence_acquire('n', '{key}', 3600000)")["epoch"] == "1"
    assert outcome(db, f"SELECT oplog_metadata_upsert('n', 'other', 1, '{A}')") is None
    assert outcome(db, f"SELECT fenced_append('n', 'other', 1, '{A}', 1, 'p')") == 1


@pytest.mark.long(but="clone")
@pytest.mark.parametrize("copy", [clone, restored, adopted, schema_only])
def test_a_copy_is_as_new_and_keeps_its_settings(databases, copy):
    name = copy(databases)
    admin = databases.connect(name)
    app = admin if copy is schema_only else databases.connect(name, APP)
    for _ in range(2):  # the second time, the application's session has cached the keys
        admin.execute(RESET)
        assert_as_new(app)
    assert admin.execute("SELECT columns, inserts, mode FROM fence_protected_settings"
                         ).fetchall() == [(["state"], "anyone",
                                           "refuse" if copy is schema_only else "warn")]
    assert admin.execute("SELECT object FROM fence_doctor() WHERE severity = 'error'"
                         " AND object !~ '^setting'").fetchall() == []
    if databases.has_extension and copy is not schema_only:
        assert outcome(admin, "SELECT mode FROM fence_namespaces WHERE namespace = 'open'") \
            == "optional"
        assert outcome(admin, "SELECT count(*) FROM executors") == 0
        first = databases.connect("live").execute("SELECT epoch FROM shard_assignments").fetchall()
        admin.execute(REGISTER)
        assert admin.execute("SELECT epoch FROM shard_assignments").fetchall() == first
        assert outcome(admin, GRANT)["recovery"] is False
        assert outcome(admin, "SELECT count(*) FROM fence_verify()") == 0


def test_a_rollback_undoes_it_also_in_a_clone(databases):
    db = databases.connect(clone(databases))
    for _ in range(2):
        with db.transaction(force_rollback=True):
            db.execute(RESET)
            assert_as_new(db)
    assert outcome(db, "SELECT count(*) FROM oplog_entries") == 1
    assert outcome(db, "SELECT fence_acquire('n', 'new')") == "ZF007"


@pytest.mark.parametrize("name", ["latest", "détest"])
def test_a_database_that_is_not_for_tests_stays_as_it_is(databases, name):
    db = databases.connect(databases.create(name, "live"))
    with pytest.raises(psycopg.Error, match=f'"{name}" because it is not named for tests') as error:
        db.execute(RESET)
    assert error.value.sqlstate == "ZF012"
    assert outcome(db, "SELECT count(*) FROM oplog_entries") == 1
    assert outcome(db, "SELECT fence_capabilities()")["fencing"] is False


def test_it_is_not_for_the_applications_role(databases):
    assert outcome(databases.connect(clone(databases), APP), RESET) == "42501"


def test_it_waits_for_an_open_claim_and_ends_an_open_assertion(databases):
    name = clone(databases)
    admin, claimant, asserter = (databases.connect(name) for _ in range(3))
    admin.execute(RESET)
    asserter.execute(f"SELECT oplog_metadata_upsert('n', 1, 1, '{A}')")
    asserter.execute(f"BEGIN; SELECT fence_assert('n', 1, 1, '{A}'); INSERT INTO run VALUES (1)")
    claimant.execute("BEGIN; SELECT fence_acquire('n', 'leased', 3600000)")
    reset = Background(lambda: outcome(admin, RESET))
    wait_until(lambda: databases.server.sql("SELECT pid FROM pg_locks WHERE NOT granted"))
    claimant.execute("COMMIT")
    assert reset.get() == ""
    assert outcome(asserter, "COMMIT") == "ZF003"
    assert_as_new(claimant)
