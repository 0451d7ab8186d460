"""The client beside libraries that wrap the driver, rewrite statements, log to a table or fork."""
import contextlib
import json
import os
import re
import signal
import sys
from http.client import HTTPConnection
from pathlib import Path

import pytest
from client.python.either import PACKAGE, leases
from places import ON_POSTGRESQL
from program import LONGEST, Program, wait_until

pytestmark = ON_POSTGRESQL

DJANGO = """
import sys, django, fencedb, psycopg
from django.conf import settings
from django.db import connection, models, transaction
where = psycopg.conninfo.conninfo_to_dict(sys.argv[1])
settings.configure(ROOT_URLCONF="__main__", ALLOWED_HOSTS=["*"], INSTALLED_APPS={apps}, DATABASES={{
    "default": {{"ENGINE": "{package}.db.backends.postgresql", "NAME": where.pop("dbname"),
                "OPTIONS": where}}}})
django.setup()
fencedb.follow_owner(connection)
session = fencedb.Session(lambda: psycopg.connect(sys.argv[1]), lease="{lease}")
"""


@pytest.fixture(name="run_django")
def run_with_django(place, stage, start):
    def run(text, package="django", apps=(), lease="1h", dsn=place[1]):
        prelude = DJANGO.format(package=package, apps=apps, lease=lease)
        return start(sys.executable, "-uc", prelude + text, dsn, environment=PACKAGE,
                     takes_orders=True)
    return run


# django-prometheus makes a new class of cursors for each connection, and so for each request.
REQUESTS = """
import gc, json, pathlib, psycopg_pool
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.test import RequestFactory
from django.urls import path
from django_prometheus.db.common import ExportingCursorWrapper

def without_owner(request, n):
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO note VALUES (%s)", [n])
    return HttpResponse()

def on_pool(request, n):
    with pool.connection() as db:
        db.cursor_factory = ExportingCursorWrapper(psycopg.Cursor, "pool", "postgresql")
        db.execute("INSERT INTO note VALUES (%s)", [n])
    return HttpResponse()

owning = session.owning("app", "{n}")
with_owner, on_pool = owning(without_owner), owning(on_pool)
view, *counts = input().split()
urlpatterns, application, sent = [path("<int:n>", globals()[view])], get_wsgi_application(), 0
with fencedb.follow_owner(psycopg_pool.ConnectionPool(sys.argv[1], min_size=1, open=False)) as pool:
    for count in counts:
        for sent in range(sent + 1, int(count) + 1):
            application(RequestFactory().get(f"/{sent}").environ, lambda *_: None).close()
            if sent % 100 == 0:  # Only a full collection frees the library's discarded classes.
                gc.collect()
        resident_kb = pathlib.Path("/proc/self/status").read_text().split("VmRSS:")[1].split()[0]
        print(json.dumps([sys.getallocatedblocks(), int(resident_kb)]))
"""


@pytest.mark.long(but="with_owner")
@pytest.mark.parametrize("first, last", [
    (100, 200), pytest.param(1000, 10000, marks=pytest.mark.long)])
@pytest.mark.parametrize("view", ["without_owner", "with_owner", "on_pool"])
def test_memory_stays_flat_beside_django_prometheus(run_django, stage, view, first, last,
                                                    monkeypatch):
    monkeypatch.delenv("GLIBC_TUNABLES", raising=False)  # One huge page would exceed the limit.
    program = run_django(REQUESTS, package="django_prometheus")
    program.order(f"{view} {first} {last}")
    (blocks, kb), (later_blocks, later_kb) = (
        json.loads(program.answer(LONGEST + last / 10)) for _ in range(2))

    assert len(stage.notes()) == last
    # The interpreter's own caches fill for a while, by a few hundred blocks.
    assert later_blocks - blocks < 1000 and later_kb - kb < 2000


HISTORY = """
import contextlib, pghistory
from django.db import IntegrityError

class Note(models.Model):
    n = models.IntegerField(primary_key=True)
    class Meta:
        app_label, db_table = "app", "note"

def store(n):
    Note.objects.update_or_create(n=n)

with pghistory.context(user="a"):
"""


def test_a_job_under_pghistory_stores_its_context_and_undoes_its_savepoints(run_django, stage):
    stage.rows("ALTER TABLE note ADD context text"
               " DEFAULT current_setting('pghistory.context_metadata', true)")
    program = run_django(HISTORY + """
    with session.once("app", "stored", 1):
        store(1)
        with contextlib.suppress(IntegrityError):
            Note.objects.create(n=1)
    with session.once("app", "undone", 1):
        with transaction.atomic(), contextlib.suppress(KeyError), transaction.atomic():
            store(2)
            raise KeyError
        with contextlib.suppress(KeyError), transaction.atomic():
            store(3)
            raise KeyError""", apps=["pghistory", "pgtrigger"])

    assert program.process.wait(LONGEST) == 0
    assert stage.rows("TABLE note") == [(1, '{"user": "a"}')]
    stage.done("stored")
    stage.done("undone")


