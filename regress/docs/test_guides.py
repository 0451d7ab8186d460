"""The programs that the guides ask their reader to save and run."""
import re
import subprocess
import sys

import node_modules
import pytest
import transcript
import variant
from program import LONGEST, wait_until
from test_sql_examples import statements

pytestmark = pytest.mark.slow

GUIDES = transcript.TOP / "docs/guide"


def blocks(page, language):
    return [body for found, body in transcript.BLOCK.findall(page.read_text(encoding="utf-8"))
            if found == language]


@pytest.mark.parametrize("page, name, most_lines, last_words", [
    ("docs/guide/leases.md", "leader.py", 20, "no longer leading: (ZF001|57P01|connection lost)"),
    # These end silently, or with the refusal if they were paused in a transaction.
    ("README.md", "leader.py", 10, r"\A\Z|Refused"),
    ("README.md", "leader.js", 12, r"\A\Z|Refused")])
def test_a_paused_leader_is_replaced_and_stops(page_server, start, tmp_path, page, name, most_lines,
                                               last_words):
    page, program = transcript.TOP / page, tmp_path / name
    source, = (body for _, body in transcript.BLOCK.findall(page.read_text(encoding="utf-8"))
               if body.split()[1:2] == [name])
    assert source.count("\n") <= most_lines
    program.write_text(source)
    if name.endswith(".js"):
        node_modules.link_modules(tmp_path)
    command = ["node" if name.endswith(".js") else sys.executable, program]
    environment = {**page_server.variables(), **transcript.packages()}
    with page_server.connect() as db:
        for _, sql, _ in statements(page, "PostgreSQL")[:2]:
            db.execute(sql)

        def epochs():
            return db.execute("SELECT string_agg(epoch::text, '' ORDER BY at) FROM tick").fetchone()

        first = start(*command, environment=environment)
        wait_until(lambda: epochs()[0])
        first.freeze()
        start(*command, environment=environment)
        wait_until(lambda: "2" in epochs()[0])
        first.thaw()
        first.process.wait(LONGEST)

        assert re.search(last_words, first.said())
        assert re.fullmatch("1+2+", epochs()[0])


def test_the_first_cpp_program_builds_and_runs(tmp_path):
    page = GUIDES / "cpp.md"
    (tmp_path / "build").symlink_to(variant.built(""))
    (tmp_path / "hello.cc").write_text(blocks(page, "cpp")[0])
    session, = blocks(page, "console")
    script = "".join(re.findall(r"^\$ (.*\n)", session, re.M))

    printed = subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, text=True, timeout=120)

    assert printed == re.sub(r"^\$ .*\n", "", session, flags=re.M)
