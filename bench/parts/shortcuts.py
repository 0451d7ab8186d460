"""Server instructions of the SQL edition without a short path, and with each search_path pinned."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
from typing import Any

from parts.released import CASES, count
from parts.sql_edition import SqlStage
from pgserver import Server
from report import Report
from sql_edition import without_short_paths

LEASES = ("acquire", "campaign")
# name: (title, the SQL that takes the shortcut away, the cases that use it)
CHANGES = {
    **{path: (f"without {path}", without_short_paths(path), LEASES)
       for path in ("lock_if_idle", "end_brief_hold")},
    "pinned": ("pinned", "SELECT fence.fence_pin_search_path()",
               ("assert", "update", "append", "renew", *LEASES, "poll", "read"))}


def run(_server: Server, _scale: Any, report: Report) -> None:
    usual = count(SqlStage, CHANGES["pinned"][2])
    report.table("The SQL edition: instructions without a shortcut, by a driver",
                 ("change", "call", "usual", "changed", "ratio"),
                 [(title, CASES[case][0], usual[case], changed,
                   report.note(f"shortcuts.{name}.{case}.ratio", changed / usual[case]))
                  for name, (title, sql, cases) in CHANGES.items()
                  for case, changed in count(SqlStage, cases, sql).items()])
