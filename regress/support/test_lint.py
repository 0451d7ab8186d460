"""Rules for the tree itself: layout, format, lint, and what the built libraries export."""
import re
import shutil
import sys
from collections import Counter
from pathlib import Path

import pytest
import sources
from commands import BUILD, make_variable, run, succeed
from pgserver import TOP

pytestmark = pytest.mark.lint

# A folder may include itself and those before it. The last is the root of the tree.
ORDER = ["hash", "base", "json", "call", "lock", "table", "engine", "state", "txn", "shard",
         "oplog", "delegation", "lease", "protect", "admin", "diagnose", "view", "."]
TREES = ("core", "pg_ext", "sqlite_ext")
SOURCES = [path for path in sources.files(".cc", ".h") if path.split("/")[0] in TREES]

FLAKE8 = [sys.executable, "-m", "flake8", "--isolated", "--max-line-length=100"]
# Modules of 0.1.0 have no annotations: they are read for their names, and not judged.
MYPY = ["env", "MYPYPATH=scripts:regress/support", sys.executable, "-m", "mypy", "--strict",
        "--allow-untyped-calls", "--follow-imports=silent", "--scripts-are-modules",
        f"--cache-dir={BUILD}/mypy"]


def place(path):
    tree, _, rest = path.partition("/")
    return tree, ORDER.index(str(Path(rest).parent))


def may_include(path, header):
    (tree, rank), (other_tree, other_rank) = place(path), place(header)
    return other_rank <= rank if tree == other_tree else other_tree == "core"


@pytest.mark.quick
def test_includes_point_one_way():
    include = re.compile(rf'^#include "((?:{"|".join(TREES)}|client|regress)/.*)"', re.M)
    backwards = {(path, header) for path in SOURCES
                 for header in include.findall((TOP / path).read_text())
                 if not may_include(path, header)}
    assert backwards == set()


@pytest.mark.quick
def test_no_source_folder_has_more_than_40_files():
    [(folder, count)] = Counter(Path(path).parent for path in SOURCES).most_common(1)
    assert count <= 40, folder


@pytest.mark.quick
@pytest.mark.parametrize("tree", ["sql/pg", "sql/sqlite", "client/src", "regress/core",
                                  "regress/conformance", "regress/pg", "regress/sqlite"])
def test_sql_and_tests_use_the_folder_names_of_the_sources(tree):
    others = {"citus", "differential", "expected", "fixtures", "newest", "node", "specs", "sql",
              "tools", "vectors", "__pycache__"}
    assert {path.name for path in (TOP / tree).iterdir() if path.is_dir()} - others <= set(ORDER)


@pytest.mark.quick
def test_a_test_imports_only_from_support_and_its_own_suite():
    suites = "|".join(path.name for path in (TOP / "regress").iterdir() if path.is_dir())
    imports = re.compile(rf"^(?:from|import) ((?:{suites})\b.*)", re.M)
    found = [(path, name) for path in sources.files(".py") if path.startswith("regress/")
             for name in imports.findall((TOP / path).read_text())]
    assert found and [(path, name) for path, name in found if re.search(r"\btest_", name)
                      or not name.startswith(path.split("/")[1])] == []
    # For a server's folder, make builds no client.
    servers = tuple(f"regress/{suite}/" for suite in make_variable("SUITES_WITHOUT_CLIENTS"))
    client = re.compile(r"\bfencedb\b|variant\.command|(?<![\w/])client/")
    assert [path for path in sources.files(".py", ".js") if path.startswith(servers)
            and client.search((TOP / path).read_text())
            ] == ["regress/pg/citus/test_citus_clients.py"]


@pytest.mark.quick
def test_each_part_of_the_tests_makes_the_ordinary_build():
    """The shared code falls back on it whatever $BUILD is, and in CI an earlier part hides that
    it is missing. The exceptions build all that their few tests use."""
    exceptions = {"tidy", "long-tidy", "model", "fuzz", "platforms", "packages"}
    rules = succeed("make", "--print-data-base", "--dry-run", "help")
    building = re.findall(r"^part-([\w-]+): (?:all-)?built\b", rules, re.M)
    assert set(make_variable("TEST_PARTS")) - set(building) == exceptions


