"""clang-tidy: on all of the product, and on other C++ that is newer than 0.1.0."""
import tempfile
from pathlib import Path

import pytest
import sources
import tidy
from commands import BUILD, make_variable, succeed
from pgserver import TOP

pytestmark = pytest.mark.lint

TIDY = "regress/support/run-tidy"
ANALYSIS = "-*,clang-analyzer-*,-clang-analyzer-optin.performance.*"
EACH_TREE = pytest.mark.parametrize("tree, flags", [
    ("core/", "TIDY_FLAGS"), ("sqlite_ext/", "TIDY_FLAGS"), ("pg_ext/", "TIDY_FLAGS_PG")])


def units(folder):
    return [path for path in sources.files(".cc") if path.startswith(folder)]


@EACH_TREE
def test_extension(tree, flags):
    tidy.check(units(tree), ["--checks=-clang-analyzer-*"], make_variable(flags))


@pytest.mark.long
@EACH_TREE
def test_paths(tree, flags):
    """The analysis does not enter an included file, so each file needs its own run."""
    succeed(TIDY, ANALYSIS, *units(tree), "--", *make_variable(flags))


def test_client():
    """As one file, which leaves out the analysis of paths: through the standard library that takes
    ten minutes."""
    whole = TOP / BUILD / "client.cc"
    whole.write_text("".join(f'#include "{path}"  // NOLINT\n' for path in units("client/")))
    succeed(TIDY, "", whole, "--", *make_variable("TIDY_FLAGS"))


def test_new_code_elsewhere():
    """Without the test helpers that it includes, which may be exempt."""
    product = ("core/", "pg_ext/", "sqlite_ext/", "client/")
    paths = [path for path in sources.new(".cc", ".h") if not path.startswith(product)]
    tests = [path for path in paths if path.startswith("regress/") and path.endswith("_test.cc")]
    flags = ["-xc++", *make_variable("TIDY_FLAGS")]
    tidy.check(tests, ["--config-file=regress/.clang-tidy", f"--header-filter={'|'.join(tests)}"],
               flags)
    for path in sorted(set(paths) - set(tests)):
        succeed("clang-tidy-22", "--quiet", "--header-filter=^$", path, "--", *flags)


@pytest.mark.parametrize("fault, check", [
    ("int BadName();", "identifier-naming"), ("int same = 2;\nint BadName();", "identifier-naming"),
    ("namespace n { int f(); }\nusing n::f;", "unused-using-decls")])
def test_a_fault_is_found_in_joined_files(fault, check):
    with tempfile.TemporaryDirectory(dir=TOP / BUILD) as name:
        folder = Path(name, "core")  # for the filter of headers
        folder.mkdir()
        (folder / "a.cc").write_text("int same = 1;\n")
        (folder / "b.cc").write_text(f"{fault}\n")
        with pytest.raises(AssertionError, match=f"b.cc:.*{check}"):
            tidy.check([str(folder / "a.cc"), str(folder / "b.cc")], [], [])
