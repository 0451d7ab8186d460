"""What the gate and `make check-all` must not leave out. The tests of the mutants require the same
for their witnesses."""
import re
import sys

import gate
import pytest
import release
from commands import make_variable, run
from pgserver import TOP

# For each implementation: stored data opens whole, restores, and equals a new installation.
UPGRADES = {
    "pg/admin/test_upgrade.py": ["the_cluster_opens_whole and updated", "the_dump_restores_whole",
                                 "equals_a_fresh_one"],
    "sqlite/admin/test_upgrade.py": ["opens_whole and file-upgraded", "equals_a_fresh_one",
                                     "opens_whole and dump-upgraded"],
    "portable/test_install.py": ["restores_whole and upgraded", "equals_a_new_one"]}


def test_the_gate_upgrades_every_release():
    released = re.findall(r"^## ([\d.]+)$", (TOP / "CHANGELOG.md").read_text(), re.M)
    # The current version can be released, but only the next one freezes it.
    current, = make_variable("VERSION")
    released = [version for version in released if version != current]
    assert released[::-1] == release.VERSIONS
    wanted = [(path, f"{words} and {version}") for path in UPGRADES for words in UPGRADES[path]
              for version in released if (path, version) != ("portable/test_install.py", "0.1.0")]
    assert gate.left_out([*wanted, ("conformance/test_conformance.py", "not_upgraded")]) == []


def test_a_long_or_missing_test_counts_as_left_out():
    long, missing, present = (("support/test_tidy.py", name)
                              for name in ("test_paths", "test_unknown", "test_client"))
    assert gate.left_out([long, missing, present]) == [long, missing]


def test_a_but_that_matches_no_case_is_an_error(tmp_path):
    (tmp_path / "test_probe.py").write_text(
        'import pytest\n@pytest.mark.long(but="sql")\n'
        '@pytest.mark.parametrize("engine", ["sqlite"])\ndef test_probe(engine): pass\n')
    status, output = run(sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "marks",
                         "--rootdir", tmp_path, tmp_path)
    assert status != 0 and "long(but='sql') matches no case of test_probe" in output


@pytest.mark.long
def test_check_all_runs_every_part_that_has_a_test():
    assert ({part for part, _ in gate.collect(".")}
            == {*make_variable("GATE"), *make_variable("BEYOND_THE_GATE")})


@pytest.mark.quick
def test_the_workflow_runs_every_part_of_check_all():
    workflow = (TOP / ".github/workflows/ci.yml").read_text()
    each_commit, weekly = re.search(r"(?s)fromJSON(.*?)\{0\}(.*?)\}\}", workflow).groups()
    for text, variable in (each_commit, "GATE"), (weekly, "BEYOND_THE_GATE"):
        parts = " ".join(re.findall(r'"(.*?)"', text)).split()
        assert sorted(parts) == sorted(make_variable(variable))


@pytest.mark.quick
def test_an_unknown_part_is_refused_before_any_runs(tmp_path):
    status, output = run("env", f"BUILD={tmp_path}", "regress/support/run-checks", "mutans")
    assert status == 2 and "mutants" in output and list(tmp_path.iterdir()) == []
