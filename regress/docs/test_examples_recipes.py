"""examples/recipes: a frozen worker overwrites what was stored meanwhile, unless Fence is on."""
import functools
import random
import re
import sys
import time

import psycopg
import pytest
import transcript
from docs.guide_project import START_UP
from docs.recipes import PAGE, RECIPES, behind_router, finish
from docs.sweeping import check_sweep
from go_programs import application
from node_modules import node_path
from program import LONGEST, wait_until

pytestmark = pytest.mark.long

CHECKPOINTS = "checkpoints", "checkpoint_blobs", "checkpoint_writes"
EXPIRE_JOB = "UPDATE pgboss.job SET started_on = started_on - expire_seconds * interval '1 s'"
SPEND_50 = "INSERT INTO purchase(customer, cents) VALUES (7, 50)"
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
    def run(name, *words, port=page_server.port, **options):
        variables = {**page_server.variables(), **transcript.packages(), "FENCE": fence,
                     "PGPORT": str(port),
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
    off("js"), ("on", "js"), ("on", "py")])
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


@pytest.mark.parametrize("fence", ["on"])
def test_langgraph_waits_for_its_key_through_a_restart(page_server, run):
    finish(run("langgraph/agent.py", "--setup"))
    page_server.sql("SELECT fence.fence_acquire('threads', 'trip', 60000)")
    agent = run("langgraph/agent.py", "trip", "Book it", takes_orders=True)
    agent.order("Booked")
    wait_until(lambda: page_server.sql("SELECT 1 FROM fence.fence_leases WHERE waiters = 1"),
               START_UP)
    page_server.restart()
    page_server.sql("SELECT fence.fence_depose('threads', 'trip')")

    assert finish(agent) == "Book it | Booked"


@both_ways
def test_pg_boss(db, run, fence, cents):
    finish(run("pg_boss/setup.js"))
    first = freeze_after_its_read(db, lambda: run("pg_boss/worker.js"))
    db.execute(SPEND_50)
    # Instead of waiting 15 minutes for pg-boss to find that the job has timed out.
    db.execute(EXPIRE_JOB)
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


@pytest.mark.parametrize("fence", ["on"])
def test_pg_boss_outlives_a_job_that_fails_in_an_outage(page_server, db, run):
    finish(run("pg_boss/setup.js"))
    worker = freeze_after_its_read(db, lambda: run("pg_boss/worker.js"))
    page_server.stop()
    worker.thaw()
    try:
        worker.wait_until_it_says("failed:")  # Nor can pg-boss record that failure.
    finally:
        page_server.start()
    page_server.sql(EXPIRE_JOB)
    page_server.sql("SELECT fence.fence_depose(namespace, key) FROM fence.fence_leases")

    worker.wait_until_it_says("billed 100")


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


@pytest.mark.parametrize("fence", ["on"])
def test_river_workers_start_together_on_a_new_database(run):
    finish(run("river/setup.sql"))
    for worker in [run("river/worker.go") for _ in range(4)]:
        worker.wait_until_it_says("working")


@pytest.mark.parametrize("fence", ["on"])
def test_behind_a_router_river_sees_an_earlier_attempts_row(page_server, db, run):
    finish(run("river/setup.sql"))
    (migrating := run("river/worker.go")).wait_until_it_says("working")
    migrating.kill()
    with behind_router(page_server) as router:
        with db.transaction():
            db.execute("SELECT fence.fence_lock('charges', 1)")
            db.execute("INSERT INTO charge VALUES (1, 'ada')")
        run("river/worker.go", "ada", port=router.port)
        wait_until(lambda: page_server.sql("SELECT 1 FROM river_job WHERE state = 'completed'"))
    assert db.execute("TABLE charge").fetchall() == [(1, "ada")]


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


@both_ways
@pytest.mark.also_oldest
def test_sqlalchemy_and_alembic(db, run, fence, cents):
    finish(run("sqlalchemy_alembic/alembic.ini", "upgrade", "1"))
    with db.transaction():
        db.execute("SELECT fence.fence_acquire('invoices', 7, 0)")
        db.execute("INSERT INTO invoice VALUES (7, 0.25)")
    finish(run("sqlalchemy_alembic/alembic.ini", "upgrade", "head"))
    assert db.execute("SELECT * FROM invoice").fetchall() == [(7, 25)]

    db.execute("INSERT INTO purchase(customer, cents) VALUES (7, 100)")
    assert bill_beside_a_frozen_run(
        db, lambda: run("sqlalchemy_alembic/bill.py", 7), fence) == [(7, cents)]


@pytest.mark.parametrize("fence, fees", [off(2), ("on", 1)])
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


@pytest.mark.parametrize("fence", ["on"])
@pytest.mark.parametrize("setup, program", [
    ("drizzle/setup.sql", "drizzle/bill.js"), ("gorm/setup.sql", "gorm/bill.go"),
    ("sqlalchemy_alembic/alembic.ini upgrade head", "sqlalchemy_alembic/bill.py")],
    ids=["drizzle", "gorm", "sqlalchemy"])
def test_behind_a_router_an_invoice_has_the_latest_purchase(page_server, db, run, setup, program):
    finish(run(*setup.split()))
    db.execute("DELETE FROM purchase; INSERT INTO purchase(customer, cents) VALUES (7, 100)")
    with behind_router(page_server) as router:
        db.execute(SPEND_50)
        assert finish(run(program, 7, port=router.port)) == "billed 150"


@pytest.mark.parametrize("fence", ["on"])
def test_behind_a_router_a_job_charges_the_latest_fee(page_server, db, run):
    finish(run("scheduled_job/setup.sql"))
    with behind_router(page_server) as router:
        db.execute("UPDATE plan SET daily_cents = 1")
        assert finish(run("scheduled_job/charge.py", "2030-01-01", port=router.port)) == "charged"
    assert db.execute("SELECT cents FROM account").fetchall() == [(999,)]


@pytest.mark.parametrize("fence, setup, language", [
    ("on", "setup.js", "js"),
    ("on", "agent.py --setup", "py")])
def test_behind_a_router_langgraph_loses_no_turn(page_server, run, setup, language):
    assert run(*f"langgraph/{setup}".split()).process.wait(4 * LONGEST) == 0
    with behind_router(page_server) as router:
        for message, answer in ("Book it", "Booked"), ("Thanks", "Bye"):
            agent = run(f"langgraph/agent.{language}", "trip", message, port=router.port,
                        takes_orders=True)
            agent.order(answer)
            conversation = finish(agent)
    assert conversation == "Book it | Booked | Thanks | Bye"
