"""examples/recipes: a frozen worker overwrites what was stored meanwhile, unless Fence is on."""
import contextlib
import functools
import importlib.util
import os
import random
import re
import sqlite3
import sys
import time

import fenced_file
import psycopg
import pytest
import transcript
import variant
from docs.guide_project import START_UP
from docs.sweeping import check_sweep
from go_programs import application
from node_modules import node_path
from program import LONGEST, wait_until

pytestmark = pytest.mark.long

RECIPES = variant.TOP / "examples/recipes"
PAGE = RECIPES / "README.md"
DJANGO = RECIPES / "django_runs"
CHECKPOINTS = "checkpoints", "checkpoint_blobs", "checkpoint_writes"
SPEND_50 = "INSERT INTO purchase(customer, cents) VALUES (7, 50)"
LOGGED = re.compile(r"FenceWarning|--trace-warnings|(lost|waiting for) key ")
# With FENCE=off, a case proves that the one with Fence can fail.
off = functools.partial(pytest.param, "off", marks=pytest.mark.long("mutants"))
both_ways = pytest.mark.parametrize("fence, cents", [off(100), ("on", 150)])


@pytest.fixture(name="db")
def connection(page_server):
    with page_server.connect() as db:
        yield db


@pytest.fixture(name="built", scope="module")
def go_builder(tmp_path_factory):
    return functools.cache(
        lambda name: application(tmp_path_factory.mktemp("recipe"), (RECIPES / name).read_text()))


