import contextlib

import pytest
from pgserver import DATABASE, USER, Server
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
    """A new server after the setup.sql of the module's RECIPE, which creates ordinary roles. On the
    SQL edition no superuser runs that script, and the installer may evict nobody."""
    with request.param() as server:
        server.admin = INSTALLER if request.param is SqlServer else USER
        if request.param is SqlServer:
            server.sql(f"ALTER ROLE {INSTALLER} CREATEROLE; REVOKE {EVICTS} FROM {INSTALLER}")
        with server.connect(user=server.admin) as db:
            db.execute((request.module.RECIPE / "setup.sql").read_text())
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
