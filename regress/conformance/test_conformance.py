"""Every conformance file, on each kind of database that must print the same."""
import pytest
import run
from engines import Postgresql, Sqlite

# name: (engine, settings of the session that creates the extension)
DATABASES = {
    "sqlite": (Sqlite(), ""),
    "postgresql": (Postgresql(), ""),
    "partitioned": (Postgresql(), "-c fence.entry_partitions=3"),
    # A package upgrade replaces the library before anyone runs ALTER EXTENSION.
    "not_upgraded": (Postgresql(version="0.1.0"), ""),
}
NEEDS_UPGRADE = {"delegations_late", "leases", "leases_transaction", "leases_extension",
                 "driver_arguments", "policy"}


@pytest.mark.parametrize("database, path", [
    pytest.param(database, path, id=f"{database}-{path.stem}")
    for database in DATABASES for path in run.find_files(run.HERE, [])
    if database != "not_upgraded" or path.stem not in NEEDS_UPGRADE])
def test_output_is_as_expected(database, path, request, monkeypatch):
    engine, options = DATABASES[database]
    if database != "sqlite":
        variables = request.getfixturevalue("server").variables()
        for name, value in {**variables, "PGOPTIONS": options}.items():
            monkeypatch.setenv(name, value)
    problem = run.check_file(engine, path, update=False)
    assert problem is None, problem
