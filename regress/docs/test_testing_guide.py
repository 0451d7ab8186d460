"""The snippets of docs/guide/testing.md. packages/test_container.py lints the workflow."""
import re
import subprocess
import sys

import node_modules
import pytest
import transcript
from docs import psql_session
from manual import statements
from program import LONGEST
from sql_edition import INSTALLER

pytestmark = pytest.mark.long

SNIPPETS = dict(transcript.BLOCK.findall((transcript.TOP / "docs/guide/testing.md").read_text()))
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
        for sql in "SELECT fence.fence_test_reset()", table:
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
