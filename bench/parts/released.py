"""Server instructions: the SQL edition vs the last release, and locks vs plain SQL."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import itertools
import json
from collections.abc import Collection, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import bulk_cases
import callgrind
import psycopg
from parts import acquire, campaigns, locks
from parts.sql_edition import APP, SqlStage
from pgserver import Server
from release import LAST
from report import Report
from sql_edition import released_script
from stage import Stage
from variants import CLAIM, OWNER, PAIR, batches, in_block
from work import CONSTANTS, NAMESPACE, WRITER, Work, key_of, parse, uuid_of

# These calls are so long that few repeats give a steady count.
REPEATS = 10
KEYS = json.dumps([key_of(0)])
RENEWED = json.dumps([{"namespace": NAMESPACE, "key": key_of(0), "epoch": 1, "writer": WRITER}])


def call(text: str) -> Work:
    return Work([f"SELECT * FROM fence.{text}"])


def in_transaction(text: str) -> Work:
    return Work(["BEGIN", f"SELECT {text}", "COMMIT"])


ROWS = 100
FENCE_LOCK = "fence.fence_lock({namespace}, {key})"
ASSERT = f"SELECT fence.fence_assert({OWNER})"
UPDATE = "UPDATE {} SET balance = balance + 1"
CASES = {
    "assert": ("assertion", Work(["BEGIN", ASSERT, "COMMIT"])),
    "update": ("assert and UPDATE one row",
               Work(["BEGIN", ASSERT, UPDATE.format("owned"), "COMMIT"])),
    "append": ("append", PAIR["fence"]),
    "block5": ("five appends in a block", in_block(5)["fence"]),
    "batch100": ("batch of 100", batches(100)["fence"]),
    "renew": ("renewal", call(f"fence_renew({OWNER})")),
    "renew_many": ("fence_renew_many of one key", call(f"fence_renew_many('{RENEWED}')")),
    "once": ("fence_once by its owner", call(f"fence_once({{namespace}}, 'job', '{WRITER}', 1)")),
    "depose": ("fence_depose without an owner", call("fence_depose({namespace}, 'nobody')")),
    "assert_many": ("fence_assert_many of one key", Work([
        "BEGIN", f"SELECT fence.fence_assert_many({{namespace}}, '{KEYS}', 1, {{writer}})",
        "COMMIT"])),
    "acquire": ("acquire and release", acquire.PAIRS["fence"].but(prefix="leased-")),
    "acquire_new": ("acquire of a new key", call("fence_acquire({namespace}, 'new' || {idx})")),
    "acquire_unleased": ("acquire without a lease, of a key that was not released",
                         call("fence_acquire({namespace}, {key}, 0)").but(prefix="unleased-")),
    "try_acquire": ("try_fence_acquire without a lease, of a key that was not released",
                    call("try_fence_acquire({namespace}, {key}, 0)").but(prefix="unleased-")),
    "acquire_refused": ("a refused try_fence_acquire", campaigns.CALLS["poll"][1]),
    "lock": ("fence_lock in a block", in_transaction(FENCE_LOCK).but(prefix="locked-")),
    "try": ("try_fence_lock in a block",
            in_transaction("fence.try_fence_lock({namespace}, {key})").but(prefix="tried-")),
    "campaign": ("campaign and resign", campaigns.CALLS["pair"][-1]),
    "poll": ("a refused poll", campaigns.CALLS["poll"][-1]),
    "claim": ("claim", Work([CLAIM], prefix="raised-")),
    "check": ("fence_check", call(f"fence_check({OWNER})")),
    "evict": ("fence_evict", call(f"fence_evict({OWNER})")),
    "put": ("fenced_put", call(f"fenced_put({OWNER}, 'name', int8send({{idx}}))")),
    "read": ("oplog_read of one entry", call("oplog_read({namespace}, {key}, 0, NULL, 1)")),
    "read_none": ("oplog_read that finds nothing",
                  call(f"oplog_read({{namespace}}, {{key}}, {2**62})")),
    "keys": ("oplog_keys of one key", call("oplog_keys({namespace}, '', NULL, 1)")),
    "members": ("fence_candidates of four members",
                call("fence_candidates WHERE namespace = 'fleet'")),
    "unlisted": ("one UPDATE of an unlisted column",
                 Work([UPDATE.format("fenced") + " WHERE id = 1"])),
    "bulk": ("bulk UPDATE of an unlisted column, per row",
             Work([bulk_cases.UPDATE.format(table="fenced")], entries=ROWS))}
# How many rows each statement of these cases returns or changes. In the other cases it is one.
SIZES = {"read_none": 0, "members": 4, "bulk": ROWS}
HELD = f"""SELECT fence.fence_campaign('{NAMESPACE}', '{key_of(0, campaigns.HELD)}', '{WRITER}',
    3600000, 'leader')"""
OWNED_TABLE = f"""CREATE TABLE owned(key text PRIMARY KEY, balance bigint);
    INSERT INTO owned VALUES ('{key_of(0)}', 0); GRANT ALL ON owned TO {APP};
    SELECT fence.fence_protect('owned', '{NAMESPACE}', '["key"]')"""
MEMBERS = f"""SELECT fence.fence_campaign('fleet', 'member/' || i, '{WRITER}', 3600000)
    FROM generate_series(1, 4) AS i; SELECT fence.fence_grant_writer('{APP}', 'fleet')"""
BULK_TABLE = f"""SET search_path = public, fence;
    CREATE TABLE fenced(id bigint PRIMARY KEY, owner bigint NOT NULL,
      balance bigint{bulk_cases.RUN_COLUMNS});
    INSERT INTO fenced SELECT i, i, 0 FROM generate_series(1, {ROWS}) AS i;
    GRANT ALL ON fenced TO {APP}; {bulk_cases.PROTECT}; {bulk_cases.LIST_COLUMNS}"""

BATCH = campaigns.owners_of(1000)
# The subquery makes the server parse the JSON at each call, as it does a client's parameter.
LISTED = f"(SELECT '{json.dumps(BATCH)}')::jsonb"
TURN = ["SELECT owner FROM lock WHERE name = {key}",
        "UPDATE lock SET until = now() WHERE name = {key}", "COMMIT"]
# By the name of its figure: the title, the baseline, and the extension's work.
LOCKS = {
    "delegation": ("record lock and release vs a lock table", locks.PAIRS["table"],
                   locks.PAIRS["fence"]),
    "acquire": ("acquire and release vs a lease table", locks.PAIRS["table"], CASES["acquire"][1]),
    "claim": ("oplog_metadata_upsert vs one UPDATE", Work(TURN[1:2]), CASES["claim"][1]),
    "renew_many": ("renewing 1,000 keys vs one UPDATE",
                   *(Work([" ".join(text.split()) % LISTED])
                     for text in campaigns.BATCHES.values())),
    "fence_lock": ("a transaction with fence_lock vs an advisory lock",
                   *(Work(["BEGIN", f"SELECT {lock}", *TURN]) for lock in (
                       "pg_advisory_xact_lock({number})", FENCE_LOCK)))}
TRIES = {"advisory": "pg_try_advisory_xact_lock({number})",
         "fence": "fence.try_fence_lock({namespace}, {key})"}

HOLDERS = 100


class ReleasedStage(SqlStage):
    def script(self) -> Path:
        path: Path = released_script(LAST)
        return path


def check_sizes(stage: Stage, names: Iterable[str]) -> None:
    """Runs the cases once more, and fails if one of them has not done what its title says."""
    cursor, idxs = psycopg.RawCursor(stage.connect()), itertools.count(next(stage.first_idxs))
    for name in names:
        work = CASES[name][1]
        values = CONSTANTS | {"key": key_of(0, work.prefix), "uuid": uuid_of(0), "payload": b"x",
                              "payloads": [b"x"] * work.batch}
        for text, kinds in map(parse, work.statements):
            values |= {"idx": next(idxs), "idxs": list(itertools.islice(idxs, work.batch))}
            size = cursor.execute(text, [values[kind] for kind in kinds]).rowcount
            if text not in ("BEGIN", "COMMIT") and size != SIZES.get(name, 1):
                raise RuntimeError(f"the case {name} had a result of {size} rows: {text}")
            if "fence.fence_acquire" in text:
                [(owner, *_)] = cursor.fetchall()
                values |= {"acquired": int(owner["epoch"]), "minted": owner["writer"]}


def count_cases(stage: Stage, names: Collection[str]) -> dict[str, float]:
    """Restarts the stage's server under callgrind."""
    stage.server.stop()
    stage.server.start(under=callgrind.command(stage.server))
    counted: dict[str, float] = callgrind.by_driver(
        stage, {name: CASES[name][1] for name in names}, REPEATS)
    check_sizes(stage, names)
    return counted


