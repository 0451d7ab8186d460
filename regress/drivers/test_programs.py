"""Runs programs/: what a user of each driver would write, with the driver's default settings.

Each acquires key 42, updates its protected row, appends its argument and commits. Then it renews,
releases the key, and prints the refusal that follows and the entry. On the PostgreSQL extension it
also gets a holder as an argument, for which it takes a record lock in autocommit."""
import contextlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import variant
from commands import succeed
from databases import answer, code_of, open_database
from java_programs import jar
from log_file import new_writer
from node_modules import node_path
from pghost import LOOPBACK, free_port
from pgserver import Server
from program import LONGEST, wait_until
from sql_edition import APP, INSTALLER, SqlServer

HERE = Path(__file__).resolve().parent
# Read as bytea, \\ would become one backslash and \" would be a syntax error.
TEXT = r'{"path": "C:\\café", "quote": "\"it' "'" r's\"\n"}'


def python(module, program=None):
    return [sys.executable, HERE / (program or f"programs/with_{module}.py")]


def jdbc(program="programs/WithJdbc.java"):
    return ["java", "-cp", jar("postgresql"), HERE / program]


def node(program):
    return ["env", f"NODE_PATH={node_path()}", "node", HERE / "programs" / program]


POSTGRESQL = {"psycopg3": lambda: python("psycopg"), "psycopg2": lambda: python("psycopg2"),
              "sqlalchemy": lambda: python("sqlalchemy"),
              "asyncpg": lambda: python("asyncpg"), "jdbc": jdbc,
              "node-postgres": lambda: node("with_node_postgres.js")}
SQLITE = {"python": lambda: python("sqlite3"),
          "better-sqlite3": lambda: node("with_better_sqlite3.js")}


def each(drivers):
    return pytest.mark.parametrize("driver", drivers)


def make_accounts(database):
    database.rows("CREATE TABLE accounts(id integer PRIMARY KEY, balance integer)")
    database.rows("INSERT INTO accounts VALUES (42, 0)")
    database.rows("""SELECT fence_protect('accounts', 'app', '["id"]')""")
    assert code_of(database, "UPDATE accounts SET balance = 9") == "ZF005"


def check(command, variables, database, *holder):
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
    done = subprocess.run([*command, TEXT, *holder], capture_output=True, timeout=120, check=False,
                          env={**inherited, **variables, "LC_ALL": "C.UTF-8"})

    assert done.returncode == 0, done.stderr.decode()
    code, detail, entry = re.fullmatch(r"(\w+) (.*)\n(.*)", done.stdout.decode()).groups()
    assert (code, json.loads(detail)["key"], entry) == ("ZF003", "42", TEXT)
    assert database.rows("SELECT balance FROM accounts") == [(1,)]
    assert database.rows("SELECT key, payload FROM oplog_entries") == [("42", TEXT.encode())]
    lease = answer(database, "SELECT fence_acquire('app', '42')")  # ZF016 unless it was released
    assert (lease["epoch"], lease["last"]) == ("2", "1")


@pytest.fixture(scope="module", name="tcp_server")
def server_with_a_port():
    with Server(tcp_port=free_port()) as server:
        server.sql("CREATE ROLE app LOGIN")
        server.set_password("app")
        yield server


@pytest.mark.long
@each(POSTGRESQL)
def test_postgresql(tcp_server, driver):
    command = POSTGRESQL[driver]()
    tcp_server.sql("DROP DATABASE fence WITH (FORCE)", database="postgres")
    tcp_server.create_database()
    with contextlib.closing(open_database(("postgresql", tcp_server.dsn()))) as database:
        make_accounts(database)
        database.rows("SELECT fence_grant_writer('app', 'app')")
        database.rows("GRANT SELECT, UPDATE ON accounts TO app")
        check(command, tcp_server.tcp_variables("app"), database, new_writer())
        assert database.rows("SELECT scope, key FROM delegations") == [("app", "42")]


@pytest.fixture(scope="module", name="managed_server")
def sql_server_with_a_port():
    with SqlServer(tcp_port=free_port()) as server:
        server.set_password(APP)
        server.set_password(INSTALLER)
        yield server


def migration(driver):
    if driver == "jdbc":
        return [*jdbc("edition/Migrate.java"), variant.built("fence.sql")]
    if driver == "node-postgres":
        return node("../edition/migrate.js")
    module = {"psycopg3": "psycopg", "sqlalchemy": "alembic"}.get(driver, driver)
    return [*python(module, program="edition/migrate.py"), module]


