"""The programs that the guides ask their reader to save and run."""
import re
import subprocess
import sys

import node_modules
import pytest
import readme_leader
import transcript
import variant
from program import LONGEST

GUIDES = transcript.TOP / "docs/guide"


def blocks(page, language):
    return [body for found, body in transcript.BLOCK.findall(page.read_text(encoding="utf-8"))
            if found == language]


@pytest.mark.parametrize("name, most_lines", [("leader.py", 10), ("leader.js", 12)])
def test_the_leader_of_the_readme(page_server, start, tmp_path, name, most_lines):
    program = readme_leader.save(name, tmp_path)
    assert program.read_text().count("\n") <= most_lines
    if name.endswith(".js"):
        node_modules.link_modules(tmp_path)
    command = ["node" if name.endswith(".js") else sys.executable, program]

    readme_leader.play(page_server, lambda: start(
        *command, environment={**page_server.variables(), **transcript.packages()}))


def test_the_crontab_line_runs_its_job_once_on_three_hosts(page_server, start, tmp_path):
    line, = (text for text in blocks(GUIDES / "scheduled.md", "text") if "fence run" in text)
    job = tmp_path / "make-report"
    job.write_text("#!/bin/sh\necho ran >>runs\n")
    job.chmod(0o755)
    command = line.split(maxsplit=5)[5].replace("postgresql:///app", "postgresql:///fence")
    variables = {**page_server.variables(), "PATH": f"{variant.built('client')}:/usr/bin:/bin"}

    hosts = [start("sh", "-c", f"cd '{tmp_path}' && {command}", environment=variables)
             for _ in range(3)]

    assert [host.process.wait(LONGEST) for host in hosts] == [0, 0, 0]
    assert (tmp_path / "runs").read_text() == "ran\n"


def test_the_first_cpp_program_builds_and_runs(tmp_path):
    page = GUIDES / "cpp.md"
    (tmp_path / "build").symlink_to(variant.built(""))
    (tmp_path / "hello.cc").write_text(blocks(page, "cpp")[0])
    session, = blocks(page, "console")
    script = "".join(re.findall(r"^\$ (.*\n)", session, re.M))

    printed = subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, text=True, timeout=120)

    assert printed == re.sub(r"^\$ .*\n", "", session, flags=re.M)
