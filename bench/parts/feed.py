"""Server instructions of examples/recipes/feed: an event against an append, and its growth."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import itertools
from typing import Any

import callgrind
from parts.sql_edition import APP, SqlStage
from pgserver import TOP, Server
from report import Report
from stage import WARM_UP, Stage
from work import NAMESPACE, PAYLOAD_BYTES, WRITER, key_of

OWNER = f"'{NAMESPACE}', '{key_of(0)}', 1, '{WRITER}'"
APPEND = f"fence.fenced_append_many({OWNER}, %(idxs)s::bigint[], %(events)s, %(last)s::bigint)"
EVENT = f"INSERT INTO unsent(payloads) SELECT %(events)s WHERE {APPEND} > 0"
POLL = "SELECT advance_feed()"


def count(kind: Any, keys: int) -> dict[str, float]:
    """With so many other keys of ten entries each, and all those entries in the feed."""
    with Server(conf=callgrind.SETTINGS) as server, kind(server) as stage:
        stage.sql((TOP / "examples/recipes/feed/setup.sql").read_text().split("CREATE ROLE")[0])
        stage.claim([key_of(number) for number in range(keys + 1)])
        stage.fill(range(1, keys + 1), range(10))
        stage.sql("INSERT INTO unsent(payloads) SELECT array_agg(payload)"
                  " FROM fence.oplog_entries GROUP BY key")
        while stage.value(POLL):
            pass
        stage.sql("GRANT ALL ON unsent TO public")
        if kind is SqlStage:
            stage.sql("SELECT fence.fence_grant_writer(%s, 'feeds')", APP)
        stage.sql("VACUUM ANALYZE")
        server.stop()
        server.start(under=callgrind.command(server))
        db, idxs, marks = stage.connect(), itertools.count(1), itertools.count(1)

        def counted(sql: str, times: int = 1) -> float:
            for idx in itertools.islice(idxs, times) if "%" in sql else range(times):
                db.execute(sql, {"idxs": [idx], "events": [b"x" * PAYLOAD_BYTES],
                                 "last": idx - 1 or -1}, prepare=True)
            db.execute(f"SELECT {callgrind.MARK}()", prepare=True)
            return float(callgrind.total(
                server.folder / f"counts.{db.info.backend_pid}.{next(marks)}"))

        for size in [1] * WARM_UP + [100]:
            found = {"appends": counted(f"SELECT {APPEND}", size), "events": counted(EVENT, size),
                     "batch": counted(POLL), "first poll": counted(POLL), "idle": counted(POLL)}
        mark = counted(POLL, 0)
        return {name: instructions - mark for name, instructions in found.items()}


def run(_server: Server, _scale: Any, report: Report) -> None:
    rows = []
    for name, kind in ("extension", Stage), ("sql", SqlStage):
        small, large = count(kind, 1000), count(kind, 10_000)
        ratio = (small["events"] + small["batch"]) / small["appends"]
        rows.append((name, small["appends"] / 100, report.note(f"feed.{name}.event_ratio", ratio),
                     *(report.note(f"feed.{name}.{step}_growth", large[step] / small[step])
                       for step in ("batch", "idle"))))
    report.table("The feed: instructions in batches of 100, and with ten times the data",
                 ("edition", "an append with expected_last", "an event vs that append",
                  "a batch's growth", "an idle poll's growth"), rows)
