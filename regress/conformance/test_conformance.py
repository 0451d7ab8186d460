"""Every conformance file, on each kind of database that must print the same."""
import pytest
import release
from conformance import run
from conformance.engines import Postgresql, SqlEdition, Sqlite
from conformance.pglite import Pglite
from conformance.vectors import ring_hash

QUICK, EVERY_BUILD = pytest.mark.quick, pytest.mark.every_build
# name: (engine, marks)
DATABASES = {
    "sqlite": (Sqlite(), [QUICK]),
    "postgresql": (Postgresql(), [QUICK, EVERY_BUILD]),
    "partitioned": (Postgresql("SET fence.entry_partitions = 3; CREATE EXTENSION fence"),
                    [pytest.mark.long(but="append")]),
    # A package upgrade replaces the library before anyone runs ALTER EXTENSION.
    "not_upgraded": (Postgresql(f"CREATE EXTENSION fence VERSION '{release.LAST}'"), []),
    "sql": (SqlEdition(), [QUICK, EVERY_BUILD, pytest.mark.sql_edition]),
    "sql_pinned": (SqlEdition("SELECT fence.fence_pin_search_path()"), [pytest.mark.long]),
}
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
    "shards_depose": "shards",
    "shards_kept": "shards",
    "shards_types": "shards",
    "sweep_extension": "modes, shards, and ZF012 for fence_sweep inside a block",
    "transaction_doomed": "ZF009: a refusal that a savepoint swallows does not prevent the commit",
}
# The files that need ALTER EXTENSION fence UPDATE, each with what the last release's schema lacks.
NEEDS_UPDATE = {
    "append_new": "fenced_append_new",
    "shards_depose": "shard_depose and shard_revision",
    "shards_kept": "the default of shard_space",
    "trimmed": "oplog_trimmed",
}
EXCLUDED = {"sql": NEEDS_EXTENSION, "sql_pinned": NEEDS_EXTENSION, "not_upgraded": NEEDS_UPDATE}


@pytest.fixture(name="engine")
def engine_of(database, request, monkeypatch):
    if database != "sqlite":
        server = request.getfixturevalue(
            "sql_server" if isinstance(DATABASES[database][0], SqlEdition) else "server")
        monkeypatch.setenv("PGHOST", str(server.folder))
    return DATABASES[database][0]


@pytest.mark.parametrize("database, path", [
    pytest.param(database, path, id=f"{database}-{path.stem}", marks=DATABASES[database][1])
    for database in DATABASES for path in run.find_files(run.HERE, [])
    if path.stem not in EXCLUDED.get(database, ())])
@pytest.mark.expects_in_log('not_asserted: table "job" was written')  # mode warn
def test_output_is_as_expected(engine, path):
    problem = run.check_file(engine, path, update=False)
    assert problem is None, problem


@pytest.mark.parametrize("database", ["sql"])
@pytest.mark.parametrize("name", ["protect", "protect_assert", "protect_settings"])
@pytest.mark.expects_in_log('not_asserted: table "job" was written')
def test_the_same_when_every_row_is_checked_singly(engine, name, sql_server):
    """As in a transaction that has listed its keys too often; see sql/portable/conditions.sql."""
    path, = (one for one in run.find_files(run.HERE, []) if one.stem == name)
    sql_server.sql("ALTER ROLE app SET fence_internal.listed = 1000000")
    try:
        assert run.check_file(engine, path, update=False) is None
    finally:
        sql_server.sql("ALTER ROLE app RESET fence_internal.listed")


@pytest.fixture(name="pglite", scope="module")
def running_pglite():
    with Pglite.started() as engine:
        yield engine


@pytest.mark.long
@pytest.mark.parametrize("path", [path for path in run.find_files(run.HERE, [])
                                  if path.stem not in NEEDS_EXTENSION], ids=lambda path: path.stem)
def test_the_same_in_pglite(pglite, path):
    problem = run.check_file(pglite, path, update=False)
    assert problem is None, problem


@pytest.mark.long
@pytest.mark.parametrize("database, name", [(database, name) for database in ("sql", "not_upgraded")
                                            for name in EXCLUDED[database]])
def test_an_excluded_file_would_fail(engine, name):
    path, = run.find_files(run.HERE, [name])
    assert path.exists()
    assert run.check_file(engine, path, update=False) is not None


@pytest.mark.quick
def test_the_vectors_are_those_of_the_other_implementation():
    made = ring_hash.as_text(ring_hash.vectors())
    assert (run.HERE / "vectors/ring_hash.json").read_text(encoding="utf-8") == made
