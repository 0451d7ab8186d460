"""Each scheduling recipe of the manual repeats a run that hangs, fails or loses its host.

The recipes run as printed, except for their times. A trigger holds the first run in its write."""
import contextlib
import functools
import re
import sys
import time
from pathlib import Path
from typing import NamedTuple

import pytest
import transcript
import variant
from commands import succeed
from docs.examples_database import connect, run
from manual import ENGINES, WRITERS, statements
from pgserver import Server
from program import wait_until
from sql_edition import INSTALLER, SqlServer

GUIDE = transcript.TOP / "docs/guide/scheduled.md"
BILLING = transcript.TOP / "examples/recipes/scheduled_job"
HOUR_MS, LEASE_S = 3000, 3
ONE_REPORT_A_DAY = "SELECT count(*) > 0 AND count(*) = count(DISTINCT due) FROM report"
TRAP = """CREATE SEQUENCE attempt;
    CREATE FUNCTION trap() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
      IF nextval('attempt') = 1 THEN
        PERFORM pg_advisory_xact_lock(1);
        RAISE 'the first run fails';
      END IF;
      RETURN NULL;
    END $$;
    CREATE TRIGGER trap AFTER INSERT OR UPDATE ON {} FOR EACH ROW EXECUTE FUNCTION trap()"""
TRAPPED = "SELECT 1 FROM attempt WHERE is_called"


def block(text, page=GUIDE):
    """The page's first block that has this text."""
    return next(body for _, body in transcript.BLOCK.findall(page.read_text(encoding="utf-8"))
                if text in body)


def replaced(text, old, new):
    assert old in text
    return text.replace(old, new)


def scaled(text, fault):
    """Shortens only the times that must pass, so that a busy machine trips no other limit. All
    shrink alike, because a wait that ends before the limit repeats nothing."""
    if fault == "hangs":
        text = re.sub(r"\b(\d+)(h|min)\b", lambda found: "%dms" % (
            int(found[1]) * HOUR_MS / (1 if found[2] == "h" else 60)), text)
    if fault != "fails":
        text = text.replace("fence run", f"fence run --lease {LEASE_S}s")
        text = re.sub(r"(Session\S*\(psycopg.connect)", rf"\1, lease={LEASE_S}", text)
    return text


@contextlib.contextmanager
def trap(server, table="report"):
    """Gives a function that makes the trapped run fail. Until then, it hangs."""
    with contextlib.closing(server.connect()) as db:
        db.execute(TRAP.format(table))
        db.execute("SELECT pg_advisory_lock(1)")
        yield lambda: db.execute("SELECT pg_advisory_unlock(1)")


class Recipe(NamedTuple):
    files: dict[str, str]  # the first is started
    set_up: str = "CREATE TABLE report(due timestamptz)"
    table: str = "report"
    done_once: str = ONE_REPORT_A_DAY
    arguments: tuple[str, ...] = ()


def crontab():
    # The date is fixed, because the test may run at midnight.
    variable, entry = block("fence run").splitlines()
    command = replaced(f"env {variable} {entry.split(maxsplit=5)[5]}", "date -I",
                       "date -I -d 2027-01-31")
    return Recipe({
        "line.sh": replaced(command, "postgresql://db.example.com/app", "postgresql:///fence"),
        "make-report": "#!/bin/sh\nexec psql -Xc \"INSERT INTO report VALUES ('epoch')\"\n"})


def program():
    return Recipe({"nightly.py": block("def report")}, block("CREATE TABLE report"))


def apscheduler():
    scheduler = re.sub(r"hour=[^,]+", "second='*'", block("# scheduler.py"))
    return program()._replace(files={
        "scheduler.py": "import logging; logging.basicConfig(level='INFO')\n" + scheduler,
        **program().files})


def billing():
    return Recipe({"charge.py": (BILLING / "charge.py").read_text()},
                  (BILLING / "setup.sql").read_text(), "account", "SELECT cents = 900 FROM account",
                  ("2030-01-01",))