@pytest.mark.long(but="psycopg3")
@each(POSTGRESQL)
def test_sql_edition(managed_server, driver, start):
    """A program in edition/ installs it in a transaction that it rolls back, and in one that it
    commits. Then it appends in autocommit, and loses the key between the row and the commit."""
    server, owner = managed_server, f"'late', 'k', 1, '{new_writer()}'"
    server.sql("DROP DATABASE fence WITH (FORCE)", database="postgres")
    server.create_database(install=False)
    place = "postgresql", server.dsn(user=INSTALLER)
    with contextlib.closing(open_database(place)) as database:
        database.rows("SELECT pg_advisory_lock(1)")
        program = start(*migration(driver), environment={
            **server.tcp_variables(INSTALLER), "PYTHONPATH": str(variant.built("python-package")),
            "PREPARE": "SET LOCAL search_path = mine",
            "REPORT": "SELECT concat_ws(' ', current_setting('search_path'),"
                      " to_regnamespace('fence')) AS report",
            "CLAIM": f"SELECT fence.oplog_metadata_upsert({owner})",
            "APPEND": f"SELECT fence.fenced_append_text({owner}, 1, ?), pg_advisory_xact_lock(1)"})
        # Before it blocks, it may start a JVM, compile its source, and install twice.
        wait_until(lambda: program.process.poll() is not None
                   or database.rows("SELECT pid FROM pg_locks WHERE NOT granted"), 4 * LONGEST)
        database.rows("SELECT oplog_metadata_upsert('late', 'k', 2, ?)", new_writer())
        database.rows("SELECT pg_advisory_unlock(1)")
        assert program.process.wait(LONGEST) == 0
        assert program.said().splitlines() == [
            "mine fence", '"$user", public', "mine fence", '"$user", public fence', "ZF001"]

        make_accounts(database)
        database.rows("SELECT fence_grant_writer('app', 'app')")
        database.rows("GRANT SELECT, UPDATE ON accounts TO app")
        check(POSTGRESQL[driver](), server.tcp_variables(APP), database)


def test_a_waiter_that_has_closed_its_tcp_connection_gets_no_key(managed_server):
    server = managed_server
    with server.database() as name, contextlib.closing(
            open_database(("postgresql", server.dsn(user=APP, dbname=name)))) as database:
        lease = answer(database, "SELECT fence_acquire('app', 'k')")
        waiter = open_database(("postgresql", server.dsn(user=APP, dbname=name, host=LOOPBACK,
                                                         password=server.password))).connection
        pid = waiter.info.backend_pid
        waiter.pgconn.send_query(b"SELECT fence_acquire('app', 'k', 30000, 30000)")
        wait_until(lambda: database.rows("SELECT waiters FROM fence_leases") == [(1,)])
        waiter.close()
        database.rows("SELECT fence_release('app', 'k', 1, ?)", lease["writer"])
        wait_until(lambda: not database.rows("SELECT 1 FROM pg_stat_activity WHERE pid = ?", pid))
        assert database.rows("SELECT * FROM fence_leases") == []


@pytest.mark.quick
def test_the_script_has_nothing_that_a_migration_tool_would_replace():
    """The parameters of SQLAlchemy and Knex, and the placeholders of Flyway and Liquibase."""
    script = variant.built("fence.sql").read_text(encoding="ascii")
    assert re.findall(r".*(?:(?<![:\w]):\w|\\:|\?|\$\{).*", script) == []


# In WAL mode better-sqlite3 defaults to synchronous = NORMAL, where a commit is not flushed.
@pytest.mark.parametrize("journal", ["DELETE", "WAL"])
@each(SQLITE)
@pytest.mark.parametrize("engine", ["sqlite"])
def test_sqlite(place, database, driver, journal):
    command = SQLITE[driver]()
    database.rows(f"PRAGMA journal_mode = {journal}")
    make_accounts(database)
    check(command, {"DATABASE": place[1], "FENCE_EXTENSION": place[2]}, database)


def test_the_guide_finds_the_code_as_the_programs_do():
    guide = (variant.TOP / "docs/guide/drivers.md").read_text(encoding="utf-8")
    section = guide.split("\n## Finding the error code")[1].split("\n## ")[0]
    without_a_program = re.search(r"for each driver in .*, except (\w+)\.", guide)[1]
    rows = [re.findall(r"`([^`{]+)`", row) for row in section.split("\n| ")[2:]
            if not row.startswith(without_a_program)]
    programs = [path.read_text(encoding="utf-8") for path in (HERE / "programs").iterdir()]

    assert len(rows) == len(programs)
    for row in rows:
        assert any(all(text in program for text in row) for program in programs), row


@pytest.mark.long
def test_the_java_leader(tcp_server, start, tmp_path):
    folder, server = variant.TOP / "examples/postgresql/leader", tcp_server
    driver = jar("postgresql")
    succeed("javac", "-Xlint:all", "-Werror", "-d", tmp_path, folder / "Scheduler.java")
    server.sql("DROP DATABASE fence WITH (FORCE)", database="postgres")
    server.create_database()
    server.sql((folder / "schema.sql").read_text())
    server.set_password("scheduler")

    def scheduler(name, lease):
        return start("java", "-cp", f"{driver}:{tmp_path}", "Scheduler", name,
                     server.tcp_variables("scheduler")["JDBC_URL"], lease)

    def terms():
        return server.sql("SELECT string_agg(term::text, '' ORDER BY id) FROM run")

    first = scheduler("first", 3000)
    wait_until(terms, 4 * LONGEST)  # a JVM is slow to start
    first.freeze()
    second = scheduler("second", 600000)
    wait_until(lambda: "2" in terms(), 4 * LONGEST)
    first.thaw()
    first.wait_until_it_says("campaigns again")
    second.process.terminate()

    wait_until(lambda: "3" in terms())
    assert re.fullmatch("1+2+3+", terms())
