"""Gives the files to pytest's workers so that no core is idle."""
from pathlib import Path
from typing import Any

import pytest
from xdist.scheduler import LoadFileScheduling  # type: ignore[import-untyped]

# Each would keep one worker busy long after the others have ended. Its tests share nothing costly.
SHARED_OUT = ("matrix/test_extension.py", "matrix/test_sql_edition.py")

# `--dist load` gives neighbours to one worker, which would need two hours for these cases.
SET_APART = "test_ten_thousand_keys_for_five_minutes"


def mostly_waits(path: Path) -> bool:
    return path.match("client/scenes/*") or path.match("client/*.cc")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Spreads the files and cases that mostly wait among the first two thirds of the others."""
    paths, places = dict.fromkeys(item.path for item in items), {}
    for waits, span in (True, 2 / 3), (False, 1):
        kind = [path for path in paths if mostly_waits(path) == waits]
        places.update({path: (span * turn / len(kind), waits) for turn, path in enumerate(kind)})
    items.sort(key=lambda item: places[item.path])
    apart = [item for item in items if item.name.startswith(SET_APART)]
    for item in apart:
        items.remove(item)
    for turn, item in enumerate(apart):
        items.insert(len(items) * 2 // 3 * turn // len(apart), item)


class Scheduling(LoadFileScheduling):  # type: ignore[misc]
    def _split_scope(self, nodeid: str) -> str:
        return nodeid if nodeid.startswith(SHARED_OUT) else nodeid.partition("::")[0]


def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    return Scheduling(config, log) if config.getoption("dist") == "loadfile" else None
