"""docs/guide/fastapi.md as printed, on the SQL edition. test_replicas.py runs its handles."""
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest
from docs.guide_project import CHORES, Project, protection
from docs.sweeping import check_sweep
from program import wait_until
from sql_edition import INSTALLER
from templates import copy_database, new_database

pytestmark = [pytest.mark.long, pytest.mark.also_oldest]

WARNING = "ended in another context"
INVOICE = "CREATE TABLE invoice(order_id int PRIMARY KEY, cents int)"


@pytest.fixture(name="project")
def project_after_the_first_step(sql_server, tmp_path):
    with new_database(sql_server) as name:
        with Project("fastapi", tmp_path, sql_server, name) as project:
            project.db.execute(f"SET ROLE {INSTALLER}; {CHORES}; {INVOICE}")
            project.follow_guide()
            yield project


def serve(project, app):
    return project.serve("uvicorn", app, "--host=127.0.0.1", "--port=0")


def run_tests(project, *words, **options):
    return project.run("pytest", *words, user=INSTALLER, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1",
                       PYTEST_XDIST_WORKER="", **options)


def test_a_busy_order_gets_409_and_a_deposed_request_stores_nothing(project):
    _, post = serve(project, "main:app")
    with ThreadPoolExecutor() as threads:
        first = threads.submit(post, "/orders/1/settle")
        pid = project.wait_for_quote()
        assert post("/orders/1/settle") == 409
        project.db.execute("SELECT fence.fence_depose('orders', 1)")
        project.answer_quote(pid, 100)

        assert (first.result(), project.rows("TABLE invoice")) == (503, [])


@pytest.mark.parametrize("theirs, status, stored", [(0, 200, 1), (100, 409, 100)])
def test_an_object_of_a_dependency_gets_409_if_its_row_has_changed(project, theirs, status, stored):
    project.db.execute("INSERT INTO invoice VALUES (1, 0)")
    _, post = serve(project, "contexts:app")
    with ThreadPoolExecutor() as threads:
        request = threads.submit(post, "/add/1")
        pid = project.wait_for_quote()
        project.db.execute("UPDATE invoice SET cents = %s", [theirs])
        project.answer_quote(pid, 0)

        assert (request.result(), project.rows("TABLE invoice")) == (status, [(1, stored)])


@pytest.mark.expects_in_log("not_asserted")
def test_what_escapes_the_hook_is_reported_and_then_refused(project):
    def has_reported():
        return project.rows("SELECT warned_at FROM fence.fence_protected_settings") != [(None,)]

    warn, refuse = protection("fastapi", "invoice", "orders", """'["order_id"]'""")
    server, post = serve(project, "contexts:app")
    project.db.execute(warn)
    assert post("/async-dependency/1") == post("/late-commit/2") == 200
    wait_until(lambda: not project.rows("SELECT FROM fence.fence_leases WHERE namespace = %s",
                                        "orders"))
    assert not has_reported() and WARNING not in server.said()

    assert post("/sync-dependency/3") == 200
    server.wait_until_it_says(WARNING)
    assert has_reported()

    project.db.execute(refuse)
    assert post("/background/4") == 200
    server.wait_until_it_says("not_asserted")
    assert post("/sync-dependency/5") == 500
    assert project.rows("SELECT order_id FROM invoice ORDER BY 1") == [(1,), (2,), (3,)]
    check_sweep("docs/guide/fastapi.md", "orders", project.db)


@pytest.mark.parametrize("scope, status", [("request", 409), ("function", 200)])
def test_a_refresh_keeps_the_key_until_its_dependency_ends(project, scope, status):
    _, post = serve(project, "contexts:app")

    assert post(f"/refresh-in-{scope}/1") == 200
    assert post(f"/refresh-in-{scope}/1") == status


@pytest.mark.expects_in_log("fence terminated process")
@pytest.mark.parametrize("commits, status", [(False, 503), (True, 200)])
def test_a_loop_needs_a_commit_in_a_block_that_only_reads(project, commits, status):
    _, post = serve(project, "contexts:app")
    with ThreadPoolExecutor() as threads:
        loop = threads.submit(post, f"/loop?commits={commits}")
        pid = project.wait_for_quote()
        project.db.execute("SELECT fence.fence_depose('orders', 1)")
        project.answer_quote(pid, 100)

        assert loop.result() == status


def test_the_daily_job_skips_its_second_call(project):
    (project.folder / "twice.py").write_text("""if True:
        import asyncio
        from daily import keys, remind

        async def main():
            async with keys:
                await remind()
                await remind()

        asyncio.run(main())""")
    project.run("twice")

    assert project.rows("SELECT count(*) FROM sweep") == [(1,)]


@pytest.mark.parametrize("hooked", [True, False])
def test_the_unit_test_passes_only_with_the_hook(project, hooked):
    if not hooked:
        project.remove_hook()

    said = run_tests(project, status=0 if hooked else 1,
                     DATABASE_URL=f"postgresql+psycopg:///{project.database}")

    assert ("2 passed" if hooked else "1 failed, 1 passed") in said
    assert len(project.rows("TABLE invoice")) == (1 if hooked else 2)


def test_the_unit_tests_pass_in_parallel_on_copies_of_the_database(project, sql_server):
    project.db.close()
    with ExitStack() as copies:
        for name in f"{project.database}_gw0", f"{project.database}_gw1":
            copy_database(sql_server, project.database, name)
            copies.callback(sql_server.sql, f"DROP DATABASE {name} WITH (FORCE)", "postgres")

        assert "4 passed" in run_tests(project, "-p", "xdist", "-n", "2", "--dist=each")


def test_the_unit_tests_pass_on_sqlite(project):
    with closing(sqlite3.connect(project.folder / "shop.db")) as db:
        db.execute(INVOICE)

    assert "1 passed, 1 skipped" in run_tests(project, DATABASE_URL="sqlite+aiosqlite:///shop.db",
                                              PGHOST=project.folder)
