"""docs/guide/django.md as printed, on the SQL edition. test_replicas.py runs its handles."""
import difflib
import os
import signal
import socket

import pytest
from celery import Celery
import transcript
from docs.guide_project import CHORES, START_UP, Project, blocks, protection
from docs.sweeping import check_sweep
from program import wait_until
from sql_edition import APP, INSTALLER, SqlServer

pytestmark = [pytest.mark.long, pytest.mark.also_oldest]

GRANTS = f"""SELECT fence.fence_grant_writer('{APP}');
             GRANT ALL ON ALL TABLES IN SCHEMA public TO {APP}"""
# What `makemigrations --empty` writes, in the guide's layout.
EMPTY_MIGRATION = """from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("shop", "0001_initial")]
    operations = [
    ]
"""


@pytest.fixture(name="provider", scope="module")
def server_for_test_databases():
    with SqlServer() as server:
        server.sql(f"ALTER ROLE {INSTALLER} CREATEDB")
        yield server


@pytest.fixture(name="project")
def project_without_fence(provider, tmp_path):
    with provider.database(install=False) as name:
        with Project("django", tmp_path, provider, name) as project:
            yield project


def follow_guide(project):
    """Also protects the report's table, in a migration for each step."""
    project.follow_guide()
    names = "0002_fence", "0003_warn", "0004_refuse"
    steps = protection("django", "shop_report", "cron", "key => 'report'")
    for previous, name, sql in zip(names, names[1:], steps):
        (project.folder / f"shop/migrations/{name}.py").write_text(
            EMPTY_MIGRATION.replace("0001_initial", previous).replace(
                "operations = [", f"operations = [migrations.RunSQL({sql!r})"))


def migrate(project, *target):
    project.run("django", "migrate", *target, user=INSTALLER)
    project.db.execute(GRANTS)


def shell(project, code, **options):
    return project.run("django", "shell", "-c", code, **options)


def start_worker(project, queue, children=1, **variables):
    for folder in "sent", "delivered":
        (project.folder / folder).mkdir(exist_ok=True)
    return project.start("celery", "-A", "mysite", "worker", "--pool=prefork", "--loglevel=info",
                         f"--concurrency={children}", f"--queues={queue}", "--without-mingle",
                         "--without-gossip", "--without-heartbeat", **variables)


def deliver(project):
    """With one folder for the broker, a worker could read a message before it is complete."""
    for message in (project.folder / "sent").iterdir():
        message.rename(project.folder / "delivered" / message.name)


def settle(project, queue, order):
    folders = dict.fromkeys(["data_folder_in", "data_folder_out"], str(project.folder / "sent"))
    with Celery(broker="filesystem://", broker_transport_options={
            **folders, "control_folder": str(project.folder / "control")}) as app:
        app.send_task("shop.tasks.settle", [order], queue=queue)
    deliver(project)


def test_eleven_added_lines_make_a_fenced_nightly_job(project):
    def lines():
        return [f"{path}: {line}" for path in sorted(project.folder.rglob("*.py"))
                for line in path.read_text().splitlines() if line]

    (project.folder / "shop/migrations/0002_fence.py").write_text(EMPTY_MIGRATION)
    before = lines()
    project.follow_guide(last="mysite/settings.py")
    changes = [line[0] for line in difflib.ndiff(before, lines()) if line[0] != " "]
    assert set(changes) == {"+"} and len(changes) <= 11

    migrate(project)
    shell(project, f"""if True:
        import fencedb, psycopg, unittest.mock
        from mysite import app
        from shop import tasks

        def depose():
            with psycopg.connect(user="{INSTALLER}") as db:
                db.execute("SELECT fence.fence_depose('cron', 'report')")
            return -1

        entry, = app.conf.beat_schedule.values()
        assert (min(entry["schedule"].hour), entry["schedule"].minute) == (3, {{0}})
        job = app.tasks[entry["task"]]
        with unittest.mock.patch.object(tasks.Order.objects, "count", depose):
            unittest.TestCase().assertRaises(fencedb.Refused, job)
        job()
        job()""")
    assert project.rows("SELECT orders FROM shop_report") == [(0,)]
    assert project.rows("SELECT convert_from(value, 'UTF8')::bigint %% 86400"
                        " FROM fence.fenced_values WHERE name = %s", "fence.tick") == [(0,)]


