"""The manual's sweeps. The tests of the recipes and frameworks sweep after their own programs."""
import re
from contextlib import closing

import pytest
import transcript
from docs import psql_session
from docs.examples_database import connect, run
from docs.sweeping import check_sweep
from manual import statements
from pgserver import Server
from program import wait_until
from sql_edition import SqlServer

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
