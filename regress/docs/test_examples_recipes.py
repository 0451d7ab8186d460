"""examples/recipes: a frozen worker overwrites its successor's invoice, unless Fence is on."""
import importlib.util
import sys

import psycopg
import pytest
import variant
from node_modules import node_path
from program import LONGEST, wait_until

pytestmark = pytest.mark.examples

RECIPES = variant.TOP / "examples/recipes"
both_ways = pytest.mark.parametrize("fence, cents", [("off", 100), ("on", 150)])


@pytest.fixture(name="db")
def connection(page_server):
    with page_server.connect() as db:
        yield db


def finish(program):
    assert program.process.wait(LONGEST) == 0
    return program.said()


def freeze_after_its_read(db, start_worker):
    """Returns a frozen worker that has read 100 cents. The customer then spends 50 more."""
    with db.transaction():
        db.execute("LOCK purchase")
        worker = start_worker()
        reader = wait_until(lambda: db.execute(
            "SELECT pid FROM pg_locks WHERE relation = 'purchase'::regclass AND NOT granted"
        ).fetchone())
        worker.freeze()
    wait_until(lambda: db.execute(
        "SELECT 1 FROM pg_stat_activity WHERE pid = %s AND state <> 'active'", reader).fetchone())
    db.execute("INSERT INTO purchase(customer, cents) VALUES (7, 50)")
    return worker


@both_ways
def test_pg_boss(db, page_server, start, fence, cents):
    def node(name):
        return start("node", RECIPES / "pg_boss" / name, environment={
            **page_server.variables(), "NODE_PATH": node_path(), "FENCE": fence})

    finish(node("setup.js"))
    first = freeze_after_its_read(db, lambda: node("worker.js"))
    # Instead of waiting 15 minutes for pg-boss to find that the job has timed out.
    db.execute("UPDATE pgboss.job SET started_on = started_on - expire_in WHERE name = 'invoices'")
    node("worker.js").wait_until_it_says("delivery 2 billed 150")
    first.thaw()

    first.wait_until_it_says("delivery 1 " + ("failed: ZF001" if fence == "on" else "billed 100"))
    assert db.execute("SELECT cents FROM invoice").fetchall() == [(cents,)]


@both_ways
def test_sqlalchemy_and_alembic(db, page_server, start, fence, cents):
    if not all(map(importlib.util.find_spec, ("alembic", "psycopg2"))):
        pytest.skip("Alembic or psycopg2 is not installed; run `scripts/deps drivers`")
    folder = RECIPES / "sqlalchemy_alembic"

    def python(*words):
        return start(sys.executable, *words,
                     environment={**page_server.variables(), "FENCE": fence})

    finish(python("-m", "alembic", "-c", folder / "alembic.ini", "upgrade", "1"))
    with db.transaction():
        db.execute("SELECT fence.fence_acquire('invoices', 7, 0)")
        db.execute("INSERT INTO invoice VALUES (7, 0.25)")
    finish(python("-m", "alembic", "-c", folder / "alembic.ini", "upgrade", "head"))
    assert db.execute("SELECT * FROM invoice").fetchall() == [(7, 25)]
    if fence == "on":
        with pytest.raises(psycopg.Error, match="not_asserted"):
            db.execute("DELETE FROM invoice")

    db.execute("INSERT INTO purchase(customer, cents) VALUES (7, 100)")
    first = freeze_after_its_read(db, lambda: python(folder / "bill.py", 7))
    assert finish(python(folder / "bill.py", 7)) == "billed 150\n"
    first.thaw()

    assert finish(first) == ("superseded by a later run\n" if fence == "on" else "billed 100\n")
    assert db.execute("SELECT * FROM invoice").fetchall() == [(7, cents)]
