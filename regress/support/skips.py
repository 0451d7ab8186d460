"""Skips a part that cannot run here. In CI a skip is a failure, because scripts/deps has missed
something."""
import os
from collections.abc import Generator
from typing import Any

import pytest

# No registry has Citus, some cases need a later PostgreSQL or SQLite than Debian's,
# conda-forge's PostgreSQL 16 has no ICU, and most containers forbid mounts.
MAY_SKIP = ("has no Citus", "not in this major", "sql_in_a_progress_handler", "built without ICU",
            "cannot mount an overlay")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--skip", metavar="REASON", help="count every selected test as skipped")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if reason := config.option.skip:
        for item in items:
            item.add_marker(pytest.mark.skip(reason=reason))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport() -> Generator[None, Any]:
    report = (yield).get_result()
    reason = report.longrepr[2] if report.skipped and not hasattr(report, "wasxfail") else ""
    if reason and os.environ.get("CI") and not any(words in reason for words in MAY_SKIP):
        report.outcome, report.longrepr = "failed", f"must not skip in CI: {reason}"
