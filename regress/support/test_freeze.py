"""scripts/freeze, in a repository whose one commit has this tree."""
import os
import re
import runpy
import shutil
import signal
import sys
from types import SimpleNamespace

import pytest
import release
import sources
from commands import make_variable, run, succeed
from pgserver import TOP
from program import Program, wait_until
from released_build import OF_MAKE

FREEZE = SimpleNamespace(**runpy.run_path(str(TOP / "scripts/freeze")))
VERSION, = make_variable("VERSION")
NEXT = "99.0.0"
UNCHANGED = "\nNothing has changed.\n"


class Repository:
    def __init__(self, top):
        self.top = sources.commit_copy(top)
        self.first = self.git("rev-parse", "HEAD")
        (top / "build").mkdir()
        (top / "build/python").symlink_to(TOP / "build/python")

    def git(self, *arguments):
        return succeed("git", "-C", self.top, "-c", "user.name=test",
                       "-c", "user.email=test@test.invalid", *arguments).strip()

    def append(self, file, text):
        with (self.top / file).open("a") as opened:
            opened.write(text)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "-m", "change")
        return self.git("rev-parse", "HEAD")

    def commit_version(self, version):
        FREEZE.replace(self.top, "Makefile", "^VERSION := .*", f"VERSION := {version}")
        return self.commit()

    def state(self):
        return self.git("status", "--porcelain=2", "--branch"), self.git("diff")

    def refusal(self, *arguments):
        """What the command prints. It must fail, and change nothing."""
        before = self.state()
        status, output = run(self.top / "scripts/freeze", *arguments)
        assert (status, self.state()) == (1, before) and output.endswith(UNCHANGED), output
        return output

    def break_the_build(self):
        """An accepted freeze of this commit ends at once, with the words that this returns."""
        self.append("Makefile", "$(error the build has begun)\n")
        self.commit()
        return "the build has begun"


@pytest.fixture(name="shared", scope="module")
def shared_repository(tmp_path_factory):
    if not shutil.which("git"):
        pytest.skip("git is not installed")
    return Repository(tmp_path_factory.mktemp("repository"))


@pytest.fixture(name="repository")
def reset_repository(shared):
    shared.git("reset", "--hard", shared.first)
    shared.git("clean", "-fd")
    return shared


@pytest.mark.parametrize("file, staged", [("README.md", False), ("README.md", True),
                                          ("notes.txt", False)])
def test_it_refuses_an_unclean_tree(repository, file, staged):
    repository.git("config", "status.showUntrackedFiles", "no")
    repository.append(file, "more\n")
    if staged:
        repository.git("add", file)
    assert re.search(f"not clean.*\n.* {file}\n", repository.refusal(NEXT))


@pytest.mark.parametrize("following, words", [
    *((malformed, "is no version") for malformed in ("99.0", "v99.0.0", "99.0.0-rc1", "99.01.0")),
    (VERSION, "is not later"), ("0.9.0", "is not later")])
def test_it_refuses_a_wrong_next_version(repository, following, words):
    assert words in repository.refusal(following)


def test_it_refuses_a_commit_that_is_unknown_or_no_ancestor(repository):
    for unknown in "nowhere", "0" * 40, "HEAD^{tree}":
        assert "is no commit" in repository.refusal(NEXT, unknown)
    later = repository.commit()
    repository.git("reset", "--hard", "HEAD~")
    assert "is not an ancestor" in repository.refusal(NEXT, later)


@pytest.mark.parametrize("version, words", [(release.LAST, "is already frozen"),
                                            ("98.0.0", f"name a commit of {VERSION}")])
def test_it_refuses_a_commit_of_another_version(repository, version, words):
    other = repository.commit_version(version)
    repository.commit_version(VERSION)
    assert words in repository.refusal(NEXT, other)


@pytest.mark.parametrize("file", ["sql/pg/install.sql", "migrations/portable/changed.txt",
                                  f"migrations/pg/fence--{release.LAST}--{VERSION}.sql"])
def test_it_refuses_sql_that_has_changed_since_the_commit(repository, file):
    repository.append(file, "-- more\n")
    repository.commit()
    assert re.search(f"SQL has changed.*\n{file}\n", repository.refusal(NEXT, "HEAD~"))


def test_it_refuses_a_file_that_has_lost_the_version(repository):
    (repository.top / "package.json").write_text("{}\n")
    repository.commit()
    assert "package.json must match" in repository.refusal(NEXT)


def test_it_refuses_the_source_archive(tmp_path):
    shutil.copytree(TOP / "scripts", tmp_path / "scripts")
    status, output = run(tmp_path / "scripts/freeze", NEXT)
    assert status == 1 and "no clone" in output


