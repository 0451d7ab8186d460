"""examples/recipes/feed vs an append and vs a plain table: instructions, growth and delays."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import contextlib
import itertools
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import callgrind
from feed_stores import RECIPE, Shop, catch_up
from parts.sql_edition import APP, SqlStage
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from stage import WARM_UP, Stage
from work import NAMESPACE, PAYLOAD_BYTES, WRITER, key_of

OWNER = f"'{NAMESPACE}', '{key_of(0)}', 1, '{WRITER}'"
APPEND = f"fence.fenced_append_many({OWNER}, %(idxs)s::bigint[], %(events)s, %(last)s::bigint)"
EVENT = f"INSERT INTO unsent(payloads) SELECT %(events)s WHERE {APPEND} > 0"
POLL = "SELECT advance_feed()"
STORES = ("plain", "extension", "sql")
POLL_SECONDS = 0.2  # as in the recipe
WRITE_SECONDS = 0.02


def count(kind: Any, keys: int) -> dict[str, float]:
    """With so many other keys of ten entries each, and all those entries in the feed."""
    with Server(conf=callgrind.SETTINGS) as server, kind(server) as stage:
        stage.sql((RECIPE / "setup.sql").read_text().split("CREATE ROLE")[0])
        stage.claim([key_of(number) for number in range(keys + 1)])
        stage.fill(range(1, keys + 1), range(10))
        stage.sql("INSERT INTO unsent(payloads) SELECT array_agg(payload)"
                  " FROM fence.oplog_entries GROUP BY key")
        while stage.value(POLL):
            pass
        stage.sql("GRANT ALL ON unsent TO public")
        if kind is SqlStage:
            stage.sql("SELECT fence.fence_grant_writer(%s, 'feeds')", APP)
            stage.sql("RESET SESSION AUTHORIZATION")  # or VACUUM warns of each shared catalog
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


def count_store(name: str, keys: int) -> dict[str, float]:
    """For each event, beside so many keys of three events each. The keys get a fourth."""
    with Server(conf=callgrind.SETTINGS) as server, (shop := Shop(server, name)).stage:
        orders = [key_of(number) for number in range(keys)]
        shop.add(shop.connect("shop"), *orders * 3)
        catch_up(shop.connect("projector"))
        shop.stage.sql("VACUUM ANALYZE")
        server.stop()
        server.start(under=callgrind.command(server))
        writer, projector = shop.connect("shop"), shop.connect("projector")
        marks = {writer: itertools.count(1), projector: itertools.count(1)}

        def since_mark(store: Any) -> float:
            store.connection.execute(f"SELECT {callgrind.MARK}()", prepare=True)
            pid = store.connection.info.backend_pid
            return float(callgrind.total(server.folder / f"counts.{pid}.{next(marks[store])}"))

        def counted(size: int, times: int) -> list[float]:
            for _ in range(times):
                shop.add(writer, *(orders.pop() for _ in range(size)))
                catch_up(projector)
            # The second mark counts only itself.
            return [(since_mark(store) - since_mark(store)) / size / times for store in marks]

        counted(1, 2 * WARM_UP)  # psycopg prepares a statement only after five times
        (_, alone), (write, batched) = counted(1, 20), counted(100, 1)
        shop.check(projector)
    return {"write": write, "project": batched, "event": write + batched,
            "event_alone": write + alone}


def delay(shop: Shop, stores: list[Any], seconds: float, way: str) -> dict[str, float]:
    """The longest time from the start of a write until the projection has its event. For so many
    seconds, events go to new keys. If the way is "slow", another key's writer waits meanwhile."""
    slow, writer, projector = stores
    began: dict[str, float] = {}
    applied: dict[str, float] = {}

    def write() -> None:
        with slow.connection.transaction():
            if way == "slow":
                shop.add(slow, "slow")
            end = time.monotonic() + seconds
            while (now := time.monotonic()) < end:
                began[order := key_of(len(shop.written))] = now
                shop.add(writer, order)
                time.sleep(WRITE_SECONDS)

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        while True:
            is_written = writing.done()
            if projector.project():
                orders = [order for order, in projector.run("SELECT order_id FROM summary")]
                applied = dict.fromkeys(orders, time.monotonic()) | applied
            elif is_written:
                break
            else:
                time.sleep(POLL_SECONDS)
        writing.result()
    shop.check(projector)
    return {"seconds": max(applied[order] - began[order] for order in began)}


def delays(settings: dict[str, Any], name: str, seconds: float, rounds: int) -> Any:
    with Server(conf=settings) as server, (shop := Shop(server, name)).stage:
        stores = [shop.connect(role) for role in ("shop", "shop", "projector")]
        stores[0].transaction = contextlib.nullcontext  # delay() begins and commits for it
        return interleave(("usual", "slow"), rounds, partial(delay, shop, stores, seconds))


def beside_a_table(server: Server, scale: Scale, report: Report) -> None:
    counts = {name: count_store(name, 1000 if scale.thorough else 200) for name in STORES}
    report.table("An event of the recipe: instructions, and their ratio to a plain table's",
                 ("store", "written", "projected in a batch of 100", "both", "ratio",
                  "both, projected alone", "ratio"),
                 [(name, *(report.note(f"feed.{name}.{step}.instructions", found[step])
                           for step in ("write", "project")),
                   *(figure for step in ("event", "event_alone") for figure in (
                       found[step], report.note(f"feed.{name}.{step}.over_plain",
                                                found[step] / counts["plain"][step]))))
                  for name, found in counts.items()])
    seconds, rounds = (5, 3) if scale.thorough else (scale.long_seconds, 1)
    report.table("The longest delay of other keys' events, in seconds",
                 ("store", "no slow writer", f"a writer waits {seconds} s in its transaction"),
                 [(name, *(report.note(f"feed.{name}.{way}.delay_seconds", one.seconds) for way, one
                           in delays(server.settings, name, seconds, rounds).items()))
                  for name in STORES],
                 f"A projector that finds nothing sleeps for {POLL_SECONDS} s.")


def run(server: Server, scale: Scale, report: Report) -> None:
    rows = []
    for name, kind in ("extension", Stage), ("sql", SqlStage):
        small, large = (count(kind, keys) for keys in scale.records[:2])
        ratio = (small["events"] + small["batch"]) / small["appends"]
        rows.append((name, small["appends"] / 100, report.note(f"feed.{name}.event_ratio", ratio),
                     *(report.note(f"feed.{name}.{step}_growth", large[step] / small[step])
                       for step in ("batch", "idle"))))
    report.table("The feed: instructions in batches of 100, and with ten times the data",
                 ("edition", "an append with expected_last", "an event vs that append",
                  "a batch's growth", "an idle poll's growth"), rows)
    beside_a_table(server, scale, report)