@pytest.mark.expects_in_log("not_asserted")
def test_a_thread_escapes_the_hook_and_is_reported_and_then_refused(project):
    def write_in_thread(function, **options):
        return shell(project, f"""if True:
            from concurrent.futures import ThreadPoolExecutor
            from fencedb import carry
            from shop.tasks import Report, session
            create = Report.objects.create
            with session.acquire("cron", "report"):
                ThreadPoolExecutor().submit({function}, orders=1).result()""", **options)

    follow_guide(project)
    migrate(project, "shop", "0003")
    write_in_thread("create")
    assert project.rows("SELECT 1 FROM fence.fence_protected_settings WHERE warned_at IS NOT NULL")

    migrate(project)
    assert "not_asserted" in write_in_thread("create", status=1)
    write_in_thread("carry(create)")
    assert project.rows("SELECT count(*) FROM shop_report") == [(2,)]


@pytest.mark.parametrize("processes", [1, 2])
def test_the_unit_tests_pass_and_their_databases_are_dropped(project, processes):
    follow_guide(project)

    said = project.run("django", "test", f"--parallel={processes}", user=INSTALLER)

    assert "Ran 3 tests" in said and "skipped=" not in said
    assert ("Cloning test database" in said) == (processes > 1)
    assert not project.rows("SELECT 1 FROM pg_database WHERE starts_with(datname, %s)",
                            f"test_{project.database}")


def test_the_unit_tests_pass_without_migrations(project):
    follow_guide(project)
    project.edit("SECRET_KEY", "MIGRATION_MODULES = {'shop': None}\nSECRET_KEY")

    assert "Ran 2 tests" in project.run("django", "test", "shop.tests.SettleTest", user=INSTALLER)
    assert f"installed in this database, '{project.database}'" in shell(
        project, "from shop.tasks import report; report()", status=1)


@pytest.mark.parametrize("again, status, outcome", [
    ("reset_fence()", 1, "RuntimeError: An open transaction has taken a key"), ("pass", 0, "OK")],
    ids=["also in setUp", "once"])
def test_a_class_that_locks_in_its_test_data_resets_once(project, again, status, outcome):
    follow_guide(project)
    (project.folder / "shop/tests.py").write_text(f"""if True:
        from django.db import connection
        from django.test import TestCase
        from .models import Report
        from .testing import reset_fence

        class Test(TestCase):
            @classmethod
            def setUpTestData(cls):
                reset_fence()
                connection.cursor().execute("SELECT fence.fence_lock('cron', 'report')")
                Report.objects.create(orders=1)

            def setUp(self):
                {again}

            def test(self):
                self.assertEqual(Report.objects.count(), 1)""")

    assert outcome in project.run("django", "test", user=INSTALLER, status=status)


def test_parallel_tests_need_the_reset(project):
    follow_guide(project)
    project.edit(r"fence\.fence_test_reset\(\)", "1")

    assert "ZF007" in project.run("django", "test", "--parallel=2", user=INSTALLER, status=1)


def test_the_unit_tests_pass_on_sqlite(project):
    follow_guide(project)
    project.edit("backends.postgresql", "backends.sqlite3")
    for name in "0003_warn", "0004_refuse":
        with (project.folder / f"shop/migrations/{name}.py").open("a") as file:
            file.write(blocks("django", "python")[-1])

    assert "OK (skipped=2)" in project.run("django", "test", "--parallel=2", PGHOST=project.folder)


def test_a_missing_postgresql_does_not_turn_fencing_off(project):
    follow_guide(project)

    assert "ConnectionLost" in shell(project, "from shop.tasks import report; report()", status=1,
                                     PGHOST=project.folder)


def test_a_simple_test_case_marks_its_job_in_the_real_database(project):
    follow_guide(project)
    migrate(project)
    (project.folder / "shop/tests.py").write_text("""if True:
        from unittest.mock import patch
        from django.test import SimpleTestCase
        from .tasks import report

        class Test(SimpleTestCase):
            def test(self):
                with patch("shop.tasks.Report"), patch("shop.tasks.Order"):
                    report()""")
    project.run("django", "test")

    assert project.rows("SELECT key FROM fence.fenced_values WHERE name = 'fence.tick'") == [
        ("report",)]