@pytest.fixture(name="run")
def runner(page_server, start, fence, built):
    """Starts a program of the recipes with FENCE set, and LangGraph's tracing off."""
    def run(name, *words, **options):
        variables = {**page_server.variables(), **transcript.packages(), "FENCE": fence,
                     "LANGSMITH_TRACING": "false", "LANGCHAIN_TRACING_V2": "false"}
        if name.endswith(".go"):
            return start(built(name), *words, environment=variables, **options)
        if name.endswith(".js"):
            command, variables["NODE_PATH"] = ["node"], node_path()
        elif name.endswith(".sql"):
            command = [page_server.bindir / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f"]
        elif name.endswith(".ini"):
            command = [sys.executable, "-m", "alembic", "-c"]
        else:
            command = [sys.executable]
        return start(*command, RECIPES / name, *words, environment=variables, **options)
    return run


def finish(program, status=0):
    """Returns its last line. It ignores what the client logs, which may come at any time."""
    assert program.process.wait(START_UP) == status
    return "".join([line for line in program.said().splitlines() if not LOGGED.search(line)][-1:])


def freeze_after_its_read(db, start_worker, table="purchase"):
    """Returns a frozen worker that has read the table."""
    with db.transaction():
        db.execute(f"LOCK {table}")
        worker = start_worker()
        reader = wait_until(lambda: db.execute(
            f"SELECT pid FROM pg_locks WHERE relation = '{table}'::regclass AND NOT granted"
        ).fetchone())
        worker.freeze()
    wait_until(lambda: db.execute(
        "SELECT 1 FROM pg_stat_activity WHERE pid = %s AND state <> 'active'", reader).fetchone())
    return worker


def end_the_lease(db, waiters=1):
    """Deposes the only owner once others wait for its key, instead of waiting 30 seconds."""
    wait_until(lambda: db.execute("SELECT 1 FROM fence.fence_leases WHERE waiters = %s",
                                  [waiters]).fetchone())
    db.execute("SELECT fence.fence_depose(namespace, key) FROM fence.fence_leases")


@pytest.mark.parametrize("fence, language", [
    off("js"), ("on", "js"), pytest.param("on", "py", marks=pytest.mark.newest)])
def test_langgraph(db, run, fence, language):
    def stored():
        return [set(db.execute(f"SELECT t::text FROM {table} t")) for table in CHECKPOINTS]

    def ask(message):
        agent = run(f"langgraph/agent.{language}", "trip", message, takes_orders=True)
        wait_until(lambda: "Type the answer:" in agent.said(), START_UP)
        return agent

    def answer(agent, text, status=0):
        agent.order(text)
        return finish(agent, status)

    setup = run("langgraph/setup.js") if language == "js" else run("langgraph/agent.py", "--setup")
    assert setup.process.wait(4 * LONGEST) == 0  # Python compiles LangGraph at its first import
    first = ask("Book it")
    wait_until(lambda: db.execute(  # LangGraph stores the question while the model runs
        "SELECT 1 FROM checkpoints WHERE metadata ->> 'step' = '0'").fetchone())
    first.freeze()
    assert answer(ask("No, cancel"), "Cancelled") == "Book it | No, cancel | Cancelled"
    before = stored()
    first.thaw()

    if fence == "on":
        assert answer(first, "Booked", status=1).startswith("Refused: ")
        assert stored() == before
        kept = "Book it | No, cancel | Cancelled"
        with pytest.raises(psycopg.Error, match="not_asserted"):
            db.execute("DELETE FROM checkpoints")
    else:
        kept = answer(first, "Booked")
        assert kept == "Book it | Booked"
    check_sweep(PAGE, "threads", db)
    assert answer(ask("Thanks"), "Bye") == f"{kept} | Thanks | Bye"


@both_ways
def test_pg_boss(db, run, fence, cents):
    finish(run("pg_boss/setup.js"))
    first = freeze_after_its_read(db, lambda: run("pg_boss/worker.js"))
    db.execute(SPEND_50)
    # Instead of waiting 15 minutes for pg-boss to find that the job has timed out.
    db.execute("UPDATE pgboss.job SET started_on = started_on - expire_in WHERE name = 'invoices'")
    second = run("pg_boss/worker.js")
    end_the_lease(db)
    second.wait_until_it_says("billed 150")
    first.thaw()

    first.wait_until_it_says("failed: ZF00" if fence == "on" else "billed 100")
    assert db.execute("SELECT cents FROM invoice").fetchall() == [(cents,)]


@pytest.mark.parametrize("fence", ["on"])
def test_pg_boss_repeats_a_job_whose_worker_was_refused(db, run):
    finish(run("pg_boss/setup.js"))
    worker = freeze_after_its_read(db, lambda: run("pg_boss/worker.js"))
    db.execute(SPEND_50)
    end_the_lease(db, waiters=0)
    worker.thaw()

    wait_until(lambda: db.execute(
        "SELECT 1 FROM pgboss.job WHERE name = 'invoices' AND state = 'completed'").fetchone())
    assert db.execute("SELECT cents FROM invoice").fetchall() == [(150,)]
    check_sweep(PAGE, "invoices", db)


def depose_at_random(db):
    """Does what an operator and River's rescuer would, and skips River's pauses before a retry."""
    running = db.execute("SELECT key FROM fence.fence_leases JOIN river_job ON key = id::text"
                         " WHERE state = 'running' AND attempt < 4").fetchall()
    for key, in random.sample(running, min(len(running), 2)):
        if random.random() < 0.8:
            db.execute("SELECT fence.fence_depose('charges', %s::text)", [key])
        if random.random() < 0.8:
            db.execute("UPDATE river_job SET state = 'retryable'"
                       " WHERE id = %s AND state = 'running'", [key])
    db.execute("UPDATE river_job SET state = 'available', scheduled_at = now() WHERE id IN ("
               " SELECT id FROM river_job WHERE state = 'retryable' OR scheduled_at > now()"
               " FOR UPDATE SKIP LOCKED)")
    db.execute("""SELECT pg_notify('public.river_insert', '{"queue": "default"}')""")
    time.sleep(0.05)


@pytest.mark.expects_in_log("fence terminated process")
@pytest.mark.parametrize("fence", [off(), "on"])
def test_river_stores_each_row_once_among_deposals(db, run, fence):
    def count(rows):
        return db.execute(f"SELECT count(*) FROM {rows}").fetchone()[0]

    def add_jobs(number):
        db.execute("INSERT INTO river_job(kind, args, max_attempts) SELECT kind, args, max_attempts"
                   f" FROM river_job, generate_series(1, {number}) WHERE id = 1")

    def has_seen_enough():
        if count(unfinished) < 12:  # so that a second attempt finds a worker while the first runs
            add_jobs(4)
        depose_at_random(db)
        if fence == "off":
            return count(wrong + " > 1")
        # ZF001 means that a later attempt had the key when the deposed one came to write.
        refusals = re.findall(r"job \d+ failed: .*(ZF00[13])", worker.said())
        return len(refusals) >= 25 and refusals.count("ZF001") >= 5

    unfinished = "river_job WHERE state <> 'completed'"
    wrong = "river_job WHERE (SELECT count(*) FROM charge WHERE job_id = id)"
    finish(run("river/setup.sql"))
    # So that some deposals meet an open transaction.
    db.execute("CREATE RULE slow AS ON INSERT TO charge DO ALSO SELECT pg_sleep(0.02)")
    worker = run("river/worker.go", "ada")
    worker.wait_until_it_says("working")
    add_jobs(40)
    wait_until(has_seen_enough, 3 * LONGEST)
    wait_until(lambda: depose_at_random(db) or not count(unfinished), 3 * LONGEST)
    worker.process.terminate()

    finish(worker)
    assert (count(wrong + " = 0"), count(wrong + " > 1") > 0) == (0, fence == "off")
    check_sweep(PAGE, "charges", db)


def bill_beside_a_frozen_run(db, bill, fence, table="purchase"):
    """Returns the invoices after a run that has read 100 cents resumes behind one that read 150."""
    first = freeze_after_its_read(db, bill, table)
    db.execute(SPEND_50)
    second = bill()
    end_the_lease(db)
    assert finish(second) == "billed 150"
    first.thaw()

    if fence == "on":
        assert re.match(r"failed: (fencedb: .*)?ZF00[13]", finish(first, status=1))
        with pytest.raises(psycopg.Error, match="not_asserted"):
            db.execute("DELETE FROM invoice")
    else:
        assert finish(first) == "billed 100"
    check_sweep(PAGE, "invoices", db)
    return db.execute("SELECT * FROM invoice").fetchall()


@both_ways
def test_drizzle(db, run, fence, cents):
    finish(run("drizzle/setup.sql"))
    assert bill_beside_a_frozen_run(db, lambda: run("drizzle/bill.js", 7), fence) == [(7, cents)]


@both_ways
def test_gorm(db, run, built, fence, cents):
    built("gorm/bill.go")
    finish(run("gorm/setup.sql"))
    # A lock on purchase would stop pgx when it prepares the statement, and so before its read.
    db.execute("CREATE TABLE gate(); ALTER TABLE purchase RENAME TO bought;"
               " CREATE FUNCTION pass() RETURNS boolean LANGUAGE plpgsql"
               " AS 'BEGIN PERFORM FROM gate; RETURN true; END';"
               " CREATE VIEW purchase AS SELECT * FROM bought WHERE pass()")
    assert bill_beside_a_frozen_run(
        db, lambda: run("gorm/bill.go", 7), fence, "gate") == [(7, cents)]


@pytest.mark.newest(also="debian")
@both_ways
def test_sqlalchemy_and_alembic(db, run, fence, cents):
    if not all(map(importlib.util.find_spec, ("alembic", "psycopg2"))):
        pytest.skip("Alembic or psycopg2 is not installed; run `scripts/deps drivers`")
    finish(run("sqlalchemy_alembic/alembic.ini", "upgrade", "1"))
    with db.transaction():
        db.execute("SELECT fence.fence_acquire('invoices', 7, 0)")
        db.execute("INSERT INTO invoice VALUES (7, 0.25)")
    finish(run("sqlalchemy_alembic/alembic.ini", "upgrade", "head"))
    assert db.execute("SELECT * FROM invoice").fetchall() == [(7, 25)]

    db.execute("INSERT INTO purchase(customer, cents) VALUES (7, 100)")
    assert bill_beside_a_frozen_run(
        db, lambda: run("sqlalchemy_alembic/bill.py", 7), fence) == [(7, cents)]


@pytest.mark.parametrize("fence, fees", [
    off(2), pytest.param("on", 1, marks=pytest.mark.newest(also="debian"))])
def test_a_scheduled_job_on_three_hosts(db, run, fees):
    def host(day="2030-01-01"):
        return run("scheduled_job/charge.py", day)

    def fees_taken():
        return db.execute("SELECT (1000 - cents) / 100 FROM account").fetchone()[0]

    finish(run("scheduled_job/setup.sql"))
    first = freeze_after_its_read(db, host, "plan")
    others = host(), host()
    end_the_lease(db, waiters=2)
    assert sorted(map(finish, others)) == ["already charged", "charged"]
    first.thaw()

    assert re.fullmatch("failed: ZF00[13]", finish(first, status=1))
    assert fees_taken() == fees
    assert [finish(host(f"2030-01-0{day}")) for day in (3, 2, 1)] == [
        "charged", "charged", "already charged"]
    assert fees_taken() == fees + 2
    check_sweep(PAGE, "billing", db)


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


@pytest.mark.newest(also="debian")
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


@pytest.mark.newest(also="debian")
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
@pytest.mark.newest(also="debian")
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
    pytest.param("extension", "on", ('{"refused": "ZF003"}', ("cancelled", 0)),
                 marks=pytest.mark.newest(also="debian")),
    ("SQL edition", "on", ('{"refused": "ZF003"}', ("cancelled", 0)))], indirect=["project"])
def test_django_cancels_a_frozen_atomic_request(project, tmp_path, fence, outcome):
    project.variables["FENCE"] = fence
    finish(project.manage("runs_owner", "migrate"))
    assert cancel_the_run_of_a_frozen_worker(project, tmp_path / "document", True) == outcome
