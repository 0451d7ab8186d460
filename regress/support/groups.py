"""Puts each test in one group, which `pytest -m GROUP` selects. See ../README.md."""
import os
from typing import Any, Generator

import pytest

GROUPS = ("quick", "slow", "examples", "long", "majors", "model", "mutations", "tidy", "threads",
          "fuzz", "platforms", "ha", "packages")

# In CI a skip is a failure, because scripts/deps has missed something. The exceptions: no
# registry has Citus, some cases need a later PostgreSQL or SQLite than Debian's, and
# conda-forge's PostgreSQL 16 has no ICU.
MAY_SKIP = ("has no Citus", "not in this major", "sql_in_a_progress_handler", "built without ICU")


def pytest_configure(config: pytest.Config) -> None:
    for group in GROUPS:
        config.addinivalue_line("markers", f"{group}: a group of tests; see README.md")


def closest_group(item: pytest.Item) -> str:
    """The marks come in this order: the file's, the function's, the parameters'."""
    marks = [mark.name for node in item.listchain() for mark in node.own_markers]
    return next((name for name in reversed(marks) if name in GROUPS), "quick")


@pytest.hookimpl(tryfirst=True)  # type: ignore[misc]  # Debian's pluggy has no types
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Leaves each test one group, or `-m slow` would select a long test in a slow file."""
    groups = [closest_group(item) for item in items]
    for item, group in zip(items, groups):
        for node in item.listchain():
            node.own_markers = [mark for mark in node.own_markers if mark.name not in GROUPS]
        item.add_marker(group)


@pytest.hookimpl(hookwrapper=True)  # type: ignore[misc]  # Debian's pluggy has no types
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    report = (yield).get_result()
    reason = report.longrepr[2] if report.skipped and not hasattr(report, "wasxfail") else ""
    if reason and os.environ.get("CI") and not any(words in reason for words in MAY_SKIP):
        report.outcome, report.longrepr = "failed", f"must not skip in CI: {reason}"
