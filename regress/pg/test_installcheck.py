"""sql/ and specs/ through `make installcheck`, as a user would run them."""
import difflib
import re
from pathlib import Path

import pytest
from clusters import INITDB
from commands import BUILD, run, succeed
from pgserver import Server

# Each of these is in the expected output, which shows every warning that a session gets.
pytestmark = pytest.mark.expects_in_log(
    "guard_broken", "no privileges were granted", "SET LOCAL can only", 'parameter .*"fence[.]',
    "wal_level.* is insufficient")

HERE = Path(__file__).parent
NEW_INSTALLATION = True
INSTALLCHECK = ["make", "-s", f"BUILD={BUILD}", "installcheck"]


@pytest.fixture(scope="module")
def results(request, server, tmp_path_factory):
    """The folder with what the selected files printed, after one run for each kind."""
    folder = tmp_path_factory.mktemp("installcheck")
    selected = [item.callspec.params["path"] for item in request.session.items
                if item.name.startswith("test_output") and item.path == request.path]
    for variable, other, kind in ("REGRESS", "ISOLATION", "sql"), ("ISOLATION", "REGRESS", "specs"):
        names = " ".join(path.stem for path in selected if path.parent.name == kind)
        print(*run(*INSTALLCHECK, f"{variable}={names}", f"{other}=",
                   f"EXTRA_REGRESS_OPTS=--outputdir={folder}", env=server.environment()))
    return folder / "results"


def case(path):
    """A spec has its marks in a line like `# marks: quick`, which isolationtester omits."""
    lines = re.findall(r"^# marks: (.+)$", path.read_text(), re.MULTILINE)
    if path.suffix == ".sql":
        lines.append("every_build")
    return pytest.param(path, id=f"{path.parent.name}/{path.stem}",
                        marks=[getattr(pytest.mark, name) for name in " ".join(lines).split()])


@pytest.mark.parametrize("path", [case(path) for pattern in ("sql/*.sql", "specs/*")
                                  for path in sorted(HERE.glob(pattern))])
def test_output_is_as_expected(path, results):
    expected, printed = ((folder / f"{path.stem}.out").read_text().splitlines(keepends=True)
                         for folder in (HERE / "expected", results))
    if printed != expected:
        pytest.fail("".join(difflib.unified_diff(expected, printed, "expected", "printed")))


@pytest.mark.long
def test_it_passes_with_the_settings_of_a_new_cluster_and_any_superuser(tmp_path, monkeypatch):
    monkeypatch.setattr("pgserver.USER", "somebody")
    monkeypatch.setattr(Server, "initdb", INITDB)  # The copied clusters belong to postgres.
    with Server(conf={"max_prepared_transactions": 0}) as server:
        succeed(*INSTALLCHECK, "ISOLATION=late_commit",
                f"EXTRA_REGRESS_OPTS=--outputdir={tmp_path}", env=server.environment())
    assert len(list(tmp_path.glob("results/*.out"))) == len(list(HERE.glob("sql/*.sql"))) + 1