def test_a_second_copy_of_the_command_stands_by(project):
    def has_written(command):
        return project.rows("SELECT FROM relay WHERE replica = %s", command.process.pid)

    follow_guide(project)
    project.db.execute(CHORES)
    migrate(project)
    first = project.start("django", "relay")
    wait_until(lambda: has_written(first), START_UP)
    # It starts during an outage, as after a supervisor's restart. A socket's path must be short.
    second = project.start("django", "relay", PGHOST="/proc/self/cwd/sockets")
    wait_until(lambda: "No such file" in second.said(), START_UP)
    (project.folder / "sockets").symlink_to(project.server.folder)
    wait_until(lambda: len(project.rows("TABLE fence.fence_candidates")) == 2, START_UP)
    assert not has_written(second)
    project.db.execute("SELECT fence.fence_depose('shop', 'relay')")

    assert first.process.wait(START_UP) == 1 and "Refused" in first.said()
    wait_until(lambda: has_written(second))


@pytest.mark.expects_in_log("fence terminated process")
@pytest.mark.parametrize("atomic", [False, True], ids=["autocommit", "atomic"])
def test_a_frozen_worker_stores_nothing_more_and_names_the_new_owner(project, atomic):
    follow_guide(project)
    migrate(project)
    project.take_lease_from_environment()
    if atomic:
        project.edit("def settle", "@transaction.atomic\ndef settle")
    project.db.execute("INSERT INTO shop_order VALUES (1, false)")

    first = start_worker(project, "first", LEASE="4s")
    second = start_worker(project, "second", LEASE="1h")
    settle(project, "first", 1)
    os.kill(frozen := project.wait_for_quote(), signal.SIGSTOP)
    wait_until(lambda: not project.rows("TABLE fence.fence_leases"))
    settle(project, "second", 1)
    project.answer_quote(successor := project.wait_for_quote(), 150)
    second.wait_until_it_says("succeeded")
    os.kill(frozen, signal.SIGCONT)
    project.answer_quote(frozen, 100)
    wait_until(lambda: "succeeded" in first.said() or "Refused: " in first.said())

    assert project.rows("SELECT cents FROM shop_invoice") == [(150,)]
    *_, error = (line for line in first.said().splitlines() if "Refused: " in line)
    assert transcript.shows(blocks("django", "text")[0].strip(), error)
    assert f"went to {socket.gethostname()}:{successor} " in error


def test_the_children_of_a_connected_session_own_their_keys_and_retry_a_busy_one(project):
    follow_guide(project)
    migrate(project)
    project.edit("default_retry_delay=10", "default_retry_delay=0.1")
    with (project.folder / "shop/tasks.py").open("a") as file:
        file.write("held = session.acquire('parents', 1)\n")
    project.db.execute("""INSERT INTO shop_order VALUES (1, false), (2, false);
                          SELECT fence.fence_protect('shop_invoice', 'orders', '["order_id"]')""")

    worker = start_worker(project, "all", children=3)
    settle(project, "all", 1)
    settle(project, "all", 2)
    children = project.wait_for_quote(), project.wait_for_quote()
    settle(project, "all", 1)
    worker.wait_until_it_says("Retry in 0.1s: Contended")
    assert set(project.rows("SELECT namespace, split_part(label, ':', 2)::int"
                            " FROM fence.fence_candidates")) >= {
        ("parents", worker.process.pid), *(("orders", child) for child in children)}
    for child in children:
        project.answer_quote(child, 100)

    wait_until(lambda: worker.said().count("succeeded") == 2)
    deliver(project)
    wait_until(lambda: worker.said().count("succeeded") == 3)
    assert project.rows("SELECT settled FROM shop_order") == [(True,), (True,)]
    check_sweep("docs/guide/django.md", "orders", project.db)


def test_celery_repeats_a_task_through_an_outage(project):
    follow_guide(project)
    migrate(project)
    project.edit("default_retry_delay=10", "default_retry_delay=0.1")
    project.db.execute("INSERT INTO shop_order VALUES (1, false)")
    worker = start_worker(project, "all")
    settle(project, "all", 1)
    child = project.wait_for_quote()

    project.server.stop()
    try:
        project.answer_quote(child, 100)
        worker.wait_until_it_says("Retry in 0.1s: OperationalError")
        deliver(project)
        worker.wait_until_it_says("Retry in 0.1s: ConnectionLost")
    finally:
        project.server.start()
    project.server.sql("SELECT fence.fence_depose('orders', 1)", project.database)
    project.quotes.pop().unlink()
    deliver(project)
    project.answer_quote(project.wait_for_quote(), 150)

    worker.wait_until_it_says("succeeded")
    assert project.server.sql("SELECT cents FROM shop_invoice", project.database) == "150"
