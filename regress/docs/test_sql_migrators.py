"""Flyway, Liquibase, goose and golang-migrate, as docs/operations/schema-tools.md sets them up.

They install the SQL edition over TCP, as a role that is no superuser."""
import contextlib
import shutil
import socket
import subprocess
from pathlib import Path

import pytest
import transcript
import variant
from commands import run
from databases import answer, code_of, open_database
from go_programs import go_program
from pghost import LOOPBACK, free_port
from program import Program
from release import LAST
from sql_edition import APP, GRANTS, INSTALLER, SqlServer, released_script

pytestmark = pytest.mark.long

PAGE = (transcript.TOP / "docs/operations/schema-tools.md").read_text(encoding="utf-8")
RELEASED = released_script(LAST)
CURRENT = transcript.TOP / "fence.sql"
PROTECT = """CREATE TABLE invoice(customer bigint NOT NULL, cents bigint);
SELECT fence.fence_protect('invoice', 'invoices', '["customer"]');
"""
# With their comments, so that it shows whatever a tool has removed or replaced.
FUNCTIONS = """SELECT oid::regprocedure::text, md5(pg_get_functiondef(oid)) FROM pg_proc
    WHERE pronamespace::regnamespace::text IN ('fence', 'fence_internal') AND prokind = 'f'
    ORDER BY 1"""


def printed(heading):
    """The code blocks of that section."""
    section = PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [body for _, body in transcript.BLOCK.findall(section)]


class Failed(Exception):
    """With what the tool has printed."""


@pytest.fixture(scope="module", name="managed")
def managed_server():
    """Its database `fence` has the current script, as psql installs it."""
    with SqlServer(tcp_port=free_port()) as server:
        server.set_password(INSTALLER)
        yield server


@pytest.fixture(scope="module", name="jvm")
def java_migrators(tmp_path_factory):
    jars = variant.built("jvm/tools")
    if not (shutil.which("javac") and jars.exists()):
        pytest.skip("Flyway and Liquibase are not installed; run `scripts/deps java`")
    assert list(jars.glob("liquibase-core-4.*.jar")), "Liquibase 5 has another licence"
    hosts = tmp_path_factory.mktemp("jvm") / "hosts"
    hosts.write_text(f"{LOOPBACK} localhost {socket.gethostname()}\n")  # no other name resolves
    program = Program(
        ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", f"-Djdk.net.hosts.file={hosts}",
         "-cp", jars / "*", Path(__file__).with_name("Migrators.java")], takes_orders=True,
        environment={"REDGATE_DISABLE_TELEMETRY": "true", "LIQUIBASE_ANALYTICS_ENABLED": "false"})
    with contextlib.closing(program):
        yield program


class Project:
    """A folder, and a database without Fence. A subclass adds its tool."""
    HISTORY = ""  # the tool's table

    def __init__(self, folder, server, name, request):
        self.folder, self.server, self.name, self.request = folder, server, name, request
        self.user = INSTALLER
        for subfolder in "db/migration", "migrations":
            (folder / subfolder).mkdir(parents=True)

    def write(self, name, text):
        (self.folder / name).write_text(text)

    def shell(self, commands, script):
        """Runs them beside that script, which is then named fence.sql."""
        shutil.copy(script, self.folder / "fence.sql")
        subprocess.run(["sh", "-ec", commands], cwd=self.folder, check=True)

    def connect(self, user=INSTALLER):
        dsn = self.server.dsn(user=user, dbname=self.name)
        return contextlib.closing(open_database(("postgresql", dsn)))

    def rows(self, sql):
        with self.connect() as database:
            return database.rows(sql)

    def jdbc_url(self, database):
        return (f"jdbc:postgresql://{LOOPBACK}:{self.server.port}/{database}"
                f"?user={self.user}&password={self.server.password}")

    def java(self, tool, command, *settings):
        jvm, url = self.request.getfixturevalue("jvm"), self.jdbc_url(self.name)
        lines = [jvm.ask("\t".join([tool, command, url, str(self.folder), *settings]))]
        while lines[-1] not in ("=> ok", "=> failed"):
            lines.append(jvm.answer())
        if lines.pop() == "=> failed":
            raise Failed("\n".join(line[:300] for line in lines[:20] + lines[-20:]))
        return "\n".join(lines)

    def go(self, tool, parameters=""):
        url = (f"postgres://{self.user}:{self.server.password}@{LOOPBACK}:{self.server.port}"
               f"/{self.name}?sslmode=disable{parameters}")
        # The program has the race detector, but these libraries are not its subject.
        status, output = run("env", "GORACE=exitcode=0 atexit_sleep_ms=0",
                             go_program("migrators"), tool, self.folder / "migrations", url)
        if status:
            raise Failed(f"{output[:1000]}\n{output[-1000:]}")


