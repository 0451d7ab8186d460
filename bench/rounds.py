"""Variants by turns, in many short rounds."""
import itertools
import types

from figure import Figure
from load import cpu_ns

REPORT = "SELECT pg_stat_force_next_flush()"


def interleave(names, rounds, measure):
    """measure(name) gives {what: number}. Returns, by name, an object with a Figure for each what.
    Another one begins each round, and the direction changes, lest one always follow the same."""
    names = list(names)
    samples = {name: [] for name in names}
    for number in range(rounds):
        lap, first = divmod(number, len(names))
        order = names[first:] + names[:first]
        for name in reversed(order) if lap % 2 else order:
            samples[name].append(measure(name))
    return {name: types.SimpleNamespace(**{what: Figure(one[what] for one in taken) for what in taken[0]})
            for name, taken in samples.items()}


def sample(stage, load, **limits):
    """One round of one variant: entries a second, and what an entry costs."""
    flushes, wal = stage.wal()
    cpu = cpu_ns(*load.pids)
    outcome = load.run(**limits)
    cpu = cpu_ns(*load.pids) - cpu
    load.sql(REPORT)
    flushes_now, wal_now = stage.wal()
    entries = outcome.done * load.work.entries
    return {"cpu_us": cpu / 1000 / entries, "rate": entries / outcome.seconds,
            "flushes": (flushes_now - flushes) / entries, "wal": (wal_now - wal) / entries}


def compare(stage, loads, scale, sync="off"):
    """In a round all do their work equally often, so that their tables stay equally full: as often
    as the first one has lately in scale.seconds. A disk that stalls cuts a round short."""
    first = next(iter(loads.values()))
    turns = itertools.count()
    times = next_times = 4

    def measure(name):
        nonlocal times, next_times
        if next(turns) % len(loads) == 0:
            times = next_times
        load = loads[name]
        found = sample(stage, load, times=times, seconds=scale.seconds * (1 if load.work.slow else 3))
        if load is first:
            next_times = max(4, round(found["rate"] * scale.seconds / load.work.entries / len(load.pids)))
        return found

    for load in loads.values():
        load.sql(f"SET synchronous_commit = {sync}")
    interleave(loads, 2, measure)  # finds how often that is
    return interleave(loads, scale.rounds, measure)
