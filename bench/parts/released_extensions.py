"""Instructions of the most frequent calls: the extensions vs the last release."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import callgrind
import released_build
from parts.released import CASES, HELD, count_cases
from pgserver import Server
from release import LAST
from report import Report
from stage import Stage
from work import WRITER, key_of

OWNER = f"'n', 'k', 1, '{WRITER}'"
ON_SQLITE = {"lock": "BEGIN; SELECT fence_lock('n', 'locked'); COMMIT",
             "try": "BEGIN; SELECT try_fence_lock('n', 'locked'); COMMIT",
             "acquire_unleased": "SELECT fence_acquire('n', 'unleased', 0)",
             "try_acquire": "SELECT try_fence_acquire('n', 'unleased', 0)",
             "acquire_refused": "SELECT try_fence_acquire('n', 'held', 3600000)",
             "assert": f"BEGIN; SELECT fence_assert({OWNER}); COMMIT",
             "append": f"SELECT fenced_append({OWNER}, {{}}, 'entry')"}


def on_postgresql(build: Path) -> dict[str, float]:
    with Server(build=build, conf=callgrind.SETTINGS) as server, Stage(server) as stage:
        stage.claim([key_of(0)])
        stage.sql(HELD)
        counted: dict[str, float] = count_cases(stage, ON_SQLITE)
    return counted


def on_sqlite(build: Path) -> dict[str, float]:
    """Counts only inside sqlite3_step, because the shell prepares each statement anew."""
    def total(statement: str, times: int) -> int:
        with tempfile.TemporaryDirectory() as folder:
            script = [f".load {build}/sqlite/fence", "PRAGMA journal_mode = WAL;",
                      f"SELECT fence_install(); SELECT oplog_metadata_upsert({OWNER});",
                      *(statement.format(idx) + ";" for idx in range(times))]
            printed = subprocess.check_output(
                ["valgrind", "--quiet", "--tool=callgrind", "--callgrind-out-file=counts",
                 "--toggle-collect=sqlite3_step", "sqlite3", "-bail", "file"],
                input="\n".join(script).encode(), cwd=folder)
            # The set-up prints three rows.
            if (size := len(printed.splitlines()) - 3) != times:
                raise RuntimeError(f"{times} calls had a result of {size} rows: {statement}")
            return int(callgrind.total(Path(folder, "counts")))

    return {name: (total(statement, 150) - total(statement, 50)) / 100
            for name, statement in ON_SQLITE.items()}


def run(server: Server, _scale: Any, report: Report) -> None:
    # The tests build the release with less optimization, so this build has a folder of its own.
    released = released_build.tree("make", "-s", f"-j{os.cpu_count()}", "BUILD=build/optimized",
                                   "pg", "sqlite") / "build/optimized"
    if not (released / "bench").exists():  # Both get their calls from the same program.
        (released / "bench").symlink_to(server.build / "bench")
    rows = []
    for engine, count in ("PostgreSQL", on_postgresql), ("SQLite", on_sqlite):
        before, now = count(released), count(server.build)
        rows += [(engine, CASES[name][0], before[name], now[name], now[name] / before[name])
                 for name in ON_SQLITE]
    report.note("released_extensions.instructions_ratio", max(row[-1] for row in rows))
    report.table(f"The extensions: instructions beside {LAST}",
                 ("engine", "call", LAST, "now", "ratio"), rows)
