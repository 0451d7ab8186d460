"""google-java-format, javac's warnings, Error Prone and NullAway, through scripts/java."""
from pathlib import Path

import pytest
import sources
from commands import run, succeed
from java_programs import installed

pytestmark = pytest.mark.java

# The programs that use the client, by the folders whose files are compiled together.
PROGRAMS = sorted({str(Path(*Path(path).parent.parts[:4])) for path in sources.files(".java")
                   if path.startswith(("regress/client/", "regress/docs/projects/"))})


@pytest.fixture(autouse=True)
def needs_the_linters():
    installed("lint")


def test_format():
    succeed("scripts/java", "check-format")


@pytest.mark.parametrize("folder", ["client/java", *PROGRAMS])
def test_lint(folder):
    succeed("scripts/java", "lint", folder)


@pytest.mark.parametrize("command, complaints", [("check-format", ["Faulty.java"]),
                                                 ("lint", ["NullAway", "ReferenceEquality"])])
def test_the_tool_finds_a_fault(command, complaints, tmp_path):
    (tmp_path / "Faulty.java").write_text("""@org.jspecify.annotations.NullMarked class Faulty {
        String unless(String a, String b) { return a == b ? null : a; } }""")
    status, output = run("scripts/java", command, tmp_path)
    assert status == 1 and all(one in output for one in complaints), output
