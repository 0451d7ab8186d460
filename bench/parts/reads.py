"""Reads through the views and oplog_read vs the same query on a plain table."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import random
from collections.abc import Callable
from typing import Any

from load import cpu_ns
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from stage import Stage
from variants import PAIR
from work import NAMESPACE, key_of

CALLS = 40  # in one round
LOG = f"namespace = '{NAMESPACE}' AND key = '{key_of(0)}'"
OWNERS = f"SELECT key, epoch, writer FROM {{}} WHERE namespace = '{NAMESPACE}' AND key = ANY (%s)"
ENTRIES = f"SELECT idx, epoch, payload FROM {{}} WHERE {LOG}"
Arguments = Callable[[], list[object]]


def queries(entries: int, keys: int) -> dict[str, tuple[str, str, Arguments]]:
    """By name: the query on plain tables, the query on Fence, and their parameters."""
    def both(sql: str, table: str, view: str, arguments: Arguments) -> tuple[str, str, Arguments]:
        return sql.format(table), sql.format(f"fence.{view}"), arguments

    def some_idx() -> list[object]:
        return [random.randrange(entries - 1000)]

    return {
        "entry": both(f"{ENTRIES} AND idx = %s", "floor", "oplog_entries", some_idx),
        "last_ten": both(f"{ENTRIES} ORDER BY idx DESC LIMIT 10", "floor", "oplog_entries", list),
        "last_idx": (f"SELECT max(idx) FROM floor WHERE {LOG}",
                     f"SELECT last_idx FROM fence.oplog_status WHERE {LOG}", list),
        "owners": both(OWNERS, "owner", "oplog_metadata",
                       lambda: [[key_of(number) for number in random.sample(range(keys), 10)]]),
        "replay": (ENTRIES.format("floor") + " AND idx >= %s ORDER BY idx LIMIT 1000",
                   f"SELECT * FROM fence.oplog_read('{NAMESPACE}', '{key_of(0)}', %s, NULL, 1000)",
                   some_idx)}


def compare(stage: Stage, query: tuple[str, str, Arguments], prepare: bool, rounds: int) -> Any:
    statements = dict(zip(PAIR, query[:2]))
    session = stage.connect()

    def measure(name: str) -> dict[str, float]:
        begin = cpu_ns(session.info.backend_pid)
        for _ in range(CALLS):
            if session.execute(statements[name], query[2](), prepare=prepare).rowcount < 1:
                raise RuntimeError(f"no rows from {statements[name]}")
        return {"cpu_us": (cpu_ns(session.info.backend_pid) - begin) / 1000 / CALLS}

    interleave(PAIR, 1, measure)
    return interleave(PAIR, rounds, measure)


def run(server: Server, scale: Scale, report: Report) -> None:
    keys, entries = scale.rows, 2 * scale.rows
    rows = []
    with Stage(server, PAIR, entries=0) as stage:
        stage.claim([key_of(number) for number in range(keys)])
        stage.fill(range(1), range(entries))
        stage.sql("TRUNCATE owner; INSERT INTO owner SELECT * FROM fence.oplog_metadata")
        stage.sql("VACUUM ANALYZE")
        for name, query in queries(entries, keys).items():
            row: list[object] = [name]
            for prepare, end in ((True, ""), (False, ".planned")):
                found = compare(stage, query, prepare, 3 * scale.rounds)
                ratio = found["fence"].cpu_us / found["floor"].cpu_us
                row += [found["floor"].cpu_us.median,
                        report.note(f"pg.read.{name}{end}.cpu_ratio", ratio)]
            rows.append(row)
    report.table(f"Reads: {keys:,} keys, a log of {entries:,} entries",
                 ("query", "prepared: baseline CPU µs", "ratio", "not prepared", "ratio"), rows)
