"""The manual's sweeps. The tests of the recipes and frameworks sweep after their own programs."""
import re
from contextlib import closing

import psycopg
import pytest
import transcript
from databases import answer, code_of
from docs import psql_session
from docs.examples_database import connect, run
from docs.sweeping import check_sweep
from manual import statements
from pgserver import Server
from places import NOT_ON_SQLITE
from program import wait_until
from scene import Background
from sql_edition import SqlServer
from templates import unique

GUIDE = "docs/guide/sweeping.md"


def cron_job(page):
    text = (transcript.TOP / page).read_text(encoding="utf-8")
    return next(body for _, body in transcript.BLOCK.findall(text) if "cron.schedule" in body)


@pytest.mark.parametrize("engine", ["PostgreSQL", "SQLite"])
def test_a_lock_for_one_transaction(engine, request, tmp_path):
    with closing(connect(engine, request, tmp_path)) as db:
        for _, sql, _ in statements(transcript.TOP / "docs/guide/transaction-locks.md", engine):
            run(db, sql)
        check_sweep(GUIDE, "wallets", db)


def test_both_kinds_of_queue(page_server, tmp_path):
    page = transcript.TOP / "docs/guide/queues.md"
    with page_server.connect() as db:
        for _, sql, _ in statements(page, "PostgreSQL"):
            db.execute(sql)
        handler, = psql_session.sessions(page)
        psql_session.run_python(handler, page_server, tmp_path)
        assert set(db.execute("SELECT key FROM fence.oplog_status")) == {("17",), ("8",)}

        for namespace in "orders", "jobs":
            check_sweep(page, namespace, db)
    assert psql_session.run_python(handler, page_server, tmp_path) == "already stored\n" * 2


@pytest.mark.long(but="SqlServer")
@pytest.mark.parametrize("kind, workers", [
    (Server, "on"), (SqlServer, "off"), pytest.param(Server, "off", marks=pytest.mark.long),
    pytest.param(SqlServer, "on", marks=pytest.mark.long)])
def test_pg_cron_sweeps_the_keys_of_yesterday(kind, workers):
    # Any schedule but @reboot would take up to a minute. Without worker processes, pg_cron cannot
    # start before the restart.
    with kind(conf={"shared_preload_libraries": "pg_cron", "cron.database_name": "fence",
                    "max_worker_processes": 0, "cron.use_background_workers": workers}) as server:
        with server.connect() as db:
            for _, sql, _ in statements(transcript.TOP / GUIDE, "PostgreSQL"):
                db.execute(sql)
            for key in range(300):
                db.execute("SELECT fence.fence_acquire('wallets', %s::text, 0)", [key])
            db.execute("""ALTER TABLE fence_internal.handover DISABLE TRIGGER ALL;
                UPDATE fence_internal.handover
                SET at = at - interval '1 hour' * CASE key WHEN '7' THEN 23 ELSE 25 END;
                ALTER TABLE fence_internal.handover ENABLE TRIGGER ALL""")
        server.sql("CREATE EXTENSION pg_cron; GRANT USAGE ON SCHEMA cron TO sweeper;"
                   " SET ROLE sweeper;" + cron_job(GUIDE) + "RESET ROLE; UPDATE cron.job SET"
                   f" schedule = '@reboot', nodename = '{server.folder}', nodeport = {server.port}")
        server.sql("ALTER SYSTEM SET max_worker_processes = 8")
        server.restart()

        outcome = wait_until(lambda: re.match("succeeded|failed.*", server.sql(
            "SELECT status, return_message FROM cron.job_run_details")))
        assert outcome[0] == "succeeded"
        assert server.sql("SELECT key FROM fence.oplog_status") == "7"


def printed(words):
    return [sql for _, sql, _ in statements(transcript.TOP / GUIDE, "PostgreSQL") if words in sql]


@pytest.fixture(name="application")
def role_that_may_delete_workflows(place, database):
    """Its connection, with only the privileges that the guide names for the loops."""
    role = unique("retention")
    place.server.sql(f"CREATE ROLE {role} LOGIN")
    for sql in printed("CREATE TABLE") + printed("fence_protect"):
        database.rows(sql)
    database.rows(f"GRANT SELECT, DELETE ON workflow TO {role}")
    database.call("fence_grant_writer", role, "workflows")
    with psycopg.connect(place[1], user=role, autocommit=True) as connection:
        yield connection