class Flyway(Project):
    HISTORY = "flyway_schema_history"

    def install(self, script):
        self.shell(printed("Flyway")[0], script)
        self.write("db/migration/V2__invoice.sql", PROTECT)

    def upgrade(self, script):
        self.shell(printed("Flyway")[1], script)

    def migrate(self, *settings):
        self.java("flyway", "migrate", *settings)

    def drop_tables(self):
        self.java("flyway", "clean", "flyway.cleanDisabled=false")


class Liquibase(Project):
    HISTORY = "databasechangelog"

    def install(self, script):
        self.upgrade(script)
        self.write("db/changelog.yaml", printed("Liquibase")[0])

    def upgrade(self, script):
        shutil.copy(script, self.folder / "db/fence.sql")

    def migrate(self):
        self.java("liquibase", "update", "changelogFile=db/changelog.yaml")

    def drop_tables(self):
        self.java("liquibase", "dropAll")


class Goose(Project):
    HISTORY = "goose_db_version"

    def install(self, script):
        self.shell(printed("goose")[0], script)
        self.write("migrations/00002_invoice.sql", f"-- +goose Up\n{PROTECT}")

    def upgrade(self, script):
        self.shell(printed("goose")[0].replace("01_", "03_"), script)

    def migrate(self):
        self.go("goose")


class GolangMigrate(Project):
    HISTORY = "schema_migrations"

    def install(self, script):
        self.shell(printed("golang-migrate")[0], script)
        self.write("migrations/000002_invoice.up.sql", PROTECT)

    def upgrade(self, script):
        self.shell(printed("golang-migrate")[0].replace("01_", "03_"), script)

    def migrate(self, parameters=""):
        self.go("golang-migrate", parameters)


@pytest.fixture(name="project")
def empty_project(request, managed, tmp_path):
    with managed.database(install=False) as name:
        yield request.param(tmp_path, managed, name, request)


def using(*tools):
    return pytest.mark.parametrize("project", tools, indirect=True)


def take_over(database):
    database.rows("SELECT fence_depose('invoices', 7)")
    return answer(database, "SELECT fence_acquire('invoices', 7)")


def check_that_only_the_owner_writes(project):
    project.rows(GRANTS + f"; GRANT ALL ON invoice TO {APP}")
    with project.connect(APP) as app:
        assert code_of(app, "INSERT INTO invoice VALUES (7, 1)") == "ZF005"
        stale, owner = take_over(app), take_over(app)
        write = ("INSERT INTO invoice SELECT 7, 1"
                 " FROM fence_assert('invoices', 7, {epoch}, '{writer}')")
        assert code_of(app, f"BEGIN; {write.format_map(stale)}") == "ZF001"
        app.rows("ROLLBACK")
        app.rows(f"BEGIN; {write.format_map(owner)}; COMMIT")


def functions_by_psql(server):
    with contextlib.closing(open_database(("postgresql", server.dsn(user=INSTALLER)))) as database:
        return database.rows(FUNCTIONS)


@using(Flyway, Liquibase, Goose, GolangMigrate)
def test_it_installs_protects_and_upgrades(project, managed):
    def check_that_another_run_does_nothing():
        history = f"SELECT xmin::text, * FROM {project.HISTORY} ORDER BY 2"
        before = project.rows(history)
        project.migrate()
        assert project.rows(history) == before != []

    project.install(RELEASED)
    project.migrate()
    assert project.rows("SELECT fence_version()") == [(LAST,)]
    check_that_only_the_owner_writes(project)
    check_that_another_run_does_nothing()

    project.upgrade(CURRENT)
    project.migrate()
    assert project.rows(FUNCTIONS) == functions_by_psql(managed)
    check_that_only_the_owner_writes(project)
    check_that_another_run_does_nothing()
    assert project.rows("SELECT count(*) FROM invoice") == [(2,)]


