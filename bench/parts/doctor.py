"""On both PostgreSQL editions: the CPU of fence_doctor beside ten times the protected tables."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import contextlib
from typing import Any

from load import cpu_ns
from parts.sql_edition import SqlStage
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from stage import Stage

TENANT = "CREATE SCHEMA {0};" + "".join(
    f"CREATE TABLE {{0}}.{table}(id bigint PRIMARY KEY, state text);"
    f" SELECT fence.fence_protect('{{0}}.{table}', '{{0}}', '[\"id\"]');" for table in "ab")


def with_tables(kind: type[Stage], server: Server, tables: int) -> Stage:
    stage: Stage = type("Tenants", (kind,), {"database": f"doctor_{tables}"})(server)
    for tenant in range(tables // 2):
        stage.sql(TENANT.format(f"tenant{tenant}"))
    with server.connect(dbname=stage.database) as superuser:
        superuser.execute("ANALYZE")
    return stage


def measure(stage: Any) -> dict[str, float]:
    # The other parts turn JIT compilation off, but it is on by default and can slow the doctor.
    stage.sql("SET jit = on")
    before = cpu_ns(stage.session.info.backend_pid)
    stage.sql("SELECT count(*) FROM fence.fence_doctor()")
    return {"cpu_ms": (cpu_ns(stage.session.info.backend_pid) - before) / 1e6}


def run(server: Server, scale: Scale, report: Report) -> None:
    few, rows = scale.rows // 250, []
    for edition, kind in ("extension", Stage), ("sql", SqlStage):
        with contextlib.ExitStack() as exits:
            stages = {tables: exits.enter_context(with_tables(kind, server, tables))
                      for tables in (few, 10 * few)}
            interleave(stages, 1, lambda tables: measure(stages[tables]))  # It fills the caches.
            small, large = interleave(stages, scale.long_rounds,
                                      lambda tables: measure(stages[tables])).values()
        rows.append([edition, small.cpu_ms, large.cpu_ms,
                     report.note(f"doctor.{edition}.cpu_ratio", large.cpu_ms / small.cpu_ms)])
    report.table("The doctor's CPU in ms, beside schemas with two protected tables each",
                 ("edition", f"{few:,} tables", f"{10 * few:,} tables", "ratio"), rows)
