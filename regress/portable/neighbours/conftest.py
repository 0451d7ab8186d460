"""A customer's database on each edition, for the tools that a provider offers beside Fence."""
import pytest
from portable.sample import SUPERUSER, Database
from sql_edition import APP, INSTALLER, SqlServer


@pytest.fixture(name="provider", scope="module")
def server_with_both_editions():
    with SqlServer(extension=True) as server:
        yield server


@pytest.fixture(name="customer", params=["extension", "sql"])
def database_of_a_customer(request, provider):
    """INSTALLER owns the database and may protect its tables, and APP is a writer."""
    with provider.database(install=False) as name:
        database = Database(provider, name)
        database.edition = request.param
        if request.param == "sql":
            provider.psql(INSTALLER, "-f", provider.script, database=name)
        else:
            database.execute(SUPERUSER, f"""
                CREATE EXTENSION fence; GRANT USAGE ON SCHEMA fence TO {INSTALLER};
                GRANT EXECUTE ON FUNCTION fence_protect, fence_protect_columns, fence_protect_mode,
                  fence_override, fence_install TO {INSTALLER}""")
        database.execute(SUPERUSER, f"SELECT fence_grant_writer('{APP}')")
        yield database
