"""examples/recipes/django_runs: its own suite, its migrations, and a cancelled run."""
import contextlib
import os
import sqlite3
import sys

import fenced_file
import psycopg
import pytest
import transcript
import variant
from docs.recipes import PAGE, RECIPES, behind_router, finish
from docs.sweeping import check_sweep
from program import wait_until

pytestmark = [pytest.mark.long, pytest.mark.also_oldest]

DJANGO = RECIPES / "django_runs"


class DjangoProject:
    """The Django recipe on an empty database. `db` is an administrator's connection to it."""

    def __init__(self, start, db, variables):
        self.start, self.db = start, db
        self.variables = {**variables, **transcript.packages()}

    def manage(self, role, *words):
        return self.start(sys.executable, DJANGO / "manage.py", *words,
                          environment={**self.variables, "PGUSER": role})

    def request(self, path):
        post = f"django.test.Client().post('{path}', HTTP_HOST='localhost')"
        return self.manage("runs_app", "shell", "--verbosity", "0", "-c",
                           f"import django.test; print({post}.content.decode())")

    def runs(self):
        return self.db.execute("SELECT state, words FROM runs_run ORDER BY id").fetchall()


@pytest.fixture(name="project", params=["extension", "SQL edition", "SQLite"])
def django_project(request, start, tmp_path):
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
        finish(suite := project.manage("runs_owner", "test", "runs", *options))
        assert "Ran 9 tests" in suite.said()
        assert suite.said().count("Cloning test database") == len(options)


def open_once_it_is_read(fifo):
    def attempt():
        with contextlib.suppress(OSError):  # ENXIO while it has no reader
            return os.fdopen(os.open(fifo, os.O_WRONLY | os.O_NONBLOCK), "w")
    return wait_until(attempt)


def cancel_the_run_of_a_frozen_worker(project, document, in_a_request=False):
    """Returns what the worker says after it resumes, and the run's row."""
    os.mkfifo(document)
    project.db.execute(f"INSERT INTO runs_document VALUES (1, '{document}')")
    assert finish(project.request("/documents/1/queue")) == '{"run": 1}'
    worker = (project.request("/runs/1/finish") if in_a_request
              else project.manage("runs_app", "work"))
    with open_once_it_is_read(document) as text:
        worker.freeze()
        text.write("one two three")
    assert finish(project.request("/runs/1/cancel")) == '{"cancelled": true}'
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
        "run 1: refused with ZF003", ("cancelled", 0))
    check_sweep(PAGE, "runs", project.db)


@pytest.mark.parametrize("project", ["SQLite"], indirect=True)
def test_django_rebuilds_the_table_forwards_and_backwards(project, tmp_path):
    finish(project.manage("runs_owner", "migrate", "runs", "0001"))  # the file has no Fence yet
    for target in "0004", "0003":
        finish(project.manage("runs_owner", "migrate", "runs", target))
        assert project.db.execute("SELECT fence_repair()").fetchall() == [(0,)]
    assert cancel_the_run_of_a_frozen_worker(project, tmp_path / "document") == (
        "run 1: refused with ZF003", ("cancelled", 0))
    project.db.execute("DROP TABLE runs_run")
    assert "no longer exists" in finish(project.manage("runs_owner", "migrate", "runs", "0003"), 1)


@pytest.mark.parametrize("project", ["SQLite"], indirect=True)
@pytest.mark.long("mutants")
def test_django_without_fence_overwrites_the_cancellation(project, tmp_path):
    project.variables["FENCE"] = "off"
    finish(project.manage("runs_owner", "migrate"))
    assert cancel_the_run_of_a_frozen_worker(project, tmp_path / "document") == (
        "run 1: done", ("done", 3))


@pytest.mark.parametrize("project, fence, outcome", [
    pytest.param("extension", "off", ('{"state": "done"}', ("done", 3)),
                 marks=pytest.mark.long("mutants")),
    ("extension", "on", ('{"refused": "ZF003"}', ("cancelled", 0))),
    ("SQL edition", "on", ('{"refused": "ZF003"}', ("cancelled", 0)))], indirect=["project"])
def test_django_cancels_a_frozen_atomic_request(project, tmp_path, fence, outcome):
    project.variables["FENCE"] = fence
    finish(project.manage("runs_owner", "migrate"))
    assert cancel_the_run_of_a_frozen_worker(project, tmp_path / "document", True) == outcome


@pytest.mark.parametrize("project", ["extension"], indirect=True)
def test_django_sees_a_cancellation_behind_a_router(project, page_server):
    finish(project.manage("runs_owner", "migrate"))
    project.db.execute(f"INSERT INTO runs_document VALUES (1, '{PAGE}')")
    finish(project.request("/documents/1/queue"))
    with behind_router(page_server) as router:
        finish(project.request("/runs/1/cancel"))
        project.variables["PGPORT"] = router.port
        assert finish(project.manage("runs_app", "work")) == "run 1: cancelled"
    assert project.runs() == [("cancelled", 0)]
