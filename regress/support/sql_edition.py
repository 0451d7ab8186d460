"""The SQL edition as a provider runs it: no extension files, and no superuser for the customer.

    with SqlServer() as server:
        psycopg.connect(server.dsn(user=APP))
"""
import contextlib
import gzip
import itertools
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pghost import ServerError
from pgserver import DATABASE, TOP, Server

# Owns the database and installs Fence.
INSTALLER = "installer"
# Its membership in these roles, "the GRANT", lets it evict the sessions of any login role.
EVICTS = "pg_signal_backend, pg_monitor"
# May write in every namespace, and use the tables that the installer creates.
APP = "app"
ROLES = f"""CREATE ROLE {INSTALLER} LOGIN IN ROLE {EVICTS};
            CREATE ROLE {APP} LOGIN"""
GRANTS = f"""SELECT fence.fence_grant_writer('{APP}');
             GRANT CREATE ON SCHEMA public TO {APP};
             ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO {APP};
             ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON SEQUENCES TO {APP}"""
# The functions and views that say that they need the extension.
LACKED = re.compile(r"""delegation\w* | executor\w* | home_\w+ | membership_\w+ | shard_\w+
    | fenced_publish | fence_(assert_shard | distribute | guard_ddl | namespace_set | policy_set
    | refusals | reset | stat | verify)""", re.VERBOSE)
NUMBERS = itertools.count(1)


def released_script(version: str) -> Path:
    """The fence.sql of a release."""
    packed = Path(TOP, f"regress/portable/fixtures/{version}.sql.gz")
    path = Path(TOP, f"build/released/fence-{version}.sql")
    path.parent.mkdir(parents=True, exist_ok=True)
    new = path.with_suffix(f".{os.getpid()}")  # Another test may be reading the script.
    new.write_bytes(gzip.decompress(packed.read_bytes()))
    return new.replace(path)


def without_short_paths(*paths: str) -> str:
    """SQL after which these return false, so that their calls take the general path."""
    return f"""DO $$ DECLARE path regproc; BEGIN
      FOREACH path IN ARRAY ARRAY{[f"fence_internal.{path}" for path in paths]} LOOP
        EXECUTE format('CREATE OR REPLACE FUNCTION %s(%s) RETURNS boolean RETURN false',
                       path, pg_get_function_arguments(path));
      END LOOP; END $$;"""


# Those of assertions, batches and renewals all begin with repeats_claim.
WITHOUT_SHORT_PATHS = without_short_paths("repeats_claim", "lock_if_idle", "end_brief_hold")


class SqlServer(Server):
    """Takes the options of Server. With extension=True the server has the extension's files, but
    no database has the extension. sql() and dsn() are the superuser's, as on any Server."""

    def __init__(self, extension: bool = False, **options: Any) -> None:
        super().__init__(extension=extension, **options)
        self.script: Path = self.build / "fence.sql"

    def psql(self, user: str, *arguments: str | Path, database: str = DATABASE) -> str:
        command = [self.bindir / "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", user,
                   "-d", database, *arguments]
        return str(self.output(command, env=self.environment())).strip()

    def sql_as(self, user: str, text: str, database: str = DATABASE) -> str:
        return self.psql(user, "-c", text, database=database)

    def install(self, database: str = DATABASE) -> None:
        if not self.script.exists():
            raise ServerError(f"{self.script} does not exist; run `make sql-edition`")
        self.psql(INSTALLER, "-f", self.script, database=database)
        self.sql_as(INSTALLER, GRANTS, database)

    def create_database(self, name: str = DATABASE, install: bool = True) -> None:
        if not self.sql(f"SELECT to_regrole('{INSTALLER}')", database="postgres"):
            self.sql(ROLES, database="postgres")
        self.sql(f"CREATE DATABASE {name} OWNER {INSTALLER}", database="postgres")
        if install:
            self.install(name)

    @contextlib.contextmanager
    def without_grant(self) -> Iterator[None]:
        """As after the README's set-up alone."""
        self.sql(f"REVOKE {EVICTS} FROM {INSTALLER}", database="postgres")
        try:
            yield
        finally:
            self.sql(f"GRANT {EVICTS} TO {INSTALLER}", database="postgres")

    @contextlib.contextmanager
    def database(self, install: bool = True) -> Iterator[str]:
        """The name of a new database, which is dropped in the end."""
        name = f"test_edition{next(NUMBERS)}"
        self.create_database(name, install)
        try:
            yield name
        finally:
            self.sql(f"DROP DATABASE {name} WITH (FORCE)", database="postgres")
