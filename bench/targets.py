"""The costs that users would notice, and whether the medians meet their targets. A miss fails nothing."""
import operator

from cycle_programs import CLIENTS
from figure import Figure

HOLDS = {"<=": operator.le, "<": operator.lt, ">=": operator.ge, "=": operator.eq}

# The parts that measure them.
PARTS = ("job", "objects", "append", "batch", "locks", "campaigns", "rush", "sqlite", "released",
         "released_extensions", "cycles", "bulk_sql", "invocations", "sqlite_peer")
TARGETS = [
    ("a job on psycopg 3 or pg: round trips added to a statement", "job.added_trips", "<= 0"),
    ("… in transactions, time vs an advisory lock, with 1 ms of delay: extension",
     "job.transactions.extension.ms_ratio", "<= 1.2"),
    ("… SQL edition", "job.transactions.sql.ms_ratio", "<= 1.3"),
    *((f"{title}: cycles of 8 callers vs one, with 20 ms of delay", f"cycles.{client}.eight_ratio", ">= 6")
      for client, title in CLIENTS.items()),
    *((f"{title}: cycles of 64 callers with 500 ms of work vs advisory locks", f"cycles.{client}.work_ratio", ">= 2")
      for client, title in CLIENTS.items()),
    ("an invocation in C++ on the extension, one agent: round trips", "invocations.extension.1.trips", "<= 2"),
    ("… flushes", "invocations.extension.1.flushes", "< 2.05"),
    ("… the server's instructions vs plain tables", "invocations.instructions_ratio", "<= 1.15"),
    ("… 64 agents: the server's CPU vs plain tables", "invocations.extension.64.cpu_ratio", "<= 0.5"),
    ("… commits", "invocations.extension.64.trips", "<= 0.5"),
    ("… flushes on SQLite", "invocations.sqlite.64.flushes", "<= 0.5"),
    ("… time of 32 agents vs one, with 40 ms of delay", "invocations.slow_link_ratio", "< 1.6"),
    ("seconds until a stopped executor's shards are served", "handover.stop", "<= 2"),
    ("… until a new executor has its share", "handover.join", "<= 3.5"),
    ("loading a row in Django or SQLAlchemy outside a block, CPU vs no hook", "objects.ratio", "<= 1.25"),
    ("PostgreSQL: fenced_append, CPU vs an INSERT", "pg.append.cpu_ratio", "<= 1.15"),
    ("… a batch of 100", "pg.batch100.cpu_ratio", "<= 0.8"),
    ("… delegation_grant and release, flushes", "delegation.pair.flushes", "= 0"),
    ("… their instructions vs a lock table", "extension.delegation.instructions_ratio", "<= 1.2"),
    ("… renewing 1,000 keys, instructions vs one UPDATE", "extension.renew_many.instructions_ratio", "<= 1.05"),
    ("fence_lock on a hot key, turns vs an advisory lock: extension", "campaigns.extension.hot.fence_lock_ratio", ">= 0.9"),
    ("… SQL edition", "campaigns.sql.hot.fence_lock_ratio", ">= 0.65"),
    ("a skip by try_fence_lock, instructions vs an advisory lock: extension",
     "extension.try_skip.instructions_ratio", "<= 1.5"),
    ("… SQL edition, instructions with 1 holder", "sql.try_skip.instructions", "< 700000"),
    ("… with 100 holders", "sql.try_skip100.instructions", "< 700000"),
    ("SQL edition: cores that 20 waiters use in fence_lock", "rush.sql.20.fence_lock.cores", "<= 0.05"),
    ("… 200 waiters", "rush.sql.200.fence_lock.cores", "<= 0.5"),
    ("SQL edition: open inserts beside held keys, CPU vs an unprotected table", "bulk.sql.anyone_held.over_plain", "<= 5"),
    ("SQLite: time to serve 200 waiters in fence_lock vs BEGIN IMMEDIATE, in WAL mode",
     "rush.sqlite.200.wal.pooled.ms_ratio", "<= 2"),
    ("… on new connections", "rush.sqlite.200.wal.new.ms_ratio", "<= 2"),
    ("SQLite: fenced_append from Python, CPU vs an INSERT", "sqlite.python.append.cpu_ratio", "<= 1.5"),
    ("… a batch of 1,000, time vs INSERTs", "sqlite.normal.b1000_ratio", "<= 2.3"),
    ("… an append and a put, instructions vs the plain design", "sqlite_peer.append_put_ratio", "<= 2.3"),
    ("… a trim of 1,000 entries", "sqlite_peer.trim_ratio", "<= 4.5"),
    ("… a delete of 1,000 entries", "sqlite_peer.delete_ratio", "<= 4.2"),
    ("SQL edition: any call's instructions vs the last release", "released.instructions_ratio", "<= 1.1"),
    ("… the extensions' locks, acquires, assertion and append", "released_extensions.instructions_ratio", "<= 1.05")]


def judge(figures, key, target):
    """What was measured, and the verdict."""
    if key not in figures:
        return "", "not measured"
    relation, bound = target.split()
    measured = Figure(figures.get(key + end, figures[key]) for end in ("", ".min", ".max"))
    return str(measured), "met" if HOLDS[relation](figures[key], float(bound)) else "**missed**"


def tell(report):
    """Puts them first in the report, and returns their paragraphs."""
    rows = [(what, target, *judge(report.figures, key, target)) for what, key, target in TARGETS]
    verdicts = [row[-1].strip("*") for row in rows]
    details, report.paragraphs = report.paragraphs, []
    report.table("Targets", ("what", "target", "measured", "verdict"), [row for row in rows if row[2]],
                 ", ".join(f"{verdicts.count(one)} {one}" for one in ("met", "missed", "not measured")) + ".")
    summary, report.paragraphs = report.paragraphs, report.paragraphs + details
    return summary
