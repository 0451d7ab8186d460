"""Leases on keys vs a lease table, Redis and etcd: acquire and release, renewal, handoff."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
from functools import partial
from typing import Any

from lock_services import Etcd, Redis
from lock_sessions import Acquire, Table
from parts import locks
from pgserver import Server
from report import Report
from rounds import compare
from scale import Scale
from stage import Stage
from work import Work, key_of, uuid_of

CLIENTS = 1, 8
RENEWED = "renewed-"
PAIRS = {"fence": Work(["SELECT fence.fence_acquire({namespace}, {key})",
                        "SELECT fence.fence_release({namespace}, {key}, {acquired}, {minted})"]),
         "table": locks.PAIRS["table"].but(slow=False)}
RENEWALS = {"fence": Work(["SELECT fence.fence_renew({namespace}, {key}, {epoch}, {writer})"],
                          prefix=RENEWED),
            "table": Work(["UPDATE lock SET until = now() + interval '30 s'"
                           " WHERE name = {key} AND owner = {uuid} RETURNING 1"])}


def one_client(stage: Stage, scale: Scale, report: Report) -> None:
    kinds: dict[str, Any] = {"fence": partial(Acquire, stage.dsn),
                             "table": partial(Table, stage.dsn)}
    if scale.thorough:
        services: dict[str, Any] = {"redis": Redis, "etcd": Etcd}
        for name, service in services.items():
            kinds[name] = partial(service, stage.enter_context(service.server()))
    cases: dict[str, locks.Case] = {}
    for name, make in kinds.items():
        cases |= locks.pair_and_handover(stage, f"acquire.{name}", make)
        owner = make()
        owner.lock("own")
        cases[f"acquire.{name}.renew"] = locks.Case(
            "… renewal", [owner], partial(locks.timed, owner.renew, "own"))
    locks.measure_cases(
        cases, scale, report, "Leases on keys, one client",
        "A handoff is timed from just before the owner sends its release until the waiter's call"
        " returns. Fence wakes its waiter, and one flush serves both calls; the others poll"
        " every millisecond. Redis does not persist. etcd uses its JSON gateway and one lease for"
        " all its locks. Only Fence refuses the writes of a former owner.")


def throughput(stage: Stage, scale: Scale, report: Report) -> None:
    def row(title: str, key: str, works: dict[str, Work], clients: int, sync: str) -> list[object]:
        fence, table = compare(stage, stage.loads(works, clients), scale, sync).values()
        key += f".clients{clients}" + ("" if sync == "on" else ".async")
        ratio = report.note(f"acquire.{key}.throughput_ratio", fence.rate / table.rate)
        return [title, clients, sync, fence.rate.median, table.rate.median, ratio]

    rows = [row("acquire, release", "pair", PAIRS, clients, "on") for clients in CLIENTS]
    stage.claim([key_of(number, RENEWED) for number in range(max(CLIENTS))])
    for number in range(max(CLIENTS)):
        stage.sql("UPDATE lock SET owner = %s WHERE name = %s", uuid_of(number), key_of(number))
    rows += [row("renewal", "renew", RENEWALS, clients, sync)
             for sync in ("on", "off") for clients in CLIENTS]
    report.table("Leases on keys: calls per second",
                 ("what", "clients", "synchronous_commit", "Fence", "lease table", "ratio"), rows,
                 "Each client has its own key. Fence does not flush a renewal, because a lease runs"
                 " again after a crash; with synchronous_commit off the table does not either.")


def run(server: Server, scale: Scale, report: Report) -> None:
    with Stage(server) as stage:
        locks.make_tables(stage.session)
        with locks.counting_flushes(stage):
            one_client(stage, scale, report)
        throughput(stage, scale, report)
