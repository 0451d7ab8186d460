"""What Fence is meant to reach, and whether the medians do. A miss is told, and fails nothing."""
import operator

from bulk_cases import CASES
from figure import Figure
from parts import bulk_growth, bulk_ordinary, released

HOLDS = {"<=": operator.le, "<": operator.lt, ">=": operator.ge, "=": operator.eq}

# By case of bulk_cases.py: the SQL edition's CPU, at most, vs an unprotected table.
BULK = {"insert": 1.4, "update": 1.4, "copy": 1.4, "delete": 2.5, "unlisted": 3.3, "override": 2.2,
        "anyone": 1.5, "warn": 3, "wide": 5, "wide_listed": 5}

TARGETS = [
    ("append, instructions vs baseline: by EXECUTE", "pg.append.instructions_ratio", "<= 1.5"),
    ("… by a driver", "pg.append.driver_instructions_ratio", "<= 1.5"),
    ("one append per transaction block: by EXECUTE", "pg.block1.instructions_ratio", "<= 1.7"),
    ("… by a driver", "pg.block1.driver_instructions_ratio", "<= 1.7"),
    ("five per transaction block: by EXECUTE", "pg.block5.instructions_ratio", "<= 1.7"),
    ("… by a driver", "pg.block5.driver_instructions_ratio", "<= 1.7"),
    ("append into a gap: by EXECUTE", "pg.below_tail.instructions_ratio", "<= 2.0"),
    ("… by a driver", "pg.below_tail.driver_instructions_ratio", "<= 2.0"),
    ("append, CPU vs baseline: 1..32 clients, no flush", "pg.append.cpu_ratio", "<= 1.15"),
    ("… at the worst client count", "pg.append.async.worst_cpu_ratio", "<= 1.15"),
    ("… the same with flush", "pg.append.worst_cpu_ratio", "<= 1.15"),
    ("append from psycopg, CPU vs baseline: one key", "pg.psycopg.one_key.cpu_ratio", "<= 1.15"),
    ("… a random one of 100,000 keys", "pg.psycopg.random_key.cpu_ratio", "<= 1.35"),
    ("throughput vs FOR UPDATE: no flush, worst case", "pg.append.async.worst_over_for_update", ">= 2.2"),
    ("… vs PL/pgSQL", "pg.append.async.worst_over_plpgsql", ">= 1.4"),
    ("hot key, 32 clients: throughput vs baseline", "pg.hot32.throughput_ratio", ">= 0.95"),
    ("… vs FOR UPDATE", "pg.hot32.over_for_update", ">= 6"),
    ("… flushes per append", "pg.hot32.fence.flushes", "<= 0.2"),
    ("extra WAL bytes", "pg.append.wal_extra_bytes", "<= 0"),
    ("dirtied pages of ownership records", "pg.append.dirty_record_pages", "= 0"),
    ("dead tuples", "pg.append.dead_tuples", "= 0"),
    ("refusals that arrive as 40001", "pg.refusals.as_40001", "= 0"),
    ("batch of 100, CPU vs multi-row INSERT", "pg.batch100.cpu_ratio", "<= 0.8"),
    ("… vs COPY", "pg.batch100.cpu_over_copy", "< 1"),
    ("batch of 1000, CPU vs multi-row INSERT", "pg.batch1000.cpu_ratio", "<= 0.8"),
    ("… vs COPY", "pg.batch1000.cpu_over_copy", "< 1"),
    *((f"{what} by the views, CPU vs plain table{how}", f"pg.read.{name}{end}.cpu_ratio", f"<= {most}")
      for what, name, most in (("one entry", "entry", 2), ("last ten", "last_ten", 2), ("last_idx", "last_idx", 2),
                               ("ten owners", "owners", 3))
      for how, end in (("", ""), (", not prepared", ".planned"))),
    ("replay of 1000 entries, CPU vs plain SELECT", "pg.read.replay.cpu_ratio", "<= 1.1"),
    ("claim while 16 clients append, p50 ms", "pg.claim.hot16.p50_ms", "<= 10"),
    ("… maximum, ms", "pg.claim.hot16.p100_ms", "<= 1000"),
    ("claim during a commit of 100,000 keys, p50 ms", "pg.claim.commit100000.p50_ms", "<= 200"),
    ("claim under quorum, time vs synchronous UPDATE: 1 client", "pg.quorum.clients1.time_ratio", "<= 1.1"),
    ("… 8 clients", "pg.quorum.clients8.time_ratio", "<= 1.1"),
    ("protected table, CPU: INSERT", "bulk.extension.insert.over_plain", "<= 1.35"),
    ("… UPDATE", "bulk.extension.update.over_plain", "<= 1.40"),
    ("… UPDATE of other columns", "bulk.extension.unlisted.over_plain", "<= 1.3"),
    ("… one row vs FOR UPDATE by hand", "protect.one_row.cpu_over_for_update", "<= 1.1"),
    ("unprotected table, CPU (0.03 allowed for noise)", "plain.insert.cpu_ratio", "<= 1.03"),
    *((f"append through fencedb vs the bare driver: {driver}", f"clients.{driver}.ratio", "<= 1.1")
      for driver in ("psycopg", "psycopg_async", "sqlite3", "pg", "better_sqlite3", "pgx", "go_sqlite3")),
    ("acquire and release vs lease table: 1 client", "acquire.pair.clients1.throughput_ratio", ">= 1"),
    ("… 8 clients", "acquire.pair.clients8.throughput_ratio", ">= 1"),
    ("renewal vs lease table: 1 client", "acquire.renew.clients1.throughput_ratio", ">= 1"),
    ("… 8 clients", "acquire.renew.clients8.throughput_ratio", ">= 1"),
    ("lease handoff, ms beyond one flush", "acquire.handoff.beyond_flush_ms", "<= 1"),
    ("grant and release vs lock table: 1 client", "delegation.clients1.throughput_ratio", ">= 4"),
    ("… 8 clients", "delegation.clients8.throughput_ratio", ">= 2.5"),
    ("… flushes waited for", "delegation.pair.flushes", "= 0"),
    ("… handoff, p50 ms", "delegation.handoff.p50_ms", "<= 2"),
    ("locking under a held delegation: messages", "delegation.steady.messages", "= 0"),
    ("SQL edition: append, CPU vs baseline: 1 client, with flush", "sql_edition.append.cpu_ratio", "<= 2"),
    ("… hot key, 32 clients: throughput vs FOR UPDATE", "sql_edition.hot.over_for_update", ">= 2"),
    ("… acquire and release, CPU vs a lease table", "sql_edition.acquire.cpu_ratio", "<= 3.5"),
    ("… the same beside 4,000 locks, CPU vs none", "sql_edition.acquire.other_locks_ratio", "<= 1.2"),
    ("… renewal, CPU vs a lease table", "sql_edition.renew.cpu_ratio", "<= 2.7"),
    ("… a batch of 100, CPU vs one INSERT", "sql_edition.batch100.cpu_ratio", "<= 1.8"),
    ("… assert and update one row, CPU vs FOR UPDATE", "sql_edition.update.cpu_ratio", "<= 2"),
    ("renewing 10,000 keys, CPU vs one UPDATE: extension", "campaigns.extension.batch_ratio", "<= 1.5"),
    ("… SQL edition", "campaigns.sql.batch_ratio", "<= 2"),
    ("a poll, CPU vs a refused acquire: extension", "campaigns.extension.poll_ratio", "<= 1"),
    ("… SQL edition", "campaigns.sql.poll_ratio", "<= 1"),
    ("campaign and resign, CPU vs acquire and release: extension", "campaigns.extension.pair_ratio", "<= 1.5"),
    ("… SQL edition", "campaigns.sql.pair_ratio", "<= 1.5"),
    *((f"fleet, {edition}: {event}, {what}", f"fleets.{edition}.{event}.extra_{unit}", target)
      for edition in ("extension", "sql") for event in ("deploy", "join", "term", "kill", "freeze")
      for what, unit, target in (("seconds beyond warmup or lease", "seconds", "<= 3"),
                                 ("moves beyond the fewest", "moves", "= 0"))),
    ("50 idle members, percent of a core: extension", "fleets.extension.idle_percent", "<= 6"),
    ("… SQL edition", "fleets.sql.idle_percent", "<= 15"),
    ("recovery: stale writes that were stored", "recovery.stale", "= 0"),
    ("… cases that never recovered", "recovery.never", "= 0"),
    ("… cases that missed their time", "recovery.missed", "= 0"),
    ("… healthy processes that exited", "recovery.exits", "= 0"),
    ("… shards of 12 that a restart moved", "recovery.moved", "<= 2"),
    *((f"{what}: instructions vs no history", f"history.{name}.instructions_ratio", "<= 1.04")
      for what, name in (("acquire", "acquire"), ("campaign", "campaign"),
                         ("claim of a new key", "claim_new"), ("claim at a higher epoch", "raise"),
                         ("claim from an owner without a lease", "claim"))),
    *((f"SQL edition, bulk, CPU vs plain table: {case.title}", f"bulk.sql.{name}.over_plain", f"<= {BULK[name]}")
      for name, case in CASES.items()),
    *((f"{title}, bulk, CPU vs empty trigger: {case.title}", f"bulk.{engine}.{name}.over_trigger", "<= 2")
      for title, engine in (("extension", "extension"), ("SQLite", "sqlite")) for name, case in CASES.items()),
    *((f"SQL edition, CPU vs 0.3.0: {title}", f"bulk.ordinary.{name}.over_released", "<= 1.2")
      for name, (title, _) in bulk_ordinary.CASES.items()),
    *((f"SQL edition, instructions vs 0.5.0: {title}", f"released.{name}.instructions_ratio", target)
      for cases, target in ((released.FREQUENT, "<= 1.03"), (released.OTHERS, "<= 1.10"),
                            (released.BULK, "<= 1.10"))
      for name, (title, _) in cases.items()),
    ("SQL edition, CPU: two namespaces in a statement vs one", "bulk.mixed.namespaces.cpu_ratio", "<= 1.5"),
    ("… a procedure's transaction after a bulk load vs without", "bulk.mixed.after_load.cpu_ratio", "<= 1.2"),
    *((f"SQL edition, {what} at ten times the rows and keys: {case.title}", f"bulk.growth.{name}.{what.lower()}_ratio", "<= 15")
      for name, case in bulk_growth.GROWING.items() for what in ("CPU", "memory")),
    ("calls that grow unexpectedly: PostgreSQL", "scaling.pg.unexpected", "= 0"),
    ("… SQLite", "scaling.sqlite.unexpected", "= 0"),
    ("buffers of a sweep of ten times the keys: extension", "buffers.extension.sweep.ratio", "<= 12"),
    ("… SQL edition", "buffers.sql.sweep.ratio", "<= 12"),
    ("SQLite, one entry per commit vs manual check: FULL", "sqlite.full.b1_ratio", "<= 1.2"),
    ("… NORMAL", "sqlite.normal.b1_ratio", "<= 1.4"),
    ("SQLite, batch of 1000 vs plain INSERT", "sqlite.normal.b1000_ratio", "<= 1.6"),
    ("… single calls in one transaction", "sqlite.normal.block_ratio", "<= 2.8"),
    ("SQLite, CPU from Python vs plain table: append", "sqlite.python.append.cpu_ratio", "<= 1.25"),
    ("… replay of 1000 entries by oplog_read", "sqlite.python.replay.cpu_ratio", "<= 1.2"),
    ("… one entry by oplog_entries", "sqlite.python.entry.cpu_ratio", "<= 2"),
    ("… the last ten", "sqlite.python.last_ten.cpu_ratio", "<= 2"),
    ("… last_idx by oplog_status", "sqlite.python.last_idx.cpu_ratio", "<= 2"),
    ("SQLite, protected table: INSERT", "sqlite.protect.insert_ratio", "<= 2.0"),
    ("… UPDATE", "bulk.sqlite.update.over_plain", "<= 3.5"),
    ("… extra µs per row", "sqlite.protect.row_us", "<= 1.6")]


def judge(figures, key, target):
    """What was measured, and the verdict."""
    if key not in figures:
        return "", "not measured"
    relation, bound = target.split()
    measured = Figure(figures.get(key + end, figures[key]) for end in ("", ".min", ".max"))
    return str(measured), "met" if HOLDS[relation](figures[key], float(bound)) else "**missed**"


def tell(report):
    rows = [(what, target, *judge(report.figures, key, target)) for what, key, target in TARGETS]
    verdicts = [row[-1].strip("*") for row in rows]
    report.table("Targets", ("what", "target", "measured", "verdict"), [row for row in rows if row[2]],
                 ", ".join(f"{verdicts.count(one)} {one}" for one in ("met", "missed", "not measured")) + ".")
