"""The tests that `.ci/run` leaves to `make check-all`. See "Cuts" in ../README.md."""
import collections
import hashlib
import os
import re
import shlex
from fnmatch import fnmatch
from typing import Any, Generator, NamedTuple, Optional

import changes
import pytest
import release
from pgserver import TOP


class Feature(NamedTuple):
    """Patterns of paths, in which * also matches a slash."""
    tests: list[str]
    code: list[str]


RECORD_LOCKS = Feature(
    tests=["regress/*/delegation/*", "regress/client/locks_test.cc",
           "regress/stress/test_lock_stress.py"],
    code=["*/delegation/*", "*/delegation*.cc", "*/delegation*.h", "sql/*homes.sql",
          "client/include/fence/locks.h", "sqlite_ext/diagnose/verify_locks.cc",
          "regress/core/stored_membership.h", "regress/pg/locks.py",
          "regress/stress/lock_workloads.py"])
SHARD_SPACES = Feature(
    tests=["regress/core/shard/*", "regress/pg/shard/*", "regress/client/executor_test.cc",
           "regress/stress/test_shard_fleet.py", "regress/docs/test_examples_shards.py"],
    code=["*/shard/*", "*/shard_*.cc", "*/shard_*.h", "client/include/fence/executor.h",
          "sqlite_ext/diagnose/verify_shards.cc", "examples/*/shards/*",
          "regress/stress/shard_*.py"])
FEATURES = RECORD_LOCKS, SHARD_SPACES

# asyncio runs the same coroutines as the threaded client. These scenes test what differs.
SCENES_OF_ASYNCIO = ("test_stalls.py", "test_fleet_shards.py", "test_ownership.py",
                     "test_errors.py")
MOST_UNSAMPLED, SAMPLE = 6, 3
OLDER_RELEASE = re.compile("|".join(one.replace(".", "[._]") for one in release.VERSIONS[:-1]))
NEVER_CUT = "conformance/test_conformance.py"
SAME_SERVERS = os.environ.get("FENCE_SAME_SERVERS") == "yes"  # .ci/run decides that
SUITES_OF_EXTENSIONS = [f"regress/{suite}/*" for suite in ("core", "matrix", "pg", "sqlite")]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--cuts", action="store_true", help="leave out what .ci/run leaves out")


def pytest_configure(config: pytest.Config) -> None:
    for mark in "sampled", "repeats":
        config.addinivalue_line("markers", f"{mark}: see README.md")


def matches(path: str, patterns: list[str]) -> bool:
    return any(fnmatch(path, pattern) for pattern in patterns)


def tests_unchanged_code(path: str, changed: Optional[set[str]]) -> bool:
    """A changed test file runs, but does not make the others of its feature run."""
    if changed is None or path in changed:
        return False
    return any(matches(path, feature.tests) and not any(
        matches(one, feature.code) for one in changed
        if not matches(one, ["*/test_*.py", "*_test.cc"])) for feature in FEATURES)


def tests_only_extensions(path: str) -> bool:
    """Apart from its cases with the mark sql_edition, which ON_BOTH_EDITIONS adds."""
    return matches(path, SUITES_OF_EXTENSIONS) and not re.search(
        r'edition|SQL_EDITION|NOT_ON_SQLITE|sql_server|"sql"|fencedb|client/|node_modules',
        (TOP / path).read_text())


def tests_only_the_sql_edition(path: str) -> bool:
    return path.startswith("regress/portable/") and not re.search(
        r"fencedb|client/|node_modules|manual|transcript|docs/", (TOP / path).read_text())


def repeats_a_scene(item: pytest.Item) -> bool:
    return (item.path.match("client/scenes/*") and item.path.name not in SCENES_OF_ASYNCIO
            and hasattr(item, "callspec") and item.callspec.params.get("client") == "python_async")


def turn(commit: str, name: str) -> bytes:
    return hashlib.sha256(f"{commit}{name}".encode()).digest()


def function_of(name: str) -> str:
    """A test's ID without its parameters, as pytest or GoogleTest writes them."""
    return re.sub(r"\[.*|/\w+$", "", name)


def outside_the_sample(names: list[str], commit: str) -> set[str]:
    """Of the IDs of tests with parameters, those that this commit does not run."""
    by_function = collections.defaultdict(list)
    for name in sorted(names, key=lambda one: turn(commit, one)):
        by_function[function_of(name)].append(name)
    return {name for cases in by_function.values() if len(cases) > MOST_UNSAMPLED
            for name in cases[SAMPLE:]}


def older_release(name: str) -> Optional[str]:
    """The release before the last one that the parameters of this test name."""
    found = OLDER_RELEASE.search(name.partition("[")[2])
    return found[0].replace("_", ".") if found else None


def of_other_releases(names: list[str], commit: str) -> set[str]:
    """Each test keeps one of its older releases. Tests that have the same ones keep the same, so
    that they still share its fixtures."""
    releases = {name: version for name in names if (version := older_release(name))}
    kept: dict[str, str] = {}
    for name in sorted(releases, key=lambda one: turn(commit, releases[one])):
        kept.setdefault(function_of(name), releases[name])
    return {name for name in releases if releases[name] != kept[function_of(name)]}


@pytest.hookimpl(trylast=True)  # type: ignore[misc]  # Debian's pluggy has no types
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """After -m has made its choice. A quick test is never cut."""
    if not config.getoption("cuts"):
        return
    slow = [item for item in items if not item.nodeid.startswith(NEVER_CUT)
            and any(map(item.get_closest_marker, ("slow", "examples", "majors")))]
    changed = changes.changed_files()
    unchanged = {path for path in {item.path for item in slow}
                 if tests_unchanged_code(str(path.relative_to(TOP)), changed)}
    cut = {item.nodeid for item in slow if item.path in unchanged or repeats_a_scene(item)}
    cut |= {item.nodeid for item in items if item.get_closest_marker("repeats")}
    if SAME_SERVERS:
        same = {path for path in {item.path for item in slow}
                if tests_only_extensions(str(path.relative_to(TOP)))}
        cut |= {item.nodeid for item in slow
                if item.path in same and not item.get_closest_marker("sql_edition")}
        same = {path for path in {item.path for item in slow}
                if tests_only_the_sql_edition(str(path.relative_to(TOP)))}
        cut |= {item.nodeid for item in slow if item.path in same
                and not any(map(item.get_closest_marker, ("every_major", "majors")))}
    if head := changes.git("rev-parse", "HEAD"):
        sampled = {item.nodeid for item in slow if item.get_closest_marker("sampled")} - cut
        others = {item.nodeid for item in slow} - sampled - cut
        cut |= outside_the_sample(list(sampled), head[0]) | of_other_releases(list(others), head[0])
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid in cut])
    items[:] = [item for item in items if item.nodeid not in cut]


@pytest.hookimpl(hookwrapper=True)  # type: ignore[misc]  # Debian's pluggy has no types
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.failed and (item.get_closest_marker("sampled") or older_release(item.nodeid)):
        report.sections.append((
            "the next commit may not sample this case; to repeat it",
            f"/usr/bin/python3 -m pytest {shlex.quote(f'regress/{item.nodeid}')}"))
