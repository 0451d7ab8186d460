"""On both PostgreSQL editions: contended keys vs advisory locks, campaigns, and batch renewal."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import json
import sys
import time
import uuid
from collections.abc import Iterator
from functools import partial
from typing import Any

from figure import Figure
from load import cpu_ns
from parts import acquire, trips
from parts.sql_edition import SqlStage
from pgserver import TOP, Server
from report import Report
from rounds import compare, interleave
from scale import Scale
from stage import Stage
from work import NAMESPACE, WRITER, Work, key_of

HELD = "held-"
# By the name of its figure: the title, the baseline, and the work.
CALLS = {
    "poll": ("a poll vs a refused try_fence_acquire",
             Work(["SELECT fence.try_fence_acquire({namespace}, {key})"], prefix=HELD),
             Work(["SELECT fence.fence_campaign({namespace}, {key}, {uuid})"], prefix=HELD)),
    "pair": ("campaign and resign vs acquire and release", acquire.PAIRS["fence"],
             Work(["SELECT fence.fence_campaign({namespace}, {key}, {writer})",
                   "SELECT fence.fence_resign({namespace}, {key}, {writer})"], prefix="led-"))}
BATCHES = {"table": """
    UPDATE lease AS l SET until = now() + interval '30 s'
    FROM jsonb_to_recordset(%s) AS o(namespace text, key text, epoch bigint, writer uuid)
    WHERE (l.namespace, l.key, l.epoch, l.writer) = (o.namespace, o.key, o.epoch, o.writer)""",
           "fence": "SELECT fence.fence_renew_many(%s)"}
CONTENDERS, KEYS = 8, 1000
WAYS = "advisory", "fence_lock", "acquire"
# By the name of its figures: the title, the number of keys, and the seconds of work in a turn.
CROWDS = {"hot": ("one, 5 ms of work", 1, 0.005), "zipf": (f"Zipf over {KEYS:,}, no work", KEYS, 0)}


def owners_of(count: int) -> list[dict[str, Any]]:
    return [{"namespace": NAMESPACE, "key": key_of(number, "batch-"), "epoch": 1,
             "writer": str(uuid.uuid4())} for number in range(count)]


def lease_all(stage: Stage, session: Any, owners: list[dict[str, Any]]) -> None:
    stage.sql("CREATE TABLE lease(namespace text, key text, epoch bigint, writer uuid,"
              " until timestamptz, PRIMARY KEY (namespace, key)) WITH (fillfactor = 70);"
              " GRANT ALL ON lease TO PUBLIC")
    session.execute("SET synchronous_commit = off")
    for start in range(0, len(owners), 100):
        session.execute(
            "INSERT INTO lease SELECT * FROM jsonb_to_recordset(%s) AS o(namespace text, key text,"
            " epoch bigint, writer uuid)"
            " WHERE fence.fence_campaign(namespace, key, writer) IS NOT NULL",
            [json.dumps(owners[start:start + 100])])
    stage.sql("ANALYZE lease")
    session.execute("RESET synchronous_commit")


def batch_ratio(stage: Stage, scale: Scale) -> Figure:
    count = scale.rows // 10
    session, owners = stage.connect(), owners_of(count)
    listed = json.dumps(owners)
    lease_all(stage, session, owners)

    def measure(name: str) -> dict[str, float]:
        before = cpu_ns(session.info.backend_pid)
        done = session.execute(BATCHES[name], [listed])
        assert done.rowcount == count if name == "table" else done.fetchone() == ([],)
        return {"cpu_us": (cpu_ns(session.info.backend_pid) - before) / 1000}

    interleave(BATCHES, 3, measure)  # until both tables have grown to their steady size
    table, fence = interleave(BATCHES, scale.rounds, measure).values()
    ratio: Figure = fence.cpu_us / table.cpu_us
    return ratio


def ratios(stage: Stage, scale: Scale) -> Iterator[tuple[str, str, Figure]]:
    stage.sql("SELECT fence.fence_campaign(%s, %s, %s, 3600000, 'leader')", NAMESPACE,
              key_of(0, HELD), WRITER)
    for name, (title, *works) in CALLS.items():
        baseline, found = compare(stage, stage.loads(dict(enumerate(works))), scale, "on").values()
        yield name, title, found.cpu_us / baseline.cpu_us
    yield "batch", "fence_renew_many vs one UPDATE from the same JSON", batch_ratio(stage, scale)


def contend(stage: Stage, scale: Scale, report: Report, edition: str) -> Iterator[list[object]]:
    def measure(keys: int, work: float, way: str) -> dict[str, float]:
        stage.sql("UPDATE counter SET n = 0")
        began = time.monotonic()
        for ask in contenders:
            ask(f"{way} {keys} {work} {min(scale.long_seconds, 2)}")
        turns, seconds = sum(int(ask("")) for ask in contenders), time.monotonic() - began
        if stage.value("SELECT sum(n) FROM counter") != turns:
            raise RuntimeError(f"an update was lost under {way}")
        return {"rate": turns / seconds}

    stage.sql("CREATE TABLE counter(id int PRIMARY KEY, n int); GRANT ALL ON counter TO PUBLIC;"
              f" INSERT INTO counter SELECT generate_series(0, {KEYS - 1})")
    contenders = [stage.enter_context(trips.started(
        "env", f"PYTHONPATH={stage.server.build}/python-package", sys.executable, "-B",
        TOP / "bench/contender.py", stage.dsn, NAMESPACE, seed)) for seed in range(CONTENDERS)]
    interleave(WAYS, 1, partial(measure, KEYS, 0))  # They connect, and prepare their statements.
    for name, (title, keys, work) in CROWDS.items():
        found = interleave(WAYS, scale.long_rounds, partial(measure, keys, work))
        yield [edition, title, *(one.rate.median for one in found.values()),
               *(report.note(f"campaigns.{edition}.{name}.{way}_ratio",
                             found[way].rate / found["advisory"].rate) for way in WAYS[1:])]


def run(server: Server, scale: Scale, report: Report) -> None:
    rows = []
    turns: list[list[object]] = []
    for edition, make in ("extension", Stage), ("sql", SqlStage):
        with make(server) as stage:
            turns += contend(stage, scale, report, edition)
            rows += [[edition, title, report.note(f"campaigns.{edition}.{name}_ratio", ratio)]
                     for name, title, ratio in ratios(stage, scale)]
    report.table(f"Turns a second of {CONTENDERS} Python processes",
                 ("edition", "keys", *WAYS, "fence_lock, ratio", "acquire, ratio"),
                 turns, "A turn takes a key, reads a row, updates it and commits, with a flush.")
    report.table("Campaigns and batch renewal", ("edition", "what", "CPU"), rows,
                 f"One client, with flush. A batch has {scale.rows // 10:,} keys, each with its"
                 " own writer.")
