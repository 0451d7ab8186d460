"""Where an example of examples/postgresql runs: a database of its own, made by its schema.sql,
and its programs as processes."""
import itertools
import subprocess
from pathlib import Path

import psycopg
import variant
from program import LONGEST, Program

EXAMPLES = variant.TOP / "examples/postgresql"
STOP_AT = str(Path(__file__).with_name("stop_at.py"))
NUMBERS = itertools.count(1)


class Stage:
    def __init__(self, server, folder, example):
        self.server, self.folder = server, folder
        self.place = EXAMPLES / example
        self.database = f"{example}_{next(NUMBERS)}"
        self.programs = []
        server.sql(f"CREATE DATABASE {self.database}", database="postgres")
        server.sql("CREATE EXTENSION fence", database=self.database)
        # How long a frozen session must have been idle before it is ended: 1 s by default.
        server.sql(f"ALTER DATABASE {self.database} SET fence.evict_after = 200")
        self.admin = psycopg.connect(self.dsn("postgres"), autocommit=True)
        self.before = self.roles()
        self.psql(self.place / "schema.sql")

    def close(self):
        for program in self.programs:
            program.end()
        self.admin.close()
        self.server.sql(f"DROP DATABASE {self.database} WITH (FORCE)", database="postgres")
        with self.server.connect() as connection:
            for role in self.roles(connection) - self.before:
                connection.execute(f"DROP ROLE {role}")

    def roles(self, connection=None):
        found = (connection or self.admin).execute("SELECT rolname FROM pg_roles").fetchall()
        return {name for name, in found}

    def dsn(self, role, **address):
        return self.server.dsn(dbname=self.database, user=role, **address)

    def psql(self, script):
        subprocess.run([self.server.bindir / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-d",
                        self.database], stdin=script.open("rb"), stdout=subprocess.DEVNULL,
                       env=self.server.environment(), timeout=LONGEST, check=True)

    def start(self, program, *arguments, stop=None):
        """stop: where it stops itself, see stop_at.py."""
        watched = [STOP_AT, *stop] if stop else []
        output = self.folder / f"output{len(self.programs)}"
        self.programs.append(Program(
            ["python3", *watched, self.place / program, *arguments], output))
        return self.programs[-1]

    def ask(self, sql, *values):
        return self.admin.execute(sql, values).fetchall()

    def run_as(self, role, sql, *values):
        with psycopg.connect(self.dsn(role), autocommit=True) as connection:
            connection.execute(sql, values)

    def refusal_of(self, role, sql):
        """The code with which a statement of that role fails."""
        try:
            self.run_as(role, sql)
        except psycopg.Error as error:
            return error.sqlstate
        return None
