"""Statements, WAL and connections of a leader, a waiter and a member that have nothing to do."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import sys
import time

from parts import trips
from parts.sql_edition import APP, SqlStage
from pgserver import TOP, Server
from report import Report
from scale import Scale
from stage import Stage

ROLES = {"leader": "leader", "waiter": "waiter", "member": "member with 16 shards"}
WAL = "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint"
CONNECTIONS = "SELECT count(*) FROM pg_stat_activity WHERE application_name = %s"


def measure(stage: Stage, role: str, seconds: float) -> dict[str, int]:
    with trips.relayed(stage.dsn) as (relay, url), trips.started(
            "env", f"PYTHONPATH={stage.server.build}/python-package", f"PGAPPNAME={role}",
            sys.executable, TOP / "bench/idle_process.py", url, role) as process:
        process("")
        time.sleep(seconds / 4)  # at full scale, halfway between two renewals
        sent, wal = int(relay("trips")), stage.value(WAL)
        time.sleep(seconds)
        return {"statements": round((int(relay("trips")) - sent) * 60 / seconds),
                "wal_bytes": round((stage.value(WAL) - wal) * 60 / seconds),
                "connections": stage.value(CONNECTIONS, role)}


def run(server: Server, scale: Scale, report: Report) -> None:
    rows = []
    for edition, kind in ("extension", Stage), ("sql", SqlStage):
        with kind(server) as stage:
            if edition == "sql":
                stage.sql("SELECT fence.fence_grant_writer(%s, %s)", APP, trips.NAMESPACE)
            stage.sql("SELECT fence.fence_acquire(%s, 'waiter', 3600000)", trips.NAMESPACE)
            for role, text in ROLES.items():
                found = measure(stage, role, 10 * scale.long_seconds)
                rows.append([text, edition, *(report.note(f"idle.{edition}.{role}.{name}", value)
                                              for name, value in found.items())])
    report.table("An idle Python process, with the default lease",
                 ("", "edition", "statements a minute", "bytes of WAL a minute", "connections"),
                 rows)
