"""The ```sql blocks of the manual return what they show, on both engines.

The blocks of a page run in order on a new database, in autocommit mode. `:a` and `:b` are two
writers. A block that begins with `-- PostgreSQL` or `-- SQLite` runs on that engine only. In any
other block, SQLite gets no prefix `fence.`. Only the reference has Fence in its search_path.
After a statement, each `--> ` gives one row of its result, or `ERROR` and the code that it raises.
`…` matches any text, and a JSON object matches one that has at least those members.
"""
import json
import re
import subprocess
from contextlib import closing

import psycopg
import pytest
import transcript
from docs.examples_database import connect, run
from manual import ENGINES, FOLDER, statements
from places import NOT_ON_SQLITE
from program import LONGEST


def matches(shown, value):
    """Whether a value of the result, or a part of a JSON value, is what the page shows."""
    if isinstance(shown, dict):
        return isinstance(value, dict) and all(
            name in value and matches(member, value[name]) for name, member in shown.items())
    if isinstance(shown, list):
        return (isinstance(value, list) and len(shown) == len(value)
                and all(map(matches, shown, value)))
    if isinstance(shown, str):
        pattern = ".*".join(map(re.escape, shown.split("…")))
        return shown == "…" or isinstance(value, str) and bool(re.fullmatch(pattern, value, re.S))
    return shown == value


def cell_matches(shown, value):
    if isinstance(value, bytes):
        value = value.decode()
    if shown in ("NULL", "true", "false"):
        return value == json.loads(shown.lower())  # True == 1, which SQLite returns
    if shown[:1] in ("{", "["):
        return matches(json.loads(shown), json.loads(value) if isinstance(value, str) else value)
    return matches(shown, str(value))


@pytest.mark.parametrize("page, engine", [
    pytest.param(page, engine, id=f"{page.relative_to(transcript.TOP)}-{engine}")
    for page in transcript.PAGES for engine in ENGINES if statements(page, engine)])
def test_the_results_are_those_shown(page, engine, request, tmp_path):
    search_path = "public,fence" if page.parent == FOLDER else "public"
    with closing(connect(engine, request, tmp_path, search_path)) as db:
        for number, sql, shown in statements(page, engine):
            rows = run(db, sql)
            said = f"{page.name}:{number}: {sql.strip()}\nreturns {rows}"
            if rows and isinstance(rows[0][-1], Exception):
                assert shown == [rows[0][0]], said
            elif shown:
                assert len(rows) == len(shown), said
                for line, row in zip(shown, rows):
                    cells = line.split(" | ")
                    assert len(cells) == len(row) and all(map(cell_matches, cells, row)), said


@pytest.mark.long
@pytest.mark.parametrize("page", [
    pytest.param(page, id=page.name) for page in transcript.PAGES
    if page.parent.name == "guide" and statements(page, "PostgreSQL")])
def test_a_guide_can_be_pasted_into_psql(page, page_server):
    """The reader has other keys already, such as the README's record lock."""
    page_server.sql("SELECT fence.delegation_grant('accounts', '42', gen_random_uuid(), 60000, 0)")
    page_server.sql("SELECT fence.fence_acquire('other', 'key', 60000)")
    pasted = "".join(body for language, body in transcript.BLOCK.findall(page.read_text("utf-8"))
                     if language == "sql" and not body.startswith("-- SQLite"))
    done = subprocess.run(
        [page_server.bindir / "psql", "-X", "-vVERBOSITY=sqlstate", page_server.dsn()],
        input=pasted, capture_output=True, text=True, timeout=LONGEST, check=True)
    assert re.findall(r"ERROR: +(\w+)", done.stderr) == re.findall(r"--> ERROR (\w+)", pasted)


@pytest.mark.parametrize("engine", ENGINES)
def test_cancelling_spares_a_run_that_has_finished(engine, request, tmp_path):
    with closing(connect(engine, request, tmp_path)) as db:
        for _, sql, _ in statements(transcript.TOP / "docs/guide/protect.md", engine):
            if "fence_depose" in sql:
                assert run(db, "SELECT fence_override('run')") == [[None]]
                assert run(db, "UPDATE run SET state = 'done'") == []
            run(db, sql)
            if "SET state = 'cancelled'" in sql:
                assert run(db, "SELECT state FROM run WHERE id = 'r-17'") == [["done"]]
                return
    pytest.fail("the guide cancels no run")


@NOT_ON_SQLITE
def test_each_tenant_has_its_own_keys_and_a_copied_table_needs_protection(place, database):
    def position(words):
        return next(number for number, sql in enumerate(guide) if words in sql)

    page = transcript.TOP / "docs/guide/protect.md"
    guide = [sql for _, sql, _ in statements(page, "PostgreSQL")]
    lock, insert = guide[position("fence_lock")], guide[position("INSERT INTO orders")]
    owner, after_copy = database.connection, position("LIKE") + 1
    for sql in guide[position("CREATE SCHEMA"):after_copy]:
        owner.execute(sql)
    with owner.transaction(force_rollback=True):
        assert run(owner, insert) == []
    owner.execute(guide[after_copy])
    owner.execute("""GRANT USAGE ON SCHEMA acme, globex TO PUBLIC;
                     GRANT ALL ON acme.orders, globex.orders TO PUBLIC""")

    with psycopg.connect(place[1], options="-c search_path=acme") as acme, \
            psycopg.connect(place[1], options="-c search_path=globex") as globex:
        for wrong in "'acme', 7", "'orders', fence.fence_key('globex', 7)":
            globex.execute(f"SELECT fence.fence_lock({wrong})")
            assert run(globex, insert)[0][0] == "ERROR ZF005"
            globex.rollback()
        acme.execute(lock)
        globex.execute(lock)
        assert acme.execute("UPDATE orders SET state = 'paid'").rowcount == 1
        globex.execute(insert)
    assert database.rows("TABLE acme.orders UNION ALL TABLE globex.orders") == [
        (7, "paid"), (7, "new")]
