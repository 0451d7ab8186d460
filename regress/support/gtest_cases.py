"""Makes each GoogleTest case a pytest test, under the .cc file that defines it.

core/, sqlite/ and client/ have one program each, in $BUILD/regress. The selected cases of a file
run in one process, under the command in $GTEST_UNDER if that is set.

A line `// marks: NAME…` marks the TEST on the next line, or the file if an #include follows.
"""
import contextlib
import functools
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from commands import BUILD
from pgserver import TOP, Server

SUITES = ("core", "sqlite", "client")
Cases = dict[str, dict[str, Any]]  # "Suite.name": what GoogleTest reports about the case
MARKS = re.compile(r"^// marks: ([\w ]+)\n(?:#include|TEST\w*\((\w+),\s+(\w+)\))", re.MULTILINE)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--programs", help="another build for the GoogleTest programs to come from,"
                                        " with the SQLite extension that they load")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "gtest: a case of a GoogleTest program")


def run(command: list[str], environment: dict[str, str]) -> tuple[Cases, int, str]:
    """Returns the reported cases (none after a crash), the exit status and the output."""
    with tempfile.TemporaryDirectory() as folder:
        report = Path(folder, "report.json")
        done = subprocess.run([*command, "--gtest_brief=1", f"--gtest_output=json:{report}"],
                              cwd=TOP, env=environment, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, errors="replace", check=False)
        text = report.read_text(errors="replace") if report.exists() else '{"testsuites": []}'
    cases = {f"{suite['name']}.{case['name']}": case
             for suite in json.loads(text)["testsuites"] for case in suite["testsuite"]}
    return cases, done.returncode, done.stdout


@functools.cache
def listing(program: Path) -> Cases:
    cases, _, output = run([str(program), "--gtest_list_tests"], dict(os.environ))
    assert cases, f"{program} lists no tests: {output}"
    return cases


@functools.cache
def client_server(config: pytest.Config) -> Server:
    """The client's tests count the statements that reach the server."""
    stack = contextlib.ExitStack()
    config.add_cleanup(stack.close)
    server = Server(conf={"shared_preload_libraries": "pg_stat_statements"})
    stack.enter_context(server)
    return server


class Source(pytest.File):
    @property
    def program(self) -> Path:
        suite = self.path.relative_to(self.config.rootpath).parts[0]
        return Path(TOP, self.config.getoption("programs") or BUILD, "regress", suite)

    def collect(self) -> Iterator[pytest.Item]:
        names = [name for name, case in listing(self.program).items()
                 if TOP / case["file"] == self.path]
        assert names, f"{self.program} has no test of {self.path.name}; run `make all-built`"
        text = self.path.read_text()
        marks = {f"{suite}.{test}" if test else "file": words
                 for words, suite, test in MARKS.findall(text)}
        assert len(marks) == text.count("// marks:"), f"{self.path.name} has a stray `// marks:`"
        for name in names:
            case = Case.from_parent(self, name=name)
            case.add_marker("gtest")
            # With parameters, a name is Prefix/Suite.test/parameter.
            declared = next(part for part in name.split("/") if "." in part)
            for mark in *marks.get("file", "").split(), *marks.get(declared, "").split():
                case.add_marker(mark)
            yield case

    @functools.cached_property
    def outcome(self) -> tuple[Cases, int, str]:
        names = ":".join(item.name for item in self.session.items if item.parent is self)
        environment = (client_server(self.config).environment() if self.program.name == "client"
                       else dict(os.environ))
        if build := self.config.getoption("programs"):
            environment["FENCE_EXTENSION"] = str(TOP / build / "sqlite/fence.so")
        return run([*os.environ.get("GTEST_UNDER", "").split(), str(self.program),
                    f"--gtest_filter={names}"], environment)


class Case(pytest.Item):
    parent: Source

    def runtest(self) -> None:
        cases, status, output = self.parent.outcome
        # A crash leaves no report, and a leak is found after every case has passed.
        if self.name not in cases or status and not any("failures" in c for c in cases.values()):
            pytest.fail(f"exit status {status}\n{output[-5000:]}", pytrace=False)
        case = cases[self.name]
        if "failures" in case:
            pytest.fail("\n".join(one["failure"] for one in case["failures"]), pytrace=False)
        if case["result"] != "COMPLETED":
            pytest.skip(f"{self.name} skips itself; its source says why")

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, self.name


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.File | None:
    suite = file_path.relative_to(parent.config.rootpath).parts[0]
    if suite in SUITES and file_path.suffix == ".cc" and "\nTEST" in file_path.read_text():
        source: Source = Source.from_parent(parent, path=file_path)
        return source
    return None