@pytest.mark.parametrize("around", ["contextlib.nullcontext()", "transaction.atomic()"])
def test_a_stale_write_under_pghistory_is_refused(run_django, stage, around):
    program = run_django(HISTORY + f"""
    with session.acquire("app", "a"), {around}:
        store(1)
        print("stored")
        input()
        store(2)""", apps=["pghistory", "pgtrigger"])
    assert program.answer() == "stored"
    stage.depose("a")
    program.order("go on")

    assert program.process.wait(LONGEST) == 1
    assert "Refused: ZF003" in program.said().splitlines()[-1]
    stage.stored("" if "atomic" in around else "1")


def test_a_handle_outlasts_a_log_handler_that_needs_the_database(run_django, stage, proxy):
    program = run_django("""
import logging
from django.core.management import call_command
from django_db_logger.db_log_handler import DatabaseLogHandler

def work(owner, tick):
    connection.cursor().execute("INSERT INTO note VALUES (%s)", [owner.epoch])

call_command("migrate", verbosity=0)
logging.getLogger("fencedb").addHandler(DatabaseLogHandler())
with session.every("app", "a", 1, work):
    input()""", apps=["django_db_logger"], lease="3s", dsn=proxy.dsn)
    wait_until(stage.notes)
    proxy.obey("refuse 57P03 the database system is starting up")
    proxy.obey("cut")
    program.wait_until_it_says("cannot use the database")  # Another warning can come before it.
    before = stage.notes()
    proxy.obey("admit")

    wait_until(lambda: len(stage.notes()) > len(before) + 1)
    assert "db_log_handler.py" in program.said()


# Without lazy-apps, uWSGI imports this in its master, and then forks without telling Python.
WSGI = """
import atexit, os, fencedb, psycopg
session = fencedb.Session(lambda: psycopg.connect(os.environ["DSN"]), lease="1h")
leader = session.leader("app", "leader")

def hold():
    global held
    held = session.acquire("app", "master")
    leader.start()
    while not leader.is_leader:
        held.wait_for_loss(0.01)

def acquire():
    with session.acquire("app", os.getpid(), wait=0):
        with psycopg.connect(os.environ["DSN"]) as db:
            return db.execute("SELECT label FROM fence.fence_candidates WHERE key = %s",
                              [str(os.getpid())]).fetchone()[0]

try:
    at_import = AT_IMPORT
except fencedb.SetupError as error:
    at_import = error

def application(request, start_response):
    result = CALL
    start_response("200 OK", [])
    return [str(result).encode()]
"""


@pytest.fixture(name="ask_uwsgi")
def answer_of_uwsgi(place, tmp_path):
    """Returns the answer to one request, in which WORKER stands for the first worker's ID."""
    def ask(options, at_import, call):
        (tmp_path / "site.wsgi").write_text(
            WSGI.replace("AT_IMPORT", at_import).replace("CALL", call))
        server = Program([Path(sys.executable).with_name("pyuwsgi"), *options.split(),
                          "--http-socket", "127.0.0.1:0", "--wsgi-file", tmp_path / "site.wsgi"],
                         own_session=True, environment={**PACKAGE, "DSN": place[1]})
        ending.callback(server.end)
        ending.callback(os.killpg, server.process.pid, signal.SIGKILL)
        worker = wait_until(lambda: re.search(r"worker 1 .*\(pid: (\d+)", server.said()))[1]
        address = re.search(r"TCP address (\S+) ", server.said())[1]
        client = ending.enter_context(contextlib.closing(HTTPConnection(address, timeout=LONGEST)))
        client.request("GET", "/")
        return re.sub(f":{worker}$", ":WORKER", client.getresponse().read().decode())

    with contextlib.ExitStack() as ending:
        yield ask


@pytest.mark.parametrize("options, at_import", [
    ("--master", "hold()"), ("--processes 2", "leader.start()")])
def test_the_master_of_uwsgi_cannot_use_a_session(ask_uwsgi, database, options, at_import):
    assert "set lazy-apps" in ask_uwsgi(options, at_import, "acquire() and at_import")
    assert leases(database) == []


@pytest.mark.parametrize("options, at_import", [
    ("--master", "None"), ("--master --lazy-apps", "hold()"), ("--processes 1", "hold()")])
def test_a_worker_of_uwsgi_can(ask_uwsgi, options, at_import):
    assert ask_uwsgi(options, at_import, "at_import or acquire()").endswith(":WORKER")


@pytest.mark.parametrize("call, result", [
    ("acquire()", ".*:WORKER"), ("held.loss", "the key belongs to the parent process"),
    ("held.release(), leader.stop(), session.close(), atexit._run_exitfuncs()", r"\(None.*")])
def test_with_its_fork_hooks_a_worker_of_uwsgi_starts_afresh(ask_uwsgi, database, call, result):
    assert re.fullmatch(result, ask_uwsgi("--master --py-call-uwsgi-fork-hooks", "hold()", call))
    assert sorted(leases(database)) == [("leader",), ("master",)]