def store_workflows(database, finished):
    """Workflow 0 is asleep, -1 has finished recently, and the others long ago. Each has an owner
    without a lease. Returns those of 0 and 1, as the arguments of an assertion."""
    with database.connection.transaction():
        database.rows("SELECT fence_override('workflow'), fence_override('step')")
        database.rows("""INSERT INTO workflow SELECT id, now() - interval '1 day' *
                         CASE WHEN id > 0 THEN 31 WHEN id < 0 THEN 29 END
                         FROM generate_series(-1, ?::int) id""", finished)
        database.rows("INSERT INTO step SELECT id, 'begin' FROM workflow")
    for first in range(2, finished + 1, 1000):
        database.rows("SELECT fence_acquire('workflows', id, 0) FROM workflow"
                      " WHERE id - ? BETWEEN 0 AND 999", first)
    owners = [answer(database, "SELECT fence_acquire('workflows', ?, 0)", key) for key in (0, 1)]
    return [(key, int(owner["epoch"]), owner["writer"]) for key, owner in enumerate(owners)]


def refusal_of(database, owner):
    return code_of(database, "SELECT fence_check('workflows', ?, ?, ?)", *owner)


def assert_only_old_workflows_are_gone(database):
    assert database.rows("SELECT id FROM workflow ORDER BY 1") == [(-1,), (0,)]
    assert database.rows("SELECT workflow_id FROM step ORDER BY 1") == [(-1,), (0,)]


SIZES = pytest.mark.parametrize("finished", [3, pytest.param(5000, marks=pytest.mark.long)])


@NOT_ON_SQLITE
@SIZES
def test_retention_deletes_old_rows_and_a_sweep_their_keys(application, database, finished):
    sleeper, former = store_workflows(database, finished)
    assert run(application, "DELETE FROM workflow WHERE id > 0")[0][0] == "ERROR ZF005"
    assert run(application, "SELECT fence.fence_override('workflow')")[0][0] == "ERROR 42501"

    application.execute(printed("DO $$")[0])

    assert_only_old_workflows_are_gone(database)
    assert (refusal_of(database, sleeper), refusal_of(database, former)) == (None, "ZF001")
    after = None
    while after := answer(database, "SELECT fence_sweep('workflows', 0, ?)", after)["next"]:
        pass
    assert database.rows("SELECT key FROM oplog_status") == []
    assert refusal_of(database, sleeper) == "ZF003"


@NOT_ON_SQLITE
@SIZES
def test_retention_with_a_purge_spares_a_sleeping_owner(application, database, finished):
    sleeper, former = store_workflows(database, finished)
    grant, = re.findall("`(GRANT .*fence_purge)`", (transcript.TOP / GUIDE).read_text("utf-8"))
    database.rows(f"{grant} TO {application.info.user}")
    purge, = printed("fence_purge")

    application.execute(printed("DO $$")[1])
    assert run(application, purge) == [[0]]
    counts = list(iter(lambda: run(application, purge.replace("86400000", "0"))[0][0], 0))

    assert sum(counts) == finished
    assert_only_old_workflows_are_gone(database)
    assert database.rows("SELECT key FROM oplog_status") == [("0",)]
    assert refusal_of(database, former) == "ZF003"
    with database.connection.transaction():
        database.rows("SELECT fence_assert('workflows', ?, ?, ?)", *sleeper)
        database.rows("INSERT INTO step VALUES (0, 'approved')")


@pytest.mark.long
@NOT_ON_SQLITE
@pytest.mark.parametrize("loop", [0, 1])
def test_retention_spares_a_row_that_changes_before_its_lock(application, database, loop):
    store_workflows(database, 3)
    with database.connection.transaction():
        database.rows("SELECT fence_lock('workflows', 2, 60000)")
        database.rows("UPDATE workflow SET finished_at = now() WHERE id = 2")
        retention = Background(application.execute, printed("DO $$")[loop])
        # The loop has selected its batch once it holds key 1.
        wait_until(lambda: database.rows("SELECT 1 FROM pg_locks WHERE locktype = 'advisory'"
                                         " AND pid = ?", application.info.backend_pid))

    assert retention.get() and not retention.error
    assert database.rows("SELECT id FROM workflow WHERE id > 0") == [(2,)]
    assert "2" in [key for key, in database.rows("SELECT key FROM oplog_status")]
