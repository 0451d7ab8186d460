"""docs/guide/nestjs.md and fastify.md as printed, in strict TypeScript, on the SQL edition.

test_replicas.py runs their handles. Both guides link to the set-up for tests in node.md."""
import contextlib
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

import pytest
import readme_leader
import transcript
from commands import run
from docs.guide_project import CHORES, PROJECTS, START_UP, blocks, protection
from docs.node_project import NODE_GUIDES, NodeProject, compile_package, new_package
from docs.sweeping import check_sweep
from node_modules import link_frameworks
from program import LONGEST, wait_until
from sql_edition import INSTALLER, SqlServer
from templates import new_database

pytestmark = pytest.mark.long

EACH_GUIDE = pytest.mark.parametrize("guide", NODE_GUIDES)
WITH_PRISMA = pytest.mark.parametrize("guide", ["nestjs"])
IMPORTS = {"pg": "pg from 'pg'",
           "Kysely": "{ Kysely, PostgresDialect } from 'kysely'",
           "Knex": "knex from 'knex'",
           "TypeORM": "{ DataSource } from 'typeorm'",
           "Sequelize": "{ Sequelize } from 'sequelize'",
           "MikroORM": "{ MikroORM } from '@mikro-orm/postgresql'"}


@pytest.fixture(name="project")
def project_after_the_first_step(guide, sql_server, tmp_path_factory):
    with new_database(sql_server) as name:
        with NodeProject(guide, tmp_path_factory, sql_server, name) as project:
            project.db.execute(f"SET ROLE {INSTALLER}; {CHORES};"
                               " CREATE TABLE invoice(order_id int PRIMARY KEY, cents int)")
            yield project


def invoices(project):
    return [order for order, in project.rows("SELECT order_id FROM invoice ORDER BY 1")]


@EACH_GUIDE
def test_a_leader_and_a_job_take_at_most_ten_new_or_changed_lines(guide):
    diffs = "".join(blocks(guide, "diff"))

    assert ".leader(" in diffs and ".every(" in diffs
    assert len(re.findall(r"^\+", diffs, re.M)) <= 10


def test_the_line_for_each_library_compiles_without_a_cast(tmp_path):
    page = (transcript.TOP / "docs/guide/node.md").read_text(encoding="utf-8")
    lines = dict(re.findall(r"^\| (\w+) \| `(.*followOwner.*)` \|$", page, re.M))
    assert list(lines) == list(IMPORTS)
    assert not re.search(r"\b(as|any)\b", str(lines))
    (tmp_path / "lines.ts").write_text(";\n".join([
        "import { followOwner } from 'fencedb'", "declare const entities: string[]",
        *(f"import {names}" for names in IMPORTS.values()), *lines.values()]))

    new_package(tmp_path)
    compile_package(tmp_path)


@EACH_GUIDE
def test_a_busy_order_gets_409_and_a_deposed_request_stores_nothing(project):
    _, post = project.serve("main.js")
    with ThreadPoolExecutor() as threads:
        first = threads.submit(post, "/orders/1/settle")
        pid = project.wait_for_quote()
        assert post("/orders/1/settle") == 409
        project.db.execute("SELECT fence.fence_depose('orders', 1)")
        project.answer_quote(pid, 100)

        assert (first.result(), invoices(project)) == (503, [])
    check_sweep(f"docs/guide/{project.guide}.md", "orders", project.db)


@EACH_GUIDE
def test_the_daily_job_is_repeated_until_it_succeeds_and_has_the_date_of_its_zone(project):
    """The replicas' own zones are 26 hours apart, so their dates always differ."""
    def today():
        return project.rows("SELECT (now() AT TIME ZONE 'Europe/Berlin')::date::text")[0][0]

    project.edit("3_600_000", "100")
    first_day = today()
    failing = project.start("main.js", REPORT="fails", TZ="Etc/GMT+12")
    wait_until(lambda: failing.said().count("the report has failed") > 2, START_UP)
    replicas = [project.start("main.js", TZ=zone) for zone in ("Etc/GMT+12", "Etc/GMT-14")]
    wait_until(lambda: all("running on" in one.said() for one in replicas), START_UP)
    wait_until(lambda: any("sent the report" in one.said() for one in replicas))
    for one in replicas:
        one.process.terminate()
        one.process.wait(LONGEST)

    sent = re.findall(r"sent the report of (\S+)", "".join(one.said() for one in replicas))
    assert sent and len(set(sent)) == len(sent) and set(sent) <= {first_day, today()}


