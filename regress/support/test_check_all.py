"""The record of `make check-all`. The script runs in a small repository, whose parts do what the
test has written into a file."""
import os
import signal
import subprocess

import pytest
from pgserver import TOP
from program import wait_until

pytestmark = pytest.mark.quick
COUNT = "3 passed, 0 failed, 1 skipped"
PART = f"#!/bin/sh\necho ${{CI:+$1}} >>build/ran; echo {COUNT}; [ ! -e build/$1 ] || . build/$1\n"


class Checkout:
    def __init__(self, top):
        self.top = top
        self.git("init")
        self.write(".ci/run", PART).chmod(0o755)
        self.write("Makefile", "check-pg/citus:\n\t@.ci/run citus\n")
        self.write(".gitignore", "build\n")
        self.commit("regress/README.md")

    def git(self, *words):
        return subprocess.check_output(["git", "-c", "user.name=test", "-c", "user.email=test@test",
                                        *words], cwd=self.top, text=True).strip()

    def write(self, name, text):
        (self.top / name).parent.mkdir(parents=True, exist_ok=True)
        (self.top / name).write_text(text)
        return self.top / name

    def commit(self, name):
        self.write(name, "changed")
        self.git("add", "--all")
        self.git("commit", "--message", name)

    def start(self, *parts, **variables):
        self.write("build/ran", "")
        return subprocess.Popen(
            [TOP / "regress/support/check-all", "a b citus", *parts], cwd=self.top, text=True,
            env={"PATH": os.environ["PATH"], **variables}, start_new_session=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def check(self, *parts, status=0, **variables):
        """Returns the parts that ran with CI set."""
        script = self.start(*parts, **variables)
        self.said = script.communicate(timeout=60)[0]
        assert script.returncode == status, self.said
        return (self.top / "build/ran").read_text().split()

    def record(self):
        lines = (self.top / "regress/checked.tsv").read_text().splitlines()
        return [line.split("\t") for line in lines[1:]]

    def results(self):
        return [row[1] for row in self.record()]


@pytest.fixture(name="checkout")
def small_repository(tmp_path):
    return Checkout(tmp_path)


def test_it_resumes_with_the_part_that_failed(checkout):
    failure = checkout.write("build/b", "exit 1")
    assert checkout.check(status=1) == ["a", "b", "citus"]
    assert checkout.results() == ["passed", "failed", "passed"]

    failure.unlink()
    assert checkout.check() == ["b"]
    commit = checkout.git("rev-parse", "--short=12", "HEAD")
    assert [(*row[:3], row[4]) for row in checkout.record()] == [
        (part, "passed", commit, COUNT) for part in ("a", "b", "citus")]
    assert checkout.check() == []
    assert checkout.check("a") == ["a"] and len(checkout.record()) == 3


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_part_has_not_passed(checkout, number):
    checkout.check("a", "b")
    pause = checkout.write("build/b", "touch build/paused; sleep 60")
    with checkout.start("b", "citus") as script:
        wait_until((checkout.top / "build/paused").exists)
        assert checkout.check(status=2) == [] and "another run" in checkout.said
        os.killpg(script.pid, number)
        script.communicate(timeout=60)
    assert checkout.results() == ["passed", "interrupted", "not run"]

    pause.unlink()
    assert checkout.check() == ["b", "citus"]


@pytest.mark.parametrize("file", ["core/a.cc", "examples/a.py", "scripts/deps", "client/docs/a.py"])
def test_a_change_to_the_product_voids_the_results(checkout, file):
    checkout.check()
    for other in "regress/a.py", "docs/a.svg", "bench/a.py", ".github/a.yml", "examples/README.md":
        checkout.commit(other)
    assert checkout.check() == []

    checkout.commit(file)
    checkout.check("b")
    assert checkout.results() == ["void", "passed", "void"]
    checkout.git("revert", "--no-edit", "HEAD")
    assert checkout.check() == ["b"]
    checkout.commit(file)
    assert checkout.check() == ["a", "b", "citus"]


def test_only_a_commit_and_whole_parts_are_checked(checkout):
    assert checkout.check("c", status=2) == [] and "a b citus" in checkout.said
    assert checkout.check(status=2, PYTEST_FLAGS="-k one") == [] and ".ci/run" in checkout.said
    shallow = checkout.write(".git/shallow", checkout.git("rev-parse", "HEAD"))
    assert checkout.check(status=2) == [] and "whole history" in checkout.said
    shallow.unlink()
    checkout.write("build/a", "touch docs.md")
    assert checkout.check(status=2) == ["a"] and checkout.results()[0] == "interrupted"
    assert checkout.check(status=2) == [] and "docs.md" in checkout.said


def test_a_server_without_citus_is_recorded_as_not_run(checkout):
    checkout.write("build/citus", "echo skipped: the server of PG_CONFIG has no Citus; exit 1")
    checkout.check()
    assert checkout.results() == ["passed", "passed", "not run"] and "CITUS" in checkout.said
