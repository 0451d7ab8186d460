"""examples/recipes: a frozen worker overwrites what was stored meanwhile, unless Fence is on."""
import contextlib
import importlib.util
import os
import sqlite3
import sys

import fenced_file
import psycopg
import pytest
import transcript
import variant
from node_modules import node_path
from program import LONGEST, wait_until

pytestmark = pytest.mark.examples

RECIPES = variant.TOP / "examples/recipes"
DJANGO = RECIPES / "django_runs"
both_ways = pytest.mark.parametrize("fence, cents", [("off", 100), ("on", 150)])


@pytest.fixture(name="db")
def connection(page_server):
    with page_server.connect() as db:
        yield db


def finish(program):
    assert program.process.wait(LONGEST) == 0
    return program.said()


def freeze_after_its_read(db, start_worker):
    """Returns a frozen worker that has read 100 cents. The customer then spends 50 more."""
    with db.transaction():
        db.execute("LOCK purchase")
        worker = start_worker()
        reader = wait_until(lambda: db.execute(
            "SELECT pid FROM pg_locks WHERE relation = 'purchase'::regclass AND NOT granted"
        ).fetchone())
        worker.freeze()
    wait_until(lambda: db.execute(
        "SELECT 1 FROM pg_stat_activity WHERE pid = %s AND state <> 'active'", reader).fetchone())
    db.execute("INSERT INTO purchase(customer, cents) VALUES (7, 50)")
    return worker


@both_ways
def test_pg_boss(db, page_server, start, fence, cents):
    def node(name):
        return start("node", RECIPES / "pg_boss" / name, environment={
            **page_server.variables(), "NODE_PATH": node_path(), "FENCE": fence})

    finish(node("setup.js"))
    first = freeze_after_its_read(db, lambda: node("worker.js"))
    # Instead of waiting 15 minutes for pg-boss to find that the job has timed out.
    db.execute("UPDATE pgboss.job SET started_on = started_on - expire_in WHERE name = 'invoices'")
    node("worker.js").wait_until_it_says("delivery 2 billed 150")
    first.thaw()

    first.wait_until_it_says("delivery 1 " + ("failed: ZF001" if fence == "on" else "billed 100"))
    assert db.execute("SELECT cents FROM invoice").fetchall() == [(cents,)]


@both_ways
def test_sqlalchemy_and_alembic(db, page_server, start, fence, cents):
    if not all(map(importlib.util.find_spec, ("alembic", "psycopg2"))):
        pytest.skip("Alembic or psycopg2 is not installed; run `scripts/deps drivers`")
    folder = RECIPES / "sqlalchemy_alembic"

    def python(*words):
        return start(sys.executable, *words,
                     environment={**page_server.variables(), "FENCE": fence})

    finish(python("-m", "alembic", "-c", folder / "alembic.ini", "upgrade", "1"))
    with db.transaction():
        db.execute("SELECT fence.fence_acquire('invoices', 7, 0)")
        db.execute("INSERT INTO invoice VALUES (7, 0.25)")
    finish(python("-m", "alembic", "-c", folder / "alembic.ini", "upgrade", "head"))
    assert db.execute("SELECT * FROM invoice").fetchall() == [(7, 25)]
    if fence == "on":
        with pytest.raises(psycopg.Error, match="not_asserted"):
            db.execute("DELETE FROM invoice")

    db.execute("INSERT INTO purchase(customer, cents) VALUES (7, 100)")
    first = freeze_after_its_read(db, lambda: python(folder / "bill.py", 7))
    assert finish(python(folder / "bill.py", 7)) == "billed 150\n"
    first.thaw()

    assert finish(first) == ("superseded by a later run\n" if fence == "on" else "billed 100\n")
    assert db.execute("SELECT * FROM invoice").fetchall() == [(7, cents)]


class DjangoProject:
    """The Django recipe on an empty database. `db` is an administrator's connection to it."""

    def __init__(self, start, db, variables):
        self.start, self.db = start, db
        self.variables = {**variables, **transcript.packages()}

    def manage(self, role, *words):
        return self.start(sys.executable, DJANGO / "manage.py", *words,
                          environment={**self.variables, "PGUSER": role})

    def post(self, path):
        request = f"django.test.Client().post('{path}', HTTP_HOST='localhost')"
        return finish(self.manage("runs_app", "shell", "--verbosity", "0", "-c",
                                  f"import django.test; print({request}.content.decode())"))

    def runs(self):
        return self.db.execute("SELECT state, words FROM runs_run ORDER BY id").fetchall()


