"""The snippets of docs/guide/testing.md. packages/test_container.py lints the workflow."""
import re
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import node_modules
import pytest
import transcript
from databases import answer, code_of, open_database
from docs import psql_session
from manual import statements
from places import AND_SQL_EDITION
from program import LONGEST
from sql_edition import INSTALLER

pytestmark = pytest.mark.long

GUIDE = transcript.TOP / "docs/guide/testing.md"
SNIPPETS = dict(transcript.BLOCK.findall(GUIDE.read_text()))
TEST_IN_PGLITE = """
    import { db } from './database.mjs';
    const acquire = "SELECT fence_acquire('runs', '1') AS owner";
    const { owner } = (await db.query(acquire)).rows[0];
    await db.query("SELECT fence_depose('runs', '1')");
    console.log((await db.query(acquire)).rows[0].owner.epoch);
    await db.query("SELECT fence_assert('runs', '1', $1, $2)", [owner.epoch, owner.writer])
      .catch((error) => console.log(error.code));
    await db.query('SELECT fence_test_reset()');
    console.log((await db.query(acquire)).rows[0].owner.epoch);
    await db.close();"""


def test_the_printed_test_passes_twice_with_the_printed_privileges(page_server, tmp_path):
    queues = transcript.TOP / "docs/guide/queues.md"
    program, = psql_session.sessions(queues)
    (tmp_path / "quotes.py").write_text(program.text)
    (tmp_path / "test_quotes.py").write_text(SNIPPETS["python"])
    page_server.sql(SNIPPETS["sql"])
    page_server.sql("CREATE DATABASE test_shop TEMPLATE fence OWNER shop_owner", "postgres")
    try:
        table = "".join(sql for _, sql, _ in statements(queues, "PostgreSQL")[:2])
        override = "".join(sql for _, sql, _ in statements(GUIDE, "PostgreSQL")[1:3])
        for sql in "SELECT fence.fence_test_reset()", table, f"{override} TRUNCATE quote; COMMIT":
            page_server.sql(f"SET SESSION AUTHORIZATION shop_owner; {sql}", "test_shop")
        variables = {**page_server.environment(), **transcript.packages(),
                     "PGUSER": "shop_owner", "PGDATABASE": "test_shop"}
        for _ in range(2):
            subprocess.run([sys.executable, "-m", "pytest", "-q", "test_quotes.py"], cwd=tmp_path,
                           env=variables, timeout=LONGEST, check=True)
    finally:
        page_server.sql("DROP DATABASE test_shop WITH (FORCE)", "postgres")


def test_the_step_of_the_workflow_installs_the_sql_edition(sql_server):
    [step] = re.findall(r"- run: (.*)", SNIPPETS["yaml"])
    with sql_server.database(install=False) as name:
        variables = {**sql_server.environment(), "PGUSER": INSTALLER, "PGDATABASE": name}
        subprocess.run(["sh", "-c", step], cwd=transcript.TOP, env=variables, check=True)
        assert sql_server.sql("SELECT fence.fence_acquire('n', 'k') ->> 'epoch'", name) == "1"


def test_pglite_refuses_a_superseded_owner_and_can_be_reset(tmp_path):
    node_modules.link_modules(tmp_path)
    (tmp_path / "database.mjs").write_text(SNIPPETS["js"])
    (tmp_path / "test.mjs").write_text(TEST_IN_PGLITE)
    printed = subprocess.check_output(["node", "test.mjs"], cwd=tmp_path, text=True)
    assert printed.split() == ["2", "ZF001", "1"]


@AND_SQL_EDITION
def test_a_fixture_empties_every_table_but_those_of_fence(place, database, request):
    engine = "SQLite" if database.is_sqlite else "PostgreSQL"
    tables, begin, override, commit = [sql for _, sql, _ in statements(GUIDE, engine)][:4]
    if database.is_sqlite:  # The reset accepts only a file that is named for tests.
        path = str(Path(place[1]).with_name("test_shop.db"))
        database.close()
        place = "sqlite", str(Path(place[1]).rename(path)), place[2]
        database = open_database(place)
        request.addfinalizer(database.close)
    database.rows("CREATE TABLE quote(id bigint NOT NULL)")
    database.rows("CREATE TABLE fences(id bigint)")
    database.rows("""SELECT fence_protect('quote', 'orders', '["id"]')""")

    for _ in range(2):
        with closing(open_database(place)) as test:
            assert code_of(test, "INSERT INTO quote VALUES (17)") == "ZF005"
            test.rows("BEGIN")
            assert answer(test, "SELECT fence_acquire('orders', 17, 60000)")["epoch"] == "1"
            for sql in "INSERT INTO quote VALUES (17)", "INSERT INTO fences VALUES (1)", "COMMIT":
                test.rows(sql)

        names = [name for name, in database.connection.execute(tables)]
        database.rows(begin)
        database.rows(override)
        for name in names:
            database.rows(f"{'DELETE FROM' if database.is_sqlite else 'TRUNCATE'} {name}")
        database.rows(commit)
        database.call("fence_test_reset")

        assert database.rows("SELECT * FROM quote UNION ALL SELECT * FROM fences") == []
