"""clang-tidy: on all of the product, and on other C++ that is newer than 0.1.0."""
import pytest
import sources
from commands import BUILD, make_variable, succeed
from pgserver import TOP

pytestmark = pytest.mark.tidy

TIDY = "regress/support/run-tidy"
ANALYSIS = "-*,clang-analyzer-*,-clang-analyzer-optin.performance.*"


def units(*folders):
    return [path for path in sources.files(".cc") if path.startswith(folders)]


# The analysis of paths takes as long as all other checks.
@pytest.mark.parametrize("checks", ["-clang-analyzer-*",
                                    pytest.param(ANALYSIS, marks=pytest.mark.long, id="paths")])
@pytest.mark.parametrize("tree, flags", [("core/", "TIDY_FLAGS"), ("sqlite_ext/", "TIDY_FLAGS"),
                                         ("pg_ext/", "TIDY_FLAGS_PG")])
def test_extension(tree, flags, checks):
    succeed(TIDY, checks, *units(tree), "--", *make_variable(flags))


def test_client():
    """As one file, which leaves out the analysis of paths: through the standard library that takes
    ten minutes."""
    whole = TOP / BUILD / "client.cc"
    whole.write_text("".join(f'#include "{path}"  // NOLINT\n' for path in units("client/")))
    succeed(TIDY, "", whole, "--", *make_variable("TIDY_FLAGS"))


def test_new_code_elsewhere():
    product = ("core/", "pg_ext/", "sqlite_ext/", "client/")
    for path in sources.new(".cc", ".h"):
        if not path.startswith(product):
            # No header filter: the test helpers that it includes may be exempt.
            succeed("clang-tidy", "--quiet", "--header-filter=^$", path, "--", "-xc++",
                    *make_variable("TIDY_FLAGS"))
