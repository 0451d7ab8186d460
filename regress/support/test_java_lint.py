"""google-java-format, javac's warnings, Error Prone and NullAway, through scripts/java."""
import pytest
from commands import run, succeed
from java_programs import installed

pytestmark = pytest.mark.lint


@pytest.fixture(autouse=True)
def needs_the_linters():
    installed("lint")


def test_format():
    succeed("scripts/java", "check-format")


@pytest.mark.parametrize("folder", ["client/java", "regress/client", "regress/docs/projects"])
def test_lint(folder):
    succeed("scripts/java", "lint", folder)


@pytest.mark.parametrize("command, complaints", [("check-format", ["Faulty.java"]),
                                                 ("lint", ["NullAway", "ReferenceEquality"])])
def test_the_tool_finds_a_fault(command, complaints, tmp_path):
    (tmp_path / "Faulty.java").write_text("""@org.jspecify.annotations.NullMarked class Faulty {
        String unless(String a, String b) { return a == b ? null : a; } }""")
    status, output = run("scripts/java", command, tmp_path)
    assert status == 1 and all(one in output for one in complaints), output