def count(kind: type[SqlStage], names: Collection[str] = CASES,
          change: str = "") -> dict[str, float]:
    """change: SQL that the installer runs first."""
    with Server(conf=callgrind.SETTINGS) as server, kind(server) as stage:
        stage.claim([key_of(0)])
        stage.sql(f"{HELD}; {MEMBERS}; {OWNED_TABLE}; {BULK_TABLE}; {change}")
        return count_cases(stage, names)


def count_locks(report: Report) -> None:
    with Server(conf=callgrind.SETTINGS) as server, Stage(server) as stage:
        locks.make_tables(stage.session)
        campaigns.lease_all(stage, stage.session, BATCH)
        # The UPDATE is to find its rows by the index, as it would in a table with further leases.
        stage.sql("ALTER SYSTEM SET enable_hashjoin = off")
        stage.sql("ALTER SYSTEM SET enable_mergejoin = off")
        server.stop()
        server.start(under=callgrind.command(server))
        plain, fence = (callgrind.by_driver(
            stage, {name: works[side] for name, (_, *works) in LOCKS.items()}, REPEATS)
            for side in (0, 1))
    report.table("The extension: instructions beside plain SQL, by a driver",
                 ("call", "plain SQL", "extension", "ratio"),
                 [(title, plain[name], fence[name],
                   report.note(f"extension.{name}.instructions_ratio", fence[name] / plain[name]))
                  for name, (title, *_) in LOCKS.items()])


