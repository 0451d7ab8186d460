"""Buffers of periodic calls and of a sweep, with ten times the keys, members or snapshot age."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import json
import time
from typing import NamedTuple

from figure import Figure
from parts.sql_edition import SqlStage
from pgserver import Server
from report import Report
from scale import Scale
from stage import Stage
from work import WRITER, uuid_of

EDITIONS = {"extension": Stage, "sql": SqlStage}
SHARDS = 64
ROUNDS = 15
HOUR = 3_600_000
BUFFERS = """SELECT sum(pg_stat_get_blocks_fetched(oid))::bigint FROM pg_class
             WHERE relnamespace = 'fence_internal'::regnamespace"""


class World(NamedTuple):
    keys: int = 1000  # with expired leases, in another namespace
    members: int = 30
    age: int = 36  # of the oldest snapshot, in renewals of every lease


WORLDS = {"base": World(), "keys": World(keys=10_000), "members": World(members=300),
          "age": World(age=360)}


def renewal(keys: list[str]) -> str:
    owners = [{"namespace": "fleet", "key": key, "epoch": 1, "writer": WRITER} for key in keys]
    return f"SELECT fence.fence_renew_many('{json.dumps(owners)}', {HOUR})"


OWNERS = ("SELECT key, epoch, label FROM fence.fence_candidates"
          " WHERE namespace = 'fleet' AND position = 0")
POLL = f"{OWNERS} AND key >= 'member' ORDER BY since, key"
CALLS = {
    "poll": ("a member's poll", POLL),
    "again": ("the same, with no renewal in between", POLL),
    "owner": ("the owner of one key", f"{OWNERS} AND key = '0'"),
    "renew": ("a renewal", f"SELECT fence.fence_renew('fleet', '1', 1, '{WRITER}', {HOUR})"),
    "renew_many": ("a renewal of 4 leases", renewal(list("2345"))),
    "campaign": ("a waiter's poll", f"SELECT fence.fence_campaign('fleet', '6', '{uuid_of(1)}')"),
    "skip": ("a job that is done", f"SELECT fence.fence_once('jobs', 'j', '{WRITER}', 1)"),
    "pass": ("a sweep past 250 young keys", f"SELECT fence.fence_sweep('old', {HOUR}, NULL)")}


def buffers(stage: Stage) -> int:
    """Of Fence's tables and indexes so far. Unlike EXPLAIN, this includes the commits."""
    stage.sql("SELECT pg_stat_force_next_flush()")
    return int(stage.value(BUFFERS))


def abandon(stage: Stage, keys: int) -> None:
    """Leaves that many keys with expired leases, stored in another order than that of the index."""
    for first in range(0, keys, 100):
        stage.sql("SELECT count(fence.fence_acquire('old', md5(n::text), 100))"
                  f" FROM generate_series({first}, {first + 99}) AS n")
    time.sleep(0.1)


def periodic(stage: Stage, world: World) -> dict[str, Figure]:
    """The buffers of each call after each of the last rounds of renewals, in one session."""
    keys = [*map(str, range(SHARDS)), *(f"member/{SHARDS}/{n}" for n in range(world.members))]
    abandon(stage, world.keys)
    for key in keys:
        stage.sql("SELECT fence.fence_campaign('fleet', %s, %s, %s)", key, WRITER, HOUR)
    job = stage.value(CALLS["skip"][1])
    stage.sql("SELECT fence.fence_finish('jobs', 'j', 1, %s, %s)", WRITER, job["run"])
    stage.sql("VACUUM ANALYZE fence_internal.record, fence_internal.lease, fence_internal.handover")
    stage.connect().execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    counts: dict[str, list[int]] = {name: [] for name in CALLS}
    for left in range(world.age, 0, -1):
        assert stage.value(renewal(keys)) == []
        if left > ROUNDS + 1:
            continue
        for name, (_, call) in CALLS.items():
            before = buffers(stage)
            rows = stage.session.execute(call, prepare=True).rowcount
            assert rows == (world.members if call == POLL else 1)
            counts[name].append(buffers(stage) - before)
    return {name: Figure(found[1:]) for name, found in counts.items()}


def sweep(stage: Stage, keys: int) -> tuple[int, float]:
    """The buffers of removing that many keys, and the backend's CPU seconds for each 1,000."""
    def cpu_s() -> float:
        with open(f"/proc/{stage.session.info.backend_pid}/schedstat", encoding="ascii") as file:
            return int(file.read().split()[0]) / 1e9

    abandon(stage, keys)
    before = buffers(stage)
    # A new session, because the extension remembers where it has seen a row.
    stage.session = stage.enter_context(stage.server.connect(dbname=stage.database))
    after, removed, began = "", 0, cpu_s()
    while after is not None:
        page = stage.value("SELECT fence.fence_sweep('old', 0, %s)", after)
        after, removed = page["next"], removed + page["removed"]
    assert removed == keys
    return buffers(stage) - before, (cpu_s() - began) * 1000 / keys


def report_periodic(server: Server, edition: str, report: Report) -> None:
    columns = []
    for grown, world in WORLDS.items():
        with EDITIONS[edition](server) as stage:
            columns.append([report.note(f"buffers.{edition}.{call}.{grown}", count)
                            for call, count in periodic(stage, world).items()])
    report.table(f"Buffers of a call: {edition}", ("call", *WORLDS),
                 list(zip((title for title, _ in CALLS.values()), *columns)),
                 f"The base is {World()}. Each other column has ten times as much of one of these.")


def report_sweep(server: Server, edition: str, sizes: tuple[int, int], report: Report) -> None:
    rows = []
    for keys in sizes:
        with EDITIONS[edition](server) as stage:
            rows.append((keys, *sweep(stage, keys)))
    ratio = report.note(f"buffers.{edition}.sweep.ratio", rows[1][1] / rows[0][1])
    report.table(f"A sweep that removes every key: {edition}",
                 ("keys", "buffers", "CPU seconds for 1,000"), rows,
                 f"Ten times the keys take {ratio:.1f} times the buffers.")


def run(server: Server, scale: Scale, report: Report) -> None:
    for edition in EDITIONS:
        report_periodic(server, edition, report)
        report_sweep(server, edition, (scale.rows // 5, scale.rows * 2), report)