@pytest.mark.quick
def test_make_help_fits_one_screen():
    lines = succeed("make", "-s", "help").splitlines()
    assert 10 < len(lines) <= 23 and max(map(len, lines)) <= 80


@pytest.mark.quick
def test_released_files_are_unchanged():
    succeed("sha256sum", "--check", "--quiet", "migrations/released.sha256")
    listed = set((TOP / "migrations/released.sha256").read_text().split())
    version, = make_variable("VERSION")
    open_to_change = ("README.md", ".sha256", "from-sql-edition.sql", f"--{version}.sql",
                      "before.sql", "after.sql", "add-primary-keys.sql", "changed.txt")
    found = [*TOP.glob("migrations/**/*.*"), *TOP.glob("regress/*/fixtures/[0-9]*")]
    frozen = {path for path in found if not path.name.endswith(open_to_change)}
    assert {str(path.relative_to(TOP)) for path in frozen} - listed == set()
    attributes = (TOP / ".gitattributes").read_text()
    generated, edited = ({path for pattern in re.findall(rf"(\S+) {word}", attributes)
                          for path in found if path.match(pattern)}
                         for word in ("linguist-generated", "-linguist-generated"))
    assert generated - edited == frozen


@pytest.mark.quick
def test_no_version_is_compared_as_text():
    """As text, 0.10.0 comes before 0.2.0."""
    version = r"""["'`]v?\d+\.\d+\.\d+["'`]"""
    compared = re.compile(rf"(?<![-=<])[<>]=? {version}|{version} [<>](?!>)|compareTo\({version}")
    assert compared.search("installed < " + "'0.4.0'")
    suffixes = ".py", ".js", ".go", ".java", ".cc", ".h", ".sql", ".awk"
    assert [path for path in sources.files(*suffixes)
            if compared.search((TOP / path).read_text(errors="replace"))] == []


def test_the_build_reads_nothing_of_the_tests(tmp_path):
    for path in TOP.iterdir():
        if path.name not in ("regress", "build", ".git"):
            (shutil.copytree if path.is_dir() else shutil.copy)(path, tmp_path / path.name)
    make = "env", "-u", "BUILD", "-u", "MAKEFLAGS", "make", "-C", tmp_path, "--no-print-directory"
    succeed(*make, "sql-edition")
    (tmp_path / "build/pg").mkdir()
    planned = succeed(*make, "--dry-run", "CORE_OBJ=", "pg", "sqlite", "client-built")
    assert "fence--0.1.0--" in planned and "regress/" not in planned


def test_format():
    succeed("clang-format", "--dry-run", "-Werror", *sources.files(".cc", ".h"))


@pytest.mark.quick
@pytest.mark.parametrize("kind", ["python", "shell", "text"])
def test_text(kind):
    succeed("regress/support/check-text", kind)


def test_no_file_names_a_path_of_this_machine():
    """Not in `make check`, because a user's checkout may be at a path that the manual shows."""
    succeed("regress/support/check-text", "paths")


@pytest.mark.quick
@pytest.mark.parametrize("engine", ["sqlite", "pg"])
def test_symbols(engine):
    succeed("regress/support/check-symbols", engine, f"{BUILD}/{engine}")


@pytest.mark.quick
def test_every_exempt_file_exists():
    """Otherwise a new file could take its name, and its exemption."""
    assert sources.released() - set(sources.files(".py", ".cc", ".h")) == set()


def test_new_python_passes_flake8():
    succeed(*FLAKE8, *sources.new(".py"))


def test_new_python_source_passes_mypy():
    def is_source(path):
        shared = path.startswith("regress/support/") and not Path(path).name.startswith("test_")
        return shared or not path.startswith("regress/")

    succeed(*MYPY, *filter(is_source, sources.new(".py")))


@pytest.mark.parametrize("tool, code", [(FLAKE8, "F401"), (MYPY, "no-untyped-def")],
                         ids=["flake8", "mypy"])
def test_the_linter_finds_a_fault(tool, code, tmp_path):
    (tmp_path / "faulty.py").write_text("import os\n\n\ndef twice(n):\n    return 2 * n\n")
    status, output = run(*tool, tmp_path / "faulty.py")
    assert status == 1 and code in output
