"""What the tests of examples/recipes share."""
import contextlib
import re
import shutil

import psycopg
import variant
from docs.guide_project import START_UP
from pgserver import USER
from router import Router
from sql_edition import EVICTS, INSTALLER, SqlServer

RECIPES = variant.TOP / "examples/recipes"
PAGE = RECIPES / "README.md"
LOGGED = re.compile(r"FenceWarning|--trace-warnings|(lost|waiting for) key ")


def finish(program, status=0):
    """Returns its last line. It ignores what the client logs, which may come at any time."""
    assert program.process.wait(START_UP) == status
    return "".join([line for line in program.said().splitlines() if not LOGGED.search(line)][-1:])


@contextlib.contextmanager
def set_up(kind, recipe):
    """A new server after the recipe's setup.sql, which creates ordinary roles. On the SQL edition
    no superuser runs that script, and the installer may evict nobody."""
    with kind() as server:
        server.admin = INSTALLER if kind is SqlServer else USER
        if kind is SqlServer:
            server.sql(f"ALTER ROLE {INSTALLER} CREATEROLE; REVOKE {EVICTS} FROM {INSTALLER}")
        with server.connect(user=server.admin) as db:
            db.execute((recipe / "setup.sql").read_text())
        yield server


@contextlib.contextmanager
def behind_router(server, **settings):
    """Yields a pgpool-II whose standby shows only what is committed now."""
    try:
        with Router(server, **settings) as router:
            router.lag()
            yield router
    finally:  # The server may be shared, and the next router needs the folder's name.
        shutil.rmtree(server.folder / "standby", ignore_errors=True)


def let_the_router_look_up(dsn, *functions):
    """pgpool-II reads the catalog in the transaction of a function's first call. A function that
    needs autocommit would raise ZF012 then. Each of its processes may also ask for the server's
    version there, so start it with only one."""
    with psycopg.connect(dsn, autocommit=True) as db:
        for name in functions:
            with contextlib.suppress(psycopg.errors.UndefinedFunction):
                db.execute(f"SELECT fence.{name}()")
