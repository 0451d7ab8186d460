"""Server instructions of the SQL edition without one of its short paths for leases."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
from typing import Any

from parts.released import CASES, count
from parts.sql_edition import SqlStage
from pgserver import Server
from report import Report
from sql_edition import without_short_paths

PAIRS = ("acquire", "campaign")


def run(_server: Server, _scale: Any, report: Report) -> None:
    usual = count(SqlStage, PAIRS)
    report.table("The SQL edition: instructions without a short path, by a driver",
                 ("without", "calls", "usual", "without it", "ratio"),
                 [(path, CASES[case][0], usual[case], without,
                   report.note(f"shortcuts.{path}.{case}.ratio", without / usual[case]))
                  for path in ("lock_if_idle", "end_brief_hold")
                  for case, without in count(SqlStage, PAIRS, without_short_paths(path)).items()])