@pytest.fixture(name="project", params=["extension", "SQL edition", "SQLite"])
def django_project(request, start, tmp_path):
    if not all(map(importlib.util.find_spec, ("django", "psycopg2"))):
        pytest.skip("Django or psycopg2 is not installed; run `scripts/deps drivers`")
    if request.param == "SQLite":
        path = tmp_path / "runs.db"
        with contextlib.closing(fenced_file.connect(path, isolation_level=None)) as db:
            yield DjangoProject(start, db, {"SQLITE": str(path)})
        return
    server = request.getfixturevalue("page_server")

    def run_script(path, *options):
        server.output([server.bindir / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", *options,
                       "-f", path], env=server.environment())

    if request.param == "SQL edition":
        server.sql("DROP EXTENSION fence; DROP SCHEMA IF EXISTS fence, fence_internal;"
                   " CREATE ROLE installer LOGIN; GRANT CREATE ON DATABASE fence TO installer")
        run_script(variant.built("fence.sql"), "-U", "installer")
    run_script(DJANGO / "setup.sql")
    with server.connect(options="-c search_path=public,fence") as db:
        yield DjangoProject(start, db, server.variables())
    for name in server.sql("SELECT datname FROM pg_database WHERE datname ~ '^test'").split():
        server.sql(f"DROP DATABASE {name} WITH (FORCE)")


def test_djangos_own_suite_passes(project):
    for options in [[]] if "SQLITE" in project.variables else [[], ["--parallel", "2"]]:
        said = finish(project.manage("runs_owner", "test", "runs", *options))
        assert "Ran 7 tests" in said and said.count("Cloning test database") == len(options)


def open_once_it_is_read(fifo):
    def attempt():
        with contextlib.suppress(OSError):  # ENXIO while it has no reader
            return os.fdopen(os.open(fifo, os.O_WRONLY | os.O_NONBLOCK), "w")
    return wait_until(attempt)


def cancel_the_run_of_a_frozen_worker(project, document):
    """Returns what the worker says after it resumes, and the run's row."""
    os.mkfifo(document)
    project.db.execute(f"INSERT INTO runs_document VALUES (1, '{document}')")
    assert project.post("/documents/1/queue") == '{"run": 1}\n'
    worker = project.manage("runs_app", "work")
    with open_once_it_is_read(document) as text:
        worker.freeze()
        text.write("one two three")
    assert project.post("/runs/1/cancel") == '{"cancelled": true}\n'
    worker.thaw()
    return finish(worker), project.runs()[-1]


def test_django_migrates_rows_and_then_a_cancelled_run_stays_cancelled(project, tmp_path):
    finish(project.manage("runs_owner", "migrate", "runs", "0002"))
    # Negative IDs leave 1 for the next rows, with or without a sequence.
    project.db.execute("INSERT INTO runs_document VALUES (-1, 'report.txt')")
    project.db.execute("INSERT INTO runs_run(id, document_id, note, state, words)"
                       " VALUES (-3, -1, '', 'finished', 7), (-2, -1, '', 'cancelled', NULL)")
    finish(project.manage("runs_owner", "migrate"))

    assert project.runs() == [("done", 7), ("cancelled", 0)]
    project.db.execute("UPDATE runs_run SET note = 'anyone may write this'")
    with pytest.raises((psycopg.Error, sqlite3.Error), match="not_asserted"):
        project.db.execute("UPDATE runs_run SET words = 1")
    assert cancel_the_run_of_a_frozen_worker(project, tmp_path / "document") == (
        "run 1: refused with ZF003\n", ("cancelled", 0))


@pytest.mark.parametrize("project", ["SQLite"], indirect=True)
def test_django_without_fence_overwrites_the_cancellation(project, tmp_path):
    project.variables["FENCE"] = "off"
    finish(project.manage("runs_owner", "migrate"))
    assert cancel_the_run_of_a_frozen_worker(project, tmp_path / "document") == (
        "run 1: done\n", ("done", 3))