@pytest.fixture(name="deploy")
def deployer(page_server, start, tmp_path, monkeypatch):
    def deploy(recipe, fault):
        """Returns a function that starts a host."""
        page_server.sql(recipe.set_up)
        for name, text in recipe.files.items():
            Path(name).write_text(scaled(text, fault), encoding="utf-8")
            Path(name).chmod(0o755)
        main = next(iter(recipe.files))
        # With exec, a kill reaches `fence run` and not only its shell.
        command = (["sh", "-c", "exec " + Path(main).read_text(encoding="utf-8")]
                   if main.endswith(".sh") else [sys.executable, main, *recipe.arguments])
        return functools.partial(start, *command, environment=variables)

    variables = {**page_server.variables(), **transcript.packages(),
                 "PATH": f"{variant.built('client')}:{page_server.bindir}:/usr/bin:/bin"}
    monkeypatch.chdir(tmp_path)
    return deploy


def has_succeeded(host):
    """APScheduler never exits."""
    assert host.process.poll() in (None, 0), host.said()
    return host.process.poll() == 0 or "executed successfully" in host.said()


@pytest.mark.parametrize("make, fault", [
    pytest.param(make, fault, id=f"{make.__name__}-{fault}",
                 marks={(crontab, "hangs"): [], (apscheduler, "fails"): []}
                 .get((make, fault), pytest.mark.long))
    for make in (crontab, program, apscheduler, billing)
    for fault in ("hangs", "fails", "is killed")])
def test_one_of_two_other_hosts_repeats_the_run(page_server, deploy, make, fault):
    recipe = make()
    start_host = deploy(recipe, fault)
    with trap(page_server, recipe.table) as fail:
        first = start_host()
        wait_until(lambda: page_server.sql(TRAPPED))
        others = start_host(), start_host()
        if fault != "hangs":
            wait_until(lambda: page_server.sql(
                "SELECT 1 FROM fence.fence_leases WHERE waiters > 1"))
            if fault == "is killed":
                first.kill()
            fail()

        wait_until(lambda: all(map(has_succeeded, others)))
        assert page_server.sql(recipe.done_once) == "t"
        if fault != "is killed":
            cause = "the first run fails" if fault == "fails" else "max.hold|statement timeout"
            wait_until(lambda: re.search(cause, first.said()))


@pytest.mark.long
@pytest.mark.parametrize("make, name, write", [
    (program, "nightly.py", "db.execute("), (apscheduler, "nightly.py", "db.execute("),
    (billing, "charge.py", "db.cursor(")], ids=["program", "apscheduler", "billing"])
def test_a_run_that_hangs_between_statements_is_repeated(page_server, deploy, make, name, write):
    """APScheduler needs no second host for that."""
    recipe = make()
    recipe.files[name] = """import os, time
def hang_once():
    if not os.path.exists("hung"):
        os.mkdir("hung")
        time.sleep(3600)
""" + replaced(recipe.files[name], write, "hang_once(); " + write)
    start_host = deploy(recipe, "hangs")
    first = start_host()
    wait_until(Path("hung").exists)
    successor = first if make is apscheduler else start_host()

    wait_until(lambda: has_succeeded(successor))
    assert page_server.sql(recipe.done_once) == "t"


@pytest.mark.parametrize("zone", ["UTC", "Asia/Tokyo"])
def test_the_crontabs_tick_is_the_date_of_its_host_at_every_start(zone):
    tick = re.search(r'--tick "\$\((.*?)\)"', block("fence run"))[1]
    for hour in 3, 23:
        assert succeed("env", f"TZ={zone}", "sh", "-c",
                       f"{tick} -d $(date -Is -d 2027-01-31T{hour}:00)") == "2027-01-31\n"


def next_hour(server):
    """Returns a function that gives how the new run stands. It starts with the server, because any
    other schedule would take up to a minute."""
    last = server.sql("SELECT coalesce(max(runid), 0) FROM cron.job_run_details")
    server.restart()
    return lambda: server.sql(
        f"SELECT status, return_message FROM cron.job_run_details WHERE runid > {last}")