@EACH_GUIDE
def test_the_liveness_check_fails_when_work_is_stuck(project):
    def status():
        with contextlib.closing(HTTPConnection(address, timeout=LONGEST)) as connection:
            connection.request("GET", "/live")
            return connection.getresponse().status

    project.take_lease_from_environment()
    replica = project.start("main.js", LEASE="4s", OUTBOX="hangs")
    wait_until(lambda: "the outbox hangs" in replica.said(), START_UP)
    address = wait_until(lambda: re.search(r"running on http://(\S+) ", replica.said()))[1]
    assert status() == 200

    project.db.execute("SELECT fence.fence_depose('shop', 'relay')")

    wait_until(lambda: status() == 503)


@EACH_GUIDE
@pytest.mark.expects_in_log("not_asserted")
def test_what_escapes_the_hook_is_reported_and_then_refused(project):
    warn, refuse = protection(project.guide, "invoice", "orders", """'["order_id"]'""")
    project.db.execute(warn)
    project.run("contexts.js")
    assert invoices(project) == [1, 2, 3, 4]
    assert project.rows("SELECT FROM fence.fence_protected_settings WHERE warned_at IS NOT NULL")

    project.db.execute(f"DELETE FROM invoice; {refuse}")
    assert "not_asserted" in project.run("contexts.js")
    assert invoices(project) == [1, 2]


@EACH_GUIDE
@pytest.mark.parametrize("hooked", [True, False])
def test_the_unit_test_passes_only_with_the_hook(project, hooked):
    if not hooked:
        project.remove_hook()

    said = project.run("orders.test.js", status=0 if hooked else 1)

    assert ("# pass 2\n" if hooked else "# pass 1\n") in said
    assert invoices(project) == ([1] if hooked else [1, 2])
    assert project.rows("TABLE sweep") == []


def test_the_set_up_keeps_jests_workers_and_tests_apart(tmp_path):
    def jest(*words):
        return run("timeout", "120", "env", "-C", tmp_path, "node", "node_modules/jest/bin/jest.js",
                   "--no-cache", "--maxWorkers=2", "--testTimeout=60000", *words, env={
                       **os.environ, **server.variables(), "PGUSER": INSTALLER,
                       "DATABASE_URL": "postgresql:///test_shop", "TMPDIR": str(tmp_path)})

    link_frameworks(tmp_path)
    guide = transcript.TOP / "docs/guide/node.md"
    setup = readme_leader.save("fence-setup.cjs", tmp_path, guide)
    timers, = re.findall(r"`(jest\.useFakeTimers.*?)`", guide.read_text(encoding="utf-8"))
    (tmp_path / "package.json").write_text('{"jest": {"transform": {}}}')
    for name in "ab":
        shutil.copy(PROJECTS / "jest/report.js", tmp_path / f"{name}.test.js")
    with (tmp_path / "b.test.js").open("a") as file:
        file.write(timers)
    with SqlServer() as server:
        server.create_database("test_shop")
        server.sql(f"ALTER ROLE {INSTALLER} CREATEDB")

        status, said = jest(f"--setupFilesAfterEnv={setup}")
        assert status == 0 and "4 passed, 4 total" in said, said
        assert "1 passed, 4 total" in jest()[1]


@WITH_PRISMA
@pytest.mark.parametrize("returned", [True, False])
def test_the_service_keeps_batches_apart_only_if_it_returns_the_extended_client(project, returned):
    if not returned:
        project.edit("return prismaExtension", "prismaExtension")

    project.run("batches.js")

    assert invoices(project) == ([1] if returned else [1, 2])


@WITH_PRISMA
@pytest.mark.parametrize("pause, hooked, stored", [
    ("between_queries", True, [1]), ("in_transaction", True, []),
    ("in_transaction", False, [1, 2])])
@pytest.mark.expects_in_log("fence terminated process")
def test_a_replica_that_was_frozen_in_a_job_stores_nothing_more(project, pause, hooked, stored):
    """No table is protected. The job writes invoice 1, is frozen, and writes invoice 2."""
    def rows_of(replica, table):
        return len(project.rows(f"SELECT FROM {table} WHERE replica = %s", replica.process.pid))

    project.take_lease_from_environment()
    project.edit(r"waitForLoss\(1000", "waitForLoss(100")
    if not hooked:
        project.remove_hook()
    first = project.start("main.js", LEASE="3s", PAUSE=pause)
    pid = project.wait_for_quote()
    first.freeze()
    second = project.start("main.js", LEASE="1h")
    wait_until(lambda: rows_of(second, "sweep") and rows_of(second, "relay"), 2 * LONGEST)
    relayed = rows_of(first, "relay")

    first.thaw()
    project.answer_quote(pid, 100)
    first.wait_until_it_says("the run has ended")

    assert invoices(project) == stored
    assert not hooked or rows_of(first, "relay") == relayed
    second.process.terminate()
    wait_until(lambda: rows_of(first, "relay") > relayed)  # it has not crashed, and leads again