def test_it_builds_the_named_commit_and_a_failure_changes_nothing(repository):
    """These are also the nearest cases that it accepts: a tag, the next patch version, ignored
    files, a changelog without "(unreleased)", and later changes to other things than SQL."""
    words = repository.break_the_build()
    repository.git("tag", "-a", "-m", "release", "released")
    repository.git("checkout", repository.first, "Makefile")
    FREEZE.replace(repository.top, "CHANGELOG.md", f"^## {VERSION}.*", f"## {VERSION}")
    for file in "migrations/README.md", "sql/doctor-checks.md", "client/node/copies.js":
        repository.append(file, "\n")
    repository.commit()
    major, minor, patch = FREEZE.numbers(VERSION)
    assert words in repository.refusal(f"{major}.{minor}.{patch + 1}", "released")


@pytest.mark.long(but="SIGINT")
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_an_interruption_changes_nothing(repository, tmp_path, name):
    repository.append("Makefile", "$(shell echo the build has begun >&2; sleep 600)\n")
    repository.commit()
    before = repository.state()
    (scratch := tmp_path / "scratch").mkdir()
    command = Program(["env", "--default-signal", repository.top / "scripts/freeze", NEXT],
                      environment={"TMPDIR": str(scratch)}, own_session=True)
    try:
        wait_until(lambda: "the build has begun" in command.said())
        assert list(scratch.iterdir())
    finally:
        os.killpg(command.process.pid, signal.Signals[name])
    assert command.process.wait() == 1 and command.said().endswith("interrupted" + UNCHANGED)
    assert repository.state() == before and list(scratch.iterdir()) == []


def test_it_raises_the_version_in_every_file_that_has_it_as_a_value(repository):
    """Sentences, tests and migrations may go on naming a release."""
    def files_with(version):
        as_value = rf"""(^|["'>/-]|[=:@] ?|This is version )v?{re.escape(version)}"""
        found = run("git", "-C", repository.top, "grep", "-lIE", as_value, "--",
                    ":!regress", ":!migrations", ":!*go.sum")[1]
        return set(found.split())

    named = files_with(VERSION)
    assert named == {*FREEZE.VERSION_IN, "fence.sql", "client/go/fence.sql"}, \
        "add a file that must follow the version to VERSION_IN, and exclude any other above"
    FREEZE.raise_version(repository.top, VERSION, NEXT)
    assert files_with(VERSION) == set() and files_with(NEXT) == named
    changelog, upgrading = ((repository.top / file).read_text()
                            for file in ("CHANGELOG.md", "docs/operations/upgrade.md"))
    assert re.findall("(?m)^## (.*)", changelog)[:2] == [f"{NEXT} (unreleased)", VERSION]
    assert f"the previous release, {VERSION}," in upgrading


def test_a_new_step_of_sqlite_gets_the_text_of_the_files_that_it_includes(repository):
    scripts, step = "sqlite_ext/state/scripts.cc", f"migrations/sqlite/{release.LAST}--{VERSION}"
    FREEZE.freeze_sqlite_step(repository.top, VERSION)
    repository.commit()
    frozen = (repository.top / scripts).read_text()
    repository.append("migrations/sqlite/trial.sql", "DROP VIEW trial;\n")
    repository.append("sql/sqlite/trial.sql", "CREATE VIEW trial AS SELECT 1;\n")
    FREEZE.replace(repository.top, scripts, "^};", '    ,\n#include "migrations/sqlite/trial.inc"\n'
                   '#include "sql/sqlite/trial.inc"\n};')
    FREEZE.freeze_sqlite_step(repository.top, VERSION)
    assert (repository.top / scripts).read_text() == frozen.replace(
        "\n};", f'\n    ,\n#include "{step}.inc"\n}};')
    assert (repository.top / f"{step}.sql").read_text() == (
        "DROP VIEW trial;\nCREATE VIEW trial AS SELECT 1;\n")
    assert not (repository.top / "migrations/sqlite/trial.sql").exists()


@pytest.mark.long
@pytest.mark.plain_build
def test_the_next_version_opens_the_data_of_the_frozen_one(repository):
    def in_repository(*command):
        environment = {name: value for name, value in os.environ.items()
                       if name not in OF_MAKE and not name.startswith("PYTEST")}
        return succeed("env", "-C", repository.top, *command, env=environment)

    assert f"{VERSION} is frozen" in in_repository("scripts/freeze", NEXT)
    assert repository.git("ls-files", "--others", "--modified", "--exclude-standard") == ""
    repository.commit()
    assert "is already frozen" in repository.refusal("100.0.0", "HEAD~")

    in_repository("make", "-s", f"-j{os.cpu_count()}", "CXXFLAGS=-O0", "sqlite", "pg",
                  "sql-edition")
    pytest_there = sys.executable, "-m", "pytest", "-c", "regress/pytest.ini"
    in_repository(*pytest_there, "regress/support/test_lint.py::test_released_files_are_unchanged",
                  "regress/support/test_gate.py::test_the_gate_upgrades_every_release",
                  "regress/portable/test_build.py::test_the_committed_script_is_current",
                  "regress/portable/test_build.py::test_the_list_of_changed_definitions_is_right")
    for file in "pg/admin/test_upgrade", "sqlite/admin/test_upgrade", "portable/test_install":
        in_repository(*pytest_there, f"regress/{file}.py",
                      "-k", f"{VERSION} and (whole or equals_a or frozen_script)")