@pytest.mark.long(but="Server")
@pytest.mark.parametrize("kind, workers, fault", [
    pytest.param(kind, workers, fault,
                 marks=[] if (fault, workers) == ("hangs", "on") else pytest.mark.long)
    for kind in (Server, SqlServer) for workers in ("on", "off")
    for fault in ("hangs", "fails", "is killed")])
def test_pg_cron_repeats_the_run_of_the_second_day(kind, workers, fault):
    # pg_cron runs the jobs of @reboot whenever its launcher starts, which is tried each second
    # until the database exists. Without worker processes, it cannot start before the restart.
    with kind(conf={"shared_preload_libraries": "pg_cron", "cron.database_name": "fence",
                    "max_worker_processes": 0, "cron.use_background_workers": workers}) as server:
        install = server.sql if kind is Server else functools.partial(server.sql_as, INSTALLER)
        if kind is SqlServer:
            server.sql(f"ALTER ROLE {INSTALLER} CREATEROLE")
        procedure = block("CREATE PROCEDURE")
        install(block("CREATE TABLE report") + block("CREATE ROLE")
                + replaced(procedure, "now()", "(now() - interval '1 day')"))
        grant, *schedule = block("cron.schedule").splitlines(keepends=True)
        server.sql("CREATE EXTENSION pg_cron;" + grant
                   + re.sub("'.*?'", "'@reboot'", "".join(schedule), count=1)
                   + f"UPDATE cron.job SET nodename = '{server.folder}', nodeport = {server.port}")
        server.sql("ALTER DATABASE fence SET default_transaction_isolation = 'repeatable read'")
        server.sql("ALTER SYSTEM SET max_worker_processes = 8")

        def succeeds():
            outcome = next_hour(server)
            assert wait_until(lambda: re.match("succeeded|failed.*", outcome()))[0] == "succeeded"

        succeeds()
        install(replaced(procedure, "CREATE", "CREATE OR REPLACE"))
        # No session could hold the trap's lock across the restart.
        server.sql(replaced(TRAP.format("report"), "pg_advisory_xact_lock(1)",
                            "pg_sleep(0)" if fault == "fails" else "pg_sleep(3600)"))
        limit = re.search(".*statement_timeout.*", block("CREATE ROLE"))[0]
        install(scaled(limit, fault))
        outcome = next_hour(server)
        runs = block("cron.job_run_details", transcript.TOP / "docs/operations/monitoring.md")
        if fault == "is killed":
            wait_until(lambda: server.sql("SELECT 1 FROM pg_stat_activity"
                                          " WHERE wait_event = 'PgSleep'"))
            wait_until(lambda: "make_report()|running" in server.sql(runs))
            server.sql("CHECKPOINT")  # or the trap would forget this attempt
            server.kill9()
            server.start()
            wait_until(lambda: server.sql("SELECT count(*) FROM report") == "2")
        else:
            wait_until(lambda: outcome().startswith("failed"))
            assert ("statement timeout" if fault == "hangs" else "run fails") in server.sql(runs)
            assert server.sql("SELECT count(*) FROM report") == "1"
            install(limit)
            succeeds()
        succeeds()
        assert server.sql("SELECT count(*), count(DISTINCT due) FROM report") == "2|2"


@pytest.mark.parametrize("engine", ENGINES)
def test_a_success_that_is_old_or_in_the_future_is_overdue(engine, request, tmp_path):
    query, = (sql for _, sql, _ in statements(
        transcript.TOP / "docs/operations/monitoring.md", engine) if "fence.finished" in sql)
    with contextlib.closing(connect(engine, request, tmp_path)) as db:
        now_ms = int(time.time() * 1000)
        for key, hours_ago in {"fresh": 0, "in time": 25, "old": 27, "ahead": -1,
                               "far ahead": -30 * 24}.items():
            owner = f"'cron', '{key}', 1, '{WRITERS['a']}'"
            db.execute(f"SELECT oplog_metadata_upsert({owner})").fetchall()
            for name, value in ("fence.finished", now_ms - hours_ago * 3_600_000), ("note", "text"):
                db.execute(f"SELECT fenced_put_text({owner}, '{name}', '{value}')").fetchall()

        assert sorted(row[1] for row in run(db, query)) == ["ahead", "far ahead", "old"]