@using(Flyway, Liquibase)
def test_dropping_all_tables_leaves_the_leases(project):
    project.install(RELEASED)
    project.upgrade(CURRENT)
    project.migrate()
    project.rows("SELECT fence_acquire('invoices', 8, 3600000)")

    project.drop_tables()
    assert project.rows("SELECT to_regclass('invoice')") == [(None,)]
    project.migrate()  # on Flyway, with the older script first
    assert project.rows("SELECT key FROM fence_leases") == [("8",)]
    check_that_only_the_owner_writes(project)


@using(Flyway)
def test_flyway_runs_a_repeatable_migration_too_late(project):
    project.install(CURRENT)
    project.shell("mv db/migration/V1__fence.sql db/migration/R__fence.sql", CURRENT)
    with pytest.raises(Failed, match="3F000"):
        project.migrate()


@using(Flyway)
def test_flyway_skips_the_version_of_its_baseline(project):
    project.rows("CREATE TABLE older()")
    project.install(CURRENT)
    with pytest.raises(Failed, match="3F000"):
        project.migrate("flyway.baselineOnMigrate=true")


@using(Flyway)
def test_flyway_creates_the_schemas_that_are_listed(project):
    project.install(CURRENT)
    with pytest.raises(Failed, match="ZF012"):
        project.migrate("flyway.schemas=public,fence,fence_internal")


@using(Flyway)
def test_flyway_refuses_a_replaced_script(project):
    project.install(RELEASED)
    project.migrate()
    project.install(CURRENT)
    with pytest.raises(Failed, match="checksum mismatch"):
        project.migrate()


@using(Liquibase)
def test_liquibase_needs_both_settings(project):
    changelog, = printed("Liquibase")
    project.install(RELEASED)
    project.write("db/changelog.yaml", changelog.replace(", splitStatements: false", ""))
    with pytest.raises(Failed, match="Unterminated dollar quote"):
        project.migrate()

    project.write("db/changelog.yaml", changelog.replace("runOnChange: true", ""))
    project.migrate()
    project.upgrade(CURRENT)
    with pytest.raises(Failed, match="check sum"):
        project.migrate()


@using(Liquibase)
def test_liquibase_compares_neither_fence_nor_the_protection(project, managed):
    managed.install(project.name)
    project.rows(PROTECT)
    generated = project.java("liquibase", "generateChangelog")
    difference = project.java("liquibase", "diff", f"referenceUrl={project.jdbc_url('postgres')}")
    for output in generated, difference:
        assert "invoice" in output and "fence" not in output


@pytest.mark.parametrize("edit, error", [
    ("/+goose Statement/d", "unterminated dollar-quoted string"),
    ("1a -- +goose ENVSUB ON", r'syntax error at or near "\$"')], ids=["split", "ENVSUB"])
@using(Goose)
def test_goose_can_damage_the_script(project, edit, error):
    project.install(CURRENT)
    project.shell(f"sed -i '{edit}' migrations/00001_fence.sql", CURRENT)
    with pytest.raises(Failed, match=error):
        project.migrate()


@using(GolangMigrate)
def test_golang_migrate_splits_the_script_in_multi_statement_mode(project):
    project.install(CURRENT)
    with pytest.raises(Failed, match="unterminated dollar-quoted string"):
        project.migrate("&x-multi-statement=true")


@using(GolangMigrate)
def test_an_installer_named_fence_runs_its_migrations_again_in_that_schema(project, managed):
    managed.sql(f"CREATE ROLE fence LOGIN IN ROLE {INSTALLER}")
    managed.set_password("fence")
    project.user = "fence"
    project.install(CURRENT)
    project.migrate()
    assert managed.sql("SELECT to_regclass('fence.invoice')", project.name) == "fence.invoice"
    with pytest.raises(Failed, match='"invoice" already exists'):
        project.migrate()
