import contextlib

import pytest
from docs.recipes import set_up
from pgserver import DATABASE, Server
from sql_edition import APP, EVICTS, INSTALLER, SqlServer


@pytest.fixture(scope="module")
def pages_server():
    with Server() as running:
        yield running


@pytest.fixture
def page_server(pages_server):
    """A server as `make pg-start` leaves it: a page may create any table and any role."""
    yield pages_server
    pages_server.sql(f"DROP DATABASE {DATABASE} WITH (FORCE)", database="postgres")
    roles = pages_server.sql("SELECT string_agg(oid::regrole::text, ',') FROM pg_roles"
                             " WHERE rolname !~ '^pg_|^postgres$'", database="postgres")
    if roles:
        pages_server.sql(f"DROP ROLE {roles}", database="postgres")
    pages_server.create_database()


@pytest.fixture(params=[Server, SqlServer], ids=["extension", "sql"])
def recipe_server(request):
    with set_up(request.param, request.module.RECIPE) as server:
        yield server


@pytest.fixture(scope="module")
def incident_servers():
    """As after the README's set-up: the installer may not terminate other roles' sessions."""
    with contextlib.ExitStack() as stack:
        servers = {}

        def server_of(edition):
            if edition not in servers:
                is_sql = edition == "SQL edition"
                servers[edition] = stack.enter_context(SqlServer() if is_sql else Server())
                servers[edition].sql("CREATE ROLE batch LOGIN; CREATE ROLE mailer LOGIN;" + (
                    f"REVOKE {EVICTS} FROM {INSTALLER}" if is_sql else f"CREATE ROLE {APP} LOGIN"))
            return servers[edition]

        yield server_of
