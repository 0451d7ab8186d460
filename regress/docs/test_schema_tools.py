"""The files of docs/operations/schema-tools.md, each in a small project of its tool."""
import contextlib
import os
import re
import shutil
import subprocess
import sys

import fenced_file
import pytest
import transcript
import variant
from databases import code_of, open_database
from node_modules import link_modules

pytestmark = pytest.mark.long

PAGE = (transcript.TOP / "docs/operations/schema-tools.md").read_text(encoding="utf-8")
# Each block begins with the name of its file.
PRINTED = {re.match(r"(?:#|//) ([^,\n]+)", body)[1]: body
           for kind, body in transcript.BLOCK.findall(PAGE) if kind in ("js", "python", "ruby")}
INSTALLS = re.compile(r'fencedb\.sql_edition\(\)|Rails\.root\.join\("db/fence.sql"\)\.read')
CREATES = re.search(r"`(CREATE EXTENSION .*?)`", PAGE)[1]


class Project:
    """A folder, and a database without Fence."""

    def __init__(self, folder, kind, variables, place):
        self.folder, self.kind, self.place = folder, kind, place
        self.variables = {**variables, **transcript.packages()}

    def write(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def copy(self, *names):
        for name in names:
            self.write(name, INSTALLS.sub(f'"{CREATES}"', PRINTED[name])
                       if self.kind == "extension" else PRINTED[name])

    def run(self, *command):
        done = subprocess.run(command, cwd=self.folder, env=self.variables, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert done.returncode == 0, done.stdout[-4000:]
        return done.stdout

    def refusal_of(self, sql):
        with contextlib.closing(open_database(self.place)) as database:
            return code_of(database, sql)


@pytest.fixture(name="project")
def empty_project(request, tmp_path):
    kind = request.param
    if kind == "SQLite":
        yield Project(tmp_path, kind, os.environ,
                      ("sqlite", str(tmp_path / "shop.db"), variant.extension()))
        return
    server = request.getfixturevalue("server" if kind == "extension" else "sql_server")
    user = "postgres" if kind == "extension" else "tools_owner"
    if kind != "extension":
        server.sql(f"CREATE ROLE {user} LOGIN CREATEDB")
    server.sql(f"CREATE DATABASE shop OWNER {user}")
    yield Project(tmp_path, kind, {**server.environment(), "PGUSER": user, "PGDATABASE": "shop"},
                  ("postgresql", server.dsn(user=user, dbname="shop")))
    for name in "shop", "test_shop":
        server.sql(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")
    if kind != "extension":
        server.sql(f"DROP ROLE {user}")


def on(*kinds):
    return pytest.mark.parametrize("project", kinds, indirect=True)


def check_rebuilds(project, forwards, backwards):
    def as_owner(sql):
        with contextlib.closing(fenced_file.connect(project.place[1])) as db, db:
            db.executescript("BEGIN; SELECT fence_acquire('invoices', 7, 0)")
            return db.execute(sql).rowcount

    as_owner("INSERT INTO invoice(customer) VALUES (7)")
    for command in forwards, backwards:
        project.run(*command)
        assert project.refusal_of("DELETE FROM invoice") == "ZF005"
        assert as_owner("UPDATE invoice SET customer = 7") == 1
    project.refusal_of("ALTER TABLE invoice RENAME customer TO client")
    with pytest.raises(AssertionError, match="no longer has its key column"):
        project.run(*forwards)


MODELS = """
from sqlalchemy import Column, Integer
from sqlalchemy.orm import declarative_base
Base = declarative_base()
class Post(Base):  # the user's own table, although its name begins like Fence's
    __tablename__ = "fence_post"
    id = Column(Integer, primary_key=True)
class Invoice(Base):
    __tablename__ = "invoice"
    customer = Column(Integer, primary_key=True)
"""
TEMPLATE = """from alembic import op
import sqlalchemy as sa
revision, down_revision = ${repr(up_revision)}, ${repr(down_revision)}
def upgrade():
    ${upgrades or "pass"}
"""
REBUILD = """from alembic import op
revision, down_revision = "rebuild", "protect"
def upgrade():
    with op.batch_alter_table("invoice", recreate="always"):
        pass
downgrade = upgrade
"""


@on("SQLite", "SQL edition", "extension")
def test_alembics_autogenerate_finds_only_the_users_change_and_a_rebuild_is_repaired(project):
    def alembic(*words):
        project.run(sys.executable, "-m", "alembic", *words)

    def generate(name):
        alembic("revision", "--autogenerate", "--rev-id", name)
        script, = project.folder.glob(f"migrations/versions/{name}_.py")
        return script

    def operations():
        script = generate("next")
        found = re.findall(r"op\.(\w+)\('(\w+)'", script.read_text())
        script.unlink()
        return found

    url = "sqlite:///shop.db" if project.kind == "SQLite" else "postgresql://"
    project.write("alembic.ini", f"[alembic]\nscript_location = migrations\nsqlalchemy.url = {url}")
    project.write("migrations/script.py.mako", TEMPLATE)
    project.write("models.py", MODELS)
    (project.folder / "migrations/versions").mkdir()
    project.copy("migrations/env.py")
    generate("tables")
    project.copy("migrations/versions/protect_invoice.py")
    alembic("upgrade", "head")
    assert project.refusal_of("INSERT INTO invoice VALUES (7)") == "ZF005"

    project.write("models.py", MODELS + "    cents = Column(Integer)\n")
    assert operations() == [("add_column", "invoice")]
    project.write("migrations/env.py",
                  PRINTED["migrations/env.py"].replace(", include_name=include_name", ""))
    assert [name for name, _ in operations()].count("drop_table") > 10

    if project.kind == "SQLite":
        project.copy("migrations/env.py")
        project.write("migrations/versions/rebuild.py", REBUILD)
        command = sys.executable, "-m", "alembic"
        check_rebuilds(project, (*command, "upgrade", "head"), (*command, "downgrade", "-1"))


KNEX = {
    "1_tables": """exports.up = exports.down = (db) => db.schema
        .createTable('customer', (t) => { t.increments(); t.integer('cents'); })
        .createTable('invoice', (t) => {
          t.integer('customer').references('customer.id').onDelete('CASCADE'); t.integer('cents');
        }).raw('INSERT INTO customer VALUES (7, 1)')
        .raw(`SELECT fence_install(), fence_protect('invoice', 'invoices', '["customer"]')`);""",
    "2_rebuild": """exports.up = exports.down = async (db) => {
        for (const name of ['customer', 'invoice'])
          await db.schema.alterTable(name, (t) => t.bigint('cents').alter()); };"""}


@on("SQLite")
def test_knex_rebuilds_a_protected_table_and_its_parent(project):
    link_modules(project.folder)
    for name, text in KNEX.items():
        project.write(f"migrations/{name}.js", text)
    project.copy("migrate.mjs")
    migrate = "node", "--preserve-symlinks", "migrate.mjs"
    project.run(*migrate, "up")
    check_rebuilds(project, (*migrate, "latest"), (*migrate, "down"))


DJANGO_TEST = """
from django.db import DatabaseError, connection
from django.test import TestCase
class Protection(TestCase):
    def test_it(self):
        with self.assertRaisesRegex(DatabaseError, "not_asserted"):
            connection.cursor().execute("TRUNCATE runs_run")
"""


@on("SQL edition", "extension")
def test_djangos_migration_protects_the_database_and_the_test_database(project):
    def manage(*words):
        return project.run(sys.executable, "manage.py", *words)

    shutil.copytree(variant.TOP / "examples/recipes/django_runs", project.folder,
                    dirs_exist_ok=True)
    project.copy("runs/migrations/0002_protect.py")
    project.write("runs/tests.py", DJANGO_TEST)
    with open(project.folder / "settings.py", "a", encoding="utf-8") as settings:
        settings.write("del database['TEST']\n")

    manage("migrate", "runs", "0002")
    assert project.refusal_of("TRUNCATE runs_run") == "ZF005"
    manage("migrate", "runs", "0001")
    assert project.refusal_of("TRUNCATE runs_run") is None
    assert "Ran 1 test" in manage("test", "runs")


RAILS = {
    "Rakefile": 'require_relative "config/application"\nRails.application.load_tasks',
    "config.ru": "",
    "config/application.rb": f"""
        require "rails"
        require "active_record/railtie"
        class Shop < Rails::Application
          config.eager_load = false
          {PRINTED["config/application.rb"]}
        end""",
    "config/environment.rb": 'require_relative "application"\nRails.application.initialize!',
    "config/database.yml": """
        development: {adapter: postgresql, database: shop, schema_search_path: public}
        test: {adapter: postgresql, database: test_shop, schema_search_path: public}""",
    "db/migrate/20200101000000_create_invoices.rb": """
        class CreateInvoices < ActiveRecord::Migration[6.1]
          def change
            create_table(:invoices) { |t| t.integer :customer, null: false }
          end
        end""",
    "test/fixtures/invoices.yml": "first: {customer: 1}",
    "test/test_helper.rb": f"""
        ENV["RAILS_ENV"] = "test"
        require_relative "../config/environment"
        require "rails/test_help"
        {PRINTED["test/test_helper.rb"]}""",
    "test/invoice_test.rb": """
        require_relative "test_helper"
        class Invoice < ActiveRecord::Base; end
        class InvoiceTest < ActiveSupport::TestCase
          fixtures :invoices
          test "a write needs the key" do
            error = assert_raises(ActiveRecord::StatementInvalid) { invoices(:first).destroy }
            assert_match "not_asserted", error.message
          end
          test "the owner writes" do
            Invoice.connection.execute("SELECT fence.fence_acquire('invoices', 7)")
            Invoice.create!(customer: 7)
            assert_equal 2, Invoice.count
          end
        end"""}


@on("SQL edition", "extension")
def test_rails_loads_protected_databases_from_structure_sql(project):
    if not shutil.which("ruby") or subprocess.call(
            ["ruby", "-e", "gem 'railties'; gem 'activerecord'; gem 'pg'"]):
        pytest.skip("Rails is not installed; run `scripts/deps ruby`")
    for name, text in RAILS.items():
        project.write(name, text)
    project.copy("db/migrate/20300101000000_protect_invoices.rb")
    shutil.copy(variant.built("fence.sql"), project.folder / "db")
    insert = "INSERT INTO invoices(customer) VALUES (7)"

    project.run("rake", "db:migrate")
    assert project.refusal_of(insert) == "ZF005"

    project.run("rake", "db:drop", "db:create", "db:schema:load")
    for _ in range(2):  # the second run must delete the fixtures of the first
        assert "2 runs, 4 assertions, 0 failures" in project.run("ruby", "test/invoice_test.rb")
    may_reset = "SELECT has_function_privilege('public', 'fence.fence_test_reset()', 'EXECUTE')"
    assert project.run("psql", "-XAtc", may_reset) == ("f\n" if project.kind == "extension"
                                                       else "t\n")
    if project.kind == "extension":
        project.run("psql", "-Xc", "SELECT fence.fence_install()")
    else:
        project.run("sh", "-c", re.search(r"^psql .*db/fence.sql$", PAGE, re.M)[0])
    assert project.refusal_of(insert) == "ZF005"
    assert project.run("psql", "-XAtc", may_reset) == "f\n"
    errors = project.run("psql", "-XAtc",
                         "SELECT * FROM fence.fence_doctor() WHERE severity = 'error'")
    assert [line for line in errors.splitlines() if "setting fsync" not in line] == []
