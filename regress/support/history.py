"""The history checker: what processes believed, against what the database holds.

Each process appends to a file of its own, and flushes each line before it acts on it. Behind the time
of its wall clock, which only the verdict SUPERSEDED depends on:

    try PAYLOAD LOG EPOCH   it believes that it owns the log at that epoch, and is about to write
    ack PAYLOAD IDX         it was told that the write is committed
    refused PAYLOAD         it was told that it is not

Payloads are unique. A write with neither answer may be stored or not. Other lines are for who watches.
A log `lock/KEY` stands for a record lock: its epochs are tokens, and each critical section stores the
idx that it has read plus one. In a log `ownership/CHANGE`, each write is one change of ownership, of a
key that is named like the payload.
"""
from bisect import bisect_left
from collections import Counter, defaultdict
from itertools import accumulate, pairwise
from typing import NamedTuple

MISSING = "an acknowledged entry is missing"
INVENTED = "an entry that nobody wrote"
TWO_OWNERS = "two owners at one epoch"
FALLING = "an epoch falls with idx"
PRESENT = "a refused write is present"
TWO_HOLDERS = "two holders inside one record lock"
LOST = "an acknowledged change of ownership is lost"
SUPERSEDED = "a write of a superseded owner is acknowledged"


class Event(NamedTuple):
    process: str
    time: float
    what: str
    words: list


class Entry(NamedTuple):
    log: str
    idx: int
    epoch: str
    payload: str


class Violation(NamedTuple):
    kind: str
    evidence: object


class Histories:
    """The files NAME.history of a folder, as they grow."""

    def __init__(self, folder):
        self.folder, self.events, self.read_to = folder, [], Counter()

    def read(self):
        """All so far, but for a line that is being written or was torn by a kill."""
        for path in self.folder.glob("*.history"):
            with path.open("rb") as file:
                file.seek(self.read_to[path])
                *lines, _ = file.read().split(b"\n")
            for line in lines:
                self.read_to[path] += len(line) + 1
                time, what, *words = line.decode().split()
                self.events.append(Event(path.stem, float(time), what, words))
        return self.events

    def check(self, read_entries, not_durable=()):
        """The violations. Processes may go on meanwhile: the database is read after the
        acknowledgements that it must hold, and before the attempts that it may. The processes
        in not_durable may lose acknowledged entries, but no change of ownership."""
        acknowledged = [event for event in self.read() if event.what == "ack"]
        entries = read_entries()
        tries = [event for event in self.read() if event.what == "try"]
        refused = {event.words[0] for event in self.events if event.what == "refused"}
        return [*missing(acknowledged, tries, entries, not_durable), *invented(tries, entries), *shared(tries),
                *disordered(entries),
                *(Violation(PRESENT, entry) for entry in entries if entry.payload in refused)]


def is_lock(log):
    return log.startswith("lock/")


def is_ownership(log):
    return log.startswith("ownership/")


def missing(acknowledged, tries, entries, not_durable):
    stored = {(entry.payload, entry.idx) for entry in entries}
    logs = {event.words[0]: event.words[1] for event in tries}
    for process, _, _, (payload, idx) in acknowledged:
        if (payload, int(idx)) in stored:
            continue
        if is_ownership(logs[payload]):
            yield Violation(LOST, f"{payload} in {logs[payload]}")
        elif process not in not_durable:
            yield Violation(MISSING, f"{payload} at {idx}")


def acknowledged_writes(events):
    """{log: [(when it was acknowledged, when it was begun, epoch, payload)]}, in that order."""
    acknowledged = {event.words[0]: event.time for event in events if event.what == "ack"}
    logs = defaultdict(list)
    for event in events:
        if event.what == "try" and event.words[0] in acknowledged:
            payload, log, epoch = event.words
            logs[log].append((acknowledged[payload], event.time, epoch if is_lock(log) else int(epoch), payload))
    return {log: sorted(writes) for log, writes in logs.items()}


def superseded(events):
    """Writes that began after one at a higher epoch was acknowledged. This also finds those that only a
    former primary has stored. It needs a clock that nobody steps."""
    for log, writes in acknowledged_writes(events).items():
        highest = list(accumulate((epoch for _, _, epoch, _ in writes), max))
        for _, begun, epoch, payload in writes:
            earlier = bisect_left(writes, (begun,))
            if earlier and highest[earlier - 1] > epoch:
                yield Violation(SUPERSEDED, (payload, log, epoch, highest[earlier - 1]))


def invented(tries, entries):
    """Also a second copy, and one in another log or under another epoch."""
    unspent = {tuple(event.words) for event in tries}
    for entry in entries:
        write = entry.payload, entry.log, entry.epoch
        if write not in unspent:
            yield Violation(INVENTED, entry)
        unspent.discard(write)


def shared(tries):
    owners = {}
    for event in tries:
        owners.setdefault(tuple(event.words[1:]), set()).add(event.process)
    for (log, epoch), processes in owners.items():
        if len(processes) > 1 and not is_ownership(log):
            yield Violation(TWO_HOLDERS if is_lock(log) else TWO_OWNERS, (log, epoch, sorted(processes)))


def disordered(entries):
    for before, after in pairwise(sorted(entries)):
        if before.log != after.log or is_ownership(after.log):
            continue
        if is_lock(after.log):
            if after.idx == before.idx or after.epoch < before.epoch:
                yield Violation(TWO_HOLDERS, (before, after))
        elif after.idx == before.idx or int(after.epoch) < int(before.epoch):
            yield Violation(FALLING, (before, after))
