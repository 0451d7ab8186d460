"""The programs that the guides ask their reader to save and run."""
import re
import subprocess
import sys

import pytest
import readme_leader
import transcript
import variant
from program import LONGEST, wait_until

pytestmark = pytest.mark.long

GUIDES = transcript.TOP / "docs/guide"


def blocks(page, language):
    return [body for found, body in transcript.BLOCK.findall(page.read_text(encoding="utf-8"))
            if found == language]


def test_the_fleet_does_every_job_and_a_request_finds_its_owner(page_server, start, tmp_path):
    page = GUIDES / "fleets.md"
    page_server.sql(blocks(page, "sql")[0])
    variables = {**page_server.variables(), **transcript.packages()}
    member = start(sys.executable, readme_leader.save("member.py", tmp_path, page),
                   environment=variables)
    page_server.sql("INSERT INTO job(id, shard)"
                    " SELECT n, fence.fence_shard(n, 64) FROM generate_series(1, 1000) AS n")
    wait_until(lambda: page_server.sql("SELECT bool_and(state = 'done') FROM job") == "t")

    script = readme_leader.save("request.py", tmp_path, page)
    script.write_text(script.read_text() + """
import fencedb, psycopg, time
with fencedb.Session(psycopg.connect) as session, session.join("workers", 64, warmup=600) as fleet:
    print(handle(session, fleet, "k", "x"), flush=True)
    while len(fleet.shards) < 64:
        time.sleep(0.01)
    print(handle(session, fleet, "k", "x"))
""")
    server = start(sys.executable, script, environment=variables)
    assert re.fullmatch(rf"ask .*:{member.process.pid}", server.answer())
    member.process.terminate()
    assert (member.process.wait(LONGEST), server.answer()) == (0, "1")


def test_the_work_that_hangs_is_refused(page_server, start, tmp_path):
    program = start(sys.executable, readme_leader.save("hang.py", tmp_path, GUIDES / "stalls.md"),
                    environment={**page_server.variables(), **transcript.packages()})

    assert program.process.wait(LONGEST) == 1
    assert re.search("Refused: .*max_stall", program.said()), program.said()
    assert "too late" not in program.said().splitlines()


def test_the_first_cpp_program_builds_and_runs(tmp_path):
    page = GUIDES / "cpp.md"
    (tmp_path / "build").symlink_to(variant.built(""))
    (tmp_path / "hello.cc").write_text(blocks(page, "cpp")[0])
    session, = blocks(page, "console")
    script = "".join(re.findall(r"^\$ (.*\n)", session, re.M))

    printed = subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, text=True, timeout=120)

    assert printed == re.sub(r"^\$ .*\n", "", session, flags=re.M)
