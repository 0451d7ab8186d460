"""Puts each test in one group, which `pytest -m GROUP` selects. See ../README.md."""
import os
import re
from pathlib import Path
from typing import Any, Generator, Optional

import pytest

GROUPS = ("quick", "slow", "examples", "long", "release", "majors", "asserts", "newest", "model",
          "mutations", "tidy", "threads", "fuzz", "platforms", "ha", "packages", "java")
# Beside its group, these say on which other builds a test runs.
BUILDS = ("every_major", "with_asserts", "with_asan", "with_newest", "with_oldest", "plain_build",
          "sql_edition")
# A test without a group is quick in these suites, and slow in the others.
QUICK_SUITES = ("core", "conformance", "sqlite", "support")
# A file that has such a test must name the mark, so that the other files need not be collected.
NAMED = {"quick", "majors", "asserts", "newest", "mutations", "every_major", "with_asserts",
         "with_newest", "with_oldest"}

# In CI a skip is a failure, because scripts/deps has missed something. The exceptions: no
# registry has Citus, some cases need a later PostgreSQL or SQLite than Debian's, and
# conda-forge's PostgreSQL 16 has no ICU.
MAY_SKIP = ("has no Citus", "not in this major", "sql_in_a_progress_handler", "built without ICU")


def pytest_configure(config: pytest.Config) -> None:
    for mark in *GROUPS, *BUILDS, "minimal":
        config.addinivalue_line("markers", f"{mark}: see README.md")


def default_group(path: Path, config: pytest.Config) -> str:
    return "quick" if path.relative_to(config.rootpath).parts[0] in QUICK_SUITES else "slow"


def possible_marks(path: Path, config: pytest.Config) -> set[str]:
    return {default_group(path, config), *re.findall(r"(?:mark\.|group: )(\w+)", path.read_text())}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> Optional[bool]:
    """Skips the files and folders that name none of the selected marks, because collecting all
    takes each worker 12 s. Only for `-m 'A or B'`, optionally followed by `and` and more."""
    wanted = set(config.option.markexpr.partition(" and ")[0].split(" or "))
    if not wanted <= NAMED:
        return None
    tests = [path for path in (collection_path, *collection_path.rglob("*"))
             if re.fullmatch(r"test_.*\.py|.*\.cc", path.name)]
    return not any(wanted & possible_marks(path, config) for path in tests) or None


def closest_group(item: pytest.Item) -> str:
    """The marks come in this order: the file's, the function's, the parameters'."""
    marks = [mark.name for node in item.listchain() for mark in node.own_markers]
    return next((name for name in reversed(marks) if name in GROUPS),
                default_group(item.path, item.config))


@pytest.hookimpl(tryfirst=True)  # type: ignore[misc]  # Debian's pluggy has no types
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leaves each test one group, or `-m slow` would select a long test in a slow file."""
    groups = [closest_group(item) for item in items]
    possible = {path: possible_marks(path, config) for path in {item.path for item in items}}
    for item, group in zip(items, groups):
        for node in item.listchain():
            node.own_markers = [mark for mark in node.own_markers if mark.name not in GROUPS]
        item.add_marker(group)
        hidden = {mark.name for mark in item.iter_markers()} & NAMED - possible[item.path]
        assert not hidden, f"{item.nodeid} would never run: its file must name pytest.mark.{hidden}"


@pytest.hookimpl(hookwrapper=True)  # type: ignore[misc]  # Debian's pluggy has no types
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    report = (yield).get_result()
    reason = report.longrepr[2] if report.skipped and not hasattr(report, "wasxfail") else ""
    if reason and os.environ.get("CI") and not any(words in reason for words in MAY_SKIP):
        report.outcome, report.longrepr = "failed", f"must not skip in CI: {reason}"
