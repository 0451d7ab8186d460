"""One append per transaction: on separate keys and on one hot key, with and without flush."""
import dataclasses
import itertools
import os
import random
import time
import types

import plot
from figure import Figure
from pgserver import Server
from report import Report
from rounds import compare
from scale import Scale
from stage import KEYS, Stage
from variants import ALL, BY_HAND, PAIR, TITLES, changed
from work import CONSTANTS, HOT, OWN, PARAMETER, PAYLOAD_BYTES, Work, key_of

SHARING = {"own": (OWN, "one key per client"), "hot": (HOT, "one hot key")}
SYNC = {"on": "", "off": ".async"}


def scale_for(scale, clients, sync):
    """A few percent are to be told apart on a machine whose speed wavers by more: many rounds, as short
    as they can be. Many clients that wait for flushes need longer to do more than start and stop."""
    if clients <= 8:
        return scale.split(4)
    longer = 2 if sync == "on" else 1
    return dataclasses.replace(scale, rounds=2 * scale.rounds, seconds=longer * scale.seconds)


def measure(server, scale, keys):
    """{synchronous_commit: {clients: figures}}"""
    found = {sync: {} for sync in SYNC if scale.thorough or (keys, sync) != (HOT, "off")}
    for clients in scale.clients:
        if (keys, clients) != (HOT, 1):
            with Stage(server, ALL) as stage:
                loads = stage.loads(changed(ALL, keys=keys), clients)
                for sync in found:
                    found[sync][clients] = compare(stage, loads, scale_for(scale, clients, sync), sync)
    return found


def rows_of(report, key, clients, found):
    floor, fence = found["floor"], found["fence"]
    report.note(f"{key}.cpu_ratio", fence.cpu_us / floor.cpu_us)
    report.note(f"{key}.throughput_ratio", fence.rate / floor.rate)
    for name in BY_HAND:
        report.note(f"{key}.over_{name}", fence.rate / found[name].rate)
    for name, one in found.items():
        for what in ("cpu_us", "rate", "flushes"):
            report.note(f"{key}.{name}.{what}", getattr(one, what))
        yield (clients if one is floor else "", TITLES[name], one.cpu_us.median, one.cpu_us / floor.cpu_us,
               one.rate.median, one.rate / floor.rate, one.flushes.median)


def sum_up(report, own):
    """Without the flush, whose CPU both pay and which would flatter the ratio."""
    ratios = [one["fence"].cpu_us / one["floor"].cpu_us for one in own["off"].values()]
    report.note("pg.append.cpu_ratio", Figure(value for ratio in ratios for value in ratio.values))


class PsycopgLoad:
    """Stands where a Load does: psycopg with its defaults sends one statement, without casts."""

    def __init__(self, stage: Stage, work: Work) -> None:
        self.work = work
        self.connection = stage.connect()
        self.pids = [self.connection.info.backend_pid]
        self.idxs = itertools.count(next(stage.first_idxs))
        self.random = random.Random(work.keys)  # every variant gets the same keys
        self.statement = PARAMETER.sub(r"%(\1)s", *work.statements)

    def sql(self, text: str) -> None:
        self.connection.execute(text)

    def run(self, times: int, seconds: float) -> types.SimpleNamespace:
        cores = os.sched_getaffinity(0)
        for pid in 0, *self.pids:  # as share_core() in load.cc
            os.sched_setaffinity(pid, [min(cores)])
        begin, done = time.perf_counter(), 0
        while done < times and (done == 0 or time.perf_counter() - begin < seconds):
            key = key_of(self.random.randrange(self.work.keys))
            self.connection.execute(self.statement, CONSTANTS | {
                "key": key, "idx": next(self.idxs), "payload": b"x" * PAYLOAD_BYTES})
            done += 1
        os.sched_setaffinity(0, cores)
        return types.SimpleNamespace(done=done, seconds=time.perf_counter() - begin)


def from_psycopg(server: Server, scale: Scale, report: Report) -> None:
    rows = []
    with Stage(server, PAIR) as stage:
        stage.claim([key_of(number) for number in range(KEYS, scale.rows)])
        stage.fill(range(KEYS, scale.rows), range(1))
        stage.sql("VACUUM fence_internal.record, fence_internal.entry, floor")
        for case, keys in ("one_key", 1), ("random_key", scale.rows):
            loads = {name: PsycopgLoad(stage, work) for name, work in changed(PAIR, keys=keys).items()}
            floor, fence = compare(stage, loads, dataclasses.replace(scale, rounds=4 * scale.rounds)).values()
            rows.append((keys, floor.cpu_us.median, fence.cpu_us.median,
                         report.note(f"pg.psycopg.{case}.cpu_ratio", fence.cpu_us / floor.cpu_us)))
    report.table("Append from psycopg, to a random key", ("keys", "baseline CPU µs", "Fence", "ratio"), rows,
                 "One new connection with psycopg's defaults, synchronous_commit off.")


def run(server, scale, report):
    from_psycopg(server, scale, report)
    panels = []
    for sharing, (keys, words) in SHARING.items():
        found = measure(server, scale, keys)
        for sync in found:
            title = f"{words}, synchronous_commit {sync}"
            report.table(f"Append: {title}",
                         ("clients", "variant", "CPU µs", "vs baseline", "per second", "vs baseline", "flushes"),
                         [row for clients, one in found[sync].items()
                          for row in rows_of(report, f"pg.{sharing}{clients}{SYNC[sync]}", clients, one)])
            panels.append(plot.panel(title, "clients", "rate", found[sync]))
        if keys == OWN:
            sum_up(report, found)
    if scale.thorough:
        plot.draw(report.folder / "throughput.png", panels, columns=2)
