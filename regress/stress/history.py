"""The history checker: what processes believed, against what the database holds.

Each process appends to a file of its own, and flushes each line before it acts on it. Behind the time
of its wall clock, which no verdict depends on:

    try PAYLOAD LOG EPOCH   it believes that it owns the log at that epoch, and is about to write
    ack PAYLOAD IDX         it was told that the write is committed
    refused PAYLOAD         it was told that it is not

Payloads are unique. A write with neither answer may be stored or not. Other lines are for who watches.
A log `lock/KEY` stands for a record lock: its epochs are tokens, and each critical section stores the
idx that it has read plus one.
"""
from collections import Counter
from itertools import pairwise
from typing import NamedTuple

MISSING = "an acknowledged entry is missing"
INVENTED = "an entry that nobody wrote"
TWO_OWNERS = "two owners at one epoch"
FALLING = "an epoch falls with idx"
PRESENT = "a refused write is present"
TWO_HOLDERS = "two holders inside one record lock"


class Event(NamedTuple):
    process: str
    time: int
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
                self.events.append(Event(path.stem, int(time), what, words))
        return self.events

    def check(self, read_entries):
        """The violations. Processes may go on meanwhile: the database is read after the
        acknowledgements that it must hold, and before the attempts that it may."""
        acknowledged = [event.words for event in self.read() if event.what == "ack"]
        entries = read_entries()
        tries = [event for event in self.read() if event.what == "try"]
        refused = {event.words[0] for event in self.events if event.what == "refused"}
        return [*missing(acknowledged, entries), *invented(tries, entries), *shared(tries),
                *disordered(entries),
                *(Violation(PRESENT, entry) for entry in entries if entry.payload in refused)]


def is_lock(log):
    return log.startswith("lock/")


def missing(acknowledged, entries):
    stored = {(entry.payload, entry.idx) for entry in entries}
    for payload, idx in acknowledged:
        if (payload, int(idx)) not in stored:
            yield Violation(MISSING, f"{payload} at {idx}")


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
        if len(processes) > 1:
            yield Violation(TWO_HOLDERS if is_lock(log) else TWO_OWNERS, (log, epoch, sorted(processes)))


def disordered(entries):
    for before, after in pairwise(sorted(entries)):
        if before.log != after.log:
            continue
        if is_lock(after.log):
            if after.idx == before.idx or after.epoch < before.epoch:
                yield Violation(TWO_HOLDERS, (before, after))
        elif after.idx == before.idx or int(after.epoch) < int(before.epoch):
            yield Violation(FALLING, (before, after))