def hold(stage: Stage, number: int) -> Any:
    """Returns a session whose transaction has both locks of the key with that number."""
    holder = stage.connect()
    # The lease must outlast the count, or a try would evict the holder.
    holder.execute(f"BEGIN; SELECT pg_advisory_xact_lock({number}),"
                   f" fence.fence_lock('{NAMESPACE}', '{key_of(number)}', 86400000)")
    return holder


def tries_of(stage: Stage, report: Report, edition: str) -> Iterator[list[object]]:
    def row(case: str, title: str, wins: bool) -> list[object]:
        plain, fence = callgrind.by_driver(stage, works, REPEATS).values()
        with other.transaction():
            results = other.execute(probe).fetchone()
        if results != (wins, wins):
            raise RuntimeError(f"the tries that were counted as a {title} had another result")
        return [edition, title, plain, report.note(f"{edition}.try_{case}.instructions", fence),
                report.note(f"{edition}.try_{case}.instructions_ratio", fence / plain)]

    works = {name: in_transaction(text) for name, text in TRIES.items()}
    probe = "SELECT " + ", ".join(TRIES.values()).format(
        number=0, namespace=f"'{NAMESPACE}'", key=f"'{key_of(0)}'")
    other, holders = stage.connect(), [hold(stage, 0)]
    yield row("skip", "skip with 1 holder", False)
    with ThreadPoolExecutor(8) as threads:  # A new backend is slow under callgrind.
        holders += threads.map(lambda number: hold(stage, number), range(1, HOLDERS))
    yield row(f"skip{HOLDERS}", f"skip with {HOLDERS} holders", False)
    for holder in holders:
        holder.execute("COMMIT")
        holder.close()
    yield row("win", "win", True)


def count_tries(report: Report) -> None:
    with (Server(conf=callgrind.SETTINGS | {"max_connections": HOLDERS + 50}) as server,
          Stage(server) as extension, SqlStage(server) as sql):
        server.stop()
        server.start(under=callgrind.command(server))
        rows = [*tries_of(extension, report, "extension"), *tries_of(sql, report, "sql")]
    report.table("A try with BEGIN and COMMIT: instructions, by a driver",
                 ("edition", "result", "pg_try_advisory_xact_lock", "try_fence_lock", "ratio"),
                 rows)


def run(_server: Server, _scale: Any, report: Report) -> None:
    count_locks(report)
    count_tries(report)
    before, now = count(ReleasedStage), count(SqlStage)
    report.note("released.instructions_ratio", max(now[name] / before[name] for name in CASES))
    report.table(f"The SQL edition: instructions beside {LAST}, by a driver",
                 ("call", LAST, "now", "ratio"),
                 [(title, before[name], now[name],
                   report.note(f"released.{name}.instructions_ratio", now[name] / before[name]))
                  for name, (title, _) in CASES.items()])
