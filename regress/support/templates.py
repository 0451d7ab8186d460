"""New databases as copies of a template, which is several times as fast as an installation.

Tests of installation and of lineage install Fence themselves: a copy has been adopted."""
import contextlib
import uuid
from collections.abc import Iterator

from pgserver import DATABASE, Server
from release import create_extension
from sql_edition import GRANTS, INSTALLER, SqlServer, released_script

TEMPLATES: dict[tuple[str, str], str] = {}  # by the server's folder and the SQL that installs
# fence_test_reset accepts only a database that is named for tests.
COPY = "test_copy"
# The SQL edition resets only at this level, and a test may have given its server another default.
RESET = "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT fence.fence_test_reset(); COMMIT"


def unique(prefix: str) -> str:
    return f"{prefix}_{uuid.uuid4().hex[:12]}"


def template(server: Server, installs: str = "") -> str:
    installs = installs or ("" if isinstance(server, SqlServer) else "CREATE EXTENSION fence")
    if (key := (str(server.folder), installs)) not in TEMPLATES:
        name = unique("template")
        if isinstance(server, SqlServer):
            server.create_database(name)
        else:
            server.sql(f"CREATE DATABASE {name}", "postgres")
        server.sql(installs, name)
        TEMPLATES[key] = name
    return TEMPLATES[key]


def copy_database(server: Server, original: str, name: str) -> None:
    with server.connect(dbname="postgres") as db:
        db.execute(f"CREATE DATABASE {name} TEMPLATE {original} STRATEGY file_copy"
                   f" OWNER {INSTALLER if isinstance(server, SqlServer) else 'DEFAULT'}")


def adopt_copy(server: Server) -> None:
    """Makes the database COPY the server's database `fence`."""
    server.sql(RESET, COPY)
    server.sql(f"ALTER DATABASE {COPY} RENAME TO {DATABASE}", "postgres")


def renew_database(server: Server, installs_anew: bool = False) -> None:
    """Replaces the server's database `fence` by an empty one."""
    server.sql(f"DROP DATABASE {DATABASE} WITH (FORCE)", "postgres")
    if installs_anew:
        server.create_database()
    else:
        copy_database(server, template(server), COPY)
        adopt_copy(server)


@contextlib.contextmanager
def new_database(server: Server, installs: str = "") -> Iterator[str]:
    """Yields its name. `installs` replaces CREATE EXTENSION, or follows the edition's script."""
    name = unique("test")
    is_released = "VERSION" in installs  # the first releases have no fence_test_reset
    copy_database(server, "template1" if is_released else template(server, installs), name)
    try:
        with server.connect(dbname=name) as db:
            db.execute(installs if is_released else RESET)
        yield name
    finally:
        with server.connect(dbname="postgres") as db:
            db.execute(f"DROP DATABASE {name} WITH (FORCE)")


@contextlib.contextmanager
def released_database(server: Server, version: str) -> Iterator[str]:
    """Yields the name of a database that has this release of Fence."""
    name = unique("old")
    if isinstance(server, SqlServer):
        server.create_database(name, install=False)
        server.psql(INSTALLER, "-f", released_script(version), database=name)
        server.sql_as(INSTALLER, GRANTS, name)
    else:
        server.sql(f"CREATE DATABASE {name}")
        server.sql(create_extension(server, version), database=name)
    try:
        yield name
    finally:
        server.sql(f"DROP DATABASE {name} WITH (FORCE)")
