"""Every conformance file, on each kind of database that must print the same."""
import pytest
import run
from engines import Postgresql, SqlEdition, Sqlite

# name: (engine, settings of the session that creates the extension)
DATABASES = {
    "sqlite": (Sqlite(), ""),
    "postgresql": (Postgresql(), ""),
    "partitioned": (Postgresql(), "-c fence.entry_partitions=3"),
    # A package upgrade replaces the library before anyone runs ALTER EXTENSION.
    "not_upgraded_0_1_0": (Postgresql(version="0.1.0"), ""),
    "not_upgraded_0_2_0": (Postgresql(version="0.2.0"), ""),
    "not_upgraded_0_3_0": (Postgresql(version="0.3.0"), ""),
    "sql": (SqlEdition(), ""),
}
QUICK = ("sqlite", "postgresql", "sql")
NEEDS_UPGRADE = {"delegations_late", "leases", "leases_transaction", "leases_extension",
                 "driver_arguments", "policy"}
# The files that do not run on the SQL edition, each with what it lacks for them.
NEEDS_EXTENSION = {
    "delegations": "delegations",
    "delegations_assert": "delegations",
    "delegations_late": "delegations",
    "leases_extension": "ZF009, delegations, modes and shards",
    "membership": "the memberships of delegations",
    "modes": "fence_namespace_set",
    "policy": "fence_policy_set",
    "protect_extension": "ZF009, ZF012 for an assertion outside a block, ZF010 for the type of a"
                         " key column, fence_reset, modes, and protection by shard or delegation",
    "publish": "fenced_publish",
    "reset": "fence_reset, and ZF012 for fence_purge inside a block",
    "shards": "shards",
    "shards_arguments": "shards",
    "shards_assert": "shards",
    "shards_claims": "shards",
    "transaction_doomed": "ZF009: a refusal that a savepoint swallows does not prevent the commit",
}
NEEDS_0_3_0 = {"campaigns", "protect_settings", "test_reset"}
EXCLUDED = {"not_upgraded_0_1_0": NEEDS_UPGRADE | NEEDS_0_3_0,
            "not_upgraded_0_2_0": NEEDS_0_3_0, "sql": NEEDS_EXTENSION}


@pytest.fixture(name="engine")
def engine_of(database, request, monkeypatch):
    engine, options = DATABASES[database]
    if database != "sqlite":
        server = request.getfixturevalue("sql_server" if database == "sql" else "server")
        for name, value in {**server.variables(), "PGOPTIONS": options}.items():
            monkeypatch.setenv(name, value)
    return engine


@pytest.mark.parametrize("database, path", [
    pytest.param(database, path, id=f"{database}-{path.stem}",
                 marks=[] if database in QUICK else pytest.mark.slow)
    for database in DATABASES for path in run.find_files(run.HERE, [])
    if path.stem not in EXCLUDED.get(database, ())])
@pytest.mark.expects_in_log('not_asserted: table "job" was written')  # mode warn
def test_output_is_as_expected(engine, path):
    problem = run.check_file(engine, path, update=False)
    assert problem is None, problem


@pytest.mark.long
@pytest.mark.parametrize("database, name", [("sql", name) for name in NEEDS_EXTENSION])
def test_an_excluded_file_would_fail(engine, name):
    path, = run.find_files(run.HERE, [name])
    assert path.exists()
    assert run.check_file(engine, path, update=False) is not None
