"""What `.ci/run` leaves out, and that it does not leave out more."""
import os
import re
import sys

import changes
import cuts
import pytest
import release
import released_build
import sources
from commands import run
from pgserver import TOP

LOCKS, SHARDS = "regress/pg/delegation/test_homes.py", "regress/client/executor_test.cc"


@pytest.mark.parametrize("changed, left_out", [
    (None, []), ({"pg_ext/lock/key_lock.cc", "sql/portable/locks.sql"}, [LOCKS, SHARDS]),
    ({"core/delegation/membership.h"}, [SHARDS]), ({"client/src/shard/router.cc"}, [LOCKS]),
    ({LOCKS}, [SHARDS]), ({"regress/pg/delegation/test_membership.py"}, [LOCKS, SHARDS])])
def test_a_feature_is_tested_if_its_code_has_changed(changed, left_out):
    paths = LOCKS, SHARDS, "regress/conformance/shard/test_fence_shard.py"
    assert [path for path in paths if cuts.tests_unchanged_code(path, changed)] == left_out


def test_unchanged_extensions_cut_no_test_of_the_sql_edition_or_of_a_client():
    names = ["pg/oplog/test_modes.py", "pg/admin/test_upgrade.py", "matrix/test_sql_edition.py",
             "portable/test_move.py", "client/test_run.py", "stress/test_stress.py"]
    assert [one for one in names if cuts.tests_only_extensions(f"regress/{one}")] == names[:1]


def test_an_unchanged_sql_edition_cuts_no_test_of_a_client_or_of_the_manual():
    names = ["portable/test_move.py", "portable/test_build.py", "client/test_run.py",
             "portable/neighbours/test_partman.py", "conformance/admin/test_sweep.py"]
    assert [one for one in names if cuts.tests_only_the_sql_edition(f"regress/{one}")] == names[:1]


def test_every_pattern_names_a_file():
    paths = sources.files(".py", ".cc", ".h", ".sql")
    patterns = [pattern for feature in cuts.FEATURES for pattern in feature.tests + feature.code]
    patterns += [f"regress/client/scenes/{name}" for name in cuts.SCENES_OF_ASYNCIO]
    assert [one for one in patterns if not any(cuts.matches(path, [one]) for path in paths)] == []


def test_the_mark_with_asan_is_only_where_check_sanitize_looks():
    marked = {path.split("/")[1] for path in sources.files(".py")
              if f"mark.{'with_asan'}" in (TOP / path).read_text()}
    assert marked and marked <= {"client", "sqlite", "core"}


@pytest.mark.parametrize("form", ["x/y.py::%s[%d]", "x/y.cc::Case/Suite.%s/case_%d"])
def test_a_sample_is_fixed_by_the_commit_and_every_case_has_its_turn(form):
    many, few = [form % ("a", n) for n in range(7)], [form % ("b", n) for n in range(6)]
    samples = [set(many + few) - cuts.outside_the_sample(many + few, str(n)) for n in range(20)]
    assert all(set(few) < sample and len(sample) == 6 + 3 for sample in samples)
    assert set().union(*samples) == set(many + few)
    assert cuts.outside_the_sample(many, "1") == cuts.outside_the_sample(many[::-1], "1")


def test_one_older_release_runs_beside_the_last_and_each_has_its_turn():
    always = {"a[None]", f"a[{release.VERSIONS[-1]}]", "only[0.2.0]", "of_0_1_0[sql]"}
    older = [{f"a[sql-{one}]", f"a[sqlite-{one}]", f"b[{one.replace('.', '_')}]"}
             for one in release.VERSIONS[:-1]]
    names = always.union(*older)
    kept = [names - cuts.of_other_releases(sorted(names), str(n)) for n in range(50)]
    assert set(map(frozenset, kept)) == {frozenset(always | one) for one in older}


@pytest.mark.slow
def test_a_sampled_failure_says_how_to_repeat_it(tmp_path):
    (tmp_path / "test_probe.py").write_text(
        "import pytest\n@pytest.mark.parametrize(\n"
        "    'n', [pytest.param('a b', marks=pytest.mark.sampled), '0.2.0', 'c'])\n"
        "def test_it(n):\n    assert not n\n")
    _, printed = run(sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "cuts",
                     "--rootdir", tmp_path, tmp_path / "test_probe.py")
    assert re.findall(r"-m pytest 'regress/test_probe.py::test_it\[(.*)]'\n", printed) == [
        "a b", "0.2.0"]


def test_a_changed_header_brings_the_files_that_include_it(tmp_path):
    texts = {"include/lib/a.h": "", "b.h": "#include <lib/a.h>", "c.cc": '#include "../b.h"',
             "ab.h": "", "d.cc": '#include "ab.h"'}
    (tmp_path / "include/lib").mkdir(parents=True)
    for path, text in texts.items():
        (tmp_path / path).write_text(text)
    assert changes.with_includers({"include/lib/a.h"}, texts, tmp_path) == {
        "include/lib/a.h", "b.h", "c.cc"}


@pytest.mark.slow
def test_changes_since_an_old_release_are_found(monkeypatch):
    monkeypatch.setattr(changes, "COMMIT", released_build.COMMITS["0.4.0"])
    released_build.skip_without_history(changes.COMMIT)
    changed = changes.changed_files()
    assert "client/go/transaction_values.go" in changed
    assert "migrations/pg/fence--0.3.0.sql" not in changed
    assert changes.changed_variables("DEFINES", "CLIENT_TEST_OBJ") == ["CLIENT_TEST_OBJ"]


@pytest.mark.parametrize("name", ["GIT_DIR", "PATH"])
def test_without_the_history_or_git_nothing_is_known(name, monkeypatch):
    monkeypatch.setenv(name, os.devnull)
    assert changes.changed_files() is None
